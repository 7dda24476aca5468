"""`provision rehearse --since`: build a revision's machines, and measure the working tree on them.

Workers build the revision's machines and the new ones, each in its own folder. This process then
plays the working tree on the revision's machines, and compares the three.
"""

import hashlib
import json
import os
import tempfile
import time
from collections.abc import Iterator, Sequence
from contextlib import ExitStack, contextmanager, suppress
from dataclasses import asdict, dataclass, replace
from pathlib import Path

from provision import __version__
from provision.cluster.project import project_folders
from provision.commands import pipes, worker
from provision.errors import EXIT_ABORTED, ProvisionError, UsageError
from provision.interrupts import termination_as_interrupt
from provision.invocation.invocation import Invocation
from provision.notices import Notice
from provision.printing import echo, heading
from provision.rehearsal.changes import cache
from provision.rehearsal.changes.measurement import Measurement, Recording
from provision.rehearsal.changes.record import Record
from provision.rehearsal.changes.revision import Revision
from provision.rehearsal.request import RehearsalRequest, inventory_of, require_playbook
from provision.rehearsal.stages import rehearse
from provision.report import changes
from provision.report.files import prepare, write_file
from provision.terminal import clean
from provision.testing import stages
from provision.testing.trial import Passed, throwaway_cluster

_REPORTS = ("changes.json", "changes.md")
_COMMENT_LIMIT, _SUMMARY_LIMIT = 65_000, 1_000_000
"""GitHub's limits in bytes, for a comment and for a step's summary."""
_LAST_LINES = 30
_PREFIXES = ("ANSIBLE_", "DOCKER_", "PROVISION_")
_ONLY_FOR_CONTROLLER = {"ANSIBLE_LOG_PATH", "ANSIBLE_SSH_CONTROL_PATH_DIR"}
"""Variables that often differ from call to call, and cannot change a machine."""
_STYLES = {"": ["bold"], "+": ["green"], "-": ["red"], "~": ["yellow"], "!": ["yellow"]}


class BuildFailed(ProvisionError):
    """The rehearsal in a worker has failed."""


@dataclass(frozen=True, slots=True, repr=False)
class SinceRequest:
    """A rehearsal on the machines of a git revision.

    Parameters:
        has_leftovers: also compare with machines that have only had the working tree.
    """

    rehearsal: RehearsalRequest
    revision: str
    has_leftovers: bool = True


@dataclass(frozen=True, slots=True, repr=False)
class _Build:
    """A worker's task: play once, and write the record of the machines to a file.

    Parameters:
        replacements: let a file that has the path of its template look as if the checkout had
            written it.
    """

    rehearsal: RehearsalRequest
    file: Path
    replacements: Sequence[tuple[str, str]] = ()


def measure(request: SinceRequest, given: Invocation) -> tuple[Passed, changes.ChangeReport]:
    """Rehearse the working tree, and report what it changes, also if a later stage fails.

    Raises:
        ProvisionError: a stage has failed. Its exit code is that of `provision test`.
    """
    rehearsal, options = request.rehearsal, request.rehearsal.options
    require_playbook(rehearsal)
    revision = Revision.find(request.revision)
    _check(rehearsal, given)
    inventory = inventory_of(rehearsal, given)
    for file in (options.reports / name for name in _REPORTS):
        prepare(file)
        file.unlink(missing_ok=True)
    measurement = None
    try:
        with (
            termination_as_interrupt(),
            tempfile.TemporaryDirectory(prefix="provision-since-") as scratch,
        ):
            fresh = (
                _on_new_machines(rehearsal, given, Path(scratch)) if request.has_leftovers else None
            )
            with _old_machines(rehearsal, given, revision, Path(scratch)) as (
                invocation,
                old,
                tree,
            ):
                measurement = Measurement(
                    revision,
                    old,
                    fresh if isinstance(fresh, Record) else None,
                    _replacements(tree, revision),
                    knows_secrets=not options.uses_ansible,
                    failure_if_new=fresh.message if isinstance(fresh, BuildFailed) else "",
                )
                given.named = invocation.named  # Hints must not lead to another cluster.
                on_old = rehearsal.changing(on=invocation.named, up=replace(options.up, yes=True))
                passed = rehearse(replace(on_old, inventories=[inventory]), invocation, measurement)
    finally:
        if measurement and measurement.report:
            _publish(measurement.report, options.reports)
    assert measurement.report is not None
    return passed, measurement.report


