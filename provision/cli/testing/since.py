"""`provision rehearse --since`: build a revision's machines, and measure the working tree on them.

The revision and the new machines each get a process with the user's own command line, because a
run changes its process for good: the environment, Ansible's plugins, and what it has decrypted.
"""

import hashlib
import json
import os
import sys
import tempfile
import time
from collections.abc import Iterator, Mapping, Sequence
from contextlib import ExitStack, contextmanager, suppress
from functools import partial
from pathlib import Path
from typing import Any

import click

from provision import __version__, processes
from provision.cli.context import COMMAND_LINE, settings
from provision.cli.output import heading
from provision.cli.testing import front_end, inputs, pipes, rehearsal_inputs, runners
from provision.cluster.commands.throwaway import throwaway
from provision.cluster.project import project_folders, workspace
from provision.errors import EXIT_ABORTED, ProvisionError, UsageError
from provision.machines.store import ClusterStore
from provision.notices import Notice
from provision.report import changes
from provision.report.files import prepare, write_file
from provision.terminal import clean
from provision.testing import stages
from provision.testing.changes import cache
from provision.testing.changes.measurement import Measurement, Recording
from provision.testing.changes.record import Record
from provision.testing.changes.revision import Revision

RECORDING = "_PROVISION_RECORDING"
"""Tells a child process where to write its record, and on which cluster to run."""

_EXIT_CHANGED = 3
_REPORTS = ("changes.json", "changes.md")
_COMMENT_LIMIT, _SUMMARY_LIMIT = 65_000, 1_000_000
"""GitHub's limits in bytes, for a comment and for a step's summary."""
_LAST_LINES = 30
_ONLY_FOR_REPORT = (
    "--exit-on-change",
    "--no-idempotence",
    "--no-leftovers",
    "--no-tests",
    "-v",
    "-vv",
    "-vvv",
)
_PREFIXES = ("ANSIBLE_", "DOCKER_", "PROVISION_")
_ONLY_FOR_CONTROLLER = {"ANSIBLE_LOG_PATH", "ANSIBLE_SSH_CONTROL_PATH_DIR"}
"""Variables that often differ from call to call, and cannot change a machine."""
_COLORS = {"+": "green", "-": "red", "~": "yellow", "!": "yellow"}


class BuildFailed(ProvisionError):
    """The rehearsal in a child process has failed."""


def record(ctx: click.Context, options: Mapping[str, Any]) -> None:
    """Be the child process: play once, and write the record."""
    order = json.loads(os.environ.pop(RECORDING))
    file = Path(order["file"])
    own = {"on": order["on"], "reports": file.with_name("reports"), "keep_on_failure": False}
    own |= {"no_idempotence": True, "no_tests": True, "tests": ()}
    recording = partial(Recording, file=file, replacements=order["replacements"])
    front_end.run_test(ctx, **{**options, **own}, observing=recording)


def measure(
    ctx: click.Context,
    name: str,
    options: Mapping[str, Any],
    *,
    has_leftovers: bool,
    exit_on_change: bool,
) -> int:
    """Run the whole command, given the arguments of ``run_test``, and return its exit code."""
    revision = Revision.find(name)
    inventory = _check(ctx, options)
    for file in (options["reports"] / file_name for file_name in _REPORTS):
        prepare(file)
        file.unlink(missing_ok=True)
    measurement = None
    try:
        with tempfile.TemporaryDirectory(prefix="provision-since-") as scratch:
            fresh = _on_new_machines(ctx, Path(scratch)) if has_leftovers else None
            with _old_machines(ctx, revision, options, Path(scratch)) as (store, old, tree):
                measurement = observer = Measurement(
                    store,
                    revision,
                    old,
                    fresh if isinstance(fresh, Record) else None,
                    _replacements(tree, revision),
                    knows_secrets=options["runner"] != runners.ANSIBLE,
                    failure_if_new=fresh.message if isinstance(fresh, BuildFailed) else "",
                )
                own = {"on": store.name, "rehearsed": [inventory]}
                own |= {"up_words": f"{options['up_words']} --yes"}
                front_end.run_test(ctx, **{**options, **own}, observing=lambda store: observer)
    finally:
        report = measurement.report if measurement else None
        if report:
            _publish(report, options["reports"])
    return _EXIT_CHANGED if exit_on_change and report and report.sections else 0


