"""List nodes with their state in the swarm and in Consul, for `node ls` and for reports."""

from collections import Counter, defaultdict
from collections.abc import Collection, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path

from provision.access.swarm import Member, active, answering_manager, members, tasks
from provision.access.swarm_reader import SwarmReader, SwarmTask
from provision.access.view import ClusterView, NoAnswer, Node
from provision.cluster.cluster import Cluster
from provision.cluster.steps.operation import Operation
from provision.cluster.survey.leaders import consul_leader
from provision.errors import ProvisionError
from provision.report.record import NodeRecord
from provision.transport.pool import SessionPool
from provision.verify.checks import consul_api

_STATUS = {0: "none", 1: "alive", 2: "leaving", 3: "left", 4: "failed"}
"""Maps the values of serf.MemberStatus to names."""


@dataclass(frozen=True, slots=True)
class Row:
    """A node.

    Parameters:
        swarm: ``leader``, ``manager`` or ``worker``, or "-" if the node is not in the swarm.
        state: the state in the swarm, such as ``ready`` or ``down``.
        consul: the role and the state in Consul.
        tasks: the number of tasks.
    """

    name: str
    address: str
    swarm: str
    state: str
    availability: str
    engine: str
    consul: str
    tasks: int
    labels: Mapping[str, str]


def rows(operation: Operation) -> list[Row]:
    """Return the declared nodes, then other nodes of the swarm.

    Raises:
        NoAnswer: no manager answers.
    """
    view = operation.view
    manager = answering_manager(view)
    swarm_members = members(view, manager)
    counts = Counter(str(task.get("NodeID")) for task in active(tasks(view, manager)))
    consul_states = _consul_states(view)
    member_of = {member.name: member for member in swarm_members}
    nodes = [operation.cluster.node(name) for name in operation.cluster.declaration.names]
    declared_names = {node.name for node in nodes}
    return [
        *(_row(n, member_of.get(n.name), counts, consul_states.get(n.name)) for n in nodes),
        *(
            _row(Node(member.name, "", "", ""), member, counts, None)
            for member in swarm_members
            if member.name not in declared_names
        ),
    ]


def _row(node: Node, member: Member | None, counts: Counter[str], consul: str | None) -> Row:
    role = f"{node.consul}, {consul or 'not a member'}" if node.consul else "-"
    if member is None:
        return Row(node.name, node.address or "-", "-", "absent", "-", "-", role, 0, {})
    swarm = "leader" if member.leader else "manager" if member.manager else "worker"
    state = member.state if member.reachability in ("", "reachable") else member.reachability
    return Row(
        node.name,
        node.address or "-",
        swarm,
        state,
        member.availability,
        member.engine,
        role,
        counts[member.id],
        member.labels,
    )


def _consul_states(view: ClusterView) -> dict[str, str]:
    """Return the state of each node in Consul, or an empty mapping if no server answers."""
    for server in view.servers:
        try:
            agents = consul_api.json(
                view, server, "/v1/agent/members", action="list Consul's members"
            )
        except NoAnswer:
            continue
        return {agent["Name"]: _STATUS.get(agent.get("Status"), "unknown") for agent in agents}
    return {}


def overview(workspace: Path, name: str, hosts: Collection[str] = ()) -> list[NodeRecord]:
    """Return the current state of a cluster's nodes, or an empty list if there is no cluster.

    Parameters:
        hosts: the hosts on which playbooks ran. The list is empty if none of them is a node.
    """
    try:
        cluster = Cluster.open(workspace, name)
    except ProvisionError:
        return []
    if hosts and not any(node.name in hosts for node in cluster.nodes):
        return []
    try:
        with SessionPool() as sessions:
            return describe(cluster.view(sessions))
    except ProvisionError:  # A password is missing, which the command has reported.
        return []


def describe(view: ClusterView) -> list[NodeRecord]:
    """Return the declared nodes, with their state according to a manager and a Consul server.

    This works even if no node answers, because reports are also written for failed commands.
    """
    swarm: dict[str, Member] = {}
    services: Mapping[str, Mapping[str, int]] = {}
    # A compromised node may send invalid data.
    with suppress(NoAnswer, ProvisionError, LookupError, TypeError, AttributeError):
        manager = answering_manager(view)
        swarm_members = members(view, manager)
        swarm = {member.name: member for member in swarm_members}
        services = _count_tasks(view, manager, swarm_members)
    leaders = (consul_leader(view, server) for server in view.servers)
    leader = next(filter(None, leaders), None)
    nodes = []
    for node in view.nodes:
        member = swarm.get(node.name)
        roles = {"Swarm": "leader" if member and member.leader else node.swarm}
        if node.consul:
            roles["Consul"] = "leader" if node == leader else node.consul
        nodes.append(
            NodeRecord(
                name=node.name,
                address=node.address,
                roles=roles,
                state=member.state if member else "",
                services=services.get(node.name, {}),
            )
        )
    return nodes


def _count_tasks(
    view: ClusterView, manager: Node, swarm_members: Sequence[Member]
) -> Mapping[str, Mapping[str, int]]:
    """Return the number of running tasks by node and service."""
    services = SwarmReader(view.engine(manager, "list the swarm's services")).services()
    names = {service.id: str(service.name) for service in services}
    nodes = {member.id: member.name for member in swarm_members}
    counts: dict[str, Counter[str]] = defaultdict(Counter)
    for task in map(SwarmTask, active(tasks(view, manager))):
        if task.node_id in nodes and task.service_id in names:
            counts[nodes[task.node_id]][names[task.service_id]] += 1
    return counts