def _check(rehearsal: RehearsalRequest, given: Invocation) -> None:
    """Raise UsageError for options that cannot work."""
    on = rehearsal.options.on
    if on and replace(given, named=on).store.state_file.exists():
        raise UsageError(
            f"--since starts with empty machines, but cluster '{on}' exists",
            hint=f"name another cluster, or run `provision --cluster {on} down` first",
        )
    if rehearsal.options.play.check:
        raise UsageError("--since measures a real run on its machines", hint="omit --check")


def _on_new_machines(
    rehearsal: RehearsalRequest, given: Invocation, scratch: Path
) -> Record | BuildFailed:
    heading("Building new machines with the working tree, to find leftovers")
    try:
        build = _Build(rehearsal.changing(on=None), scratch / "fresh.json")
        return _run_worker(build, replace(given, named=None), Path.cwd())
    except BuildFailed as error:
        error.message = f"on new machines, it fails:\n{error.message}"
        if error.exit_code != stages.EXIT_FAILED:  # The old machines would not make it valid.
            error.message = f"the working tree cannot be rehearsed; {error.message}"
            raise
        return error


@contextmanager
def _old_machines(
    rehearsal: RehearsalRequest, given: Invocation, revision: Revision, scratch: Path
) -> Iterator[tuple[Invocation, Record, Path]]:
    """Select a cluster that has the revision. Also yield its record and the revision's folder."""
    options = rehearsal.options
    with ExitStack() as stack:
        entry = None
        if not (options.on or options.keep_on_failure):
            entry = stack.enter_context(cache.entry(_key(rehearsal, given, revision)))
        if entry:
            invocation = replace(given, named=entry.store.name, root=entry.store.root)
            scratch = entry.folder
        elif options.on:
            invocation = replace(given, named=options.on)
        else:
            invocation = stack.enter_context(
                throwaway_cluster(given, keep_on_failure=options.keep_on_failure)
            )
        tree = scratch / "tree" / (revision.root.name or "root")
        old = None
        if entry:
            if entry.has_snapshot:
                heading(clean(f"Restoring the machines of {revision.name}"))
            old = entry.restore(_replacements(tree, revision))
        if old is None:
            began = time.monotonic()
            old = _build_revision(rehearsal, invocation, revision, tree, scratch / "record.json")
            if entry:
                entry.save(time.monotonic() - began)
        (invocation.store.directory / project_folders.RECORD).unlink(missing_ok=True)
        project_folders.record(invocation.store)  # The revision's folder is no other project.
        echo()
        yield invocation, old, tree


def _build_revision(
    rehearsal: RehearsalRequest, invocation: Invocation, revision: Revision, tree: Path, file: Path
) -> Record:
    heading(clean(f"Building the machines of {revision.name} ({revision.commit[:12]})"))
    revision.unpack(tree)
    folder = tree / Path.cwd().resolve().relative_to(revision.root)
    folder.mkdir(parents=True, exist_ok=True)
    moved = _moved(rehearsal, revision.root, tree).changing(on=invocation.named)
    try:
        build = _Build(moved, file, _replacements(tree, revision))
        return _run_worker(build, replace(invocation, root=invocation.workspace), folder)
    except BuildFailed as error:
        message = error.message.replace(f"{tree}/", "")
        error.message = (
            f"there is nothing to compare with, because {revision.name} fails:\n{message}"
        )
        error.hint = "correct that error, name a revision that works, or omit --since"
        raise


def _moved(rehearsal: RehearsalRequest, root: Path, tree: Path) -> RehearsalRequest:
    """Return a request whose absolute paths lead into a revision's folder."""

    def moved(path: Path) -> Path:
        return tree / path.relative_to(root) if path.is_relative_to(root) else path

    def variables(texts: Sequence[str]) -> tuple[str, ...]:
        return tuple(text.replace(f"{root}/", f"{tree}/") for text in texts)  # Values may be paths.

    play, up = rehearsal.options.play, rehearsal.options.up
    play = replace(
        play, playbooks=tuple(map(moved, play.playbooks)), extra_vars=variables(play.extra_vars)
    )
    inventories = [str(moved(Path(text))) for text in rehearsal.inventories]
    rehearsal = replace(rehearsal, inventories=inventories)
    return rehearsal.changing(play=play, up=replace(up, extra_vars=variables(up.extra_vars)))


