"""Find a manager, and name the swarm's nodes as the cluster does. ``swarm_reader`` reads them."""

import re
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from provision.access import repairs
from provision.access.swarm_reader import SwarmNode, SwarmReader, SwarmTask, rows_of
from provision.access.view import CLUSTER, ClusterView, Finding, NoAnswer, Node
from provision.agent.cluster.survey.tasks import ENDED_STATES as ENDED_STATES
from provision.docker_types import Row, Task
from provision.errors import UsageError

_UNAVAILABLE_REASONS = {
    "inactive": "is not in a swarm (`provision bootstrap swarm`)",
    "locked": "is locked (`provision swarm unlock`)",
}
"""Maps the state of a node to the reason why it cannot answer for the swarm."""

RESTART_LABEL = "provision.restart"
"""Marks a node while its Engine restarts. The value is the availability that it had before."""


@dataclass(frozen=True, slots=True)
class Member:
    """A node of the swarm.

    Parameters:
        id: the node's ID in the swarm.
        name: its name in the cluster; see ``name_of_host``.
        state: ``ready``, ``down``, ``disconnected`` or ``unknown``.
        reachability: ``reachable``, ``unreachable`` or ``unknown`` for managers, "" for workers.
        engine: the version of the Docker Engine.
        authority: the CA certificate that the node trusts, in PEM, or "" if it is unknown.
        host_name: the name that the swarm and its placement constraints use.
        message: Docker's explanation of the state.
    """

    id: str
    name: str
    role: str
    availability: str
    state: str
    leader: bool
    reachability: str
    labels: Mapping[str, str]
    engine: str
    authority: str
    host_name: str = ""
    message: str = ""

    @property
    def manager(self) -> bool:
        """Return whether the node is a manager now. ``role`` is only the desired role."""
        return self.reachability != ""


def name_of_host(nodes: Sequence[Node], host_name: str) -> str:
    """Return the name of the node with a host name. Hosts outside the cluster keep theirs."""
    for node in nodes:
        if (node.host_name or node.name) == host_name:
            return node.name
    # Commands would otherwise take this member for the node that has its host name as a name.
    is_taken = any(node.name == host_name for node in nodes)
    return f"host {host_name}" if is_taken else host_name


def node_name(nodes: Sequence[Node], row: Mapping[str, Any]) -> str:
    """Return the name of the node that an entry of the Engine's ``/nodes`` describes."""
    return name_of_host(nodes, host_name_of(row))


def names_by_id(nodes: Sequence[Node], swarm_nodes: Iterable[SwarmNode]) -> dict[str, str]:
    """Map the IDs of a swarm's nodes to their names in the cluster."""
    return {entry.id: name_of_host(nodes, entry.host_name) for entry in swarm_nodes}


def renamed(node: Node, host_name: str) -> Finding | None:
    """Return a finding if a node's host name is not the one that the cluster has recorded."""
    recorded = node.host_name or node.name
    if host_name == recorded:
        return None
    choice = repairs.provision("up", to="record it, if this is an existing server")
    hint = str(choice)
    if not re.fullmatch(r"[\d.]+|.*:.*", recorded):  # An address is no host name.
        choice = repairs.provision(
            "run", node.name, "-b", "-m", "hostname", "-a", f"name={recorded}", to="change it back"
        )
        hint = f"{choice}, or {hint}"
    return Finding(
        node.name,
        f"has the host name {host_name}",
        hint=hint,
        choices=(choice,),
        is_final=True,
        is_cause=True,
        explains=("swarm",),
    )


def info_of(view: ClusterView, node: Node) -> Any:
    """Return the ``/info`` of a node's Engine. Raises NoAnswer."""
    return view.engine(node, "ask its Docker Engine").get("/info")


def swarm_of(view: ClusterView, node: Node) -> dict[str, Any]:
    """Return the ``Swarm`` part of a node's ``/info``. Raises NoAnswer."""
    return dict(info_of(view, node).get("Swarm") or {})


def has_leader(swarm: Mapping[str, Any]) -> bool:
    """Return whether the ``Swarm`` part of ``/info`` is that of a manager with a leader."""
    return bool(swarm.get("ControlAvailable")) and not swarm.get("Error")


