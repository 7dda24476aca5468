"""The kinds of step that most commands share: run a playbook, and wait for a healthy cluster."""

from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any, Literal

from provision.cluster.steps.operation import ConsulOperation, Operation, SwarmOperation
from provision.cluster.steps.step import Step
from provision.errors import MachineError
from provision.verify.checks.base import Check

_OPERATIONS = {"cluster": Operation, "consul": ConsulOperation, "swarm": SwarmOperation}


@dataclass(frozen=True, slots=True)
class RunPlaybook(Step[Operation]):
    """Run a shipped playbook that restarts no Engine.

    Parameters:
        purpose: the line in the plan, such as "give the agents their new tokens".
        limit: names of nodes; empty for all.
        hint: an additional hint for failures.
    """

    playbook: str
    purpose: str = ""
    variables: Mapping[str, Any] = field(default_factory=dict, repr=False)
    limit: Sequence[str] = ()
    hint: str = ""

    plays = True

    def describe(self) -> str:
        nodes = ", ".join(self.limit) or "all nodes"
        return self.purpose or f"run the playbook {self.playbook} on {nodes}"

    def run(self, operation: Operation, /) -> None:
        try:
            operation.play(self.playbook, self.variables, self.limit)
        except MachineError as error:
            error.hint = "; ".join(filter(None, (error.hint, self.hint)))
            raise


@dataclass(frozen=True, slots=True)
class AwaitHealthy(Step[Operation]):
    """Wait until the checks of the whole cluster or of one part pass; see ``Operation.settle``."""

    part: Literal["cluster", "consul", "swarm"] = "cluster"
    checks: Sequence[Check] | None = None
    ignored: Collection[str] = ()

    disturbs = False

    def describe(self) -> str:
        goal = ", and ".join(check.description for check in self.checks or ())
        return f"wait until {goal or f'{_OPERATIONS[self.part].subject} is healthy'}"

    def run(self, operation: Operation, /) -> None:
        part = _OPERATIONS[self.part](operation.cluster, operation.sessions, operation.progress)
        for check in part.checks() if self.checks is None else self.checks:
            if self.checks:
                operation.progress(f"waiting: {check.description}")
            part.settle([check], self.ignored)
