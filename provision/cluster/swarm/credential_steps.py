"""Observations and steps of the commands for the swarm's tokens, authority and unlock key."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace

from provision.access.swarm import answering_manager
from provision.cluster.steps.operation import Operation
from provision.cluster.steps.step import Step
from provision.cluster.survey.model import Survey
from provision.cluster.swarm import autolock, credentials
from provision.cluster.swarm.drain import look_at


@dataclass(frozen=True, slots=True)
class RotateTokens(Step[Operation]):
    """Replace join tokens."""

    roles: Sequence[str] = credentials.ROLES

    disturbs = False

    def describe(self) -> str:
        return f"replace the join tokens: {', '.join(self.roles)}"

    def run(self, operation: Operation, /) -> None:
        credentials.rotate_tokens(operation, self.roles)


@dataclass(frozen=True, slots=True)
class RotateAuthority(Step[Operation]):
    """Replace the swarm's certificate authority, or finish doing so."""

    def describe(self) -> str:
        return "replace the swarm's certificate authority, and wait until all nodes trust it"

    def run(self, operation: Operation, /) -> None:
        credentials.rotate_authority(operation)


@dataclass(frozen=True, slots=True)
class SetAutolock(Step[Operation]):
    """Switch autolock on or off, and save the key in the cluster's secrets."""

    enabled: bool

    def describe(self) -> str:
        return f"turn autolock {'on' if self.enabled else 'off'}"

    def run(self, operation: Operation, /) -> None:
        cluster, manager = operation.cluster, answering_manager(operation.view)
        cluster.declaration = replace(cluster.declaration, autolock=self.enabled)
        cluster.save()
        operation.module(manager, "docker_swarm", {"autolock_managers": self.enabled})
        autolock.wait_for_managers(operation, self.enabled)


@dataclass(frozen=True, slots=True)
class SaveUnlockKey(Step[Operation]):
    """Save and return the unlock key, or a new one."""

    rotate: bool = False

    disturbs = False

    def describe(self) -> str:
        return f"{'replace' if self.rotate else 'save'} the unlock key"

    def run(self, operation: Operation, /) -> str | None:
        if self.rotate:
            manager = answering_manager(operation.view)
            operation.module(manager, "docker_swarm", {"rotate_unlock_key": True})
        return autolock.save_key(operation)


@dataclass(frozen=True, slots=True)
class Unlockable:
    """The managers that have lost their networks, each with the survey of what runs on it."""

    without_networks: Mapping[str, Survey]


def observe_unlock(operation: Operation) -> Unlockable:
    """Find the managers whose Docker has to restart. Raises UsageError if nobody has the key."""
    view = operation.view
    if "locked" in autolock.states(view).values():
        autolock.keys(operation, save=False)
    names = [node.name for node in view.managers if autolock.has_lost_networks(view, node)]
    return Unlockable({name: look_at(operation, [name]) for name in names})


def require_quorum(operation: Operation) -> None:
    """Raise NoAnswer if the swarm's settings cannot be changed."""
    credentials.swarm_settings(operation.view, answering_manager(operation.view))
