"""`provision rehearse --since`: build a revision's machines, and measure the working tree on them.

Workers build the revision's machines and the new ones, each in its own folder. This process then
plays the working tree on the revision's machines, and compares the three.
"""

import functools
import hashlib
import json
import os
import shutil
import tempfile
import time
from collections.abc import Callable, Iterator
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
from provision.machines.places import cache_directory
from provision.machines.registry import choose_driver, driver_capabilities
from provision.machines.store import ClusterStore
from provision.notices import Notice
from provision.printing import echo, heading, inform
from provision.rehearsal import builds, old_tree
from provision.rehearsal.builds import BuildFailed
from provision.rehearsal.changes import cache
from provision.rehearsal.changes.measurement import Baseline, Measurement
from provision.rehearsal.changes.record import MachineRecord, Record, State
from provision.rehearsal.changes.revision import Revision
from provision.rehearsal.choosing import choose
from provision.rehearsal.request import RehearsalRequest, inventory_of, require_playbook
from provision.rehearsal.schedule import Schedule
from provision.rehearsal.stages import rehearse_turn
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
    measurer = _Measurer(request, given, revision, inventory)
    try:
        with termination_as_interrupt():
            passed = measurer.run()
    except ProvisionError as error:
        _publish(measurer.report(error), options.reports)
        raise
    _publish(report := measurer.report(passed.summary), options.reports)
    return passed, report


def _check(rehearsal: RehearsalRequest, given: Invocation) -> None:
    """Raise UsageError for options that cannot work."""
    on = rehearsal.options.on
    store = replace(given, named=on).store
    if on and store.state_file.exists() and not (store.directory / cache.MARK).exists():
        raise UsageError(
            f"--since would replace the machines of cluster '{on}', which it has not created",
            hint=f"name another cluster, or run `provision --cluster {on} down` first",
        )
    if rehearsal.options.play.check:
        raise UsageError("--since measures a real run on its machines", hint="omit --check")


class _Measurer:
    """Measures an edit on the hosts that it reaches, turn by turn."""

    def __init__(
        self, request: SinceRequest, given: Invocation, revision: Revision, inventory: str
    ) -> None:
        self._request, self._given, self._named = request, given, given.named
        self._revision, self._inventory = revision, inventory
        self._schedule: Schedule | None = None
        self._measurement = self._new_measurement()
        self._earlier: changes.ChangeReport | None = None

    def run(self) -> Passed:
        """Run all turns. Raises the ProvisionError of the first one that fails."""
        rehearsal = self._request.rehearsal
        choice = None if rehearsal.all_hosts else choose(rehearsal, self._given, self._revision)
        if choice is None:
            return self._measure(rehearsal)
        self._schedule = Schedule(rehearsal, choice, has_revision=True)
        if not choice.reasons:
            stages.remove_reports(rehearsal.options.reports)
            hosts = "no host that can get a machine" if choice.out_of_reach else "no host"
            return Passed(
                f"nothing ran, because the edit reaches {hosts}", rehearsal.options.reports
            )
        echo(clean(self._schedule.headline), "bold")
        return self._schedule.run(self._measure)

    def report(self, verdict: str | ProvisionError) -> changes.ChangeReport:
        """Return the report of all turns, given the summary of ``run`` or its error."""
        report = self._earlier or changes.ChangeReport(self._revision.name, self._revision.commit)
        if isinstance(verdict, str):
            report = replace(report, reason=verdict)
        else:
            report = report.followed_by(self._report_of_turn(verdict))
        return with_choice(report, self._schedule) if self._schedule else report

    def _new_measurement(self) -> Measurement:
        options = self._request.rehearsal.options
        knows_secrets, is_kept = not options.uses_ansible, bool(options.on)
        return Measurement(self._revision, knows_secrets=knows_secrets, is_kept=is_kept)

    def _report_of_turn(self, verdict: str | ProvisionError) -> changes.ChangeReport:
        report, schedule = self._measurement.report(verdict), self._schedule
        if report.is_measured or not schedule or len([*schedule.done, *schedule.waiting]) < 2:
            return report
        return replace(report, unmeasured_hosts=schedule.hosts_of(schedule.waiting[:1]))

    def _measure(self, rehearsal: RehearsalRequest) -> Passed:
        """Measure one turn."""
        given, measurement = self._given, self._new_measurement()
        given.named, self._measurement = self._named, measurement
        with (
            _new_machines(rehearsal, given, measurement, self._request.has_leftovers) as fresh,
            _old_machines(rehearsal, given, measurement, fresh) as invocation,
        ):
            given.named = invocation.named  # Hints must not lead to another cluster.
            up = replace(rehearsal.options.up, yes=True)
            on_old = replace(
                rehearsal.changing(on=invocation.named, up=up), inventories=[self._inventory]
            )
            with measurement.inputs.recording():
                passed = rehearse_turn(on_old, invocation, measurement)
        report = self._report_of_turn(passed.summary)
        self._earlier = self._earlier.followed_by(report) if self._earlier else report
        return passed


