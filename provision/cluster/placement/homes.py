"""Record the homes of data in the swarm. ``provision.access.homes`` reads them."""

from __future__ import annotations

import base64
import hashlib
import json
import secrets
from collections.abc import Mapping
from dataclasses import asdict

from provision.access.homes import (
    RECORD,
    Home,
    Homes,
    label,
)
from provision.access.view import ClusterView
from provision.agent.cluster import data as agent
from provision.cluster.placement.rules import at_home
from provision.cluster.placement.updates import amend, set_labels, update


def marked(
    view: ClusterView, service: str, node: str, data: Mapping[str, Mapping[str, str]]
) -> Home:
    """Mark a node's copy of the data with a new token, and return the home to record."""
    home = Home(service, node, secrets.token_hex(8), sorted(data))
    target = next(n for n in view.nodes if n.name == node)
    view.call(target, agent.mark, data, home.token, action="mark its data")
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
        amend(homes.engine, service, at_home)
