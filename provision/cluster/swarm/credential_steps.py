"""The steps and planners of the commands for the swarm's tokens, authority and unlock key."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, replace

from provision.access.swarm import answering_manager
from provision.cluster.steps.operation import Operation
from provision.cluster.steps.step import Step
from provision.cluster.swarm import autolock, credentials
from provision.cluster.swarm.drain import look_at
from provision.cluster.swarm.restart_steps import UnlockManagers, effects_of
from provision.errors import UsageError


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


def plan_update(operation: Operation, step: Step[Operation]) -> list[Step[Operation]]:
    """Plan a change of the swarm's settings. Raises NoAnswer if there is no quorum."""
    credentials.swarm_settings(operation.view, answering_manager(operation.view))
    return [step]


def plan_authority(operation: Operation) -> list[RotateAuthority]:
    """Plan a rotation. Raises MachineError if a node could not get a new certificate."""
    credentials.require_rotatable(operation)
    return [RotateAuthority()]


def plan_key(operation: Operation, rotate: bool) -> list[SaveUnlockKey]:
    """Plan to save the key. Managers that are down during a rotation still need the old one."""
    if autolock.read_key(operation) is None:
        raise UsageError(
            "there is no unlock key, because autolock is off",
            hint="run `provision swarm autolock on` to switch it on",
        )
    return [SaveUnlockKey(), SaveUnlockKey(rotate=True)] if rotate else [SaveUnlockKey()]


def plan_unlock(operation: Operation) -> list[UnlockManagers]:
    """Plan to unlock managers. Raises UsageError if nobody has the key."""
    view = operation.view
    if "locked" in autolock.states(view).values():
        autolock.keys(operation, save=False)
    names = [node.name for node in view.managers if autolock.has_lost_networks(view, node)]
    effects = [e for name in names for e in effects_of(look_at(operation, [name]), name)]
    return [UnlockManagers(expected=effects)]