@contextmanager
def _new_machines(
    rehearsal: RehearsalRequest, given: Invocation, measurement: Measurement, is_wanted: bool
) -> Iterator[Callable[[], Record | None]]:
    """Start to build machines with the working tree, and yield a function that waits for them."""
    if not is_wanted:
        yield lambda: None
        return
    with builds.of_working_tree(rehearsal, given, measurement.revision) as finish:

        @functools.cache
        def wait() -> Record | None:
            heading("Building new machines with the working tree, to find leftovers")
            try:
                measurement.fresh = finish()
            except BuildFailed as error:
                error.message = f"on new machines, it fails:\n{measurement.screened(error.message)}"
                if error.exit_code != stages.EXIT_FAILED:  # Old machines would not make it valid.
                    error.message = f"the working tree cannot be rehearsed; {error.message}"
                    raise
                measurement.failure_if_new = error.message
            return measurement.fresh

        if not _can_build_side_by_side(rehearsal, given):
            wait()
        yield wait


def _can_build_side_by_side(rehearsal: RehearsalRequest, given: Invocation) -> bool:
    """Return false if two runs could disturb each other here, or if machines reserve memory."""
    if rehearsal.choice is None or rehearsal.choice.uses_controller:
        return False
    driver = rehearsal.options.up.driver or given.file.driver
    try:
        name = choose_driver()[0] if driver in (None, "auto") else driver
        return driver_capabilities(str(name), {}).shares_kernel
    except ProvisionError:
        return False


@contextmanager
def _old_machines(
    rehearsal: RehearsalRequest,
    given: Invocation,
    measurement: Measurement,
    fresh: Callable[[], Record | None],
) -> Iterator[Invocation]:
    """Select a cluster that has the revision. If the revision fails, it has no machines."""
    revision = measurement.revision
    with _place(rehearsal, given, revision) as (invocation, folder, entry):
        tree, store = old_tree.place(folder, revision), invocation.store
        if entry:
            if entry.has_snapshot:
                heading(clean(f"Restoring the machines of {revision.name}"))
            measurement.old = entry.restore(old_tree.replacements(tree, revision), fresh)
        _mark(rehearsal, store)
        try:
            measurement.old = measurement.old or _build_old(
                rehearsal, invocation, revision, tree, entry
            )
        except BuildFailed as error:
            fresh()  # Its record tells which words are public, and its mistakes come first.
            measurement.failure_of_old = measurement.screened(error.message)
            warning = f"{revision.name} fails, so the working tree is rehearsed on new machines:"
            inform(clean(Notice.warning(f"{warning}\n{measurement.failure_of_old}")))
            if store.directory.exists():
                down(store.root, store.name)
            _mark(rehearsal, store)
        else:
            if store.state_file.exists():
                (store.directory / project_folders.RECORD).unlink(missing_ok=True)
                project_folders.record(store)  # The revision's folder is no other project.
        fresh()
        echo()
        yield invocation


