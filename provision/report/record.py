"""Keep what happens during a run or a command, for reports that are written at its end."""

import time
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any, Protocol

from provision.notices import Notice, as_notice
from provision.report.results import details, failure_message, message
from provision.report.text import diff_lines
from provision.runner import events
from provision.runner.events import Event, Status, Tally
lazy from provision.report.changes import ChangeReport


@dataclass(slots=True)
class Outcome:
    """The result of a task on a host.

    Parameters:
        ended: seconds since the epoch.
        message: why the task failed or was skipped, or "" if it succeeded.
        details: the other fields of a failed result.
        diff: the lines of a unified diff, with ``--diff``.
    """

    host: str
    status: Status
    ended: float
    duration: float
    message: str = ""
    details: str = ""
    ignored: bool = False
    rescued: bool = False
    delegate: str | None = None
    diff: Sequence[str] = ()

    @property
    def failed(self) -> bool:
        """Return whether the task failed and the failure was neither ignored nor rescued."""
        failed = self.status in (Status.FAILED, Status.UNREACHABLE)
        return failed and not (self.ignored or self.rescued)


@dataclass(slots=True)
class TaskRecord:
    path: str
    module: str
    began: float
    location: str = ""
    handler: bool = False
    outcomes: list[Outcome] = field(default_factory=list)


@dataclass(slots=True)
class PlayRecord:
    name: str
    began: float
    tasks: dict[int, TaskRecord] = field(default_factory=dict)
    warnings: list[str] = field(default_factory=list)


class Recorder:
    """Keeps the events of a run that reports need.

    Attributes:
        finished: the last event of the run, or None if it was interrupted.
    """

    def __init__(self) -> None:
        self.playbooks: list[str] = []
        self.plays: list[PlayRecord] = []
        self.warnings: list[str] = []
        self.began = time.time()
        self.finished: events.RunFinished | None = None

    def __call__(self, event: Event) -> None:
        match event:
            case events.PlaybookStarted():
                self.playbooks.append(event.path)
            case events.PlayStarted():
                early_warnings = [] if self.plays else list(self.warnings)
                self.plays.append(PlayRecord(event.name, event.at, warnings=early_warnings))
            case events.TaskStarted():
                self._play(event.at).tasks.setdefault(
                    event.task_id,
                    TaskRecord(
                        event.path,
                        event.module,
                        event.at,
                        str(event.location or ""),
                        event.handler,
                    ),
                )
            case events.HostFinished():
                task = self._play(event.at).tasks.get(event.task_id)
                if task is not None:
                    task.outcomes.append(_outcome(event))
            case events.Warned():
                self.warnings.append(_warning_text(event))
                if self.plays:
                    self.plays[-1].warnings.append(_warning_text(event))
            case events.RunFinished():
                self.finished = event

    def _play(self, at: float) -> PlayRecord:
        if not self.plays:
            self.plays.append(PlayRecord("", at))
        return self.plays[-1]

    @property
    def recap(self) -> Mapping[str, Tally]:
        return self.finished.recap if self.finished else {}


def notice_of(event: Event) -> Notice | None:
    """Return the warning or note in an event of a playbook that a command runs.

    The message of a ``debug`` task is a note, unless it calls itself a warning.
    """
    if isinstance(event, events.Warned):
        return Notice.warning(_warning_text(event))
    if not isinstance(event, events.HostFinished) or not event.result.get(events.ALWAYS_SHOWN):
        return None
    text = message(event.result)
    if not text:
        return None
    notice = as_notice(text)
    return notice if notice and notice.is_warning else Notice.note(text)


def _warning_text(event: events.Warned) -> str:
    return f"{event.location}: {event.message}" if event.location else event.message


def _outcome(event: events.HostFinished) -> Outcome:
    reason, failure_details = "", ""
    if event.status in (Status.FAILED, Status.UNREACHABLE):
        reason = failure_message(event.result)
        failure_details = "\n".join([*details(event.result), *_failed_items(event.result)])
    elif event.status is Status.SKIPPED:
        reason = message(event.result) or str(event.result.get("skip_reason", ""))
    return Outcome(
        host=event.host,
        status=event.status,
        ended=event.at,
        duration=event.duration,
        message=reason,
        details=failure_details,
        ignored=event.ignored,
        rescued=event.rescued,
        delegate=event.delegate,
        diff=_diff(event.result),
    )


