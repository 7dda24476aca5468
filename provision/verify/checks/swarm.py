"""Checks of the Docker Swarm, answered by each node's own Engine."""

from __future__ import annotations

import ipaddress
import secrets
from collections import Counter
from collections.abc import Iterator
from datetime import UTC, datetime
from typing import Any

from provision.access import repairs
from provision.access.swarm import answering_manager, name_of_host, node_name, renamed, swarm_of
from provision.access.view import CLUSTER, ClusterView, Finding, NoAnswer, Node
from provision.agent.engine_api import segment
from provision.verify.checks.base import Check, check

LABEL = "provision.probe"
"""The label of the services and configs that checks create in a swarm."""

RESTART_LABEL = "provision.restart"
"""Marks a node while its Engine restarts. The value is the availability that it had before."""

HOLD_LABEL = "provision.paused-for"
"""Marks a node that is paused while another one restarts. The value is the other node's ID."""

LEFTOVER_AGE = 300.0
"""Seconds after which such an object counts as a leftover of an interrupted check."""


@check("swarm.active", "every node is active in the swarm, in the role the inventory gives it")
def active(view: ClusterView) -> Iterator[Finding]:
    def check_node(node: Node) -> Iterator[Finding]:
        swarm = swarm_of(view, node)
        state = swarm.get("LocalNodeState")
        if state != "active":
            problem, hint = _STATES.get(
                state, (f"is in the swarm state '{state}'", _BOOTSTRAP_HINT)
            )
            reason = "" if state == "locked" else str(swarm.get("Error") or "")
            yield Finding(node.name, problem, reason, hint)
        elif bool(swarm.get("ControlAvailable")) != (node.swarm == "manager"):
            actual_role = "worker" if node.swarm == "manager" else "manager"
            yield Finding(
                node.name, f"is a {actual_role} instead of a {node.swarm}", hint=_BOOTSTRAP_HINT
            )
        elif swarm.get("Error"):
            raise NoAnswer.for_action("use the swarm", node, str(swarm["Error"]))

    yield from view.for_each(view.nodes, check_node)


_BOOTSTRAP_HINT = "run `provision bootstrap swarm`"
_SEPARATE = repairs.by_hand(
    "choose the swarm to keep, save what runs in the others, and let their nodes leave them"
)
_STATES: dict[str | None, tuple[str, str]] = {
    "inactive": ("is not in the swarm", _BOOTSTRAP_HINT),
    "pending": ("is still joining the swarm", "check whether it reaches port 2377 of the managers"),
    "locked": ("is locked and cannot join the swarm", "run `provision swarm unlock`"),
}
"""Maps the state of a node that is not active to a problem and its hint."""


@check("swarm.identity", "all nodes belong to the same swarm, which has no other nodes")
def identity(view: ClusterView) -> Iterator[Finding]:
    clusters: dict[str, str] = {}
    node_ids: dict[str, str] = {}
    host_names: dict[str, str] = {}
    states: dict[str, str] = {}

    def check_node(node: Node) -> Iterator[Finding]:
        info = view.engine(node, "ask its Docker Engine").get("/info")
        host_names[node.name] = info["Name"]
        swarm = info.get("Swarm") or {}
        node_ids[node.name] = swarm.get("NodeID") or ""
        states[node.name] = str(swarm.get("LocalNodeState"))
        if swarm.get("ControlAvailable"):
            clusters[node.name] = (swarm.get("Cluster") or {}).get("ID") or ""
        return iter(())

    yield from view.for_each(view.nodes, check_node)
    if len(set(clusters.values())) > 1:
        reason = ", ".join(f"{name} is in {swarm}" for name, swarm in sorted(clusters.items()))
        yield Finding(
            CLUSTER, "consists of several swarms", reason, choices=(_SEPARATE,), is_cause=True
        )
    rows_by_id = {row["ID"]: row for row in _nodes(view, answering_manager(view))}
    for name, node_id in node_ids.items():
        if node_id not in rows_by_id:
            unknown = "is unknown to the swarm's managers", _BOOTSTRAP_HINT
            problem, hint = _STATES.get(states[name], unknown)
            yield Finding(name, problem, hint=hint)
    misnamed = set()
    for node in view.nodes:
        if node.name in host_names and (finding := renamed(node, host_names[node.name])):
            misnamed.add(name_of_host(view.nodes, host_names[node.name]))
            yield finding
    entries = Counter(node_name(view.nodes, row) for row in rows_by_id.values())
    for name, count in entries.items():
        if count > 1 and name and name not in misnamed:
            hint = f"{_BOOTSTRAP_HINT} to remove entries of lost nodes"
            yield Finding(name, f"has {count} entries in the swarm", hint=hint)
    # Nodes that are unreachable, locked or not in the swarm have no ID, and already have findings.
    unidentified = {node.name for node in view.nodes if not node_ids.get(node.name)}
    for node_id in sorted(rows_by_id.keys() - set(node_ids.values())):
        if not (name := node_name(view.nodes, rows_by_id[node_id])):
            yield Finding(f"member {node_id}", "has never finished its join", hint=_BOOTSTRAP_HINT)
        elif name not in unidentified and name not in node_ids:
            choices = (
                repairs.by_hand("add it to the cluster with `provision up USER@HOST`"),
                repairs.provision("docker node rm", node_id, to="forget it once it is down"),
            )
            yield Finding(name, "is in the swarm, but not in the inventory", choices=choices)


