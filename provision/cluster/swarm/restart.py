"""Restart Docker Engines, one at a time. Every command that restarts an Engine does it here.

Tasks without local data move to other nodes first. The others wait for their node: ``hold`` pauses
the nodes that could take them, and ``after_restart`` restores everything afterward.
"""

from collections.abc import Collection, Iterator, Sequence
from contextlib import contextmanager, suppress
from dataclasses import asdict
from functools import partial

from provision.access import units
from provision.access.swarm import Member, answering_manager, members
from provision.access.view import NoAnswer, Node
from provision.agent.cluster import restart as agent
from provision.agent.spec import FALSE_WORDS
from provision.cluster.cluster import Cluster
from provision.cluster.model.changes import Effect
from provision.cluster.node_variables import setting
from provision.cluster.placement import hold
from provision.cluster.steps import late_lock
from provision.cluster.steps.operation import Operation, convert_no_answer
from provision.cluster.survey.model import Survey
from provision.cluster.survey.restart import (
    Fate,
    fates,
    moving_replicas,
    of_restart,
    require_manager,
    require_room,
)
from provision.cluster.swarm import autolock
from provision.cluster.swarm.after_restart import (
    AwaitedTask,
    bring_back,
    interrupted,
    release_unneeded_pause,
    start_stopped_services,
)
from provision.cluster.swarm.container_gate import ContainersFail, earlier_failures
from provision.cluster.swarm.drain import (
    DRAIN_TIMEOUT,
    MOVE_HINT,
    Slot,
    look_at,
    move_tasks,
    wait_for_moves,
)
from provision.cluster.swarm.spreading import spread
from provision.errors import MachineError, ProvisionError
from provision.notices import Notice
from provision.verify.checks.swarm import HOLD_LABEL, RESTART_LABEL

REJOIN_AFTER_FAILURE = 45.0
"""Seconds to wait for an Engine after its restart has failed. It may never come back."""


def is_allowed(cluster: Cluster, name: str) -> bool:
    return str(setting(cluster, name, "docker_restart")).lower() not in FALSE_WORDS


def require_allowed(cluster: Cluster, name: str, problem: str) -> None:
    """Raise MachineError if the restart that repairs a problem is left to the user."""
    if not is_allowed(cluster, name):
        hint = "run `provision bootstrap -e docker_restart=true` when its Docker may restart"
        raise MachineError(f"{problem}, and docker_restart is off", host=name, hint=hint)


def unlock_and_repair(operation: Operation) -> Sequence[Node]:
    """Unlock nodes as ``autolock.unlock`` does, and restart those that lose their networks."""
    unlocked = autolock.unlock(operation)
    for node in operation.view.managers:
        if autolock.has_lost_networks(operation.view, node):
            with convert_no_answer(), out_of_service(operation, node, tolerant=True):
                pass  # Bringing the node back repairs it.
    return unlocked


def resume(operation: Operation, names: Collection[str] = (), *, activates: bool = False) -> None:
    """Finish interrupted restarts on some or all nodes. Warn of those that fail.

    Parameters:
        activates: the caller goes on to activate the nodes, even if their restart is unfinished.

    Raises:
        ContainersFail: it would activate a node whose containers do not work.
        MachineError: other nodes are still paused for one. Activating them would start its tasks
            without their data.
    """
    for node in interrupted(operation.view, names):
        with suppress(NoAnswer):  # The wait for the node names the cause.
            units.start(operation.view, node, "docker")
        try:
            finish_restart(operation, node, DRAIN_TIMEOUT)
        except (ProvisionError, NoAnswer) as error:
            if activates and isinstance(error, ContainersFail):
                raise
            with suppress(NoAnswer):
                if hold.awaited(members(operation.view, answering_manager(operation.view))):
                    raise MachineError(
                        f"its restart cannot be finished, and nodes are paused for it: {error}",
                        host=node.name,
                        hint="repair this and run the same command again, or run `provision node "
                        "activate` for each paused node, which starts its tasks without their data",
                    ) from error
            operation.progress(
                Notice.warning(f"{node.name}: its restart cannot be finished: {error}")
            )


