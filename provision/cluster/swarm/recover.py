"""Recover a swarm from the state of one manager, after the permanent loss of its quorum.

https://docs.docker.com/engine/swarm/admin_guide/#recover-from-losing-the-quorum
"""

from __future__ import annotations

import shlex
from collections.abc import Callable, Collection, Sequence
from contextlib import suppress
from dataclasses import dataclass
from datetime import UTC, datetime
from pathlib import Path

from provision import hostport
from provision.access.swarm import Member, members, swarm_of
from provision.access.view import TIMED_OUT, ClusterView, NoAnswer, Node
from provision.agent.docker.service_state import by_replica, is_job
from provision.agent.engine_api import Engine
from provision.cluster import journal
from provision.cluster.operation import Operation, SwarmOperation
from provision.cluster.survey.look import look_at_machines
from provision.cluster.swarm import backup, hold, returning
from provision.cluster.swarm.data_homes import pin_to_data
from provision.cluster.swarm.homes import replace_tasks
from provision.cluster.swarm.state import (
    DIRECTORY,
    ENCRYPTED_KEY_MARKER,
    KEY_FILE,
    MANAGER_ROLE,
    Identity,
    data_root,
    read_identity,
)
from provision.errors import MachineError, UsageError
from provision.machines.store import ClusterStore
from provision.terminal import clean
from provision.verify.checks.programs import FATAL_UPDATE, ask, trouble
from provision.waiting import attempts

STEP_DOWN_TIMEOUT = 30.0
"""Seconds to wait for a leader without a majority to step down. Raft checks this every 10 s."""


@dataclass(frozen=True, slots=True)
class Copy:
    """A manager's copy of the swarm's state.

    Parameters:
        last_write: the time of the last write to the Raft log, in seconds since the epoch.
    """

    node: Node
    identity: Identity
    last_write: float


@dataclass(frozen=True, slots=True)
class Loss:
    """The effect of a recovery.

    Parameters:
        kept: the copy of the state with which the swarm continues.
        dropped: the copies of other managers, which are discarded.
        lost: managers without a usable copy, each with the reason.
        is_begun: whether an interrupted recovery has already made ``kept`` the only manager.
    """

    kept: Copy
    dropped: Sequence[Copy]
    lost: Sequence[tuple[Node, str]]
    is_begun: bool = False

    def lines(self) -> list[str]:
        """Return the summary that is shown before the confirmation prompt."""
        name = self.kept.node.name
        lines = [f"kept: the state of {name}, last written {_format_time(self.kept.last_write)}"]
        lines += [
            f"discarded: the state of {copy.node.name}, last written "
            f"{_format_time(copy.last_write)}; the node leaves the swarm and joins again"
            for copy in self.dropped
        ]
        lines += [f"discarded: {node.name} ({reason})" for node, reason in self.lost]
        lines.append(f"the swarm's containers on {name} restart")
        lines.append("tasks with local data wait for their nodes, unless these are lost")
        lines.append(f"lost: an unknown number of changes that had not reached {name}")
        if self.lost:
            lines.append(
                "a discarded manager must not return with its old state, because two of them "
                "would form a second swarm with the same ID. Remove its machine, or run "
                "`provision recover manager NODE` before other managers return"
            )
        return lines


