"""Plan `recover swarm`, `recover manager` and `swarm restore`. Nothing here reaches a node."""

from collections.abc import Iterator, Mapping, Sequence
from datetime import UTC, datetime, timedelta

from provision.cluster.model.changes import Effect, Kind, Verb
from provision.cluster.steps.common import AwaitHealthy, RunPlaybook
from provision.cluster.steps.operation import Operation
from provision.cluster.steps.step import Step
from provision.cluster.survey.interruption import of_engine, of_tasks, running_on
from provision.cluster.survey.model import Survey
from provision.cluster.swarm import recover, restore_steps
from provision.cluster.swarm.backup import About
from provision.cluster.swarm.recovery_steps import (
    BeginRecovery,
    DiscardState,
    EndRecovery,
    LeadAlone,
    PinToData,
    RememberLabels,
    RemoveManagers,
)
from provision.cluster.swarm.state import MANAGER_ROLE, Identity, Membership
from provision.errors import MachineError, UsageError
from provision.verify.checks.programs import FATAL_UPDATE

_LOCKED = "a locked state (https://github.com/moby/moby/issues/36852)"


def recovery(remains: recover.Remains, name: str = "") -> list[Step[Operation]]:
    """Make one node the only manager. `bootstrap swarm` lets the others join again.

    Parameters:
        name: the manager whose state to keep. The default is the manager with the latest write.

    Raises:
        UsageError: there is a quorum, no manager has the state, or a manager is locked.
        MachineError: the remaining managers belong to different swarms.
    """
    if remains.connected:
        raise UsageError(
            f"the swarm has a quorum, because {remains.connected} is connected to a leader",
            hint="run `provision bootstrap swarm` to repair the other managers",
        )
    if remains.begun and name not in ("", remains.begun):
        raise UsageError(
            f"an interrupted recovery has already made {remains.begun} the only manager",
            hint="leave out --node to finish it, or stop Docker there to keep another state",
        )
    copies, lost = find_copies(remains.managers)
    name = name or remains.begun or max(copies, key=lambda copy: copy.last_write).node.name
    kept = next((copy for copy in copies if copy.node.name == name), None)
    if kept is None:
        raise UsageError(
            f"{name} does not have the swarm's state",
            hint=f"use one of: {', '.join(copy.node.name for copy in copies)}",
        )
    node, own, survey, tasks = kept.node, copies.pop(kept), remains.survey, remains.tasks
    summary = list(losses(kept, list(copies), lost))
    effects = [Effect(Verb.REPLACE, Kind.PART, "the swarm's managers")]
    steps: list[Step[Operation]] = []
    if remains.begun:
        summary.append(f"the previous state is saved in {remains.backup}")
    else:
        tasks = [container.task for container in running_on(survey, name) if container.task]
        effects += of_tasks(survey, name, Verb.RESTART)
        steps.append(BeginRecovery(node, remains.backup, remains.moment, tasks))
    ids, leaving = (own.swarm, own.node), [copy.node for copy in copies]
    return [
        *steps,
        LeadAlone(node, ids, notes=summary, expected=effects, has_no_leader=not remains.begun),
        PinToData(node, survey, remains.moment),
        RememberLabels([other.name for other in leaving]),
        *(DiscardState(n, own.swarm, expected=of_tasks(survey, n.name)) for n in leaving),
        RemoveManagers(node, own.node, [*lost], [other.node for other in copies.values()]),
        EndRecovery(node, tasks),
    ]


def find_copies(
    managers: Sequence[Membership],
) -> tuple[dict[Membership, Identity], dict[str, str]]:
    """Return the managers that have the state, and for the name of each other one the reason."""
    copies, lost = {}, {}
    for manager in managers:
        if manager.has_fatal_update:
            raise UsageError(
                f"a recovery cannot help, because {FATAL_UPDATE}",
                hint="run `provision bootstrap` to correct that update",
            )
        if manager.is_locked:  # After force-new-cluster, this manager would not be in any swarm.
            raise UsageError(
                f"{manager.node.name} uses autolock, and Docker cannot recover a swarm from "
                + _LOCKED,
                hint="run `provision swarm restore` with a backup that was taken with autolock off",
            )
        if manager.identity and manager.identity.role == MANAGER_ROLE and manager.last_write:
            copies[manager] = manager.identity
        else:
            reason = "has no state" if manager.state == "inactive" else "is not a manager"
            lost[manager.node.name] = manager.fault or reason
    if not copies:
        raise UsageError(
            f"no manager has the swarm's state: {'; '.join(map(' '.join, lost.items()))}",
            hint="run `provision up`, then `provision swarm restore FILE`",
        )
    if len({identity.swarm for identity in copies.values()}) > 1:
        names = ", ".join(f"{copy.node.name} of {own.swarm}" for copy, own in copies.items())
        raise MachineError(f"the remaining managers belong to different swarms: {names}")
    return copies, lost