def _diff(result: Mapping[str, Any]) -> list[str]:
    items = result.get("results")
    parts = [result, *(items if isinstance(items, (list, tuple)) else ())]
    return [
        line for part in parts if isinstance(part, Mapping) for line in diff_lines(part.get("diff"))
    ]


def _failed_items(result: Mapping[str, Any]) -> list[str]:
    lines: list[str] = []
    for item in result.get("results") or ():
        if isinstance(item, Mapping) and item.get("failed"):
            lines.append(f"    item {item.get('item')}: {failure_message(item)}")
            lines += [f"    {line}" for line in details(item)]
    return lines


class Finding(Protocol):
    """What reports need of ``provision.access.findings.Finding``."""

    @property
    def node(self) -> str: ...
    @property
    def unreachable(self) -> bool: ...
    @property
    def statement(self) -> str: ...


@dataclass(frozen=True, slots=True)
class CheckRecord:
    """The result of a check.

    Parameters:
        area: the subject, such as ``consul``, or a drill.
        node: the node that was checked, or "" for the whole cluster.
        outcome: ``passed``, ``failed`` or ``skipped``.
        message: why it failed.
        seconds: the duration, or None if it was not measured.
        findings: those that are lines of the message.
    """

    area: str
    name: str
    node: str
    outcome: str
    message: str
    seconds: float | None = None
    findings: Sequence[Finding] = ()


class OwnTestRecord(CheckRecord):
    """The result of a project's test. Its area may have the name of a built-in one."""


@dataclass(frozen=True, slots=True)
class Measurement:
    """A duration that a drill measured, and the minimum that the timeouts allow."""

    name: str
    seconds: float
    minimum: float | None = None
    reason: str = ""


@dataclass(slots=True)
class DrillRecord:
    """A drill.

    Parameters:
        moments: pairs of the seconds since the drill began and a description of what happened.
    """

    name: str
    began: float = field(default_factory=time.time)
    moments: list[tuple[float, str]] = field(default_factory=list)
    measurements: list[Measurement] = field(default_factory=list)


@dataclass(frozen=True, slots=True)
class NodeRecord:
    """A node of the cluster after the command.

    Parameters:
        roles: its role in ``Swarm`` and ``Consul``, such as ``leader`` or ``worker``.
        state: the state in the swarm, such as ``ready``, or "" if it is unknown.
        services: the number of running tasks of each Swarm service on the node.
    """

    name: str
    address: str
    roles: Mapping[str, str]
    state: str = ""
    services: Mapping[str, int] = field(default_factory=dict)

    @property
    def is_down(self) -> bool:
        """Return whether the swarm reports another state than ``ready``."""
        return self.state not in ("", "ready")


class ShownPhase(Protocol):
    """A phase of a command, as its output shows it."""

    title: str
    result: str
    began: float
    ended: float
    failed: bool


class CommandRecord:
    """The record of a command, from which its report is written.

    It subscribes to the playbooks that run outside of a phase.

    Attributes:
        title: the command, such as ``provision play site.yml``.
        exit_code: None while the command runs, or if it was interrupted.
        error: why the command failed, with a hint, or "" if a task or a check already shows it.
        notices: the command's warnings and notes. Those of `provision play` are in ``runs``.
    """

    def __init__(self, title: str = "") -> None:
        self.title = title
        self.cluster = ""
        self.began = time.time()
        self.ended = 0.0
        self.exit_code: int | None = None
        self.error = ""
        self.notices: list[Notice] = []
        self.phases: list[ShownPhase] = []
        self.runs: list[Recorder] = []
        self.checks: list[CheckRecord] = []
        self.drills: list[DrillRecord] = []
        self.nodes: Sequence[NodeRecord] = ()
        self.changes: ChangeReport | None = None
        self._run: Recorder | None = None

    def __call__(self, event: Event) -> None:
        if self._run is None:
            self._run = self.add_run()
        self._run(event)
        if isinstance(event, events.PlaybookStarted):
            self.title += f" {event.path}"
        if isinstance(event, events.RunFinished):
            self.exit_code = event.exit_code

    @property
    def hosts(self) -> set[str]:
        """Return the hosts on which playbooks ran."""
        plays = (play for run in self.runs for play in run.plays)
        tasks = (task for play in plays for task in play.tasks.values())
        return {outcome.host for task in tasks for outcome in task.outcomes}

    def add_run(self) -> Recorder:
        """Return a subscriber for one of several playbooks that run at the same time."""
        self.runs.append(Recorder())
        return self.runs[-1]
