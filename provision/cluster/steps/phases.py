"""Show steps under the title of a phase, which has its own progress, duration and result."""

from collections.abc import Iterable, Sequence
from contextlib import ExitStack
from dataclasses import dataclass
from typing import Any

from provision.cluster.steps.caller import current
from provision.cluster.steps.operation import Operation
from provision.cluster.steps.step import Step
from provision.report.command_output import PhaseOutput


@dataclass(frozen=True, slots=True)
class Phase:
    """Steps that the terminal shows as one line. A phase without steps is not shown.

    Parameters:
        result: the text after the title. By default, it is what the last step returns.
        counts_changes: add to it how many tasks of playbooks have changed something.
    """

    title: str
    steps: Sequence[Step[Operation]]
    result: str | None = None
    counts_changes: bool = False


class Phases(ExitStack):
    """Run steps in their phases. Leaving the ``with`` block with an error fails the open phase.

    Attributes:
        seconds: the duration of each planned phase.
    """

    def __init__(self) -> None:
        super().__init__()
        self.seconds: dict[str, float] = {}
        self._planned: list[Phase] = []
        self._shown: PhaseOutput | None = None

    def flatten(self, plan: Iterable[Step[Any] | Phase]) -> list[Step[Any]]:
        """Return the steps of a plan in order, and remember their phases."""
        steps: list[Step[Any]] = []
        self._planned = []
        for entry in plan:
            if isinstance(entry, Phase):
                self._planned.append(entry)
                steps += entry.steps
            else:
                steps.append(entry)
        self.seconds.update({phase.title: 0.0 for phase in self._planned})
        return steps

    def run(self, step: Step[Any], context: Any) -> Any:
        """Run a step, and return its result. Its phase begins and ends if that is due."""
        for phase in self._planned:
            if any(step is member for member in phase.steps):
                return self._run_in(phase, step, context)
        return step.run(context)

    def _run_in(self, phase: Phase, step: Step[Operation], operation: Operation) -> Any:
        shown = self._shown or self.enter_context(current().output.command.phase(phase.title))
        self._shown = shown
        with operation.shown_in(shown) as inside:
            value = step.run(inside)
        if step is phase.steps[-1]:
            shown.result = (value or "") if phase.result is None else phase.result
            if phase.counts_changes:
                shown.result += f", {shown.changes}"
            self.close()
            self.seconds[phase.title] = shown.ended - shown.began
            self._shown = None
        return value
