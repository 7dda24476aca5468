"""Decide where a service may run.

A home is a lasting constraint for a service with one replica. A pin is a temporary one for any
other service with data, while its node is off or outside the swarm. While only Docker restarts,
the other nodes pause instead, which leaves the service's version for a rollback alone.
"""

import copy
import json
from collections import Counter
from collections.abc import Collection, Mapping, Sequence
from datetime import datetime
from typing import Any, cast

from provision.access.homes import Layout, constraint
from provision.access.swarm_reader import SwarmNode, SwarmTask
from provision.cluster.survey.answers import meets
from provision.docker_types import (
    Placement,
    ServiceSpec,
    Task,
    TaskSpec,
    constraints,
    declared_ports,
    placement_of,
    reservations,
    service_labels,
    update_configs,
)

PIN = "provision.pinned"
"""The label in which a service records its pin."""


def constrained(
    spec: ServiceSpec, added: Sequence[str] = (), removed: Sequence[str] = ()
) -> ServiceSpec:
    """Return a service's Spec with more or fewer constraints."""
    without_duplicates = dict.fromkeys([*constraints(spec), *added])
    texts = [text for text in without_duplicates if text not in removed]
    placement: Placement = {**placement_of(spec), "Constraints": texts}
    return {**spec, "TaskTemplate": {**spec["TaskTemplate"], "Placement": placement}}


def at_home(spec: ServiceSpec) -> ServiceSpec:
    """Return a service's Spec that keeps it at its home, with one task at a time."""
    home_constraint = constraint(spec["Name"])
    result = copy.deepcopy(constrained(unpinned(spec), added=[home_constraint]))
    for config in update_configs(result):
        if config.get("Order") == "start-first":  # The old and the new task would both write.
            config["Order"] = "stop-first"
    return result


def allowed(homes: Layout, spec: ServiceSpec) -> list[str]:
    """Return the nodes that meet the constraints which the user has given to a service."""
    user_constraints = set(constraints(unpinned(spec))) - {constraint(spec["Name"])}
    names = set()
    for name, row in homes.entries:
        if all(meets(row, text) for text in user_constraints):
            names.add(name)
    return sorted(names)


def candidates(
    homes: Layout,
    tasks: Collection[Task],
    specs: Collection[ServiceSpec],
    planned: Collection[str] = (),
) -> list[str]:
    """Return the nodes that can run all these services now, the best one first.

    Nodes with room come first, and among them those with the fewest homes.

    Parameters:
        tasks: the swarm's tasks.
        planned: the nodes of homes that are not recorded yet.
    """
    home_counts = Counter(planned)
    home_counts.update(home.node for home in homes.in_use())
    wanted_tasks = [task for task in map(SwarmTask, tasks) if task.desired_state == "running"]
    allowed_per_service = [allowed(homes, spec) for spec in specs]
    nodes = {}
    for name, row in homes.entries:
        node = SwarmNode(row)
        is_available = node.availability == "active" and node.state != "down"
        suits_all_services = all(name in names for names in allowed_per_service)
        if is_available and suits_all_services:
            nodes[name] = node

    def rank(name: str) -> tuple[bool, int, str]:
        node = nodes[name]
        its_tasks = [task for task in wanted_tasks if task.node_id == node.id]
        is_full = _has_port_conflict(its_tasks, specs) or _lacks_resources(node, its_tasks, specs)
        return is_full, home_counts[name], name

    return sorted(nodes, key=rank)


def _has_port_conflict(tasks: Sequence[SwarmTask], specs: Collection[ServiceSpec]) -> bool:
    """Return whether a node's tasks already publish a port that one of the services asks for."""
    taken_ports = set()
    for task in tasks:
        for port in task.host_ports:
            taken_ports.add(port.get("PublishedPort"))
    for spec in specs:
        if any(port.get("PublishedPort") in taken_ports for port in declared_ports(spec)):
            return True
    return False


def _lacks_resources(
    node: SwarmNode, tasks: Sequence[SwarmTask], specs: Collection[ServiceSpec]
) -> bool:
    """Return whether a node's tasks and one task per service reserve more than the node has."""
    templates = [task.spec for task in tasks] + [spec["TaskTemplate"] for spec in specs]
    amounts = [reservations(template) for template in templates]
    cpus = sum(amount.get("NanoCPUs", 0) for amount in amounts)
    memory = sum(amount.get("MemoryBytes", 0) for amount in amounts)
    return cpus > node.resources.get("NanoCPUs", 0) or memory > node.resources.get("MemoryBytes", 0)


