"""Keep track of the tasks that are running, for live progress and "still running" lines."""

from collections.abc import Mapping
from typing import NamedTuple, Protocol

from provision.runner import events
from provision.runner.events import Event, Status
from provision.terminal import clean

TEXT_WIDTH = 44
"""The width of the column that shows a phase's step or result."""


class PhaseRow(NamedTuple):
    """The line of a command's phase.

    Parameters:
        mark: "" while the phase runs.
    """

    mark: str
    title: str
    text: str
    duration: str

    def __str__(self) -> str:
        """Return columns that fit in 80 characters, unless the title or the result is long."""
        return f" {self.mark:1} {self.title:18} {self.text:{TEXT_WIDTH}} {self.duration:>9}"


class UnderWay(NamedTuple):
    """A task that is running on a host.

    Parameters:
        since: seconds since the epoch.
        output: the last line of the task's output.
        attempt: the number of the attempt, from 1.
    """

    host: str
    task_id: int
    path: str
    since: float
    output: str = ""
    attempt: int = 1

    @property
    def step(self) -> str:
        """Return the task's name without its role, and the attempt if it is not the first."""
        name = self.path.rpartition(" : ")[2]
        return name if self.attempt == 1 else f"{name} (attempt {self.attempt})"


class Follower(Protocol):
    """A source of running tasks. Screens query it from their own thread."""

    def under_way(self) -> list[UnderWay]: ...


class Progress:
    """Follows the events of a run. Other threads may call ``under_way``."""

    def __init__(self) -> None:
        self._hosts: dict[str, UnderWay] = {}
        self._active: dict[str, None] = {}
        self._pause_id: int | None = None

    def follow(self, event: Event) -> None:
        match event:
            case events.PlayStarted():
                self._hosts = {}
                self._active = dict.fromkeys(event.hosts)
            case events.TaskStarted():
                if event.module == "pause":
                    self._pause_id = event.task_id
                for host in event.hosts or self._active:
                    if host not in self._hosts:
                        self._hosts[host] = UnderWay(host, event.task_id, event.path, event.at)
            case events.Output() | events.Retrying():
                self._update_output(event)
            case events.HostFinished():
                self._finish(event)
            case events.RunFinished():
                self._hosts = {}

    def _update_output(self, event: events.Output | events.Retrying) -> None:
        entry = self._hosts.get(event.host)
        if entry is None or entry.task_id != event.task_id:
            return
        if isinstance(event, events.Retrying):
            entry = entry._replace(attempt=event.attempts + 1)
            output = entry.step
        else:
            lines = [line for line in clean(event.text).split("\n") if line.strip()]
            if not lines:
                return
            output = lines[-1].strip()
        self._hosts[event.host] = entry._replace(output=output)

    def _finish(self, event: events.HostFinished) -> None:
        entry = self._hosts.get(event.host)
        if entry is not None and entry.task_id == event.task_id:
            del self._hosts[event.host]
        failed = event.status in (Status.FAILED, Status.UNREACHABLE)
        if failed and not (event.ignored or event.rescued):
            self._active.pop(event.host, None)

    def under_way(self) -> list[UnderWay]:
        """Return the running tasks in the order in which they began.

        A `pause` that reports no duration asks a question, which nothing may overwrite.
        """
        snapshot: Mapping[str, UnderWay] = self._hosts.copy()
        return [task for task in snapshot.values() if task.output or task.task_id != self._pause_id]
