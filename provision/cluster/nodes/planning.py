"""Plan changes of nodes and machines. These functions reach no node, and raise all refusals."""

from collections import Counter
from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass, replace
from functools import reduce
from posixpath import normpath

from provision.access.swarm import RESTART_LABEL
from provision.cluster.model.changes import Effect, Kind, Verb
from provision.cluster.model.declaration import Declaration
from provision.cluster.model.quorum import Quorum, require_without
from provision.cluster.nodes import steps
from provision.cluster.nodes.machine_steps import Destroy, Forget, Release, RemoveCluster, Stop
from provision.cluster.nodes.snapshot import NodesSnapshot
from provision.cluster.steps.common import AwaitHealthy, RunPlaybook
from provision.cluster.steps.operation import Operation
from provision.cluster.steps.step import Step
from provision.cluster.survey import effects
from provision.cluster.survey.effects import Disposal, data_of_tasks, of_ended_tasks, of_power_off
from provision.cluster.survey.interruption import of_tasks
from provision.cluster.survey.model import Survey
from provision.cluster.survey.restart import departures
from provision.cluster.swarm.drain import DRAIN_TIMEOUT
from provision.cluster.swarm.restart_steps import FinishRestarts
from provision.errors import MachineError, UsageError
from provision.notices import Notice

NodesPlan = list[Step[Operation]]

CANCEL_HINT = (
    "the node still has its data, but may be drained; run the same command again, or `provision "
    "bootstrap` to cancel the replacement"
)

_DOWN_UNTIL_JOINED = "it is down until the new machine has joined"


@dataclass(frozen=True, slots=True)
class MembershipRequest:
    """New roles and removals. Managers are also Consul servers, so both quorums change together.

    Parameters:
        force: remove nodes even if they do not answer.
        force_cost: continue even if the cluster loses its fault tolerance.
        wait: seconds to wait until the tasks of a node run on other nodes.
        moves: the effects of the moves of data that precede the plan.
    """

    promoted: Sequence[str] = ()
    demoted: Sequence[str] = ()
    removed: Sequence[str] = ()
    force: bool = False
    force_cost: bool = False
    wait: float = DRAIN_TIMEOUT
    moves: Sequence[Effect] = ()


def plan_availability(
    snapshot: NodesSnapshot, name: str, value: str, wait: float | None, moves: Sequence[Effect] = ()
) -> NodesPlan:
    """Drain, pause or activate a node. A drain gives single replicas with data their home first."""
    identity = snapshot.entries(name)[0].id
    declaration = snapshot.declaration.with_availability(name, value)
    declare = steps.Declare(f"the availability of {name}", declaration)
    if value != "drain":
        return [declare, (steps.Pause if value == "pause" else steps.Activate)(name, identity)]
    survey, evictions = snapshot.survey, _evictions(snapshot, name, [name], moves)
    losing = {effect.name for effect in evictions if effect.loses_data}
    staying = {s.name: s for s in survey.services if s.name in losing and s.replicas == 1}
    expected = [effect for effect in evictions if effect.name not in staying]
    for service in staying.values():
        data = effects.data_left_behind(survey, service, name)
        expected.append(effects.of_waiting(service.name, name, data))
    expected += of_ended_tasks(survey, name)
    drain = steps.Drain(name, identity, wait, list(staying), expected=expected)
    if not staying:
        return [declare, drain]
    # An interrupted move has to end before a home is recorded.
    return [steps.RecordHomes(name, list(staying)), declare, replace(drain, as_repair=False)]


def plan_labels(
    snapshot: NodesSnapshot, name: str, new: Mapping[str, str], removed: Collection[str]
) -> NodesPlan:
    """Set and remove labels of a node."""

    def changed(labels: Mapping[str, str]) -> dict[str, str]:
        return {key: text for key, text in labels.items() if key not in removed} | dict(new)

    entry, declared = snapshot.entries(name)[0], changed(snapshot.declaration.node(name).labels)
    expected = _violations(snapshot, name, Labels=changed(entry.labels))
    return [
        steps.Declare(f"the labels of {name}", snapshot.declaration.with_labels(name, declared)),
        steps.Label(name, entry.id, dict(new), list(removed), expected=expected),
    ]


