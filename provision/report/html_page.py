"""Show what a command did on a web page that consists of one file.

Text from nodes and playbooks is not trusted. The template escapes each value, and the page's
Content-Security-Policy allows only the page's own script.
"""

import base64
import hashlib
from collections import Counter
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from datetime import UTC, datetime
from functools import cache
from pathlib import Path
from typing import Any

from jinja2 import Environment, FileSystemLoader, StrictUndefined
from markupsafe import Markup

from provision import errors
from provision.report import causes
from provision.report.record import (
    CheckRecord,
    CommandRecord,
    NodeRecord,
    Outcome,
    TaskRecord,
)
from provision.report.text import seconds
from provision.runner.events import Status
from provision.terminal import clean, quantity

_FOLDER = Path(__file__).with_name("page")
_MAX_DIFF_LINES = 2000
"""The maximum length of a diff on the page. The page shows how many lines are omitted."""
_TOLERANCE = 0.01
"""The maximum overlap in seconds of two bars in the same row of the timeline."""


@dataclass(frozen=True, slots=True)
class Group:
    """Hosts on which a task had the same result, with its message and diff."""

    hosts: Sequence[str]
    status: str
    text: str
    diff: Sequence[str]
    more_diff: int


@dataclass(frozen=True, slots=True)
class Task:
    """A row of the table of tasks.

    Parameters:
        number: identifies the task in the timeline.
    """

    number: int
    record: TaskRecord
    counts: Mapping[str, int]
    duration: float
    groups: Sequence[Group]

    @property
    def has_diff(self) -> bool:
        return any(group.diff for group in self.groups)


@dataclass(frozen=True, slots=True)
class Play:
    name: str
    tasks: Sequence[Task]

    @property
    def changes(self) -> int:
        """Return how many tasks changed something, counted per host."""
        return sum(task.counts.get("changed", 0) for task in self.tasks)


@dataclass(frozen=True, slots=True)
class Bar:
    """A task on a host, or a phase.

    Parameters:
        start: seconds since the command began.
    """

    start: float
    duration: float
    status: str
    task: int
    row: int
    label: str = ""


@dataclass(slots=True)
class Lane:
    """The bars of one host. Bars that overlap are in different rows."""

    name: str
    bars: list[Bar] = field(default_factory=list)
    ends: list[float] = field(default_factory=list)

    def add(
        self, start: float, duration: float, status: str, task: int = 0, label: str = ""
    ) -> None:
        free_rows = (row for row, end in enumerate(self.ends) if end <= start + _TOLERANCE)
        row = next(free_rows, len(self.ends))
        self.ends[row : row + 1] = [start + duration]
        self.bars.append(Bar(start, duration, status, task, row, label))


@dataclass(frozen=True, slots=True)
class Host:
    """A host on the map of the cluster.

    Parameters:
        node: None if the host is not a node of the cluster.
    """

    name: str
    node: NodeRecord | None
    counts: Mapping[str, int]

    @property
    def failed(self) -> bool:
        """Return whether a task or a check failed on the host, or the node is not ready."""
        down = self.node is not None and self.node.is_down
        return down or any(status in self.counts for status in _FAILURES)


def page(record: CommandRecord) -> str:
    """Return the page as HTML."""
    plays = _plays(record)
    tasks = [task for play in plays for task in play.tasks]
    failures = causes.of_tasks(task.record for task in tasks) + causes.of_checks(record.checks)
    hosts = _hosts(record, tasks)
    lanes = _lanes(record, tasks, [host.name for host in hosts])
    first_start = min((bar.start for lane in lanes for bar in lane.bars), default=0.0)
    script, style = (_FOLDER.joinpath(name).read_text("utf-8") for name in ("page.js", "page.css"))
    digest = base64.b64encode(hashlib.sha256(script.encode()).digest()).decode()
    return (
        _environment()
        .get_template("page.html.j2")
        .render(
            record=record,
            verdict=_verdict(record),
            began=datetime.fromtimestamp(record.began, UTC).strftime("%Y-%m-%d %H:%M UTC"),
            facts=_facts(record, plays, hosts),
            failures=failures,
            phases=[phase for phase in record.phases if phase.result and not record.checks],
            hosts=hosts,
            lanes=lanes,
            legend=_legend(lanes),
            first=first_start,
            span=max([first_start + 0.001, *(end for lane in lanes for end in lane.ends)])
            - first_start,
            plays=plays,
            areas=_areas(record.checks),
            warnings=_warnings(record),
            notes=dict.fromkeys(note.message for note in record.notices if not note.is_warning),
            # Both are files of this package and contain nothing that needs escaping.
            script=Markup(script),  # nosec B704
            style=Markup(style),  # nosec B704
            digest=digest,
        )
    )


