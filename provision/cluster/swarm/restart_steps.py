"""The steps that restart Engines and machines, and that repair what a restart leaves behind.

Their field ``expected`` takes the result of ``effects_of``.
"""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any

from provision.access.view import Node
from provision.cluster.model.changes import Effect
from provision.cluster.steps.operation import Operation, convert_no_answer
from provision.cluster.steps.step import Step
from provision.cluster.survey.effects import of_temporary_containers
from provision.cluster.survey.model import Survey
from provision.cluster.survey.restart import of_restart
from provision.cluster.swarm import restart
from provision.cluster.swarm.drain import DRAIN_TIMEOUT, look_at
from provision.cluster.swarm.install import configure
from provision.errors import ProvisionError


def effects_of(survey: Survey, name: str) -> list[Effect]:
    """Return what stops, moves or is deleted while a node is out of service."""
    return [*of_restart(survey, [name]), *of_temporary_containers(survey, name)]


@dataclass(frozen=True, slots=True)
class Maintain(Step[Operation]):
    """Take a node out of service, run steps on it, and bring it back even if one of them fails.

    Parameters:
        afterward: the steps once it is back.
        label, wait, force, tolerant: the same as for ``out_of_service``.
        retry: the command that continues an upgrade, for errors.
        later: the nodes that follow, for errors.
        repeats: whether the same command would do the work again on the nodes that are done.
    """

    node: str
    work: Sequence[Step[Operation]]
    afterward: Sequence[Step[Operation]] = ()
    label: str = ""
    wait: float = DRAIN_TIMEOUT
    force: bool = True
    retry: str = ""
    later: Sequence[str] = ()
    repeats: bool = False
    tolerant: bool = False

    repairs = True
    may_run_unlocked = False
    restarts_docker = True

    @property
    def plays(self) -> bool:
        return any(step.plays for step in self.work)

    def describe(self) -> str:
        work = ", ".join(step.describe() for step in self.work)
        return f"take {self.node} out of service, {work}, and bring it back"

    def details(self) -> Sequence[str]:
        return [line for step in self.work for line in step.details()]

    def effects(self) -> Sequence[Effect]:
        return [*self.expected, *(effect for step in self.work for effect in step.effects())]

    def look_again(self, operation: Operation, /) -> Sequence[Effect]:
        return effects_of(look_at(operation, [self.node]), self.node)

    def run(self, operation: Operation, /) -> None:
        try:
            self._run(operation, operation.cluster.node(self.node))
        except ProvisionError as error:
            if self.retry:
                retry = f"run {self.retry} to continue with {self.node}"
                later = f"not upgraded yet: {', '.join(self.later)}" if self.later else ""
                if self.repeats:
                    names = " ".join([self.node, *self.later])
                    retry, later = f"to continue, run {self.retry} for these nodes: {names}", ""
                error.message = f"the upgrade stopped at {self.node}: {error.message}"
                error.hint = "; ".join(filter(None, (error.hint, retry, later)))
            raise

    @convert_no_answer()
    def _run(self, operation: Operation, node: Node) -> None:
        with restart.out_of_service(
            operation,
            node,
            label=self.label,
            wait=self.wait,
            force=self.force,
            tolerant=self.tolerant,
            announced=self.expected,
        ):
            for step in self.work:
                step.run(operation)
        for step in self.afterward:
            step.run(operation)


@dataclass(frozen=True, slots=True)
class ConfigureEngines(Step[Operation]):
    """Run a playbook with the role docker, and restart the Engines that it has outdated."""

    playbook: str
    names: Sequence[str] = ()
    variables: Mapping[str, Any] = field(default_factory=dict, repr=False)
    wait: float = DRAIN_TIMEOUT

    repairs = True
    plays = True
    restarts_docker = True

    def describe(self) -> str:
        nodes = ", ".join(self.names) or "all nodes"
        return f"run the playbook {self.playbook} on {nodes}, and restart Docker where necessary"

    def run(self, operation: Operation, /) -> None:
        configure(operation, self.playbook, self.names, variables=self.variables, wait=self.wait)


@dataclass(frozen=True, slots=True)
class FinishRestarts(Step[Operation]):
    """Bring back some or all of the nodes whose restart was interrupted; see ``restart.resume``."""

    names: Sequence[str] = ()
    activates: bool = False

    repairs = True

    def describe(self) -> str:
        return f"finish the interrupted restart of {', '.join(self.names) or 'any node'}"

    def run(self, operation: Operation, /) -> None:
        restart.resume(operation, self.names, activates=self.activates)


@dataclass(frozen=True, slots=True)
class UnlockManagers(Step[Operation]):
    """Unlock the locked managers, and return them."""

    repairs = True
    restarts_docker = True

    def describe(self) -> str:
        return "unlock managers, and restart Docker on those that have lost their networks"

    def run(self, operation: Operation, /) -> Sequence[Node]:
        return restart.unlock_and_repair(operation)