def plan_membership(snapshot: NodesSnapshot, request: MembershipRequest) -> NodesPlan:
    """Promote, demote and remove nodes one at a time, with both quorums after each of them."""
    state, declaration, plan = snapshot.state, snapshot.declaration, NodesPlan()
    quorums, silent = state.quorums, snapshot.unreachable
    if declaration.plain_machines and len(declaration.nodes) == len(request.removed) == 1:
        last = request.removed[0]
        raise UsageError(
            f"{last} is the last node", hint=f"run `provision machine rm {last}` to remove it"
        )

    def in_order(names: Sequence[str]) -> list[str]:
        """Sort workers first, then managers that are down, and the leader last."""
        votes = {n: [q.members[n] for q in quorums if n in q.members] for n in names}
        return sorted(names, key=lambda n: (bool(votes[n]), all(votes[n]), n == state.leader))

    def without(name: str, verb: str) -> list[str]:
        costs = require_without(quorums, name, verb, force=request.force_cost)
        quorums[:] = [quorum.without(name) for quorum in quorums]
        return costs

    for name in (*request.promoted, *in_order(request.demoted)):
        role = "manager" if name in request.promoted else "worker"
        if role == "manager":
            quorums = [Quorum(q.name, {name: True, **q.members}) for q in quorums]
        else:
            plan += [steps.Demote(name, notes=without(name, "demote"))]
        if name in silent and (state.parts or role == "worker"):
            raise UsageError(
                f"{name} does not answer: {silent[name]}",
                hint=f"start it, or run `provision node remove --force {name}` to remove it",
            )
        declaration = declaration.with_role(name, role)
        plan += _new_role(snapshot, name, declaration)
    leaving = in_order(request.removed)
    for name in leaving[1:]:  # Tasks must not move to a node that leaves next.
        entries = snapshot.entries(name)
        plan += [steps.Pause(name, e.id) for e in entries if e.availability == "active"]
    copied = {normpath(e.name) for e in request.moves if e.kind in (Kind.VOLUME, Kind.FOLDER)}
    moved = {(e.kind, e.name) for e in request.moves if e.kind == Kind.SERVICE}
    for name in leaving:
        servers = [name] if declaration.node(name).is_server else []
        disposal = Disposal([name], servers, request.force, copied, moved)
        evictions = _evictions(snapshot, name, leaving, request.moves)
        drains, leave = _departure(snapshot, name, disposal, evictions, request.wait)
        plan += [*drains, replace(leave, notes=without(name, "remove"))]
        plan += [Release(servers, opens_ports=True)] if servers else []
        losses = disposal.effects(snapshot.survey) + [e for e in snapshot.saved if e.node == name]
        losses += [Effect(Verb.DELETE, Kind.NODE, name)]
        plan += [Destroy([name], servers, expected=losses, disposal=None if servers else disposal)]
        if len(declaration.nodes) == 1:
            raise UsageError(f"{name} is the last node", hint="run `provision down` to remove it")
        declaration = declaration.without(name)
        plan += [Forget([name], declaration)]
    effects.refuse_stranded(snapshot.survey, leaving)
    update = steps.UpdateRemaining(plays=snapshot.state.consul is not None)
    return [*plan, update] if leaving else plan


def plan_replacement(
    snapshot: NodesSnapshot,
    name: str,
    carried: Collection[str],
    saving: Step[Operation],
    *,
    force: bool,
    wait: float,
) -> NodesPlan:
    """Destroy a machine whose node stays. ``saving`` copies ``carried`` after the drain."""
    survey, remark = snapshot.survey, "copied to the new machine"
    costs = require_without(snapshot.state.quorums, name, "replace", force=True)
    if snapshot.state.members is not None and survey.manager is None:
        raise MachineError(
            "nothing was changed, because no manager lists the swarm's services",
            hint="run `provision status` to see why, then run the same command again",
        )
    volumes = [v for v in effects.volumes_on(survey, name) if normpath(v.name) in carried]
    users = {service for volume in volumes for service in volume.services}
    containers = node.containers if (node := survey.contents(name)) else ()
    stopped = {("service", service) for service in users | {s.name for s in survey.services}}
    stopped |= {("container", container.name) for container in containers}
    disposal = Disposal([name], (), force, carried, stopped)
    expected = [effects.volume_effect(Verb.KEEP, volume, remark) for volume in volumes]
    others = sorted(set(carried) - {normpath(volume.name) for volume in volumes})
    expected += [
        Effect(Verb.KEEP, Kind.FOLDER, path, name, remark) for path in others if path[0] == "/"
    ]
    is_down = name not in survey.nodes or survey.nodes[name].engine != "running"
    expected += [
        replace(e, details=f"{e.details}; it is copied only if the node and its Docker run")
        if is_down and e.loses_data and e.kind in (Kind.VOLUME, Kind.FOLDER)
        else e
        for e in disposal.effects(survey)
    ]
    evictions = [
        Effect(Verb.RESTART, effect.kind, effect.name, name, _DOWN_UNTIL_JOINED)
        if effect.name in users or effect.verb == Verb.STOP
        else effect
        for effect in _evictions(snapshot, name, [name])
    ]
    waiting = {effect.name for effect in evictions if effect.verb == Verb.RESTART}
    starting = {fate.task.service for fate in departures(survey, name) if not fate.task.is_running}
    drains, leave = _departure(snapshot, name, disposal, evictions, wait)
    return [
        *plan_pins(survey, users & waiting if drains else ()),
        *(replace(step, staying=waiting | starting, hint=CANCEL_HINT) for step in drains),
        saving,
        replace(leave, notes=costs),
        Destroy(
            [name],
            expected=[*expected, Effect(Verb.REPLACE, Kind.MACHINE, name)],
            disposal=disposal,
        ),
        Forget([name], snapshot.declaration, is_replaced=True),
    ]


