"""Read the state of each machine, Docker Engine and Consul agent, for `status` and `verify`."""

from collections.abc import Sequence
from dataclasses import replace

from provision.access import snapshot
from provision.access.agent_nodes import UnreachableNodes
from provision.access.view import ClusterView, Node
from provision.cluster.cluster import Cluster
from provision.cluster.model.declaration import PLAIN
from provision.cluster.survey.node_faults import MISSING, SILENT, NodeStatus
from provision.verify.checks import programs
from provision.verify.checks.formation import is_consul_unformed

_PRINT_SYSTEM = '. /etc/os-release; echo "${NAME% GNU/Linux} $VERSION_ID"'


def node_rows(cluster: Cluster) -> list[NodeStatus]:
    """Return the declared nodes with the state of their machines. Only the driver is queried."""
    states = {machine.name: machine.state for machine in cluster.driver.machines(cluster.spec)}
    rows = []
    for declared in cluster.declaration.nodes:
        endpoint = cluster.endpoints.get(declared.name)
        node = cluster.declaration.resolve(declared, endpoint.cluster_address if endpoint else "-")
        roles = PLAIN if declared.is_plain else node.roles
        row = NodeStatus(node.name, node.address, states.get(node.name) or "absent", roles)
        rows.append(replace(row, is_manager=node.swarm == "manager"))
    return rows


def machine_rows(cluster: Cluster) -> tuple[list[NodeStatus], list[NodeStatus]]:
    """Return ``node_rows``, and the same for the plain machines."""
    rows = node_rows(cluster.as_machines())
    return [row for row in rows if row.roles != PLAIN], [row for row in rows if row.roles == PLAIN]


def ask_plain_machines(view: ClusterView, rows: Sequence[NodeStatus]) -> list[NodeStatus]:
    """Return the rows of plain machines with their systems, or with why they do not answer."""

    def system(machine: Node) -> str:
        text = view.output(machine, "sh", "-c", _PRINT_SYSTEM, action="read its system")
        return text.strip() or "-"

    running = {row.name for row in rows if row.state == "running"}
    answers, failures = view.ask_each([m for m in view.nodes if m.name in running], system)
    systems = {machine.name: text for machine, text in answers.items()}
    problems = {failure.node: failure.reason or failure.problem for failure in failures}
    without_address = running - {machine.name for machine in view.nodes}
    problems |= dict.fromkeys(without_address, "`provision up` has not finished creating it")
    return [
        replace(row, system=systems.get(row.name, "-"), problem=problems.get(row.name, ""))
        for row in rows
    ]


def note_stopped(rows: Sequence[NodeStatus], unreachable: UnreachableNodes) -> UnreachableNodes:
    """Record the nodes whose machines are not running, so that no check waits for them."""
    for row in rows:
        if row.state != "running":
            unreachable.note(row.name, f"its machine is {row.state}")
    return unreachable


def ask_nodes(view: ClusterView, rows: Sequence[NodeStatus]) -> list[NodeStatus]:
    """Ask the Docker Engines and Consul agents of running nodes, and return the complete rows."""
    running = {row.name for row in rows if row.state == "running"}
    nodes = {node.name: node for node in view.nodes if node.name in running}
    states, failures = view.ask_each(
        list(nodes.values()), lambda node: snapshot.of(view, node, *programs.PARTS.values())
    )
    problems = {failure.node: failure.reason for failure in failures}

    def completed(row: NodeStatus) -> NodeStatus:
        if (node := nodes.get(row.name)) and node in states:
            return row.with_state(states[node], has_consul=bool(node.consul))
        return replace(row, problem=problems.get(row.name, row.problem))

    rows = list(map(completed, rows))
    unformed = _unformed_parts(view, rows)
    return [replace(row, unformed=unformed) for row in rows]


def _unformed_parts(view: ClusterView, rows: Sequence[NodeStatus]) -> tuple[str, ...]:
    """Return the parts that were never formed. A manager that does not answer may have them."""
    names = {node.name for node in view.managers}
    managers = [row for row in rows if row.name in names]

    def all_report(column: str, value: str) -> bool:
        return all(getattr(row, column) == value for row in managers) and all(
            getattr(row, column) in (value, MISSING, "-") for row in rows
        )

    is_unformed = {
        "consul": all_report("consul", SILENT) and is_consul_unformed(view),
        "swarm": all_report("swarm", "inactive"),
    }
    return tuple(part for part in is_unformed if managers and is_unformed[part])