@contextmanager
def out_of_service(
    operation: Operation,
    node: Node,
    *,
    label: str = "",
    wait: float = DRAIN_TIMEOUT,
    force: bool = True,
    tolerant: bool = False,
    announced: Collection[Effect] = (),
) -> Iterator[None]:
    """Protect a node's tasks and containers while the block stops and starts its Engine.

    If the block fails but the Engine runs, the node returns to service all the same. Otherwise the
    error names the nodes that stay drained or paused.

    Parameters:
        label: a swarm label to set on the node before it is drained. The caller removes it.
        wait: seconds to wait until tasks run on other nodes, and again until the others are back.
        force: accept that tasks stop because no other node can run them.
        tolerant: continue even if tasks that have moved do not start. A repair needs this, because
            the other nodes may have the same fault.
        announced: the effects that the user has already seen.

    Raises:
        MachineError: the restart is refused, or something does not come back.
        NoAnswer: a node stopped answering before anything was changed.
    """
    late_lock.take()
    survey, manager = _look(operation, node, wait)
    plan = fates(survey, node.name)
    if not force and not interrupted(operation.view, [node.name]):
        require_room(survey, node.name)
    for effect in of_restart(survey, [node.name]):
        if effect not in announced:
            operation.progress(str(effect))
    with _explain_state(operation, node), _others_in_service(operation, node, plan):
        try:
            if survey.nodes[node.name].engine == "running":
                _record(operation, survey, node, manager, plan)
            if manager is not None:
                _take_out(
                    operation,
                    survey,
                    node,
                    manager,
                    plan,
                    label,
                    wait,
                    force=force,
                    tolerant=tolerant,
                )
            yield
        except ProvisionError, NoAnswer:
            with suppress(ProvisionError, NoAnswer):
                bring_back(operation, node, wait=wait, rejoin=REJOIN_AFTER_FAILURE)
            raise
        moved = bring_back(operation, node, wait=wait)
    spread(operation, node, moved, wait)


@contextmanager
def _others_in_service(operation: Operation, node: Node, plan: Sequence[Fate]) -> Iterator[None]:
    """If the node does not come back, keep other nodes paused only for the sake of data."""
    held = [fate for fate in plan if fate.rivals]
    # An earlier attempt may have paused them for tasks that this plan no longer has.
    is_for_data = (
        not held or any(fate.data for fate in held) or interrupted(operation.view, [node.name])
    )
    try:
        yield
    except ProvisionError, NoAnswer:
        if not is_for_data:
            release_unneeded_pause(operation, node, held[0].task.node)
        raise


def finish_restart(operation: Operation, node: Node, wait: float) -> None:
    operation.progress(Notice.note(f"{node.name}: finishing the interrupted restart of Docker"))
    with _explain_state(operation, node):
        moved = bring_back(operation, node, wait=wait)
    spread(operation, node, moved, wait)


def _look(operation: Operation, node: Node, wait: float) -> tuple[Survey, Node | None]:
    """Return the survey of a node and its swarm, and the manager that answered for the swarm."""

    def survey_of(*names: str) -> Survey:
        survey = look_at(operation, names)
        for name, reason in survey.silent.items():
            if name in names:
                raise NoAnswer.for_action(
                    "list what it holds", operation.cluster.node(name), reason
                )
        return survey

    survey = survey_of(node.name)
    own = survey.nodes[node.name]
    if not own.is_in_swarm:
        return survey, None
    identity = str(own.swarm.get("NodeID"))
    manager = hold.manager_of(operation.view, identity, node)
    if manager is not None:
        _finish_others(operation, manager, identity, wait)
        # A restart deletes ended containers, and only they show that a task was cut short.
        start_stopped_services(operation)
        survey = survey_of(node.name, manager.name)
        if survey.nodes[manager.name].services is not None:
            return survey, manager
    require_manager(survey, node.name)
    return survey, None


def _finish_others(operation: Operation, manager: Node, identity: str, wait: float) -> None:
    """Finish the restarts for which nodes are still paused. Their tasks would start on this one."""

    def awaited() -> list[Member]:
        return [e for e in hold.awaited(members(operation.view, manager)) if e.id != identity]

    for other in interrupted(operation.view) if awaited() else ():
        finish_restart(operation, other, wait)
    if entries := awaited():
        name = hold.names_of(entries)
        raise MachineError(
            f"the restart of {name} was interrupted, and other nodes are paused until it is back",
            hint=f"start {name} and run the same command again; if it is lost, run `provision "
            "node activate` for each paused node, which starts its tasks without their data",
        )