def plan_machine_removal(
    snapshot: NodesSnapshot, names: Sequence[str], *, force: bool
) -> NodesPlan:
    """Destroy machines without telling the swarm. Numbered nodes stay declared."""
    declaration, nodes = snapshot.declaration, snapshot.survey.nodes
    for name in names if len(declaration.nodes) > 1 and not force else ():
        if name in nodes and nodes[name].swarm.get("LocalNodeState") == "active":
            raise UsageError(
                f"{name} is an active member of a swarm",
                hint=f"run `provision node remove {name}` to remove it from the swarm as well, "
                "or `provision machine rm -f` to remove only the machine",
            )
    servers = [name for name in names if declaration.machine(name).is_server]
    undeclared = [n for n in names if n in servers or not declaration.machine(n).is_numbered]
    disposal = Disposal([name for name in names if name not in servers], force=force)
    expected = effects.of_removal(snapshot.survey, disposal.nodes, force=force)
    expected += [*snapshot.saved, *(Effect(Verb.DELETE, Kind.MACHINE, name) for name in names)]
    plan: NodesPlan = [Release(servers, opens_ports=False)] if servers else []
    plan += [Destroy(names, servers, force, expected=expected, disposal=disposal)]
    if len(undeclared) == len(declaration.machines):
        return [*plan, RemoveCluster(names)]
    return [*plan, Forget(names, reduce(Declaration.without, undeclared, declaration))]


def plan_stop(snapshot: NodesSnapshot, names: Sequence[str], *, kill: bool = False) -> NodesPlan:
    """Switch machines off, and keep services with their data."""
    survey, declaration = snapshot.survey, snapshot.declaration
    for name in (node.name for node in declaration.servers if node.name in names):
        raise UsageError(
            "provision did not create this server, so it does not power it off",
            host=name,
            hint=f"run `provision machine ssh {name} systemctl poweroff` to power it off anyway",
        )
    nodes = [survey.nodes[name] for name in names if name in survey.nodes]
    running = survey.nodes.keys() - names
    quorum = Quorum("managers", {node.name: node.name in running for node in declaration.managers})
    expected, movable, finishing = list[Effect](), set(), set()
    for node in nodes:
        own = departures(survey, node.name)
        data = {f.task.service: f.data for f in own if f.data and not f.task.is_global}
        movable |= {fate.task.service for fate in own if fate.rivals}
        tasks = [f.task for f in own if f.task.is_running and "Job" not in f.task.mode]
        finishing |= {task.service for task in tasks if task.restart != "any"}
        # Without a manager, only the containers tell which services there are.
        verbs = {effect.name: Verb.STOP for effect in of_tasks(survey, node.name)}
        for effect in _evictions(snapshot, node.name, names):
            can_move = quorum.tolerated >= 0 and effect.name not in data
            verbs[effect.name] = effect.verb if can_move else Verb.STOP
        for service, verb in verbs.items():
            details = f"it waits for {', '.join(data[service])}" if service in data else ""
            expected += [Effect(verb, Kind.SERVICE, service, node.name, details)]
    notes = [
        Notice.warning(
            f"service {service} may not start again, because its restart condition is not "
            f"'any'; `provision docker service update --force {service}` starts it"
        )
        for service in sorted(finishing)
    ]
    expected += [
        *of_power_off(survey, names),
        *(Effect(Verb.STOP, Kind.MACHINE, name) for name in names),
    ]
    managers = [survey.manager] if survey.manager else []  # It knows whose data is disposable.
    stop = Stop(
        names, {node.name for node in (*nodes, *managers)}, kill, expected=expected, notes=notes
    )
    if at_risk := ", ".join(_unprotected(snapshot, names)):
        risk = f"these services may start on other nodes without their data: {at_risk}"
        note = f"no manager answers, so {risk}; to prevent that, start the managers first"
        stop = replace(stop, notes=[*notes, note], question="Stop anyway?")
    return [*plan_pins(survey, movable), stop]


