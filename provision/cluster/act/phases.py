"""Run a command as a list of phases. Each phase has its own progress, duration and result."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from typing import Generic, Protocol, TypeVar

from provision.report.command_output import CommandOutput, PhaseOutput
from provision.transport.session import Sessions


class PhaseContext(Protocol):
    """The data that the phases of a command share."""

    @property
    def sessions(self) -> Sessions: ...

    @property
    def output(self) -> CommandOutput: ...


Context = TypeVar("Context", bound=PhaseContext)


@dataclass(frozen=True, slots=True)
class Phase(Generic[Context]):
    """A step of a command.

    Parameters:
        title: the name in the output.
        run: the function that does the work. It may set the result that is shown.
        changes: the kinds of planned changes that the phase makes, for `provision plan`.
        description: see ``Step``.
    """

    title: str
    run: Callable[[Context, PhaseOutput], None]
    changes: Sequence[str] = ()
    description: str = ""


def run_phases(
    phases: Sequence[Phase[Context] | Sequence[Phase[Context]]],
    context: Context,
    *,
    dry_run: bool = False,
) -> dict[str, float]:
    """Run phases in order, and return the duration of each one in seconds.

    Parameters:
        phases: phases in an inner sequence run at the same time.
        dry_run: list the changes that each phase would make.

    Raises:
        ProvisionError: a phase failed. Later phases did not run.
    """
    durations: dict[str, float] = {}

    def run(phase: Phase[Context], output: PhaseOutput) -> None:
        with output:
            phase.run(context, output)
        durations[phase.title] = output.ended - output.began

    for step in phases:
        parallel = [step] if isinstance(step, Phase) else step
        outputs = [context.output.phase(phase.title, list_changes=dry_run) for phase in parallel]
        with ThreadPoolExecutor() as pool:
            futures = [
                pool.submit(run, phase, output)
                for phase, output in zip(parallel[1:], outputs[1:], strict=True)
            ]
            try:
                run(parallel[0], outputs[0])
                for future in futures:
                    future.result()
            except KeyboardInterrupt:
                context.sessions.close()  # ends the other phases
                raise
    return durations
