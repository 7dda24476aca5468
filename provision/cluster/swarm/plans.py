"""Plan the commands for the swarm's key, backups and upgrades. Nothing here reaches a node."""

from collections.abc import Sequence
from pathlib import Path

from provision.cluster.steps.common import AwaitHealthy, RunPlaybook
from provision.cluster.steps.operation import Operation
from provision.cluster.steps.step import Step
from provision.cluster.survey.restart import in_order
from provision.cluster.swarm import rolling
from provision.cluster.swarm.backup import SaveState, Source
from provision.cluster.swarm.credential_steps import SaveUnlockKey, Unlockable
from provision.cluster.swarm.restart_steps import (
    FinishRestarts,
    Maintain,
    UnlockManagers,
    effects_of,
)
from provision.cluster.swarm.upgrade import UPGRADE_LABEL, EndUpgrade, Machines, Outdated
from provision.errors import UsageError
from provision.inventory.vault import Vault
from provision.notices import Notice


def unlock(snapshot: Unlockable) -> list[Step[Operation]]:
    surveys = snapshot.without_networks
    effects = [effect for name in surveys for effect in effects_of(surveys[name], name)]
    return [UnlockManagers(expected=effects)]


def unlock_key(*, has_key: bool, rotate: bool) -> list[Step[Operation]]:
    """Save the key. Managers that are down during a rotation still need the old one."""
    if not has_key:
        raise UsageError(
            "there is no unlock key, because autolock is off",
            hint="run `provision swarm autolock on` to switch it on",
        )
    return [SaveUnlockKey(), SaveUnlockKey(rotate=True)] if rotate else [SaveUnlockKey()]


def backup(source: Source, file: Path, vault: Vault | None) -> list[Step[Operation]]:
    notes = [Notice.note(f"this replaces {file}")] if source.has_file else []
    return [SaveState(source.manager, file, vault, notes=notes)]


def before_upgrade(locked_manager: str) -> list[Step[Operation]]:
    """Return all that a dry run can show if a restart has left the only manager locked.

    In a real run, the executor finishes that restart, and plans again.
    """
    return [FinishRestarts([locked_manager])]


def upgrade(outdated: Outdated, *, keep_backup: bool, force: bool) -> list[Step[Operation]]:
    """Upgrade the outdated nodes. Raises MachineError if that is refused.

    Parameters:
        keep_backup: save the swarm's state before the upgrade of the first manager.
        force: let tasks stop if they cannot run on other nodes.
    """
    entries, cluster = outdated.entries, outdated.cluster
    if not entries:
        return []
    steps = []
    retry = "`provision swarm upgrade`"
    for name in in_order(entries, cluster.survey, cluster.interrupted):
        work = _installation([name])
        if keep_backup and entries[name].manager:
            work = [SaveState(name), *work]
            keep_backup = False
        end = EndUpgrade(entries[name])
        steps.append(
            Maintain(name, work, [end], UPGRADE_LABEL, force=force, tolerant=force, retry=retry)
        )
    return rolling.plan(cluster, steps, [AwaitHealthy("swarm")])


def machine_upgrade(machines: Machines) -> list[Step[Operation]]:
    """Upgrade the unaffected machines at once, and the others in turn. Raises MachineError."""
    affected = [name for name in machines.names if name not in machines.unaffected]
    steps = [Maintain(name, _installation([name])) for name in affected]
    return _installation(machines.unaffected) + rolling.plan(machines.cluster, steps)


def _installation(names: Sequence[str]) -> list[Step[Operation]]:
    purpose = f"upgrade Docker on {', '.join(names)}"
    return [RunPlaybook("docker_upgrade", purpose, limit=names)] if names else []