def _mark(rehearsal: RehearsalRequest, store: ClusterStore) -> None:
    """Allow later calls to replace the machines of a cluster that may be kept."""
    if rehearsal.options.on or rehearsal.options.keep_on_failure:
        store.write_file(store.directory / cache.MARK, "")


@contextmanager
def _place(
    rehearsal: RehearsalRequest, given: Invocation, revision: Revision
) -> Iterator[tuple[Invocation, Path, cache.Entry | None]]:
    """Yield the selection of an empty or cached cluster, and a folder for the revision's files."""
    options, key = rehearsal.options, _key(rehearsal, given, revision)
    with ExitStack() as stack:
        if options.on:
            kept = replace(given, named=options.on)
            # Its snapshot may have files with this path, so each call uses the same one.
            name = hashlib.sha256(os.fsencode(kept.store.directory)).hexdigest()[:16]
            folder = cache_directory() / "kept-revisions" / name
            stack.callback(shutil.rmtree, folder, ignore_errors=True)
            yield kept, folder, cache.kept_entry(kept.store, key)
            return
        # Nothing records what ansible-playbook reads.
        is_cached = not (options.keep_on_failure or options.uses_ansible)
        if is_cached and (entry := stack.enter_context(cache.entry(key))):
            yield replace(given, named=entry.store.name, root=entry.store.root), entry.folder, entry
            return
        scratch = stack.enter_context(tempfile.TemporaryDirectory(prefix="provision-since-"))
        with throwaway_cluster(given, keep_on_failure=options.keep_on_failure) as invocation:
            yield invocation, Path(scratch), None


def _build_old(
    rehearsal: RehearsalRequest,
    invocation: Invocation,
    revision: Revision,
    tree: Path,
    entry: cache.Entry | None,
) -> Baseline:
    choice, turn = rehearsal.choice, rehearsal.turn
    if (
        choice
        and turn
        and choice.earlier
        and choice.earlier.isdisjoint(choice.hosts_of(turn.servers))
    ):
        nothing = State({changes.CLUSTER: MachineRecord()})  # All hosts are new.
        return Baseline(Record([nothing, nothing]), nothing.machines)
    heading(clean(f"Building the machines of {revision.name} ({revision.commit[:12]})"))
    began = time.monotonic()
    old = builds.of_revision(rehearsal, invocation, revision, tree)
    if entry and not rehearsal.options.uses_ansible:
        entry.save(old, time.monotonic() - began)
    return Baseline(old, old.machines, old_tree.replacements(tree, revision))


def with_choice(report: changes.ChangeReport, schedule: Schedule) -> changes.ChangeReport:
    """Add which hosts were measured, and what that leaves out."""
    choice, notes = schedule.choice, [*report.notes, *schedule.choice.notes()]
    unmeasured = [*report.unmeasured_hosts, *schedule.unfinished, *choice.out_of_reach]
    unreached = [name for name in choice.hosts if name not in choice.reasons]
    machines = {name for turn in (*schedule.done, *schedule.waiting[:1]) for name in turn.servers}
    alike = choice.represented(machines)
    if alike or (unreached and choice.reasons):
        notes.append("--all-hosts gives every host a machine")
    report = replace(
        report,
        choice=schedule.headline,
        stands_for=alike,
        unreached_hosts=choice.hosts_of(name for name in unreached if name not in machines),
        unmeasured_hosts=list(dict.fromkeys(unmeasured)),
        notes=list(dict.fromkeys(notes)),
    )
    return report if choice.reasons else replace(report, is_measured=True, has_leftovers=True)


def _key(rehearsal: RehearsalRequest, invocation: Invocation, revision: Revision) -> str:
    """Return a text that differs with the request. An entry knows what its runs have read."""
    options, passwords = rehearsal.options, invocation.passwords
    play, up, choice, turn = options.play, options.up, rehearsal.choice, rehearsal.turn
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
        [turn.servers, choice.kinds] if choice and turn and choice.leaves_out(turn) else None,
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
