"""The work of `provision node upgrade` on a node that is out of service."""

from collections.abc import Callable, Sequence
from contextlib import suppress
from dataclasses import dataclass

from provision.access import units
from provision.access.view import NoAnswer
from provision.agent.cluster import reboots, upgrades
from provision.cluster.model.changes import Effect, Kind, Verb
from provision.cluster.steps.operation import Operation
from provision.cluster.steps.step import Step
from provision.cluster.swarm.upgrade import PackageChange, call_apt
from provision.errors import MachineError
from provision.terminal import clean, quantity


@dataclass(frozen=True, slots=True)
class InstallUpdates(Step[Operation]):
    """Install the distribution's updates, except those of Docker and Consul."""

    node: str
    updates: Sequence[PackageChange]

    def describe(self) -> str:
        return f"install {quantity(len(self.updates), 'update')}"

    def details(self) -> Sequence[str]:
        return [f"{self.node}: {', '.join(map(str, self.updates))}"] if self.updates else []

    def run(self, operation: Operation, /) -> None:
        operation.progress(f"{self.node}: installing {quantity(len(self.updates), 'update')}")
        call_apt(operation, operation.cluster.node(self.node), upgrades.install)


@dataclass(frozen=True, slots=True)
class RunOwnPlaybook(Step[Operation]):
    """Run a user's playbook on one node.

    Parameters:
        play: runs it on the node with a name, and returns the exit code of `provision play`.
    """

    file: str
    play: Callable[[str], int]
    node: str = ""

    def describe(self) -> str:
        return f"run {self.file}"

    def run(self, operation: Operation, /) -> None:
        try:
            if self.play(self.node):
                raise MachineError(f"the playbook {self.file} failed")
        finally:  # It may have rebooted the node, or left Docker or Consul stopped.
            operation.sessions.reset(operation.cluster.target(self.node))
            node = operation.cluster.node(self.node)
            with suppress(NoAnswer):  # The wait for the node names the cause.
                units.start(operation.view, node, "docker")
                if operation.view.has_consul:
                    units.start(operation.view, node, "consul")


@dataclass(frozen=True, slots=True)
class Reboot(Step[Operation]):
    """Reboot a node if it needs that by now, and wait until it has another boot ID."""

    node: str
    reason: str = ""

    plays = True

    def describe(self) -> str:
        return "reboot" if self.reason else "reboot if necessary"

    def effects(self) -> Sequence[Effect]:
        return [
            Effect(Verb.RESTART, Kind.MACHINE, self.node, details=self.reason or "if necessary")
        ]

    def run(self, operation: Operation, /) -> None:
        if reason := reboot_reason(operation, self.node):
            operation.progress(f"{self.node}: rebooting ({reason})")
            try:
                operation.play("reboot", limit=[self.node])
            finally:  # A connection may not have noticed the reboot.
                operation.sessions.reset(operation.cluster.target(self.node))


def reboot_reason(operation: Operation, name: str) -> str:
    """Return why a node needs a reboot, or "". Raises NoAnswer."""
    node = operation.cluster.node(name)
    return clean(operation.view.call(node, reboots.reason, action="say whether it needs a reboot"))
