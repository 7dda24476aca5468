"""Observe the working tree's run on the machines of a revision, and build the report."""

import json
import os
import re
from collections import Counter
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, replace
from functools import partial, reduce
from operator import attrgetter, or_

from provision import grouping
from provision.errors import ProvisionError
from provision.inventory.rehearsal import Rehearsal
from provision.rehearsal import settings
from provision.rehearsal.changes import attribution, record, unmeasured
from provision.rehearsal.changes.attribution import Breakage, Caused
from provision.rehearsal.changes.file_changes import Sides
from provision.rehearsal.changes.record import Machines, Record
from provision.rehearsal.changes.recording import Witness
from provision.rehearsal.changes.revision import Revision
from provision.rehearsal.health import Problem, Unhealthy
from provision.rehearsal.secrecy import Screen, Secrets
from provision.report import changes
from provision.report.changes import CLUSTER, ChangeReport
from provision.report.files import write_file
from provision.report.record import CommandRecord, TaskRecord
from provision.runner.events import Status
from provision.testing import stages
from provision.testing.stages import Trial
from provision.testing.verdict import PlaybookRun, tasks_of

_MESSAGE_LINES = 10
_OF_SET_UP = re.compile(r"(provision|requirements|vault-substitutes)\.ya?ml")
"""These files take effect before the playbook runs."""


@dataclass(frozen=True, slots=True)
class Baseline:
    """The machines of a revision.

    Parameters:
        machines: as they are now, which may be after a boot.
        replacements: those with which they were recorded.
    """

    record: Record
    machines: Machines
    replacements: Sequence[tuple[str, str]] = ()


