"""`provision swarm`: change its tokens, authority and key; upgrade, back up and restore it."""

from collections.abc import Callable, Sequence
from pathlib import Path
from typing import Any

from provision.cluster.cluster import Cluster
from provision.cluster.commands.change import change_cluster
from provision.cluster.executor.execution import execute_as_guest
from provision.cluster.images.steps import CopyImages
from provision.cluster.steps.caller import current, showing
from provision.cluster.steps.operation import Operation, SwarmOperation
from provision.cluster.steps.step import Step, with_approval
from provision.cluster.swarm import autolock, credentials, plans
from provision.cluster.swarm import restore as restoring
from provision.cluster.swarm.backup import About
from provision.cluster.swarm.backup import observe as observe_backup
from provision.cluster.swarm.credential_steps import (
    RotateAuthority,
    RotateTokens,
    SetAutolock,
    observe_unlock,
    require_quorum,
)
from provision.cluster.swarm.upgrade import Upgrade, available, locked_by_restart, observe_outdated
from provision.inventory.vault import Vault
from provision.machines.store import ClusterStore


def rotate_tokens(store: ClusterStore, role: str) -> None:
    """Replace the join token of ``worker``, ``manager`` or ``both``."""
    _update(store, RotateTokens() if role == "both" else RotateTokens([role]))


def set_autolock(store: ClusterStore, *, enabled: bool) -> None:
    _update(store, SetAutolock(enabled))


def rotate_authority(store: ClusterStore) -> None:
    """Replace the swarm's CA. Raises MachineError if a node could not get a new certificate."""

    def steps(operation: Operation) -> list[Step[Operation]]:
        credentials.require_rotatable(operation)
        return [RotateAuthority()]

    _change(store, steps)


def unlock(store: ClusterStore) -> bool:
    """Unlock the managers, and return whether any needed it."""
    return bool(_change(store, lambda operation: plans.unlock(observe_unlock(operation))))


def unlock_key(store: ClusterStore, *, rotate: bool) -> str:
    """Save and return the unlock key, or a new one."""

    def steps(operation: Operation) -> list[Step[Operation]]:
        has_key = autolock.read_key(operation) is not None
        return plans.unlock_key(has_key=has_key, rotate=rotate)

    key: str = _change(store, steps)
    return key


def upgrade(
    store: ClusterStore,
    show: Callable[[Sequence[Upgrade]], None],
    *,
    keep_backup: bool,
    force: bool,
) -> None:
    """Upgrade Docker on one node at a time; see ``plans.upgrade``.

    Parameters:
        show: gets the upgrades of all nodes, each time that they are planned.
    """
    check = current().check

    def steps(operation: Operation) -> list[Step[Operation]]:
        if check and (manager := locked_by_restart(operation)):
            return plans.before_upgrade(manager)
        upgrades = available(operation)
        show(upgrades)
        outdated = observe_outdated(operation, upgrades)
        return plans.upgrade(outdated, keep_backup=keep_backup, force=force)

    if check and Cluster.open(store.root, store.name).store.imported.exists():
        # Only its home can upgrade a cluster, but anybody with access may see the plan.
        with showing(), SwarmOperation.open(store.root, store.name, exclusive=False) as guest:
            execute_as_guest(guest, steps(guest))
    else:
        _change(store, steps)


def backup(store: ClusterStore, file: Path, node: str | None, vault: Vault | None) -> About:
    """Save the state of a manager, by default a follower, and return the backup's metadata."""

    def steps(operation: Operation) -> list[Step[Operation]]:
        return plans.backup(observe_backup(operation, file, node), file, vault)

    about: About = _change(store, steps)
    return about


def restore(store: ClusterStore, archive: bytes, node: str | None) -> None:
    """Restore a backup on one manager, and let the other nodes join it."""

    def steps(operation: Operation) -> list[Step[Operation]]:
        manager = operation.cluster.node(node) if node else None
        planned = restoring.plan(restoring.observe(operation, archive), manager)
        return with_approval([*planned, CopyImages()], "Restore this backup?")

    change_cluster(store, SwarmOperation, steps)


def _update(store: ClusterStore, step: Step[Operation]) -> None:
    """Change the swarm's settings."""

    def steps(operation: Operation) -> list[Step[Operation]]:
        require_quorum(operation)
        return [step]

    _change(store, steps)


def _change(store: ClusterStore, steps: Callable[[Operation], list[Step[Operation]]]) -> Any:
    return change_cluster(store, SwarmOperation, steps)
