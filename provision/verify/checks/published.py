"""List the users' services, and check that their published ports accept connections.

Each node connects to its own address, so the result does not depend on this machine's network.
"""

from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace

from provision import docker_types, grouping
from provision.access import swarm
from provision.access.repairs import READ_LOGS
from provision.access.swarm_reader import SwarmReader, SwarmService, SwarmTask, rows_of
from provision.access.view import ClusterView, Finding, Node
from provision.agent import probe
from provision.agent.docker.service_state import Health, assess, is_job
from provision.docker_types import Task, as_tasks
from provision.verify.checks import task_containers
from provision.verify.checks.base import check
from provision.verify.checks.swarm import LABEL

_INGRESS_HINT = (
    "if it listens on that port, publish the port with `mode: host`, because the kernel of the "
    "nodes may lack IPVS (see `provision doctor`)"
)


@dataclass(frozen=True, slots=True)
class Port:
    """A published port.

    Parameters:
        published: None if each node chooses the number, and no task runs.
        mode: ``ingress`` or ``host``.
        nodes: the nodes that have to accept connections; none if the port is not checked.
        closed_on: those of them that do not.
    """

    published: int | None
    target: int
    protocol: str
    mode: str
    nodes: tuple[str, ...] = ()
    closed_on: tuple[str, ...] = ()

    def __str__(self) -> str:
        protocol = "" if self.protocol == "tcp" else f"/{self.protocol}"
        return f"{self.published or '*'}:{self.target}{protocol}"


@dataclass(frozen=True, slots=True)
class Service:
    """A service of the swarm.

    Parameters:
        mode: ``replicated``, ``global``, ``replicated-job`` or ``global-job``.
        running, desired, completed: numbers of tasks. Only jobs count completed ones.
        runs_once: its restart policy is ``none``, as that of a migration.
        between_runs: the number of replicas that wait for their next run after a successful one.
    """

    name: str
    mode: str
    image: str
    running: int
    desired: int
    completed: int
    ports: tuple[Port, ...]
    runs_once: bool = False
    between_runs: int = 0


def list_services(view: ClusterView) -> list[Service]:
    """Return the users' services by name, after trying their ports. Raises NoAnswer."""
    manager = swarm.answering_manager(view)
    reader = SwarmReader(view.engine(manager, "list the swarm's services"))
    entries = [entry for entry in reader.services(status=True) if LABEL not in entry.labels]
    if not entries:
        return []
    ended = task_containers.ended_tasks(view)
    tasks = rows_of(reader.tasks())
    if ended:  # Swarm still counts a task whose container is dead.
        tasks = [t for t in tasks if t["ID"] not in ended or t["Status"]["State"] != "running"]
    nodes = reader.nodes()
    ready = swarm.names_by_id(view.nodes, [node for node in nodes if node.state == "ready"])
    node_rows = rows_of(nodes)
    services = [_service(entry, assess(entry.row, tasks, node_rows), ready) for entry in entries]
    wanted: dict[str, set[int]] = {}
    for port in (port for service in services for port in service.ports):
        for node in port.nodes:
            wanted.setdefault(node, set()).add(port.published or 0)
    accepting = accepting_ports(view, wanted)

    def with_result(port: Port) -> Port:
        # Other checks report the nodes that do not answer.
        nodes = tuple(node for node in port.nodes if node in accepting)
        closed_on = tuple(node for node in nodes if port.published not in accepting[node])
        return replace(port, nodes=nodes, closed_on=closed_on)

    return [
        replace(service, ports=tuple(map(with_result, service.ports)))
        for service in sorted(services, key=lambda service: service.name)
    ]


def dead_ports(services: Sequence[Service]) -> Iterator[Finding]:
    """Yield a finding per service and set of nodes on which ports do not accept connections."""
    for service in services:
        numbers: dict[tuple[tuple[str, ...], str], list[str]] = {}
        for port in service.ports:
            if port.closed_on:
                numbers.setdefault((port.closed_on, port.mode), []).append(str(port.published))
        for (nodes, mode), closed in numbers.items():
            yield Finding(
                f"service {service.name}",
                f"does not accept connections on port {', '.join(closed)} of "
                f"{grouping.names(nodes)}",
                hint=closed_port_hint(service.name, mode),
            ).with_remedy(READ_LOGS)


@check("swarm.published", "the services' published TCP ports accept connections", repair=READ_LOGS)
def ports(view: ClusterView) -> Iterator[Finding]:
    return dead_ports(list_services(view))


def closed_port_hint(service: str, mode: str) -> str:
    """Return the hint for a port that is published in this mode and accepts no connections."""
    hint = f"run `provision docker service logs {service}` to see the program's output"
    return f"{hint}; {_INGRESS_HINT}" if mode == "ingress" else hint


def is_serving(service: docker_types.Service) -> bool:
    """Return whether a service, listed with its status, runs a task and is not a job."""
    return not is_job(service["Spec"]) and bool(
        SwarmService(service).task_counts.get("RunningTasks")
    )


def accepting_ports(
    view: ClusterView, wanted: Mapping[str, Collection[int]]
) -> dict[str, set[int]]:
    """Try TCP ports per node, and return those that accept connections per node that answers."""

    def connect(node: Node) -> list[int]:
        numbers = sorted(wanted[node.name])
        return view.call(node, probe.accepting_ports, node.address, numbers, action="try its ports")

    answers, _ = view.ask_each([node for node in view.nodes if node.name in wanted], connect)
    return {node.name: set(numbers) for node, numbers in answers.items()}


def _service(service: SwarmService, health: Health, ready: Mapping[str, str]) -> Service:
    spec = service.spec
    status = service.task_counts
    running = as_tasks(health.running)
    serving = [task for task in running if not is_job(spec) and task["NodeID"] in ready]
    declared = [
        Port(
            entry.get("PublishedPort"), entry["TargetPort"], entry["Protocol"], entry["PublishMode"]
        )
        for entry in service.ports
    ]
    return Service(
        name=service.name,
        mode="".join(spec["Mode"]).replace("Job", "-job").lower(),
        image=service.image,
        running=len(health.running),
        desired=status.get("DesiredTasks", 0) if is_job(spec) else health.count,
        completed=status.get("CompletedTasks", 0),
        ports=tuple(port for entry in declared for port in _ports(entry, declared, serving, ready)),
        runs_once=service.restart_condition == "none",
        between_runs=len(health.resting),
    )


def _ports(
    port: Port,
    declared: Sequence[Port],
    tasks: Sequence[Task],
    ready: Mapping[str, str],
) -> list[Port]:
    """Return a declared port, once per number under which the running tasks publish it."""
    fixed = {other.published for other in declared if other.protocol == port.protocol}
    nodes: dict[int, set[str]] = {}
    if port.mode == "ingress" and port.published and tasks:
        nodes[port.published] = set(ready.values())
    for task in tasks if port.mode == "host" else ():
        for bound in SwarmTask(task).host_ports:
            number = bound.get("PublishedPort")
            is_same = (bound.get("TargetPort"), bound.get("Protocol")) == (
                port.target,
                port.protocol,
            )
            is_own = number == port.published if port.published else number not in fixed
            if number and is_same and is_own:
                nodes.setdefault(number, set()).add(ready[task["NodeID"]])
    # A program need not answer a datagram, so silence on a UDP port proves nothing.
    return [
        replace(
            port, published=number, nodes=tuple(sorted(names)) if port.protocol == "tcp" else ()
        )
        for number, names in sorted(nodes.items())
    ] or [port]
