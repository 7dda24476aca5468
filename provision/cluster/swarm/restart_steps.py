"""The steps that restart Engines and machines, and that repair what a restart leaves behind.

Their field ``expected`` takes the result of ``survey.restart.of_restart``.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any

from provision.access.view import Node
from provision.cluster.act.steps import Action
from provision.cluster.operation import Operation
from provision.cluster.survey.changes import Effect
from provision.cluster.swarm import restart
from provision.cluster.swarm.comeback import restart_docker
from provision.cluster.swarm.placement import DRAIN_TIMEOUT


@dataclass(frozen=True, slots=True)
class RestartEngine(Action[Operation]):
    """Restart a node's Docker while the node is out of service."""

    node: str
    expected: Sequence[Effect] = ()

    def describe(self) -> str:
        return f"restart Docker on {self.node}"

    def effects(self) -> Sequence[Effect]:
        return self.expected

    def run(self, operation: Operation, /) -> None:
        node = operation.cluster.node(self.node)
        with restart.out_of_service(operation, node):
            restart_docker(operation, node)


@dataclass(frozen=True, slots=True)
class ConfigureEngines(Action[Operation]):
    """Run a playbook with the role docker, and restart the Engines that it has outdated."""

    playbook: str
    names: Sequence[str] = ()
    expected: Sequence[Effect] = ()
    variables: Mapping[str, Any] = field(default_factory=dict, repr=False)
    wait: float = DRAIN_TIMEOUT

    repairs = True

    def describe(self) -> str:
        nodes = ", ".join(self.names) or "all nodes"
        return f"run the playbook {self.playbook} on {nodes}, and restart Docker where necessary"

    def effects(self) -> Sequence[Effect]:
        return self.expected

    def run(self, operation: Operation, /) -> None:
        restart.configure(
            operation, self.playbook, self.names, variables=self.variables, wait=self.wait
        )


@dataclass(frozen=True, slots=True)
class FinishRestarts(Action[Operation]):
    """Bring back some or all of the nodes whose restart was interrupted."""

    names: Sequence[str] = ()

    repairs = True

    def describe(self) -> str:
        return f"finish the interrupted restart of {', '.join(self.names) or 'any node'}"

    def run(self, operation: Operation, /) -> None:
        restart.resume(operation, self.names)


@dataclass(frozen=True, slots=True)
class UnlockManagers(Action[Operation]):
    """Unlock the locked managers, and return them."""

    expected: Sequence[Effect] = ()

    repairs = True

    def describe(self) -> str:
        return "unlock managers, and restart Docker on those that have lost their networks"

    def effects(self) -> Sequence[Effect]:
        return self.expected

    def run(self, operation: Operation, /) -> Sequence[Node]:
        return restart.unlock_and_repair(operation)