def losses(
    kept: Membership, dropped: Sequence[Membership], lost: Mapping[str, str]
) -> Iterator[str]:
    def state(copy: Membership) -> str:
        time = datetime.fromtimestamp(copy.last_write, UTC)
        return f"the state of {copy.node.name}, last written {time:%Y-%m-%d %H:%M:%S} UTC"

    yield f"kept: {state(kept)}"
    for copy in dropped:
        yield f"discarded: {state(copy)}; the node leaves the swarm and joins again"
    yield from (f"discarded: {name} ({reason})" for name, reason in lost.items())
    yield f"the swarm's containers on {kept.node.name} restart"
    yield "tasks with local data wait for their nodes"
    yield f"lost: an unknown number of changes that had not reached {kept.node.name}"
    if lost:
        yield (
            "a discarded manager must not return with its old state, because two of them "
            "would form a second swarm with the same ID. Remove its machine, or run "
            "`provision recover manager NODE` before other managers return"
        )


def reset(returned: recover.ReturnedManager) -> list[Step[Operation]]:
    """Make a manager leave the old swarm after a recovery has discarded it.

    Raises:
        UsageError: the node does not belong to the old swarm, or the recovered swarm has no leader.
    """
    name = returned.node.name
    if not returned.connected:
        raise UsageError(
            f"no manager except {name} is connected to a leader",
            hint="run `provision status` to see why, or `provision recover swarm` if the quorum is "
            "permanently lost",
        )
    if returned.identity is None:
        raise UsageError(
            f"{name} is not in a swarm", hint="run `provision bootstrap swarm` to let it join"
        )
    if returned.identity.node in returned.members:
        raise UsageError(
            f"{name} is still a member of the swarm that {returned.connected} manages",
            hint=f"run `provision node replace {name}` to create it again if it does not work",
        )
    step = DiscardState(returned.node, returned.swarm, expected=of_tasks(returned.survey, name))
    step.refuse_other_swarm(returned.identity)
    return [step]


def restore(
    nodes: Sequence[Membership],
    survey: Survey,
    about: About,
    content: bytes,
    name: str = "",
    *,
    is_begun: bool = False,
) -> list[Step[Operation]]:
    """Restore a backup on one manager, and let all nodes of the cluster join it.

    Parameters:
        name: that manager. The default has the address in the backup, or is the first one.
        is_begun: whether a restore of this very backup was interrupted.

    Raises:
        UsageError: a node is in a swarm, or the backup is locked.
    """
    if about.locked:
        raise UsageError(
            f"the backup is from a swarm with autolock, and Docker cannot restore {_LOCKED}",
            hint="use a backup that was taken with autolock off",
        )
    managers = {other.node.name: other for other in nodes if other.node.swarm == "manager"}
    name = name or max(managers, key=lambda n: managers[n].node.address == about.address)
    if name not in managers:
        raise UsageError(
            f"{name} is a worker in this cluster's inventory",
            hint=f"use one of: {', '.join(managers)}",
        )
    node, own, ids = managers[name].node, managers[name].identity, (about.swarm, about.node)
    is_copied = is_begun and own is not None and (own.swarm, own.node) == ids
    members = [other for other in nodes if other.state != "inactive"]
    _refuse_members(members, about.swarm, name, is_copied=is_copied)
    effects = [Effect(Verb.REPLACE, Kind.PART, "the swarm's state")]
    for member in members:
        effects += of_tasks(survey, member.node.name, Verb.STOP, "unless the backup has its task")
    # The time of the backup is rounded down.
    moment = datetime.fromisoformat(about.taken).astimezone() + timedelta(seconds=1)
    present = {about.node, *(member.identity.node for member in members if member.identity)}
    copy = restore_steps.CopyState(node, content, expected=of_engine(survey, name))
    summary = restore_summary(about, managers[name], survey)
    return [
        *([] if is_copied else [copy]),
        LeadAlone(node, ids, notes=summary, expected=effects, drain=True),
        restore_steps.ReturnLabels(node, about),
        PinToData(node, survey, moment),
        restore_steps.UpdateMembers(node, present),
        RunPlaybook("swarm", "let the other nodes join the swarm"),
        AwaitHealthy("swarm"),
        restore_steps.StartServices(about.swarm),
        restore_steps.EndRestore(),
    ]


def _refuse_members(
    members: Sequence[Membership], swarm: str, manager: str, *, is_copied: bool
) -> None:
    """Refuse nodes that are in a swarm, except workers of the swarm in the backup."""
    refused = []
    for member in members:
        name, identity = member.node.name, member.identity
        if identity is None:
            refused.append(f"{name} ({member.state})")
            continue
        role = identity.role.removeprefix("swarm-")
        if identity.swarm != swarm or not (is_copied or (role == "worker" and name != manager)):
            refused.append(f"{name} ({member.state}, a {role} of swarm {identity.swarm})")
    if refused:
        raise UsageError(
            f"these nodes are in a swarm: {', '.join(refused)}. Nothing was changed",
            hint="run `provision recover swarm` if managers of the swarm remain, because that "
            "loses fewer changes; otherwise run `provision --cluster NAME up` to restore to a new "
            "cluster, which leaves this swarm as it is",
        )


def restore_summary(about: About, manager: Membership, survey: Survey) -> list[str]:
    lines = [*about.lines(), f"restored on  {manager.node.name}, Docker {manager.engine}"]
    if manager.engine != about.engine:
        lines.append(f"note         the backup is from Docker {about.engine}")
    volumes = [
        f"{name}: {', '.join(volume.name for volume in node.volumes)}"
        for name, node in survey.nodes.items()
        if node.volumes
    ] or ["none on these nodes, so single replicas wait for their data"]
    return [*lines, *(f"volumes      {line}" for line in volumes)]
