"""Checks of the Docker Swarm, answered by each node's own Engine."""

import ipaddress
import secrets
from collections import Counter
from collections.abc import Iterator, Sequence
from contextlib import suppress
from typing import Any, TypedDict

from provision.access import repairs
from provision.access.repairs import BOOTSTRAP_SWARM, READ_LOGS, UNLOCK
from provision.access.swarm import RESTART_LABEL as RESTART_LABEL
from provision.access.swarm import (
    Member,
    answering_manager,
    info_of,
    members,
    name_of_host,
    node_rows,
    renamed,
    swarm_of,
)
from provision.access.swarm_reader import SwarmReader, checked, rows_of
from provision.access.task_history import seconds
from provision.access.view import CLUSTER, ClusterView, Finding, NoAnswer, Node
from provision.agent.docker.engine_api import segment
from provision.verify.checks.base import check

LABEL = "provision.probe"
"""The label of the services and configs that checks create in a swarm."""


HOLD_LABEL = "provision.paused-for"
"""Marks a node that is paused while another one restarts. The value is the other node's ID."""

UPGRADE_LABEL = "provision.upgrade"
"""Marks a node that is drained while its Engine is upgraded."""

LEFTOVER_AGE = 300.0
"""Seconds after which such an object counts as a leftover of an interrupted check."""


@check(
    "swarm.active",
    "every node is active in the swarm, in the role the inventory gives it",
    repair=BOOTSTRAP_SWARM,
)
def active(view: ClusterView) -> Iterator[Finding]:
    def check_node(node: Node) -> Iterator[Finding]:
        swarm = swarm_of(view, node)
        state = swarm.get("LocalNodeState")
        if state != "active":
            yield _outside(node, swarm, f"is in the swarm state '{state}'")
        elif bool(swarm.get("ControlAvailable")) != (node.swarm == "manager"):
            actual_role = "worker" if node.swarm == "manager" else "manager"
            yield Finding(node.name, f"is a {actual_role} instead of a {node.swarm}")
        elif swarm.get("Error"):
            raise NoAnswer.for_action("use the swarm", node, str(swarm["Error"]))

    yield from view.for_each(view.nodes, check_node)


_SEPARATE = repairs.by_hand(
    "choose the swarm to keep, save what runs in the others, and let their nodes leave them"
)


def _outside(node: Node, swarm: dict[str, Any], otherwise: str) -> Finding:
    """Return why a node is no member. ``otherwise`` is the problem if its state does not tell."""
    state, reason = swarm.get("LocalNodeState"), str(swarm.get("Error") or "")
    if state == "locked":
        return Finding(node.name, "is locked and cannot join the swarm", repair=UNLOCK)
    if state == "pending":
        hint = "check whether it reaches port 2377 of the managers"
        return Finding(
            node.name, "is still joining the swarm", reason, hint, repair=BOOTSTRAP_SWARM
        )
    return Finding(node.name, "is not in the swarm" if state == "inactive" else otherwise, reason)


@check(
    "swarm.identity",
    "all nodes belong to the same swarm, which has no other nodes",
    repair=BOOTSTRAP_SWARM,
)
def identity(view: ClusterView) -> Iterator[Finding]:
    infos, failures = view.ask_each(view.nodes, lambda node: info_of(view, node))
    yield from failures
    swarms = {node: info.get("Swarm") or {} for node, info in infos.items()}
    node_ids = {node.name: swarm.get("NodeID") or "" for node, swarm in swarms.items()}
    clusters = {
        node.name: swarm["Cluster"]["ID"]
        for node, swarm in swarms.items()
        if swarm.get("ControlAvailable") and (swarm.get("Cluster") or {}).get("ID")
    }  # A manager without a leader does not know its swarm.
    if len(set(clusters.values())) > 1:
        reason = ", ".join(f"{name} is in {swarm}" for name, swarm in sorted(clusters.items()))
        yield _several_swarms(clusters, reason)
    misnamed = set()
    for node, info in infos.items():
        if finding := renamed(node, info["Name"]):
            misnamed.add(name_of_host(view.nodes, info["Name"]))
            yield finding
    names = {member.id: member.name for member in members(view, answering_manager(view))}
    for node in infos:
        if node_ids[node.name] not in names:
            yield _outside(node, swarms[node], "is unknown to the swarm's managers")
    entries = Counter(names.values())
    for name, count in entries.items():
        if count > 1 and name and name not in misnamed:
            hint = "run `provision bootstrap swarm` to remove entries of lost nodes"
            yield Finding(
                name, f"has {count} entries in the swarm", hint=hint, repair=BOOTSTRAP_SWARM
            )
    # Nodes that are unreachable, locked or not in the swarm have no ID, and already have findings.
    unidentified = {node.name for node in view.nodes if not node_ids.get(node.name)}
    for node_id in sorted(names.keys() - set(node_ids.values())):
        if not (name := names[node_id]):
            yield Finding(f"member {node_id}", "has never finished its join")
        elif name not in unidentified and name not in node_ids:
            choices = (
                repairs.ADD_NODE,
                repairs.provision("docker node rm", node_id, to="forget it once it is down"),
            )
            yield Finding(name, "is in the swarm, but not in the inventory", choices=choices)