def pinned(spec: ServiceSpec, homes: Mapping[str, int], hosts: set[str]) -> ServiceSpec:
    """Return a service's spec that excludes all other hosts.

    Swarm combines constraints with "and", so only exclusions can allow several hosts.

    Parameters:
        homes: the number of its tasks per host name.
        hosts: the host names of all nodes.
    """
    if _is_pinned(spec):
        return spec.copy()
    placement = placement_of(spec).copy()
    existing = constraints(spec)
    other_hosts = sorted(hosts - set(homes))
    exclusions = [f"node.hostname!={host}" for host in other_hosts if host]
    added = [text for text in exclusions if text not in existing]
    record = {"homes": dict(homes), "added": added, "limit": placement.get("MaxReplicas", 0)}
    placement["Constraints"] = [*existing, *added]
    if len(homes) > 1:  # The replica of an absent node must not join another replica's volume.
        placement["MaxReplicas"] = max(homes.values())
    labels = {**service_labels(spec), PIN: json.dumps(record)}
    return _with_placement(spec, labels, placement)


def unpinned(spec: ServiceSpec) -> ServiceSpec:
    """Return a service's spec without the changes of ``pinned``."""
    if not _is_pinned(spec):
        return spec.copy()
    record = pin_of(spec)
    placement = placement_of(spec).copy()
    placement["Constraints"] = [text for text in constraints(spec) if text not in record["added"]]
    placement["MaxReplicas"] = record["limit"]
    labels = {key: text for key, text in service_labels(spec).items() if key != PIN}
    return _with_placement(spec, labels, placement)


def _is_pinned(spec: ServiceSpec) -> bool:
    return PIN in service_labels(spec)


def _with_placement(spec: ServiceSpec, labels: dict[str, str], placement: Placement) -> ServiceSpec:
    """Return a spec with other labels and placement. Like the Engine, it omits empty settings."""
    settings = cast(Placement, {key: value for key, value in placement.items() if value})
    template: TaskSpec = {**spec["TaskTemplate"], "Placement": settings}
    return {**spec, "Labels": labels, "TaskTemplate": template}


def pin_of(spec: ServiceSpec) -> dict[str, Any]:
    """Return the record in a pinned service's label.

    It has the number of tasks per host name (``homes``), the constraints that the pin has
    ``added``, and the ``limit`` of replicas per node from before the pin.
    """
    record: dict[str, Any] = json.loads(service_labels(spec)[PIN])
    return record


def last_places(
    service_tasks: Sequence[Task], names: Mapping[str, str], moment: datetime
) -> Counter[str]:
    """Return how many replicas of a service each host had at a moment.

    A replica whose tasks are all newer counts for the host of its oldest task.

    Parameters:
        names: the name for each node's ID.
    """
    tasks_on_known_nodes = [task for task in map(SwarmTask, service_tasks) if task.node_id in names]
    host_by_slot: dict[int, str] = {}
    for task in sorted(tasks_on_known_nodes, key=_creation_time):
        if task.desired_state == "remove":  # The service was scaled down.
            host_by_slot.pop(task.slot, None)
            continue
        is_oldest_of_slot = task.slot not in host_by_slot
        if is_oldest_of_slot or _creation_time(task) <= moment:
            host_by_slot[task.slot] = names[task.row["NodeID"]]
    return Counter(host_by_slot.values())


def _creation_time(task: SwarmTask) -> datetime:
    return datetime.fromisoformat(task.created_at)


def choose_homes(places: Counter[str], holders: Sequence[str]) -> Counter[str]:
    """Return the number of tasks to start on each node that has a service's data.

    Parameters:
        places: the number of tasks that each node had. It is empty if no task is known.
        holders: the nodes that have the data.
    """
    homes = Counter({name: count for name, count in places.items() if name in holders})
    # The data may have been copied to other machines, or the machines renamed.
    other_holders = [name for name in holders if name not in homes]
    tasks_without_data = places.total() - homes.total() if places else 1
    # With more copies than tasks, it is unknown which copies are the right ones.
    if len(other_holders) <= tasks_without_data:
        homes.update(other_holders)  # Each gets one task.
    return homes
