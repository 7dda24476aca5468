"""Show steps under the title of a phase, which has its own progress, duration and result."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from contextlib import ExitStack
from dataclasses import replace
from functools import partial

from provision.cluster.steps.step import Step
from provision.report.command_output import CommandOutput, PhaseOutput


class Phases:
    """The output of a command's steps.

    Parameters:
        cleanup: ends a phase in which an error has occurred.

    Attributes:
        current: a list with the output of the running phase, for use as subscribers.
        seconds: the duration of each phase.
    """

    def __init__(self, output: CommandOutput, cleanup: ExitStack) -> None:
        self._output, self._open = output, cleanup.enter_context(ExitStack())
        self.current: list[CommandOutput | PhaseOutput] = [output]
        self.seconds: dict[str, float] = {}

    def progress(self, machine: str, line: str) -> None:
        self.current[0].progress(machine, line)

    def titled(
        self, title: str, steps: Sequence[Step], result: Callable[[PhaseOutput], str] | None = None
    ) -> list[Step]:
        """Return the steps as one phase. By default, its result is that of the last step."""

        def run(step: Step) -> None:
            if not isinstance(phase := self.current[0], PhaseOutput):
                phase = self.current[0] = self._open.enter_context(self._output.phase(title))
            summary = step.run()
            if step is steps[-1]:
                phase.result = result(phase) if result else summary or ""
                self._open.close()
                self.seconds[title], self.current[0] = phase.ended - phase.began, self._output

        self.seconds[title] = 0.0
        return [replace(step, run=partial(run, step)) for step in steps]