_STATUSES = ("ok", "changed", "skipped", "ignored", "rescued", "failed", "unreachable")
_FAILURES = (Status.FAILED, Status.UNREACHABLE)
"""The statuses of failures that are neither ignored nor rescued."""


@cache
def _environment() -> Environment:
    environment = Environment(
        loader=FileSystemLoader(_FOLDER),
        autoescape=True,
        undefined=StrictUndefined,
        trim_blocks=True,
        lstrip_blocks=True,
        finalize=_finalize,
    )
    environment.filters["duration"] = _duration
    environment.filters["count"] = quantity
    environment.filters["diff_class"] = _diff_class
    return environment


def _finalize(value: Any) -> Any:
    return value if isinstance(value, Markup) else clean(str(value))


def _duration(value: float) -> str:
    return f"{1000 * value:.0f} ms" if value < 0.1 else seconds(value)


def _diff_class(line: str) -> str:
    if line.startswith(("--- before", "+++ after", "@@")):
        return "place"
    return {"+": "added", "-": "removed"}.get(line[:1], "")


def _warnings(record: CommandRecord) -> list[str]:
    """Return each warning of the command and of its playbooks once."""
    of_command = [notice.message for notice in record.notices if notice.is_warning]
    of_playbooks = [text for run in record.runs for text in run.warnings]
    return list(dict.fromkeys(of_command + of_playbooks))


def _verdict(record: CommandRecord) -> tuple[str, str]:
    """Return the status and the text of the headline."""
    match record.exit_code:
        case None | errors.EXIT_ABORTED:
            return "failed", "Interrupted"
        case 0:
            if count := sum(node.is_down for node in record.nodes):
                verb = "is" if count == 1 else "are"
                return "changed", f"Finished, but {quantity(count, 'node')} {verb} not ready"
            return "ok", "Succeeded"
        case 3:
            return "changed", "Found changes"
    return "failed", "Failed"


def _facts(record: CommandRecord, plays: Sequence[Play], hosts: Sequence[Host]) -> list[str]:
    facts = []
    if record.ended:
        facts.append(seconds(record.ended - record.began))
    if record.exit_code:
        facts.append(f"exit code {record.exit_code}")
    if hosts:
        facts.append(quantity(len(hosts), "node" if record.nodes else "host"))
    if record.changes:
        facts.append(record.changes.summary)
    elif plays:
        changes = sum(play.changes for play in plays)
        facts.append(quantity(changes, "change") if changes else "no changes")
    if record.checks:
        passed = sum(check.outcome == "passed" for check in record.checks)
        facts.append(f"{passed} of {quantity(len(record.checks), 'check')} passed")
    return facts


def _plays(record: CommandRecord) -> list[Play]:
    plays, number = [], 0
    for run in record.runs:
        for play in run.plays:
            tasks = []
            for task in play.tasks.values():
                number += 1
                tasks.append(_task(number, task))
            if tasks:
                plays.append(Play(play.name, tasks))
    return plays