def assess(operation: SwarmOperation, node: Node | None = None) -> Loss:
    """Find the managers that still have the state, without changing anything.

    Parameters:
        node: the manager whose state to keep. The default is the manager with the latest write.

    Raises:
        UsageError: there is a quorum, no manager has the state, or a manager is locked.
        MachineError: the remaining managers belong to different swarms.
    """
    begun = unfinished(operation.cluster.store, operation.view)
    manager = None if begun else _manager_with_leader(operation)
    # The election may have ended in the meantime.
    if begun := begun or unfinished(operation.cluster.store, operation.view):
        if node not in (None, begun):
            raise UsageError(
                f"an interrupted recovery has already made {begun.name} the only manager",
                hint="leave out --node to finish it, or stop Docker there to keep another state",
            )
        node = begun
    elif manager:
        raise UsageError(
            f"the swarm has a quorum, because {manager.name} is connected to a leader",
            hint="run `provision bootstrap swarm` to repair the other managers",
        )
    copies: list[Copy] = []
    lost: list[tuple[Node, str]] = []
    for manager in operation.view.managers:
        copy_or_reason = _copy(operation, manager)
        if isinstance(copy_or_reason, str):
            lost.append((manager, copy_or_reason))
        else:
            copies.append(copy_or_reason)
    if not copies:
        raise UsageError(
            f"no manager has the swarm's state: {'; '.join(f'{n.name} {why}' for n, why in lost)}",
            hint="run `provision up`, then `provision swarm restore FILE`",
        )
    swarms = {copy.identity.swarm for copy in copies}
    if len(swarms) > 1:
        managers = ", ".join(f"{copy.node.name} of {copy.identity.swarm}" for copy in copies)
        raise MachineError(f"the remaining managers belong to different swarms: {managers}")
    kept_copy = max(copies, key=lambda copy: copy.last_write)
    if node is not None:
        copies_by_name = {copy.node.name: copy for copy in copies}
        if node.name not in copies_by_name:
            raise UsageError(
                f"{node.name} does not have the swarm's state",
                hint=f"use one of: {', '.join(copies_by_name)}",
            )
        kept_copy = copies_by_name[node.name]
    return Loss(kept_copy, [copy for copy in copies if copy is not kept_copy], lost, bool(begun))


def forget(operation: Operation) -> None:
    """Note that no recovery is unfinished."""
    journal.RECOVERY.clear(operation.cluster.store)


def unfinished(store: ClusterStore, view: ClusterView) -> Node | None:
    """Return the node that an interrupted recovery has made the only manager."""
    with suppress(NoAnswer):
        name = journal.RECOVERY.read(store).get("node")
        for node in (node for node in view.managers if node.name == name):
            if [entry.name for entry in members(view, node) if entry.manager] == [name]:
                return node
    return None


def recover(operation: SwarmOperation, loss: Loss) -> Path:
    """Make one node the only manager, and return the path of a backup of its previous state.

    The other managers leave the swarm. `provision bootstrap swarm` lets them join again, and
    unpins the services with local data.

    Raises:
        MachineError: the manager does not become the leader.
    """
    node = loss.kept.node
    if loss.is_begun:
        record = journal.RECOVERY.read(operation.cluster.store)
        file, moment = Path(record["backup"]), datetime.fromisoformat(record["time"])
    else:
        file, moment = backup.new_file(operation.cluster), datetime.now(UTC)
        backup.save(operation, file, node=node)
    operation.progress(f"the previous state is saved in {file}")
    survey = look_at_machines(operation.cluster, operation.sessions, parts=["engine"], disks=())
    if not loss.is_begun:
        containers = survey.nodes[node.name].containers if node.name in survey.nodes else ()
        record = {"node": node.name, "backup": str(file), "time": moment.isoformat()}
        record["tasks"] = [c.task for c in containers if c.task and c.is_running]
        journal.RECOVERY.write(operation.cluster.store, record)
        force_new_cluster(operation, node)
    operation.progress(f"{node.name}: leads swarm {loss.kept.identity.swarm}")
    pin_to_data(operation, node, survey, moment)
    dropped_ids = {copy.identity.node for copy in loss.dropped}
    lost_names = {manager.name for manager, _ in loss.lost}

    def is_discarded(member: Member) -> bool:
        if member.id == loss.kept.identity.node:
            return False
        return member.role == "manager" or member.name in lost_names or member.id in dropped_ids

    returning.remember_labels(operation, leaving=[copy.node.name for copy in loss.dropped])
    for copy in loss.dropped:
        leave(operation, copy.node, loss.kept.identity.swarm)
    if names := remove_members(operation, node, is_discarded):
        operation.progress(f"removed from the swarm: {', '.join(names)}")
    engine = operation.view.engine(node, "restart the services that the recovery has stopped")
    for service in restart_interrupted(engine, record.get("tasks", ())):
        operation.progress(clean(f"note: started service {service} again"))
    forget(operation)
    return file