def _check(ctx: click.Context, options: Mapping[str, Any]) -> str:
    """Return the working tree's inventory. Raises UsageError for options that cannot work."""
    given, on = settings(ctx), options["on"]
    inputs.require_cluster_name(on)
    if on and ClusterStore(workspace.workspace(on), on).state_file.exists():
        raise UsageError(
            f"--since starts with empty machines, but cluster '{on}' exists",
            hint=f"name another cluster, or run `provision --cluster {on} down` first",
        )
    if not Path(options["arguments"][0]).exists():
        inputs.play_options(given, options["arguments"], is_rehearsing=True)
    if {"--check", "-C"}.intersection(options["arguments"]):
        raise UsageError("--since measures a real run on its machines", hint="omit --check")
    return rehearsal_inputs.inventory(given, options["rehearsed"], None)


def _on_new_machines(ctx: click.Context, scratch: Path) -> Record | BuildFailed:
    heading("Building new machines with the working tree, to find leftovers")
    try:
        return _build(ctx.meta[COMMAND_LINE], Path(), scratch / "fresh.json", None)
    except BuildFailed as error:
        error.message = f"on new machines, it fails:\n{error.message}"
        if error.exit_code != stages.EXIT_FAILED:  # The old machines would not make it valid.
            error.message = f"the working tree cannot be rehearsed; {error.message}"
            raise
        return error


@contextmanager
def _old_machines(
    ctx: click.Context, revision: Revision, options: Mapping[str, Any], scratch: Path
) -> Iterator[tuple[ClusterStore, Record, Path]]:
    """Yield a cluster that has the revision, its record, and the revision's folder."""
    with ExitStack() as stack:
        entry, name = None, options["on"]
        if not (name or options["keep_on_failure"]):
            entry = stack.enter_context(cache.entry(_key(ctx, revision)))
        if entry:
            store, scratch = entry.store, entry.folder
            stack.enter_context(_in_workspace(store.root))
        elif name:
            store = ClusterStore(workspace.workspace(name), name)
        else:
            store = stack.enter_context(_throwaway(keeps=options["keep_on_failure"]))
        tree = scratch / "tree" / (revision.root.name or "root")
        old = None
        if entry:
            if entry.has_snapshot:
                heading(clean(f"Restoring the machines of {revision.name}"))
            old = entry.restore(_replacements(tree, revision))
        if old is None:
            began = time.monotonic()
            old = _build_revision(ctx, revision, tree, scratch / "record.json", store)
            if entry:
                entry.save(time.monotonic() - began)
        (store.directory / project_folders.RECORD).unlink(missing_ok=True)
        project_folders.record(store)  # The revision's folder is no other project.
        click.echo()
        yield store, old, tree


def _build_revision(
    ctx: click.Context, revision: Revision, tree: Path, file: Path, store: ClusterStore
) -> Record:
    heading(clean(f"Building the machines of {revision.name} ({revision.commit[:12]})"))
    revision.unpack(tree)
    folder = tree / Path.cwd().resolve().relative_to(revision.root)
    folder.mkdir(parents=True, exist_ok=True)
    words = [word.replace(f"{revision.root}/", f"{tree}/") for word in ctx.meta[COMMAND_LINE]]
    try:
        return _build(words, folder, file, store, _replacements(tree, revision))
    except BuildFailed as error:
        message = error.message.replace(f"{tree}/", "")
        error.message = (
            f"there is nothing to compare with, because {revision.name} fails:\n{message}"
        )
        error.hint = "correct that error, name a revision that works, or omit --since"
        raise


