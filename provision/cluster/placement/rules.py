"""Decide where a service may run.

A home is a lasting constraint for a service with one replica. A pin is a temporary one for any
other service with data, while its node is off or outside the swarm. While only Docker restarts,
the other nodes pause instead, which leaves the service's version for a rollback alone.
"""

from __future__ import annotations

import copy
import json
from collections import Counter
from collections.abc import Collection, Mapping, Sequence
from datetime import datetime
from typing import Any

from provision.access.homes import (
    Layout,
    Spec,
    constraint,
    constraints,
)
from provision.cluster.survey.answers import meets

PIN = "provision.pinned"
"""The label in which a service records its pin."""


def constrained(
    spec: dict[str, Any], added: Sequence[str] = (), removed: Sequence[str] = ()
) -> dict[str, Any]:
    """Return a service's Spec with more or fewer constraints."""
    texts = [text for text in dict.fromkeys([*constraints(spec), *added]) if text not in removed]
    task = spec["TaskTemplate"]
    placement = {**(task.get("Placement") or {}), "Constraints": texts}
    return {**spec, "TaskTemplate": {**task, "Placement": placement}}


def at_home(spec: Spec) -> dict[str, Any]:
    """Return a service's Spec that keeps it at its home, with one task at a time."""
    result = copy.deepcopy(constrained(unpinned(spec), added=[constraint(spec["Name"])]))
    for key in ("UpdateConfig", "RollbackConfig"):
        if (result.get(key) or {}).get("Order") == "start-first":
            result[key]["Order"] = "stop-first"
    return result


def allowed(homes: Layout, spec: Spec) -> list[str]:
    """Return the nodes that meet the constraints which the user has given to a service."""
    texts = set(constraints(unpinned(spec))) - {constraint(spec["Name"])}
    return sorted({n for n, row in homes.entries if all(meets(row, text) for text in texts)})


def candidates(
    homes: Layout, tasks: Collection[Spec], specs: Collection[Spec], planned: Collection[str] = ()
) -> list[str]:
    """Return the nodes that can run all these services now, the best one first.

    Parameters:
        planned: the nodes of homes that are not recorded yet.
    """
    load = Counter([*planned, *(home.node for home in homes.in_use())])
    tasks = [task for task in tasks if task["DesiredState"] == "running"]

    def is_full(row: Spec) -> bool:
        own = [task for task in tasks if task.get("NodeID") == row["ID"]]
        templates = [*(task["Spec"] for task in own), *(spec["TaskTemplate"] for spec in specs)]
        reserved = [(t.get("Resources") or {}).get("Reservations") or {} for t in templates]
        size = (row.get("Description") or {}).get("Resources") or {}
        taken = {
            p.get("PublishedPort")
            for t in own
            for p in (t["Status"].get("PortStatus") or {}).get("Ports") or ()
        }
        ports = {
            p.get("PublishedPort")
            for s in specs
            for p in (s.get("EndpointSpec") or {}).get("Ports") or ()
        }
        return bool(taken & ports) or any(
            sum(entry.get(key, 0) for entry in reserved) > size.get(key, 0)
            for key in ("NanoCPUs", "MemoryBytes")
        )

    permitted = [allowed(homes, spec) for spec in specs]
    rows = {
        name: row
        for name, row in homes.entries
        if row["Spec"]["Availability"] == "active"
        and row["Status"]["State"] != "down"
        and all(name in names for names in permitted)
    }
    return sorted(rows, key=lambda name: (is_full(rows[name]), load[name], name))


def pinned(spec: Mapping[str, Any], homes: Mapping[str, int], hosts: set[str]) -> dict[str, Any]:
    """Return a service's spec that excludes all other hosts."""
    if PIN in (spec.get("Labels") or {}):
        return dict(spec)
    placement = dict(spec["TaskTemplate"].get("Placement") or {})
    constraints = placement.get("Constraints") or []
    exclusions = [f"node.hostname!={host}" for host in sorted(hosts - set(homes)) if host]
    added = [text for text in exclusions if text not in constraints]
    record = {"homes": dict(homes), "added": added, "limit": placement.get("MaxReplicas", 0)}
    placement["Constraints"] = [*constraints, *added]
    if len(homes) > 1:  # The replica of an absent node must not join another replica's volume.
        placement["MaxReplicas"] = max(homes.values())
    labels = {**(spec.get("Labels") or {}), PIN: json.dumps(record)}
    return _with(spec, labels, placement)


def unpinned(spec: Mapping[str, Any]) -> dict[str, Any]:
    """Return a service's spec without the changes of ``pinned``."""
    if PIN not in (spec.get("Labels") or {}):
        return dict(spec)
    record = pin_of(spec)
    placement = dict(spec["TaskTemplate"].get("Placement") or {})
    constraints = placement.get("Constraints") or []
    placement["Constraints"] = [text for text in constraints if text not in record["added"]]
    placement["MaxReplicas"] = record["limit"]
    labels = {key: text for key, text in spec["Labels"].items() if key != PIN}
    return _with(spec, labels, placement)


def _with(spec: Mapping[str, Any], labels: object, placement: Mapping[str, Any]) -> dict[str, Any]:
    settings = {key: value for key, value in placement.items() if value}
    template = {**spec["TaskTemplate"], "Placement": settings}
    return {**spec, "Labels": labels, "TaskTemplate": template}


def pin_of(spec: Mapping[str, Any]) -> dict[str, Any]:
    record: dict[str, Any] = json.loads(spec["Labels"][PIN])
    return record


def last_places(
    service_tasks: Sequence[Mapping[str, Any]], names: Mapping[str, str], moment: datetime
) -> Counter[str]:
    """Return how many replicas of a service each host had at a moment.

    Parameters:
        names: the name for each node's ID.
    """
    places: dict[int, str] = {}
    assigned = [task for task in service_tasks if task.get("NodeID") in names]
    for task in sorted(assigned, key=lambda task: datetime.fromisoformat(task["CreatedAt"])):
        slot = task.get("Slot", 0)
        if task["DesiredState"] == "remove":  # The service was scaled down.
            places.pop(slot, None)
        elif slot not in places or datetime.fromisoformat(task["CreatedAt"]) <= moment:
            places[slot] = names[task["NodeID"]]
    return Counter(places.values())


def choose_homes(places: Counter[str], holders: Sequence[str]) -> Counter[str]:
    """Return the number of tasks to start on each node that has a service's data."""
    homes = Counter({name: count for name, count in places.items() if name in holders})
    others = [name for name in holders if name not in homes]
    # The data may have been copied to other machines, or the machines renamed.
    if 0 < len(others) <= (places.total() - homes.total() if places else 1):
        homes.update(others)
    return homes