def answering_manager(view: ClusterView, *, exclude: Node | None = None) -> Node:
    """Return a manager that answers, and if possible one that has a leader.

    Parameters:
        exclude: a node to skip, for example because it is about to leave.

    Raises:
        NoAnswer: no manager answers.
    """
    failures = []
    # Declared managers come first. Other nodes may be managers as well.
    for node in sorted(view.nodes, key=lambda node: node.swarm != "manager"):
        if exclude is not None and node.name == exclude.name:
            continue
        try:
            swarm = swarm_of(view, node)
            if has_leader(swarm):
                return node
            if swarm.get("ControlAvailable"):
                others = [other for other in view.managers if other not in (node, exclude)]
                return _with_leader(view, others) or node
            reason = _UNAVAILABLE_REASONS.get(
                str(swarm.get("LocalNodeState")), "is not a manager now"
            )
            failures.append(f"{node.name} {reason}")
        except NoAnswer as error:
            failures.append(f"{node.name}: {error.finding.reason}")
    reasons = ", ".join(failures) or "no other node exists"
    hint = "repair a manager first"
    raise NoAnswer(Finding(CLUSTER, "has no swarm manager that answers", reasons, hint))


def _with_leader(view: ClusterView, managers: Sequence[Node]) -> Node | None:
    swarms, _ = view.ask_each(managers, lambda node: swarm_of(view, node))
    return next((node for node, swarm in swarms.items() if has_leader(swarm)), None)


def node_rows(view: ClusterView, manager: Node) -> list[Row]:
    """Return the swarm's nodes as the Engine lists them. Raises NoAnswer."""
    return rows_of(_swarm_nodes(view, manager))


def members(view: ClusterView, manager: Node) -> list[Member]:
    """Return all nodes of the swarm. Raises NoAnswer if the manager is down or has no quorum."""
    return [_member(view.nodes, entry) for entry in _swarm_nodes(view, manager)]


def member(view: ClusterView, manager: Node, name: str) -> Member:
    """Return the node with this name.

    Raises:
        NoAnswer: the manager does not answer.
        UsageError: no node or several nodes have this name.
    """
    matching = [entry for entry in members(view, manager) if entry.name == name]
    if len(matching) == 1:
        return matching[0]
    if not matching:
        raise UsageError(
            f"{name} is not in the swarm that {manager.name} manages",
            hint="run `provision bootstrap swarm` to let it join",
        )
    ids = ", ".join(entry.id for entry in matching)
    raise UsageError(
        f"the swarm has {len(matching)} nodes called {name}: {ids}",
        hint="run `provision verify` to find machines with the same host name, or `provision "
        "bootstrap swarm` to remove entries of lost nodes",
    )


def tasks(view: ClusterView, manager: Node, **filters: str) -> list[Task]:
    """Return tasks as JSON objects of the Engine's API. Raises NoAnswer.

    Parameters:
        filters: filters of the Engine's API, such as ``node`` or ``service``.
    """
    reader = SwarmReader(view.engine(manager, "list the swarm's tasks"))
    return rows_of(reader.tasks({name: [value] for name, value in filters.items()}))


def active(all_tasks: Sequence[Row]) -> list[Row]:
    """Return the tasks that are running or about to run."""
    return [task for task in all_tasks if SwarmTask(task).state not in ENDED_STATES]


def container_of(task: Row) -> str:
    """Return the ID of a task's container, or "" if it has none."""
    return SwarmTask(task).container_id


def host_name_of(row: Mapping[str, Any]) -> str:
    return SwarmNode(row).host_name


def _swarm_nodes(view: ClusterView, manager: Node) -> list[SwarmNode]:
    return SwarmReader(view.engine(manager, "list the swarm's nodes")).nodes()


def _member(nodes: Sequence[Node], entry: SwarmNode) -> Member:
    return Member(
        id=entry.id,
        name=name_of_host(nodes, entry.host_name),
        role=entry.role,
        availability=entry.availability,
        state=entry.state,
        leader=entry.is_leader,
        reachability=entry.reachability,
        labels=entry.labels,
        engine=entry.engine_version,
        authority=entry.trust_root,
        host_name=entry.host_name,
        message=entry.message,
    )