def _task(number: int, record: TaskRecord) -> Task:
    counts = Counter(_status(outcome) for outcome in record.outcomes)
    groups: dict[tuple[Any, ...], list[Outcome]] = {}
    for outcome in record.outcomes:
        if outcome.message or outcome.diff:
            key = (outcome.status, outcome.message, outcome.details, *outcome.diff)
            groups.setdefault(key, []).append(outcome)
    return Task(
        number=number,
        record=record,
        counts=_in_order(counts),
        duration=max((outcome.duration for outcome in record.outcomes), default=0.0),
        groups=[_group(outcomes) for outcomes in groups.values()],
    )


def _in_order(counts: Mapping[str, int]) -> dict[str, int]:
    """Return the counts that are not 0, successful results first."""
    return {status: counts[status] for status in _STATUSES if counts.get(status)}


def _status(outcome: Outcome) -> str:
    """Return an outcome's status, or ``ignored`` or ``rescued`` if its failure was handled."""
    return "ignored" if outcome.ignored else "rescued" if outcome.rescued else outcome.status.value


def _group(outcomes: Sequence[Outcome]) -> Group:
    first = outcomes[0]
    return Group(
        hosts=[outcome.host for outcome in outcomes],
        status=_status(first),
        text="\n".join(filter(None, [first.message, first.details])),
        diff=first.diff[:_MAX_DIFF_LINES],
        more_diff=max(0, len(first.diff) - _MAX_DIFF_LINES),
    )


def _hosts(record: CommandRecord, tasks: Sequence[Task]) -> list[Host]:
    counts: dict[str, Counter[str]] = {node.name: Counter() for node in record.nodes}
    for task in tasks:
        for outcome in task.record.outcomes:
            counts.setdefault(outcome.host, Counter())[_status(outcome)] += 1
    for check in record.checks:
        if check.node in counts:
            counts[check.node]["ok" if check.outcome == "passed" else check.outcome] += 1
    nodes = {node.name: node for node in record.nodes}
    return [Host(name, nodes.get(name), _in_order(count)) for name, count in counts.items()]


def _lanes(record: CommandRecord, tasks: Sequence[Task], hosts: Sequence[str]) -> list[Lane]:
    """Return the timeline's lanes for the phases, the drills, and the hosts."""
    phases = Lane("Phases")
    for phase in record.phases:
        if phase.ended and phase.result:
            status = "failed phase" if phase.failed else "phase"
            start = phase.began - record.began
            phases.add(start, phase.ended - phase.began, status, label=phase.title)
    drills = [Lane(f"Drill {drill.name}") for drill in record.drills]
    for drill, lane in zip(record.drills, drills, strict=True):
        previous = 0.0
        for at, text in drill.moments:
            start = drill.began + previous - record.began
            lane.add(start, at - previous, "phase", label=text)
            previous = at
    outcomes = [
        (max(0.0, outcome.ended - outcome.duration - record.began), task.number, outcome)
        for task in tasks
        for outcome in task.record.outcomes
        if outcome.status is not Status.SKIPPED
    ]
    lanes = {host: Lane(host) for host in hosts}
    for start, number, outcome in sorted(outcomes, key=lambda entry: entry[:2]):
        lanes[outcome.host].add(start, outcome.duration, _status(outcome), number)
    return [lane for lane in (phases, *drills, *lanes.values()) if lane.bars]


def _legend(lanes: Sequence[Lane]) -> dict[str, str]:
    """Return the meaning of each color that the timeline uses, by CSS class."""
    same_color = {"failed phase": "failed", "unreachable": "failed", "rescued": "ignored"}
    used = {same_color.get(bar.status, bar.status) for lane in lanes for bar in lane.bars}
    meanings = {
        "phase": "phase",
        "ok": "no change",
        "changed": "changed",
        "ignored": "failure ignored or rescued",
        "failed": "failed or unreachable",
    }
    return {status: meaning for status, meaning in meanings.items() if status in used}


def _areas(checks: Iterable[CheckRecord]) -> dict[str, list[CheckRecord]]:
    areas: dict[str, list[CheckRecord]] = {}
    for check in checks:
        areas.setdefault(check.area, []).append(check)
    return areas