def _unprotected(snapshot: NodesSnapshot, names: Collection[str]) -> list[str]:
    """Return the services that have data on some nodes, but neither a home nor a manager."""
    if snapshot.survey.manager or len(snapshot.declaration.nodes) == 1:
        return []
    data = data_of_tasks(snapshot.survey, names)
    homeless = [v for v in data if (v.node, v.name) not in snapshot.home_data]
    return sorted({service for volume in homeless for service in volume.services})


def _new_role(snapshot: NodesSnapshot, name: str, declaration: Declaration) -> NodesPlan:
    node, parts = declaration.resolve(declaration.node(name)), snapshot.state.parts
    expected = _violations(snapshot, name, Role=node.swarm)
    if node.availability == "drain":  # The cluster drains its managers.
        expected = _evictions(snapshot, name, [name]) + of_ended_tasks(snapshot.survey, name)
    plan: NodesPlan = []
    if any(RESTART_LABEL in member.labels for member in snapshot.state.members or ()):
        plan.append(FinishRestarts(activates=True))  # The playbook sets every node's availability.
    plan.append(steps.Declare(f"{name} as a {node.swarm}", declaration, expected=expected))
    for part in parts:
        plan += [RunPlaybook(part), AwaitHealthy("consul" if part == "consul" else "swarm")]
    return [*plan, steps.FinishRole(name, parts)]


def _departure(
    snapshot: NodesSnapshot, name: str, disposal: Disposal, evictions: Sequence[Effect], wait: float
) -> tuple[list[steps.Drain], steps.Leave]:
    """Return the steps that take a node out of the swarm and Consul."""
    entries, identity = snapshot.entries(name), snapshot.identity(name)
    is_reachable = name not in snapshot.unreachable
    if not is_reachable and name in snapshot.powered and not disposal.force:
        raise UsageError(
            f"the machine of {name} is {snapshot.powered[name]}, but does not answer: "
            f"{snapshot.unreachable[name]}",
            hint=f"run `provision node remove --force {name}` to remove it anyway",
        )
    if identity and identity not in [entry.id for entry in entries]:
        raise UsageError(
            f"{name} is not in the same swarm as {snapshot.state.leader or 'the managers'}",
            hint=f"run `docker swarm leave` on {name} if it should leave that swarm",
        )
    drains = [
        steps.Drain(name, entry.id, wait, expected=evictions, disposal=disposal)
        for entry in entries
        if is_reachable and (entry.state == "ready" or (disposal.copied and entry.id == identity))
    ]
    expected = () if drains else evictions
    return drains, steps.Leave(name, is_reachable, expected=expected, disposal=disposal)


def _evictions(
    snapshot: NodesSnapshot, name: str, leaving: Collection[str], moves: Sequence[Effect] = ()
) -> list[Effect]:
    """Return the services that leave a node. One whose task finds no room elsewhere stops."""
    moved = {effect.name for effect in moves if effect.kind == Kind.SERVICE}
    own = departures(snapshot.survey, name)
    stuck = {f.task.service: f.reason for f in own if f.verb == "stop" or not f.has_room}
    outages = {fate.task.service: fate.outage for fate in own if fate.outage}

    def explained(effect: Effect) -> Effect:
        is_explained_stop = effect.verb == Verb.STOP and bool(effect.details)
        if effect.name in stuck and not is_explained_stop:
            return replace(effect, verb=Verb.STOP, details=stuck[effect.name], loses_data=False)
        if effect.verb == Verb.MOVE and not effect.details:
            return replace(effect, details=outages.get(effect.name, ""))
        return effect

    evictions = effects.of_eviction(snapshot.survey, name, leaving)
    return [explained(effect) for effect in evictions if effect.name not in moved]


def _violations(snapshot: NodesSnapshot, name: str, **spec: object) -> list[Effect]:
    """Return the effects of other fields in a node's Spec. Swarm enforces constraints at once."""
    services = effects.violating(snapshot.survey, [e.id for e in snapshot.entries(name)], **spec)
    evictions = [e for e in _evictions(snapshot, name, [name]) if e.name in services]
    return evictions + of_ended_tasks(snapshot.survey, name, services)


def plan_pins(survey: Survey, names: Collection[str]) -> NodesPlan:
    """Pin those of some services that Swarm could start on another node than their present ones."""
    if survey.manager is None:
        return []
    schedule = survey.manager.schedule
    hosts = {n["ID"]: str((n.get("Description") or {}).get("Hostname", "")) for n in schedule.nodes}
    tasks = [task for task in schedule.tasks if hosts.get(task.node)]
    homes = {
        s.name: counts
        for s in survey.services
        if s.name in names and s.mode == "Replicated" and len(s.allowed_on) > 1 and not s.has_home
        if (counts := Counter(hosts[task.node] for task in tasks if task.service == s.name))
    }
    return [steps.Pin(survey.manager.name, homes)] if homes else []
