"""Count the checks that have run, because work that was skipped verifies nothing."""

import re
from collections.abc import Callable, Collection, Iterable, Iterator
from dataclasses import dataclass, field

from provision import grouping
from provision.report.record import CheckRecord, CommandRecord, Outcome, Recorder, TaskRecord
from provision.runner.events import Event, HostFinished, NoHosts, Status, Subscriber, Turn
from provision.terminal import quantity

NO_WORK = ("gather_facts", "include_role", "include_tasks", "meta")
_NO_CHECKS = (
    "add_host", "debug", "gather_facts", "group_by", "include_vars", "meta", "package_facts",
    "pause", "service_facts", "set_fact", "set_stats", "setup", "stat",
)  # fmt: skip
"""Modules that only collect or show values."""


class PlaybookRun(Recorder):
    """The record of a run, with what only the verdict needs.

    Attributes:
        unmatched: the patterns of the plays that have no hosts.
        empty_plays: the names of these plays.
        ignored_changes: the outcomes that have changed something and have an ignored error.
        conditions: the locations of the tasks with ``failed_when`` or ``until``.
        skipped_by_machine: the tasks that a condition on the virtualization has skipped.
        witness: gets each ``Turn`` of provision's runner.
        follower: gets each event.
        before_report: is called once the run has ended, before a report is written.
    """

    def __init__(self, record: CommandRecord | None = None) -> None:
        super().__init__()
        self.unmatched: list[str] = []
        self.empty_plays: list[str] = []
        self.ignored_changes: list[Outcome] = []
        self.conditions: set[str] = set()
        self.skipped_by_machine: list[TaskRecord] = []
        self.witness: Callable[[Turn], object] | None = None
        self.follower: Subscriber | None = None
        self.before_report: Callable[[], object] = lambda: None
        if record:
            record.runs.append(self)

    @property
    def has_changed(self) -> bool:
        """Return whether a task may have changed a host. A failed one may have too."""
        unchanged = (Status.OK, Status.SKIPPED)
        return any(o.status not in unchanged for task in tasks_of(self) for o in task.outcomes)

    def is_change(self, outcome: Outcome) -> bool:
        return outcome.status is Status.CHANGED or outcome in self.ignored_changes

    def __call__(self, event: Event) -> None:
        super().__call__(event)
        if self.follower:
            self.follower(event)
        if isinstance(event, NoHosts):
            self.unmatched.append(event.pattern)
            self.empty_plays.append(event.play or event.pattern)
        elif isinstance(event, HostFinished) and (task := self.plays[-1].tasks.get(event.task_id)):
            if event.ignored and event.result.get("changed"):
                self.ignored_changes.append(task.outcomes[-1])
            items = event.result.get("results")
            for result in (event.result, *(items if isinstance(items, list) else ())):
                if isinstance(result, dict) and result.keys() & {"failed_when_result", "attempts"}:
                    self.conditions.add(task.location)
                if isinstance(result, dict) and _asks_for_machine(result.get("false_condition")):
                    self.skipped_by_machine.append(task)


def _asks_for_machine(condition: object) -> bool:
    return bool(re.search(r"virtualization_(type|tech|role)", str(condition)))


def tasks_of(recorder: Recorder) -> Iterator[TaskRecord]:
    return (task for play in recorder.plays for task in play.tasks.values())


@dataclass
class Checks:
    """The checks of a test. A check that belongs to no single host has the host "".

    Attributes:
        ran, skipped: the host of each check.
        gaps: why plays or playbooks have run no task.
        ignored: how many of those that ran have an ignored error.
    """

    ran: list[str] = field(default_factory=list)
    skipped: list[str] = field(default_factory=list)
    gaps: list[str] = field(default_factory=list)
    ignored: int = 0

    def add_tests(self, tests: Iterable[CheckRecord]) -> None:
        for test in tests:
            (self.skipped if test.outcome == "skipped" else self.ran).append(test.node)

    def add_playbook(self, name: str, run: PlaybookRun) -> None:
        """Count each task of a verify playbook that could have failed, once per host."""
        self.gaps += [f"no host matches '{pattern}' in {name}" for pattern in run.unmatched]
        tasks = [task for task in tasks_of(run) if task.outcomes]
        if not run.unmatched and all(task.module in NO_WORK for task in tasks):
            self.gaps.append(f"{name} has run no task")
        # A `fail` passes by being skipped. It counts unless the task before it was skipped too,
        # which is how a skipped block looks.
        follows_skip: dict[str, bool] = {}
        for task in tasks:
            is_check = task.module not in _NO_CHECKS or task.location in run.conditions
            for outcome in task.outcomes:
                if task.module != "fail":
                    follows_skip[outcome.host] = outcome.status is Status.SKIPPED
                if follows_skip.get(outcome.host):
                    self.skipped += [outcome.host] * (task.module not in ("debug", "meta"))
                elif is_check and task.module not in NO_WORK:
                    self.ran.append(outcome.host)
                    self.ignored += outcome.ignored

    def problem(self, nodes: Collection[str] = ()) -> str | None:
        """Return why checks exist but verify nothing. Those for ``nodes`` cannot be replaced."""
        ran, skipped = self.ran, self.skipped
        if nodes and ran:
            ran, skipped = ([h for h in hosts if h in (*nodes, "")] for hosts in (ran, skipped))
        if ran:
            return None
        reasons = [f"{quantity(len(skipped), 'check')} skipped"] if skipped else []
        return "; ".join([*reasons, *self.gaps]) or None

    def summary(self) -> str:
        """Return the words that follow a test's name, such as "passed 2 checks on web"."""
        if not self.ran:
            return "passed, but no check has verified it"
        hosts = sorted(filter(None, {*self.ran}))
        text = f"passed {quantity(len(self.ran) - self.ignored, 'check')}"
        text += f" on {grouping.names(hosts)}" if hosts else ""
        text += f" ({len(self.skipped)} skipped)" if self.skipped else ""
        text += f" ({self.ignored} failed and ignored)" if self.ignored else ""
        return "; ".join([text, *self.gaps])
