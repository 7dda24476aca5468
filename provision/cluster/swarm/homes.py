"""Record the homes of data in the swarm. ``provision.access.homes`` reads them."""

from __future__ import annotations

import base64
import copy
import hashlib
import json
import secrets
from collections import Counter
from collections.abc import Callable, Collection, Mapping
from dataclasses import asdict
from typing import Any

from provision.access.homes import (
    RECORD,
    Home,
    Homes,
    Layout,
    Spec,
    constraint,
    constraints,
    label,
    on_node,
)
from provision.access.view import ClusterView, NoAnswer
from provision.agent.engine_api import Engine, segment
from provision.agent.task import ModuleFailed
from provision.cluster.survey.answers import meets
from provision.cluster.swarm import pins
from provision.waiting import attempts

_UPDATE_TIMEOUT = 30.0


def update(engine: Engine, kind: str, name: str, change: Callable[[dict[str, Any]], Spec]) -> None:
    """Change the Spec of one of the swarm's objects, even if the swarm changes it meanwhile."""
    for elapsed in attempts(_UPDATE_TIMEOUT):
        row = engine.get(f"/{kind}/{segment(name)}")
        try:
            version = {"version": row["Version"]["Index"]}
            engine.post(f"/{kind}/{segment(row['ID'])}/update", dict(change(row["Spec"])), version)
            return
        except (NoAnswer, ModuleFailed) as error:
            if "out of sequence" not in str(error) or elapsed >= _UPDATE_TIMEOUT:
                raise


def replace_tasks(engine: Engine, service: str) -> None:
    """Do what `docker service update --force` does."""

    def forced(spec: dict[str, Any]) -> dict[str, Any]:
        spec["TaskTemplate"]["ForceUpdate"] = spec["TaskTemplate"].get("ForceUpdate", 0) + 1
        return spec

    update(engine, "services", service, forced)


def set_labels(engine: Engine, identity: str, labels: Mapping[str, str | None]) -> None:
    """Set labels of a node. None removes one."""

    def change(spec: dict[str, Any]) -> Spec:
        merged = {**(spec.get("Labels") or {}), **labels}
        return {**spec, "Labels": {key: text for key, text in merged.items() if text is not None}}

    update(engine, "nodes", identity, change)


def at_home(spec: Spec) -> dict[str, Any]:
    """Return a service's Spec that keeps it at its home, with one task at a time."""
    result = copy.deepcopy(pins.unpinned(spec))
    texts = list(dict.fromkeys([*constraints(result), constraint(spec["Name"])]))
    task = result["TaskTemplate"]
    task["Placement"] = {**(task.get("Placement") or {}), "Constraints": texts}
    for key in ("UpdateConfig", "RollbackConfig"):
        if (result.get(key) or {}).get("Order") == "start-first":
            result[key]["Order"] = "stop-first"
    return result


def allowed(homes: Layout, spec: Spec) -> list[str]:
    """Return the nodes that meet the constraints which the user has given to a service."""
    texts = set(constraints(pins.unpinned(spec))) - {constraint(spec["Name"])}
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


def marked(
    view: ClusterView, service: str, node: str, data: Mapping[str, Mapping[str, str]]
) -> Home:
    """Mark a node's copy of the data with a new token, and return the home to record."""
    home = Home(service, node, secrets.token_hex(8), sorted(data))
    on_node(view, next(n for n in view.nodes if n.name == node), "mark", data, home.token)
    return home


def record(homes: Homes, home: Home) -> None:
    """Record a home, give its label to its node alone, and tie the service to that label.

    A task on that node keeps running, because it meets the new constraint.
    """
    engine, service = homes.engine, home.service
    name = f"provision-home-{hashlib.sha256(service.encode()).hexdigest()[:16]}"
    labels = {RECORD: json.dumps(asdict(home))}
    rows = [row for node, row in homes.entries if node == home.node]
    own = max(rows, key=lambda row: row["CreatedAt"])["ID"] if rows else ""
    for _, row in homes.labeled(service):
        if row["ID"] != own:
            set_labels(engine, row["ID"], {label(service): None})
    if engine.get("/configs", {"filters": {"name": [name]}}):
        update(engine, "configs", name, lambda spec: {**spec, "Labels": labels})
    else:
        text = base64.b64encode(f"The home of {service} is in this config's label.".encode())
        engine.post("/configs/create", {"Name": name, "Labels": labels, "Data": text.decode()})
    if own:
        set_labels(engine, own, {label(service): "true"})
    tie(homes, service)


def tie(homes: Homes, service: str) -> None:
    """Give an existing service its constraint, and change nothing that restarts its task."""
    if (spec := homes.specs.get(service)) and at_home(spec) != spec:
        for _ in range(2):  # The version that a rollback returns to needs it too.
            update(homes.engine, "services", service, at_home)