def restart_interrupted(engine: Engine, running: Collection[str]) -> list[str]:
    """Restart the on-failure services whose tasks a recovery has stopped, and return their names.

    Such a task may be reported as complete. Its container is deleted, so only the IDs of the tasks
    that were ``running`` before tell it from one that has finished its work.
    """
    for _ in attempts(STEP_DOWN_TIMEOUT):
        tasks = engine.get("/tasks")
        if not any(t["ID"] in running and t["Status"]["State"] == "running" for t in tasks):
            break
    names = []
    for service in engine.get("/services"):
        spec, own = service["Spec"], [t for t in tasks if t.get("ServiceID") == service["ID"]]
        policy = spec["TaskTemplate"].get("RestartPolicy") or {}
        was_stopped = any(
            task["ID"] in running and task["Status"]["State"] == "complete"
            for task, *_ in by_replica(own)
        )
        if was_stopped and policy.get("Condition") == "on-failure" and not is_job(spec):
            replace_tasks(engine, spec["Name"])
            names.append(spec["Name"])
    return names


def leave(operation: SwarmOperation, node: Node, swarm: str) -> None:
    """Make a manager leave a swarm and discard its state.

    Parameters:
        swarm: the ID of the swarm.

    Raises:
        UsageError: the manager is in another swarm.
        MachineError: the manager does not leave.
    """
    identity = read_identity(operation, node)
    if identity is None:
        return
    if identity.swarm != swarm:
        raise UsageError(
            f"{node.name} is in swarm {identity.swarm}, not in {swarm}; nothing was changed"
        )
    args = {"state": "absent", "force": True, "cluster_id": swarm, "timeout": 120}
    operation.module(node, "docker_swarm", args)
    operation.progress(f"{node.name}: left the swarm")


def reset_discarded_manager(operation: SwarmOperation, node: Node) -> None:
    """Make a manager leave the old swarm after a recovery has discarded it.

    Raises:
        UsageError: the node does not belong to the old swarm, or the recovered swarm has no leader.
    """
    managers = (manager for manager in operation.view.managers if manager.name != node.name)
    manager = next((manager for manager in managers if has_leader(operation, manager)), None)
    if manager is None:
        raise UsageError(
            f"no manager except {node.name} is connected to a leader",
            hint="run `provision status` to see why, or `provision recover swarm` if the quorum is "
            "permanently lost",
        )
    swarm = str((swarm_of(operation.view, manager).get("Cluster") or {}).get("ID"))
    identity = read_identity(operation, node)
    if identity is None:
        raise UsageError(
            f"{node.name} is not in a swarm", hint="run `provision bootstrap swarm` to let it join"
        )
    if any(member.id == identity.node for member in members(operation.view, manager)):
        raise UsageError(
            f"{node.name} is still a member of the swarm that {manager.name} manages",
            hint=f"run `provision node replace {node.name}` to create it again if it does not work",
        )
    leave(operation, node, swarm)


def _manager_with_leader(operation: SwarmOperation) -> Node | None:
    """Return a manager that is connected to a leader, or None.

    A leader that has just lost its majority remains leader for a few seconds, so this function
    waits for it to step down.
    """
    managers = operation.view.managers
    for _ in attempts(STEP_DOWN_TIMEOUT, 1):
        manager = next((node for node in managers if has_leader(operation, node)), None)
        if not manager or sum(is_manager(operation, n) for n in managers) > len(managers) // 2:
            break
    return manager


