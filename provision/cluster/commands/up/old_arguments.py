"""The deprecated arguments and results of the function ``up``."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from types import SimpleNamespace
from typing import Any

from provision import deprecation
from provision.machines.driver import Progress
from provision.report.command_output import CommandOutput, PhaseOutput
from provision.runner.events import Subscriber


class OldResult:
    """The deprecated attributes of ``Up``."""

    __slots__ = ()

    machines: Mapping[str, str]
    seconds: Mapping[str, float]

    @property
    def created(self) -> list[str]:
        """Return the machines that were not running before."""
        deprecation.warn("Up.created", "Up.machines")
        return [name for name, change in self.machines.items() if change != "running"]

    @property
    def exit_code(self) -> int:
        """Return 0, because ``up`` raises an error if a playbook fails."""
        deprecation.warn("Up.exit_code", "except MachineError")
        return 0

    @property
    def timings(self) -> SimpleNamespace:
        """Return an object whose ``seconds`` has the duration of each phase."""
        deprecation.warn("Up.timings", "Up.seconds")
        return SimpleNamespace(seconds=dict(self.seconds))


def convert(arguments: dict[str, Any]) -> None:
    """Replace the arguments ``say`` and ``subscribers`` with ``output``."""
    if arguments.keys() & {"say", "subscribers"}:
        say = arguments.pop("say", lambda machine, line: None)
        arguments["output"] = _CallbackOutput(say, arguments.pop("subscribers", ()))


class _CallbackOutput(CommandOutput):
    """Pass each progress line to a function."""

    def __init__(self, say: Progress, subscribers: Sequence[Subscriber]) -> None:
        super().__init__(subscribers=subscribers)
        self._say = say

    def progress(self, machine: str, line: str) -> None:
        self._say(machine, line)

    def phase(self, title: str, *, list_changes: bool = False) -> PhaseOutput:
        phase = super().phase(title, list_changes=list_changes)
        phase.progress = self.progress  # type: ignore[method-assign]
        return phase