class Measurement(Witness):
    """Compares the working tree's run with what workers have recorded.

    Attributes:
        old: None if the revision has failed, so that the working tree runs on new machines.
        fresh: machines that have only had the working tree, if leftovers are measured.
        failure_of_old, failure_if_new: the ``screened`` output of a build that has failed.
    """

    def __init__(self, revision: Revision, *, knows_secrets: bool, is_kept: bool = False) -> None:
        """``knows_secrets`` is false if another runner reads the vault and ``no_log``."""
        super().__init__(revision.root)
        self.revision, self._knows_secrets = revision, knows_secrets
        self._is_kept = is_kept
        self.old: Baseline | None = None
        self.fresh: Record | None = None
        self.failure_of_old = self.failure_if_new = ""
        self._report = ChangeReport(revision.name, revision.commit)
        self._new_hosts: Machines = {}
        self._after: Machines = {}
        self._excusable: list[set[str]] = []
        self._excused: list[str] = []

    @contextmanager
    def observing(
        self, trial: Trial, rehearsal: Rehearsal, command: CommandRecord
    ) -> Iterator[None]:
        with super().observing(trial, rehearsal, command):
            if self.old:
                self.replacements = self.old.replacements
                self._excusable = list(map(set, self.old.record.repeating_tasks))
                if names := self.settings.ignored_paths.keys() - self.old.machines.keys():
                    self._new_hosts = record.take(self.cluster, self.replacements, names=names)
            try:
                yield
            finally:
                self._screen_code_quality()
                command.changes = self._report = self._with_limits(self._report)

    def new_run(self, command: CommandRecord) -> PlaybookRun:
        run = super().new_run(command)
        run.before_report = partial(self._screen_outcomes, run)
        return run

    @property
    def has_kept_cluster(self) -> bool:
        return self._is_kept

    def screened(self, text: str) -> str:
        """Return the output of a program without what is not public."""
        return "\n".join(map(self._screen().line, text.splitlines()))

    def _screen_outcomes(self, run: PlaybookRun) -> None:
        """Keep what tasks have printed out of the HTML and JUnit reports, unless it is public."""
        outcomes = [outcome for task in tasks_of(run) for outcome in task.outcomes]
        for outcome in outcomes:
            outcome.diff = ()  # It may be that of a private file, and the report has its own.
        failures = [outcome for outcome in outcomes if outcome.status is Status.FAILED]
        if failures:
            screen = self._screen()
            for outcome in failures:
                outcome.message = "\n".join(map(screen.line, outcome.message.splitlines()))
                outcome.details = "\n".join(map(screen.line, outcome.details.splitlines()))

    def _screen_code_quality(self) -> None:
        file = self.trial.reports / stages.CODE_QUALITY
        if file.exists() and (problems := json.loads(file.read_bytes())):
            screened = [
                {**own, "description": self.screened(own["description"])} for own in problems
            ]
            write_file(file, json.dumps(screened, indent=2) + "\n")

    def after_first_run(self) -> None:
        if self.old is None:
            problems = self.problems()
        else:
            state = self.state()
            self._after, problems = state.machines, list(state.problems)
        screen = self._screen()
        old = self.old.record if self.old else None
        breakage = attribution.of_problems(problems, old, self.fresh)
        breakage = Breakage(
            *(self._screened(screen, own) for own in (breakage.new, breakage.known))
        )
        self._report = replace(
            self._compared(screen, self.old) if self.old else self._report,
            broken=changes.grouped(attribution.by_host(breakage.new)),
            already_broken=changes.grouped(attribution.by_host(breakage.known)),
        )
        if breakage.new:
            raise self.unhealthy(breakage.new)

    def excuses(self, task: TaskRecord, host: str) -> bool:
        identities = self.evidence.identities(task, host)
        same = next((old for old in self._excusable if old.intersection(identities)), None)
        if same is None:
            return False
        self._excusable.remove(same)
        self._excused.append(task.path or task.module)
        return True

    def conclude(self) -> None:
        if self.failure_if_new and self.old:
            revision = self.revision.name
            raise stages.failure(
                f"the working tree works only on top of {revision}; {self.failure_if_new}",
                stages.EXIT_FAILED,
                "run the command without --since to see the whole run on new machines",
            )

    def report(self, verdict: str | ProvisionError) -> ChangeReport:
        """Return the report, given the summary of a rehearsal that has passed, or its error."""
        if isinstance(verdict, str):
            return replace(self._report, reason=verdict)
        lines = verdict.message.splitlines()
        if isinstance(verdict, Unhealthy):  # The report has a section for the rest.
            return replace(self._report, has_passed=False, reason=lines[0])
        if verdict.exit_code == stages.EXIT_FAILED and self._knows_secrets:
            lines += self._messages_of_failed_tasks()
        return replace(self._report, has_passed=False, reason=self.screened("\n".join(lines)))

    def _messages_of_failed_tasks(self) -> Iterator[str]:
        tasks = (task for run in self.runs for task in tasks_of(run))
        outcomes = (outcome for task in tasks for outcome in task.outcomes if outcome.failed)
        for message in dict.fromkeys(outcome.message for outcome in outcomes):
            yield from (f"    {line}" for line in message.splitlines()[:_MESSAGE_LINES])

    def _screen(self) -> Screen:
        records = [own for own in (self.old and self.old.record, self.fresh) if own]
        machines = [*self._after.values(), *(m for own in records for m in own.machines.values())]
        of_packages = Secrets(public_words=record.words_of_packages(machines))
        secrets = reduce(or_, (own.secrets for own in records), self.secrets() | of_packages)
        if not self.runs:
            return Screen(secrets)
        public = (self.settings.public_values, self.settings.public_paths)
        return Screen(secrets, *map(settings.of_all, public))

    def _screened(self, screen: Screen, problems: Sequence[Problem]) -> list[Problem]:
        return [
            replace(
                problem,
                name=screen.name(problem.name),
                text=screen.name(problem.text),
                log=list(map(screen.line, problem.log)) if self._knows_secrets else [],
            )
            for problem in problems
        ]

    def _compared(self, screen: Screen, old: Baseline) -> ChangeReport:
        before, fresh = (
            {**old.machines, **self._new_hosts},
            self.fresh.machines if self.fresh else {},
        )
        ignored: Counter[str] = Counter()
        caused: dict[str, Caused] = {}
        for name in (
            name for name in (*self.settings.ignored_paths, CLUSTER) if name in self._after
        ):
            sides = Sides(
                before[name],
                self._after[name].with_history(before[name]),
                screen,
                tasks=self._tasks(name),
                ignored_paths=self.settings.ignored_paths.get(name, ()),
                shows_content=self._knows_secrets,
                ignored=ignored,
            )
            runs = [state.machines[name] for state in old.record.states if name in state.machines]
            caused[name] = attribution.of_machine(sides, runs, fresh.get(name))

        def grouped(part: str) -> list[changes.HostGroup]:
            return changes.grouped({name: attrgetter(part)(own) for name, own in caused.items()})

        changed = [name for name, own in caused.items() if own.effects or own.repeated]
        return replace(
            self._report,
            is_measured=True,
            effects=grouped("effects"),
            repeated=grouped("repeated"),
            left_behind=grouped("left_behind"),
            missing=grouped("missing"),
            has_leftovers=self.fresh is not None,
            ignored=dict(ignored),
            notes=[screen.without_known(note) for note in self._notes(screen, old, changed)],
        )

    def _tasks(self, machine: str) -> dict[tuple[str, str], str]:
        hosts = self.hosts_of(machine)
        return {
            (kind, name): place
            for (host, kind, name), place in self.evidence.tasks.items()
            if host in hosts or machine == CLUSTER
        }

    def _notes(self, screen: Screen, old: Baseline, changed: Sequence[str]) -> Iterator[str]:
        """Yield what the comparison of the machines leaves out."""
        if self._new_hosts:
            yield f"new in the inventory, so they start empty: {grouping.names(self._new_hosts)}"
        if removed := old.machines.keys() - {*self.settings.ignored_paths, CLUSTER}:
            names = grouping.names(sorted(removed), complete=True)
            yield f"no longer in the inventory, so they keep everything: {names}"
        fresh = self.fresh.machines if self.fresh else {}
        yield from map(screen.name, _unread([old.machines, self._after, fresh]))
        hosts = [host for name in changed for host in self.hosts_of(name)]
        if CLUSTER in changed:
            hosts = [host for server in self.rehearsal.imitated for host in server.hosts]
        yield from unmeasured.changed_tasks(self.runs[0], hosts)
        if self.cluster.capabilities.shares_kernel:
            yield from unmeasured.hidden_by_containers(self.runs[0], self.evidence)
        if not self._knows_secrets:
            yield "no content is shown, because ansible-playbook does not say what is secret"
        elif unused := grouping.names(self._unread_edits()):
            has_all = not (self.absentees and self.rehearsal.absent)
            reader = "the playbook has" if has_all else "the runs on these hosts have"
            yield f"{reader} not read these edited files: {unused}"

    def _unread_edits(self) -> list[str]:
        read = {*self.played.paths, *(self.fresh.played if self.fresh else ())}
        edited = (path for path in self.revision.edited() if not _OF_SET_UP.fullmatch(path.name))
        return [os.path.relpath(path) for path in edited if os.path.realpath(path) not in read]

    def _with_limits(self, report: ChangeReport) -> ChangeReport:
        """Add what the rehearsal itself leaves out."""
        notes, play, name = list(report.notes), self.trial.options.play, self.revision.name
        if self.failure_if_new and self.old:
            notes.append("the working tree fails on new machines")
        if tasks := "; ".join(dict.fromkeys(self._excused)):
            notes.append(f"as in {name}, these tasks change something in each run: {tasks}")
        for option, tags in (("--tags", play.tags), ("--skip-tags", play.skip_tags)):
            if tags:
                notes.append(f"{option} {','.join(tags)} leaves out tasks")
        screen = Screen(self.evidence.secrets())
        absent = [host for server in self.rehearsal.absent for host in server.hosts]
        return replace(
            report,
            notes=notes,
            differences=list(map(screen.without_known, self.trial.differences)),
            unmeasured_hosts=self.absentees.unmeasured if self.absentees else absent,
            stands_for=self.absentees.represented if self.absentees else {},
            failure_of_revision=self.failure_of_old,
        )


def _unread(records: Sequence[Machines]) -> Iterator[str]:
    """Yield a note for each program that has not answered."""
    kinds: dict[tuple[str, str], dict[str, None]] = {}
    for name, machine in (entry for machines in records for entry in machines.items()):
        for kind, reason in machine.unread.items():
            kinds.setdefault((name, reason), {})[f"{kind}s"] = None
    for (name, reason), own in kinds.items():
        yield f"cannot measure the {', '.join(own)} of {name}: {reason}"