def _several_swarms(clusters: dict[str, str], reason: str) -> Finding:
    """Blame the only manager that is in another swarm than all others, or else the cluster."""
    sizes = Counter(clusters.values())
    strays = [name for name, swarm in clusters.items() if sizes[swarm] == 1]
    subject, problem, choice = CLUSTER, "consists of several swarms", _SEPARATE
    if len(strays) == 1:
        subject, problem = strays[0], "is in another swarm than the other managers"
        purpose = "delete that other swarm with its services, so that the node can join again"
        choice = repairs.on_node(subject, "docker", "swarm", "leave", "--force", to=purpose)
    choices = (choice, _SEPARATE) if choice.command else (choice,)
    return Finding(subject, problem, reason, choices=choices, is_cause=True, explains=("swarm",))


@check(
    "swarm.nodes",
    "every manager sees all nodes ready, all managers reachable, and one leader",
    repair=BOOTSTRAP_SWARM,
)
def nodes(view: ClusterView) -> Iterator[Finding]:
    leader_by_manager: dict[str, str] = {}

    def check_node(manager: Node) -> Iterator[Finding]:
        entries = members(view, manager)
        listed = {member.name: member for member in entries}
        for node in view.nodes:
            if member := listed.get(node.name) or _renamed_member(view, node, entries):
                yield from _node_findings(node, member)
            else:
                yield Finding(node.name, "is not in the swarm")
        leaders = [name for name, member in listed.items() if member.leader]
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


def _renamed_member(view: ClusterView, node: Node, entries: Sequence[Member]) -> Member | None:
    """Find a node by its ID. The swarm learns a new host name only after up to 20 seconds."""
    with suppress(NoAnswer):
        node_id = swarm_of(view, node).get("NodeID")
        return next((member for member in entries if member.id == node_id), None)
    return None


def _node_findings(node: Node, member: Member) -> Iterator[Finding]:
    if member.state != "ready":
        yield Finding(node.name, f"is {member.state} in the swarm", member.message)
    availability = member.availability
    if availability != node.availability:
        problem = f"has the availability '{availability}' instead of '{node.availability}'"
        if RESTART_LABEL in member.labels or HOLD_LABEL in member.labels:
            reason = "a restart of Docker is unfinished, as after an interrupted upgrade"
            yield Finding(node.name, problem, reason, _RESTART_HINT, repair=BOOTSTRAP_SWARM)
        elif UPGRADE_LABEL in member.labels:
            choices = (
                repairs.provision("swarm upgrade", to="finish it"),
                _set(node, node.availability, "end that"),
            )
            yield Finding(node.name, problem, "an upgrade of Docker is unfinished", choices=choices)
        else:
            choices = _set(node, node.availability, "end that"), _set(node, availability, "keep it")
            yield Finding(node.name, problem, choices=choices, is_final=True, is_deliberate=True)
    if member.role != node.swarm:
        yield Finding(node.name, f"is a {member.role} instead of a {node.swarm}")
    elif node.swarm == "manager" and member.reachability != "reachable":
        yield Finding(node.name, "is not reachable as a manager")


def _set(node: Node, availability: str, purpose: str) -> repairs.Repair:
    verb = availability if availability in ("pause", "drain") else "activate"
    return repairs.provision("node", verb, node.name, to=purpose)


_TWO_SWARMS_HINT = (
    "run `provision recover manager NODE` for the managers that `provision recover swarm` replaced "
    "if this persists, because there are two swarms with the same ID"
)
_RESTART_HINT = "run the interrupted command again, or `provision bootstrap swarm`"


@check(
    "swarm.write", "the managers have quorum: a config can be created and removed", repair=READ_LOGS
)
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


class _Clock(TypedDict):
    SystemTime: str


class _Leftover(TypedDict):
    ID: str
    CreatedAt: str


def _remove_leftovers(view: ClusterView, manager: Node, kind: str) -> None:
    """Remove the services or configs that interrupted checks left in the swarm. Ignore failures.

    Only old objects are removed, because another check may still use the new ones.

    Parameters:
        kind: ``services`` or ``configs``.
    """
    filters = {"label": [LABEL]}
    try:
        engine = view.engine(manager, f"list the checks' {kind}")
        now = seconds(checked(engine, "/info", _Clock, engine.get("/info"))["SystemTime"])
        if kind == "services":
            rows = rows_of(SwarmReader(engine).services(filters))
        else:
            rows = engine.get("/configs", {"filters": filters})
        for row in checked(engine, f"/{kind}", list[_Leftover], rows):
            if now - seconds(row["CreatedAt"]) > LEFTOVER_AGE:
                path = f"/{kind}/{segment(row['ID'])}"
                view.engine(manager, f"remove one of the checks' {kind}").delete(path)
    except NoAnswer, ValueError:  # A time may be unreadable.
        return


@check(
    "swarm.network",
    "the attachable overlay network 'services' exists, and no overlay network has a node's address",
    repair=READ_LOGS,
)
def network(view: ClusterView) -> Iterator[Finding]:
    """Check the overlay networks.

    Containers on an overlay network cannot reach hosts whose addresses are in its subnet. Docker
    does not prevent this: its first network, ``ingress``, is 10.0.0.0/24 unless the swarm has
    another pool.
    """
    manager = answering_manager(view)
    node_rows(view, manager)  # without a leader, a manager lists no networks of the swarm
    networks = view.engine(manager, "list the swarm's networks").get("/networks")
    overlays = {row["Name"]: row for row in networks if row["Driver"] == "overlay"}
    if not overlays.get(SERVICES, {}).get("Attachable"):
        reason = "it is not attachable" if SERVICES in overlays else "it does not exist"
        yield Finding(
            CLUSTER, f"cannot use the network '{SERVICES}'", reason, repair=BOOTSTRAP_SWARM
        )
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
    return {member.name for member in members(view, manager) if member.state == "ready"}