def _copy(operation: SwarmOperation, manager: Node) -> Copy | str:
    """Return a manager's copy of the state, or the reason why it has none."""
    if findings := operation.view.check_connection(manager):
        return "cannot be reached" if findings[0].unreachable else findings[0].reason
    try:
        if ask(operation.view, manager, "has_fatal_update"):
            raise UsageError(
                f"a recovery cannot help, because {FATAL_UPDATE}",
                hint="run `provision bootstrap` to correct that update",
            )
        state = str(swarm_of(operation.view, manager).get("LocalNodeState") or "inactive")
        if (
            state == "error"
            and (fault := trouble(operation.view, manager, "docker"))
            and fault.has_lost_state
        ):
            return "has a damaged state"
        root = shlex.quote(data_root(operation, manager))
        identity = read_identity(operation, manager)
    except NoAnswer:
        return "its Docker does not answer"
    key = f"{root}/{DIRECTORY}/{KEY_FILE}"
    if operation.view.run(manager, "sh", "-c", f"grep -q '{ENCRYPTED_KEY_MARKER}' {key}").rc == 0:
        # After force-new-cluster, this manager would not be in any swarm.
        raise UsageError(
            f"{manager.name} uses autolock, and Docker cannot recover a swarm from a locked state "
            "(https://github.com/moby/moby/issues/36852)",
            hint="run `provision swarm restore` with a backup that was taken with autolock off",
        )
    log = f"{root}/{DIRECTORY}/raft/wal-v3-encrypted"
    times = operation.view.run(manager, "sh", "-c", f"stat -c %Y {log}/*.wal | sort -n | tail -1")
    if identity is None or identity.role != MANAGER_ROLE or not times.stdout.strip():
        return "has no state" if state == "inactive" else "is not a manager"
    return Copy(manager, identity, float(times.stdout))


def _format_time(seconds: float) -> str:
    return datetime.fromtimestamp(seconds, UTC).isoformat(sep=" ", timespec="seconds")[:19] + " UTC"


ELECTION_TIMEOUT = 180.0
"""Seconds to wait for the only manager to become the leader."""


def force_new_cluster(operation: SwarmOperation, node: Node, *, drain: bool = False) -> None:
    """Make a node the only manager of its swarm (``force-new-cluster``).

    The swarm keeps its state, but the other managers do not belong to it anymore.
    https://docs.docker.com/engine/swarm/admin_guide/#recover-from-losing-the-quorum

    Parameters:
        drain: drain the node at once. A restored manager is active as it was during the backup, and
            would start the tasks of all nodes without their data.

    Raises:
        MachineError: the Engine refuses, or the manager does not become the leader in time.
    """
    endpoint = operation.cluster.endpoints.get(node.name)
    listen = hostport.join((endpoint and endpoint.listen_address) or "0.0.0.0", 2377)
    body = {"ListenAddr": listen, "AdvertiseAddr": node.address, "ForceNewCluster": True}
    try:
        operation.view.engine(node, "create a swarm").post("/swarm/init", body)
    except NoAnswer as error:
        if error.finding.reason != TIMED_OUT:
            raise MachineError(
                f"Docker cannot make it the only manager: {error.finding.reason}",
                host=node.name,
                hint=f"run `provision ssh {node.name} journalctl -u docker` to read its log",
            ) from error
    if not any(_leads(operation, node) for _ in attempts(ELECTION_TIMEOUT)):
        raise MachineError(
            f"the manager is not the leader after {ELECTION_TIMEOUT:g} s",
            host=node.name,
            hint=f"run `provision ssh {node.name} journalctl -u docker` to read its log",
        )
    if drain:
        identity = str(swarm_of(operation.view, node)["NodeID"])
        hold.change(operation, node, identity, availability="drain")


def remove_members(
    operation: SwarmOperation, manager: Node, is_removed: Callable[[Member], bool]
) -> list[str]:
    """Remove nodes from the swarm, and return their names.

    Parameters:
        is_removed: returns whether to remove a node.
    """
    removed_members = [member for member in members(operation.view, manager) if is_removed(member)]
    for member in removed_members:
        args = {"state": "remove", "node_id": member.id, "force": True}
        operation.module(manager, "docker_swarm", args)
    return sorted(member.name or member.id for member in removed_members)


def is_manager(operation: SwarmOperation, node: Node) -> bool:
    """Return whether a node is a manager, with or without a leader."""
    try:
        return bool(swarm_of(operation.view, node).get("ControlAvailable"))
    except NoAnswer:
        return False


def has_leader(operation: SwarmOperation, node: Node) -> bool:
    """Return whether a node is a manager that is connected to a leader."""
    try:
        return is_manager(operation, node) and bool(
            operation.view.engine(node, "list the swarm's nodes").get("/nodes")
        )
    except NoAnswer:
        return False


def _leads(operation: SwarmOperation, node: Node) -> bool:
    try:
        own_id = swarm_of(operation.view, node).get("NodeID")
        return any(
            member.leader and member.id == own_id for member in members(operation.view, node)
        )
    except NoAnswer:
        return False
