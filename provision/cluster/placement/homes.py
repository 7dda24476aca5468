"""Record the homes of data in the swarm. ``provision.access.homes`` reads them."""

import base64
import hashlib
import json
import secrets
from collections.abc import Mapping
from dataclasses import asdict, replace

from provision.access.homes import RECORD, Home, Homes, label
from provision.access.swarm_reader import SwarmNode
from provision.access.view import ClusterView
from provision.agent.cluster import data as agent
from provision.agent.docker.engine_api import Engine
from provision.cluster.placement.rules import at_home
from provision.cluster.placement.updates import amend, set_labels, update


def marked(
    view: ClusterView, service: str, node: str, data: Mapping[str, Mapping[str, str]]
) -> Home:
    """Mark a node's copy of the data with a new token, and return the home to record."""
    home = Home(service, node, secrets.token_hex(8), sorted(data))
    target = next(candidate for candidate in view.nodes if candidate.name == node)
    view.call(target, agent.mark, data, home.token, action="mark its data")
    return home


def record(homes: Homes, home: Home) -> None:
    """Record a home, give its label to its node alone, and tie the service to that label.

    A task on that node keeps running, because it meets the new constraint.
    """
    home_label = label(home.service)
    home_id = _newest_id(homes, home.node)
    # The other nodes lose the label first, so that two nodes never have it at once.
    for _, row in homes.labeled(home.service):
        labeled_id = SwarmNode(row).id
        if labeled_id != home_id:
            set_labels(homes.engine, labeled_id, {home_label: None})
    _write_config(homes.engine, home)
    if home_id:
        set_labels(homes.engine, home_id, {home_label: "true"})
    tie(homes, home.service)


def record_absent(homes: Homes, home: Home) -> None:
    """Record a home with a token that no node has, so that its service waits for a decision."""
    _write_config(homes.engine, replace(home, token=secrets.token_hex(8)))
    tie(homes, home.service)


def _newest_id(homes: Homes, node: str) -> str:
    """Return a node's ID in the swarm, or "" if it is no member.

    A node that has joined again may still have an older entry under the same name.
    """
    entries = [SwarmNode(row) for name, row in homes.entries if name == node]
    if not entries:
        return ""
    return max(entries, key=lambda entry: entry.created_at).id


def _write_config(engine: Engine, home: Home) -> None:
    """Create or update the config that records a home.

    The record is a label, because Swarm cannot change the data of a config.
    """
    digest = hashlib.sha256(home.service.encode()).hexdigest()
    name = f"provision-home-{digest[:16]}"
    labels = {RECORD: json.dumps(asdict(home))}
    exists = bool(engine.get("/configs", {"filters": {"name": [name]}}))
    if exists:
        update(engine, "configs", name, lambda spec: {**spec, "Labels": labels})
    else:
        text = base64.b64encode(f"The home of {home.service} is in this config's label.".encode())
        engine.post("/configs/create", {"Name": name, "Labels": labels, "Data": text.decode()})


def tie(homes: Homes, service: str) -> None:
    """Give an existing service its constraint, and change nothing that restarts its task."""
    spec = homes.specs.get(service)
    if not spec:
        return
    is_tied = at_home(spec) == spec
    if not is_tied:
        amend(homes.engine, service, at_home)