def _build(
    words: Sequence[str],
    folder: Path,
    file: Path,
    store: ClusterStore | None,
    replacements: Sequence[tuple[str, str]] = (),
) -> Record:
    """Rehearse in a child process, on a throwaway cluster if there is no store."""
    order = {"file": str(file), "on": store and store.name, "replacements": replacements}
    environment = {**os.environ, RECORDING: json.dumps(order), "NO_COLOR": "1"}
    environment.pop("GITHUB_ACTIONS", None)
    if store:
        environment[workspace.VARIABLE] = str(store.root)
    with (
        tempfile.TemporaryFile("w+", errors="replace") as log,
        pipes.copied(words) as (arguments, copies),
    ):
        code = processes.run(
            [sys.executable, "-P", "-m", "provision", *arguments],
            pass_fds=copies,
            cwd=folder,
            env=environment,
            stdin=processes.INHERIT,
            stdout=log,
            stderr=log,
            grace=120,  # It removes its machines.
        ).returncode
        log.seek(0)
        lines = [line for line in log.read().splitlines() if line.strip()]
    if code == EXIT_ABORTED:
        raise KeyboardInterrupt
    if code:
        error = BuildFailed("\n".join(f"  {line[:300]}" for line in _explanation(lines)))
        error.exit_code = code if code > 0 else 1
        raise error
    return Record.read(file)


def _explanation(lines: Sequence[str]) -> list[str]:
    """Return the failures of tasks in a rehearsal's output, and the error that ends it."""
    errors = [number for number, line in enumerate(lines) if line.startswith("error: ")]
    failures = [line for line in lines if line.startswith(("fatal: ", "failed: "))]
    ending = lines[errors[0] :] if errors else lines[-_LAST_LINES:]
    return [*failures[-3:], *ending[:_LAST_LINES]]


def _replacements(tree: Path, revision: Revision) -> list[tuple[str, str]]:
    """Let a file that has the path of its template look as if the checkout had written it."""
    return [(str(tree), str(revision.root))]


def _key(ctx: click.Context, revision: Revision) -> str:
    """Return a text that differs if the revision's machines could differ."""
    words = [word for word in ctx.meta[COMMAND_LINE] if word not in _ONLY_FOR_REPORT]
    paths = {os.path.realpath(word.rpartition("=")[2].rpartition("@")[2]) for word in words}
    existing = map(Path, filter(os.path.exists, sorted(paths)))
    outside = [path for path in existing if not path.is_relative_to(revision.root)]
    names = sorted(os.environ.keys() - _ONLY_FOR_CONTROLLER)
    variables = {name: os.environ[name] for name in names if name.startswith(_PREFIXES)}
    parts = [__version__, revision.fingerprint(outside), str(Path.cwd()), words, variables]
    piped = b"\0".join(pipes.contents(words))
    return hashlib.sha256(json.dumps(parts).encode() + piped).hexdigest()


@contextmanager
def _in_workspace(root: Path) -> Iterator[None]:
    earlier = os.environ.get(workspace.VARIABLE, "")
    os.environ[workspace.VARIABLE] = str(root)
    try:
        yield
    finally:
        os.environ[workspace.VARIABLE] = earlier


@contextmanager
def _throwaway(*, keeps: bool) -> Iterator[ClusterStore]:
    with throwaway(workspace.workspace(), front_end.announce_removal) as cluster:
        try:
            yield cluster.store
        except ProvisionError:
            state = cluster.store.read()
            cluster.is_kept = keeps and bool(state and state.machines)
            if state and cluster.is_kept:
                front_end.show_kept(cluster.store.name, list(state.machines)[:1])
            raise


def _publish(report: changes.ChangeReport, folder: Path) -> None:
    write_file(folder / "changes.json", json.dumps(changes.as_json(report), indent=2) + "\n")
    write_file(folder / "changes.md", changes.markdown(report, _COMMENT_LIMIT))
    if summary := os.environ.get("GITHUB_STEP_SUMMARY"):
        with suppress(OSError), Path(summary).open("ab") as file:
            text = changes.markdown(report, _SUMMARY_LIMIT - file.tell())
            file.write(text.encode(errors="replace"))
    click.echo()
    for sign, line in changes.terminal_lines(report):
        click.secho(line, fg=_COLORS.get(sign), bold=not sign or None)
    for remark in report.remarks:
        click.echo(clean(Notice.note(remark)))
    click.secho(clean(report.summary), bold=True)