@check("swarm.nodes", "every manager sees all nodes ready, all managers reachable, and one leader")
def nodes(view: ClusterView) -> Iterator[Finding]:
    leader_by_manager: dict[str, str] = {}

    def check_node(manager: Node) -> Iterator[Finding]:
        rows = {node_name(view.nodes, row): row for row in _nodes(view, manager)}
        for node in view.nodes:
            if node.name in rows:
                yield from _node_findings(node, rows[node.name])
            else:
                yield Finding(node.name, "is not in the swarm", hint=_BOOTSTRAP_HINT)
        leaders = [name for name, row in rows.items() if _manager_status(row).get("Leader")]
        if len(leaders) != 1:
            number = "several swarm leaders" if leaders else "no swarm leader"
            yield Finding(manager.name, f"has {number}", ", ".join(leaders))
        else:
            leader_by_manager[manager.name] = leaders[0]

    yield from view.for_each(view.managers, check_node)
    if len(set(leader_by_manager.values())) > 1:
        reason = ", ".join(
            f"{name} says {leader}" for name, leader in sorted(leader_by_manager.items())
        )
        yield Finding(CLUSTER, "has several swarm leaders", reason, _TWO_SWARMS_HINT)


def _node_findings(node: Node, row: dict[str, Any]) -> Iterator[Finding]:
    state = row["Status"]["State"]
    if state != "ready":
        reason = row["Status"].get("Message") or ""
        yield Finding(node.name, f"is {state} in the swarm", reason)
    availability = row["Spec"].get("Availability")
    if availability != node.availability:
        problem = f"has the availability '{availability}' instead of '{node.availability}'"
        if {RESTART_LABEL, HOLD_LABEL} & set(row["Spec"].get("Labels") or ()):
            yield Finding(node.name, problem, "a restart of Docker is unfinished", _RESTART_HINT)
        else:
            choices = tuple(
                repairs.provision("node", verb, node.name, to="declare that")
                for verb in ("activate", "pause", "drain")
            )
            yield Finding(node.name, problem, hint=_AVAILABILITY_HINT, choices=choices)
    role = row["Spec"]["Role"]
    if role != node.swarm:
        yield Finding(node.name, f"is a {role} instead of a {node.swarm}", hint=_BOOTSTRAP_HINT)
    elif node.swarm == "manager" and _manager_status(row).get("Reachability") != "reachable":
        yield Finding(node.name, "is not reachable as a manager")


_TWO_SWARMS_HINT = (
    "run `provision recover manager NODE` for the managers that `provision recover swarm` replaced "
    "if this persists, because there are two swarms with the same ID"
)
_RESTART_HINT = "run the interrupted command again, or `provision bootstrap swarm`"
_AVAILABILITY_HINT = "run `provision node drain`, `pause` or `activate` to declare its availability"


