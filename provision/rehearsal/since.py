"""`provision rehearse --since`: build a revision's machines, and measure the working tree on them.

Workers build the revision's machines and the new ones, each in its own folder. This process then
plays the working tree on the revision's machines, and compares the three.
"""

import hashlib
import json
import os
import tempfile
import time
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager, suppress
from dataclasses import asdict, dataclass, replace
from pathlib import Path

from provision import __version__
from provision.cluster.commands.down import down
from provision.cluster.project import project_folders
from provision.commands import pipes
from provision.errors import ProvisionError, UsageError
from provision.interrupts import termination_as_interrupt
from provision.invocation.invocation import Invocation
from provision.notices import Notice
from provision.printing import echo, heading, inform
from provision.rehearsal import builds
from provision.rehearsal.builds import BuildFailed
from provision.rehearsal.changes import cache
from provision.rehearsal.changes.measurement import Baseline, Measurement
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
_PREFIXES = ("ANSIBLE_", "DOCKER_", "PROVISION_")
_ONLY_FOR_CONTROLLER = {"ANSIBLE_LOG_PATH", "ANSIBLE_SSH_CONTROL_PATH_DIR"}
"""Variables that often differ from call to call, and cannot change a machine."""
_STYLES = {"": ["bold"], "+": ["green"], "-": ["red"], "~": ["yellow"], "!": ["yellow"]}


@dataclass(frozen=True, slots=True, repr=False)
class SinceRequest:
    """A rehearsal on the machines of a git revision.

    Parameters:
        has_leftovers: also compare with machines that have only had the working tree.
    """

    rehearsal: RehearsalRequest
    revision: str
    has_leftovers: bool = True


def measure(request: SinceRequest, given: Invocation) -> tuple[Passed, changes.ChangeReport]:
    """Rehearse the working tree, and report what it changes, also if a stage fails.

    Raises:
        ProvisionError: a stage has failed. Its exit code is that of `provision test`.
    """
    rehearsal, options = request.rehearsal, request.rehearsal.options
    for name in _REPORTS:  # The verdict of an earlier call must not outlast a mistake.
        with suppress(OSError):
            (options.reports / name).unlink()
    require_playbook(rehearsal)
    revision = Revision.find(request.revision)
    _check(rehearsal, given)
    inventory = inventory_of(rehearsal, given)
    for name in _REPORTS:
        prepare(options.reports / name)
    measurement = Measurement(revision, knows_secrets=not options.uses_ansible)
    try:
        with termination_as_interrupt():
            if request.has_leftovers:
                _build_new_machines(rehearsal, given, measurement)
            with _old_machines(rehearsal, given, measurement) as invocation:
                given.named = invocation.named  # Hints must not lead to another cluster.
                on_old = rehearsal.changing(on=invocation.named, up=replace(options.up, yes=True))
                with measurement.inputs.recording():
                    on_old = replace(on_old, inventories=[inventory])
                    passed = rehearse(on_old, invocation, measurement)
    except ProvisionError as error:
        _publish(measurement.report(error), options.reports)
        raise
    _publish(report := measurement.report(passed.summary), options.reports)
    return passed, report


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


def _build_new_machines(
    rehearsal: RehearsalRequest, given: Invocation, measurement: Measurement
) -> None:
    heading("Building new machines with the working tree, to find leftovers")
    try:
        measurement.fresh = builds.of_working_tree(rehearsal, given, measurement.revision)
    except BuildFailed as error:
        error.message = f"on new machines, it fails:\n{measurement.screened(error.message)}"
        if error.exit_code != stages.EXIT_FAILED:  # The old machines would not make it valid.
            error.message = f"the working tree cannot be rehearsed; {error.message}"
            raise
        measurement.failure_if_new = error.message


@contextmanager
def _old_machines(
    rehearsal: RehearsalRequest, given: Invocation, measurement: Measurement
) -> Iterator[Invocation]:
    """Select a cluster that has the revision. If the revision fails, it has no machines."""
    options, revision = rehearsal.options, measurement.revision
    with ExitStack() as stack:
        entry = None
        # Nothing records what ansible-playbook reads.
        if not (options.on or options.keep_on_failure or options.uses_ansible):
            entry = stack.enter_context(cache.entry(_key(rehearsal, given, revision)))
        if entry:
            invocation = replace(given, named=entry.store.name, root=entry.store.root)
            folder = entry.folder
        else:
            folder = Path(
                stack.enter_context(tempfile.TemporaryDirectory(prefix="provision-since-"))
            )
            throwaway = throwaway_cluster(given, keep_on_failure=options.keep_on_failure)
            kept = replace(given, named=options.on)
            invocation = kept if options.on else stack.enter_context(throwaway)
        tree, store = folder / "tree" / (revision.root.name or "root"), invocation.store
        if entry:
            if entry.has_snapshot:
                heading(clean(f"Restoring the machines of {revision.name}"))
            measurement.old = entry.restore(builds.replacements(tree, revision), measurement.fresh)
        try:
            measurement.old = measurement.old or _build_old(
                rehearsal, invocation, revision, tree, entry
            )
        except BuildFailed as error:
            measurement.failure_of_old = measurement.screened(error.message)
            warning = f"{revision.name} fails, so the working tree is rehearsed on new machines:"
            inform(clean(Notice.warning(f"{warning}\n{measurement.failure_of_old}")))
            if store.directory.exists():
                down(store.root, store.name)
        else:
            (store.directory / project_folders.RECORD).unlink(missing_ok=True)
            project_folders.record(store)  # The revision's folder is no other project.
        echo()
        yield invocation


def _build_old(
    rehearsal: RehearsalRequest,
    invocation: Invocation,
    revision: Revision,
    tree: Path,
    entry: cache.Entry | None,
) -> Baseline:
    heading(clean(f"Building the machines of {revision.name} ({revision.commit[:12]})"))
    began = time.monotonic()
    old = builds.of_revision(rehearsal, invocation, revision, tree)
    if entry:
        entry.save(old, time.monotonic() - began)
    return Baseline(old, old.machines, builds.replacements(tree, revision))


def _key(rehearsal: RehearsalRequest, invocation: Invocation, revision: Revision) -> str:
    """Return a text that differs with the request. An entry knows what its runs have read."""
    options, passwords = rehearsal.options, invocation.passwords
    play, up = options.play, options.up
    inputs = [*play.playbooks, *rehearsal.inventories, *play.extra_vars, *up.extra_vars, up.image]
    paths = {os.path.realpath(str(text).rpartition("=")[2].rpartition("@")[2]) for text in inputs}
    existing = map(Path, filter(os.path.exists, sorted(paths)))
    outside = [path for path in existing if not path.is_relative_to(revision.root)]
    names = sorted(os.environ.keys() - _ONLY_FOR_CONTROLLER)
    parts = [
        __version__,
        time.strftime("%F"),  # Templates may have the date, and downloads get old.
        revision.fingerprint(outside),
        Path.cwd(),
        [play.given, asdict(up), rehearsal.inventories],
        [options.groups, options.run_notest],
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
        if remark not in report.difference_remarks:  # The rehearsal has just printed these.
            echo(clean(Notice.note(remark)))
    echo(clean(report.summary), "bold")