def _record(
    operation: Operation, survey: Survey, node: Node, manager: Node | None, plan: Sequence[Fate]
) -> None:
    """Record on the node what has to come back."""
    own = survey.nodes[node.name]
    encryption = ((own.swarm.get("Cluster") or {}).get("Spec") or {}).get("EncryptionConfig")
    if (encryption or {}).get("AutoLockManagers"):  # After the restart, nobody may know the key.
        autolock.save_key(operation)
    staying = [f for f in plan if f.verb == "restart" and (f.rivals or "Job" not in f.task.mode)]
    returning = [
        AwaitedTask(
            fate.task.service,
            fate.task.service_id,
            fate.task.slot,
            must_run=fate.task.is_running and "Job" not in fate.task.mode,
            is_held=bool(fate.rivals and fate.data),
        )
        for fate in staying
    ]
    swarm = {
        "node": own.swarm["NodeID"] if manager else "",
        "tasks": [asdict(task) for task in returning],
    }
    if manager:
        swarm["failures"] = earlier_failures(operation, node)
        swarm["moved"] = sorted(moving_replicas(survey, node.name))
    operation.view.call(
        node, agent.begin, swarm, [fate.task.id for fate in staying], action="record its restart"
    )


def _take_out(
    operation: Operation,
    survey: Survey,
    node: Node,
    manager: Node,
    plan: Sequence[Fate],
    label: str,
    wait: float,
    *,
    force: bool,
    tolerant: bool,
) -> None:
    """Move the tasks that can move, and shut down the others.

    Even those that stay need the drain: a task that exits with 0 when its Engine stops counts as
    complete, and is not replaced if its restart condition is ``on-failure``.
    """
    identity = str(survey.nodes[node.name].swarm["NodeID"])
    entry = next(entry for entry in members(operation.view, manager) if entry.id == identity)
    labels = {RESTART_LABEL: entry.labels.get(RESTART_LABEL, entry.availability)}
    labels |= {label: "true"} if label else {}
    moving = [f.task for f in plan if f.verb == "move" and f.task.is_running]
    moving = [task for task in moving if task.mode == "Replicated"]

    def require_moved(reasons: Sequence[str], *, is_required: bool = not tolerant) -> None:
        message = f"not all its tasks run on other nodes: {'; '.join(reasons)}"
        if reasons and is_required:
            hint = MOVE_HINT if force else "add --force to let them stop"
            raise MachineError(message, host=node.name, hint=hint)
        if reasons:
            operation.progress(Notice.warning(f"{node.name}: {message}; continuing anyway"))

    first = [fate.task for fate in plan if fate.goes_first]
    rest = [task for task in moving if task not in first]
    rivals = {rival for fate in plan for rival in fate.rivals}
    if first or rivals:
        hold.change(operation, manager, identity, availability="pause", labels=labels)
        require_moved(move_tasks(operation, survey, node, manager, first, wait))
    if rivals:  # Nothing can move once they are paused.
        require_moved(move_tasks(operation, survey, node, manager, rest, wait))
        rest = []
        hold.pause(operation, manager, identity, rivals)
    hold.change(operation, manager, identity, availability="drain", labels=labels)
    operation.progress(Notice.note(f"{node.name}: drained"))
    await_slots = partial(wait_for_moves, operation, manager, node, identity)
    if rest:
        require_moved(await_slots([Slot.of(task) for task in rest], wait, until_empty=False))
    # A task that is slow to stop ends with its Engine.
    require_moved(await_slots([], wait), is_required=not force)


@contextmanager
def _explain_state(operation: Operation, node: Node) -> Iterator[None]:
    """Add to errors and interruptions which nodes stay drained or paused."""
    try:
        with convert_no_answer():
            yield
    except KeyboardInterrupt:
        operation.progress(
            Notice.warning(
                f"{node.name} may stay drained, and other nodes paused, until you run the "
                "same command again"
            )
        )
        raise
    except ProvisionError as error:
        if state := _unfinished_state(operation, node):
            retry = f"{state} until you run the same command again"
            error.hint = "; ".join(filter(None, (error.hint, retry)))
        raise


def _unfinished_state(operation: Operation, node: Node) -> str:
    """Return which nodes a failed restart has left drained or paused, or ""."""
    with suppress(NoAnswer):
        if not operation.view.call(node, agent.read, action="record its restart"):
            return ""
    try:
        entries = members(operation.view, answering_manager(operation.view))
    except NoAnswer:
        return f"{node.name} may stay drained, and other nodes paused,"
    entries = [e for e in entries if RESTART_LABEL in e.labels or HOLD_LABEL in e.labels]
    states = [
        f"{word}: {hold.names_of(group)}"
        for availability, word in (("drain", "drained"), ("pause", "paused"))
        if (group := [entry for entry in entries if entry.availability == availability])
    ]
    return f"nodes stay out of service ({'; '.join(states)})" if states else ""