@check("swarm.write", "the managers have quorum: a config can be created and removed")
def write(view: ClusterView) -> Iterator[Finding]:
    manager = answering_manager(view)
    for kind in ("configs", "services"):
        _remove_leftovers(view, manager, kind)
    config = {
        "Name": f"provision-probe-{secrets.token_hex(6)}",
        "Data": "cHJvYmU=",
        "Labels": {LABEL: "1"},
    }
    created = view.engine(manager, "create a config in the swarm").post("/configs/create", config)
    path = f"/configs/{segment(created['ID'])}"
    view.engine(manager, "remove a config from the swarm").delete(path)
    return iter(())


def _remove_leftovers(view: ClusterView, manager: Node, kind: str) -> None:
    """Remove the services or configs that interrupted checks left in the swarm. Ignore failures.

    Only old objects are removed, because another check may still use the new ones.

    Parameters:
        kind: ``services`` or ``configs``.
    """
    query = {"filters": {"label": [LABEL]}}
    try:
        now = _seconds(view.engine(manager, "read Docker's clock").get("/info")["SystemTime"])
        for row in view.engine(manager, f"list the checks' {kind}").get(f"/{kind}", query):
            if now - _seconds(row["CreatedAt"]) > LEFTOVER_AGE:
                path = f"/{kind}/{segment(row['ID'])}"
                view.engine(manager, f"remove one of the checks' {kind}").delete(path)
    except (NoAnswer, KeyError, TypeError, ValueError):
        return


def _seconds(text: str) -> float:
    moment = datetime.fromisoformat(text)
    return (moment if moment.tzinfo else moment.replace(tzinfo=UTC)).timestamp()


@check(
    "swarm.network",
    "the attachable overlay network 'services' exists, and no overlay network has a node's address",
)
def network(view: ClusterView) -> Iterator[Finding]:
    """Check the overlay networks.

    Containers on an overlay network cannot reach hosts whose addresses are in its subnet. Docker
    does not prevent this: its first network, ``ingress``, is 10.0.0.0/24 unless the swarm has
    another pool.
    """
    manager = answering_manager(view)
    _nodes(view, manager)  # without a leader, a manager lists no networks of the swarm
    networks = view.engine(manager, "list the swarm's networks").get("/networks")
    overlays = {row["Name"]: row for row in networks if row["Driver"] == "overlay"}
    if not overlays.get(SERVICES, {}).get("Attachable"):
        reason = "it is not attachable" if SERVICES in overlays else "it does not exist"
        yield Finding(CLUSTER, f"cannot use the network '{SERVICES}'", reason, _BOOTSTRAP_HINT)
    for name, row in overlays.items():
        for config in row["IPAM"]["Config"] or ():
            subnet = ipaddress.ip_network(config["Subnet"])
            names = [node.name for node in view.nodes if _is_in(node.address, subnet)]
            if names:
                hint = (
                    _INGRESS_HINT if row.get("Ingress") else "create it again with another subnet"
                )
                yield Finding(
                    CLUSTER,
                    f"has a network '{name}' whose containers cannot reach {', '.join(names)}",
                    f"the addresses of these nodes are in its subnet {subnet}",
                    hint,
                    choices=(repairs.by_hand(hint),),
                )


def _is_in(address: str, subnet: ipaddress.IPv4Network | ipaddress.IPv6Network) -> bool:
    try:
        return ipaddress.ip_address(address) in subnet
    except ValueError:  # a host name
        return False


_INGRESS_HINT = (
    "remove the services that publish ports, then `docker network rm ingress` and `docker network "
    "create --driver overlay --ingress --subnet SUBNET ingress` on a manager"
)
SERVICES = "services"


def ready_nodes(view: ClusterView, manager: Node) -> set[str]:
    """Return the names of the nodes that a manager lists as ready. Raises NoAnswer."""
    rows = _nodes(view, manager)
    return {node_name(view.nodes, row) for row in rows if row["Status"]["State"] == "ready"}


def _nodes(view: ClusterView, manager: Node) -> list[dict[str, Any]]:
    return list(view.engine(manager, "list the swarm's nodes").get("/nodes"))


def _manager_status(row: dict[str, Any]) -> dict[str, Any]:
    return dict(row.get("ManagerStatus") or {})


CHECKS: tuple[Check, ...] = (active, identity, nodes, write, network)