def _run_worker(build: _Build, invocation: Invocation, folder: Path) -> Record:
    """Let a worker build machines in a folder, and show its progress. Raises BuildFailed."""
    play, up = build.rehearsal.options.play, build.rehearsal.options.up
    environment = {**os.environ, "PWD": str(folder)}
    environment.pop("GITHUB_ACTIONS", None)  # Only the working tree's last run gets annotations.
    with (
        pipes.copied(play.extra_vars) as (for_play, copies),
        pipes.copied(up.extra_vars) as (for_up, more_copies),
        invocation.open_output() as output,
        output.phase("Building") as phase,
    ):
        rehearsal = build.rehearsal.changing(
            play=replace(play, extra_vars=tuple(for_play)), up=replace(up, extra_vars=tuple(for_up))
        )
        finished = worker.call(
            _build,
            replace(build, rehearsal=rehearsal),
            invocation,
            environment=environment,
            folder=folder,
            descriptors=[*copies, *more_copies],
            phase=phase,
        )
    if finished.exit_code == EXIT_ABORTED:
        raise KeyboardInterrupt
    if finished.exit_code:
        lines = [line for line in finished.output.splitlines() if line.strip()]
        error = BuildFailed("\n".join(f"  {line[:300]}" for line in _explanation(lines)))
        error.exit_code = max(finished.exit_code, 1)
        raise error
    return Record.read(build.file)


def _build(build: _Build, invocation: Invocation) -> None:
    """Do a worker's task."""
    once = build.rehearsal.changing(
        reports=build.file.with_name("reports"),
        keep_on_failure=False,
        no_idempotence=True,
        no_tests=True,
        tests=(),
    )
    with invocation.open_output() as output:
        rehearse(once, invocation, Recording(build.file, output, build.replacements))


def _explanation(lines: Sequence[str]) -> list[str]:
    """Return the failures of tasks in a rehearsal's output, and the error that ends it."""
    errors = [number for number, line in enumerate(lines) if line.startswith("error: ")]
    failures = [line for line in lines if line.startswith(("fatal: ", "failed: "))]
    ending = lines[errors[0] :] if errors else lines[-_LAST_LINES:]
    return [*failures[-3:], *ending[:_LAST_LINES]]


def _replacements(tree: Path, revision: Revision) -> list[tuple[str, str]]:
    return [(str(tree), str(revision.root))]


def _key(rehearsal: RehearsalRequest, invocation: Invocation, revision: Revision) -> str:
    """Return a text that differs if the revision's machines could differ."""
    options, passwords = rehearsal.options, invocation.passwords
    play, up = options.play, options.up
    inputs = [*play.playbooks, *rehearsal.inventories, *play.extra_vars, *up.extra_vars, up.image]
    paths = {os.path.realpath(str(text).rpartition("=")[2].rpartition("@")[2]) for text in inputs}
    existing = map(Path, filter(os.path.exists, sorted(paths)))
    outside = [path for path in existing if not path.is_relative_to(revision.root)]
    names = sorted(os.environ.keys() - _ONLY_FOR_CONTROLLER)
    parts = [
        __version__,
        revision.fingerprint(outside),
        Path.cwd(),
        [play.given, asdict(up), rehearsal.inventories],
        [options.groups, options.uses_ansible, options.run_notest],
        [
            passwords.password,
            passwords.become_password,
            passwords.vault and passwords.vault.secrets,
        ],
        {name: os.environ[name] for name in names if name.startswith(_PREFIXES)},
        pipes.contents(up.extra_vars),
    ]
    return hashlib.sha256(json.dumps(parts, default=str).encode()).hexdigest()


def _publish(report: changes.ChangeReport, folder: Path) -> None:
    write_file(folder / "changes.json", json.dumps(changes.as_json(report), indent=2) + "\n")
    write_file(folder / "changes.md", changes.markdown(report, _COMMENT_LIMIT))
    if summary := os.environ.get("GITHUB_STEP_SUMMARY"):
        with suppress(OSError), Path(summary).open("ab") as file:
            text = changes.markdown(report, _SUMMARY_LIMIT - file.tell())
            file.write(text.encode(errors="replace"))
    echo()
    for sign, line in changes.terminal_lines(report):
        echo(line, *_STYLES.get(sign, ()))
    for remark in report.remarks:
        echo(clean(Notice.note(remark)))
    echo(clean(report.summary), "bold")
