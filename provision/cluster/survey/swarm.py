"""Adopt a swarm that servers bring with them, or refuse it before anything changes."""

from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from typing import Any

from provision.access.swarm import host_name_of
from provision.cluster.cluster import Cluster
from provision.cluster.model.changes import Change
from provision.cluster.model.request import ClusterRequest
from provision.cluster.survey.model import NodeSurvey, Survey
from provision.errors import UsageError
from provision.terminal import clean, quantity

_NETWORK = "services"

_FIXES = {
    "stopped": "run `systemctl start docker` on it",
    "locked": "run `docker swarm unlock` on it",
}


@dataclass(frozen=True, slots=True)
class _Swarm:
    """A swarm as one of its managers lists it.

    Parameters:
        members: the entries of the surveyed nodes, by their names in the cluster.
        others: the entries of all other members.
        is_new: whether only new servers are in it.
    """

    manager: NodeSurvey
    members: Mapping[str, Mapping[str, Any]]
    others: list[Mapping[str, Any]]
    is_new: bool


def adapt(cluster: Cluster, survey: Survey, request: ClusterRequest) -> None:
    """Declare the roles and availabilities that new servers have in their swarm.

    What the user has requested wins. A requested number of managers prefers the present ones.

    Raises:
        UsageError: an inventory declares another role than a server has in its swarm.
    """
    swarm = _swarm_of_servers(survey)
    if swarm is None:
        return
    declaration = cluster.declaration
    specs = {
        name: row["Spec"]
        for name, row in swarm.members.items()
        if survey.nodes[name].is_new and name in declaration.names
    }
    for name, spec in specs.items():
        if request.roles.get(name, spec["Role"]) != spec["Role"]:
            verb = "demote" if spec["Role"] == "manager" else "promote"
            raise _refusal(
                f"{name} is a {spec['Role']} of its swarm, but the inventory has it in "
                f"swarm_{request.roles[name]}s",
                f"move it to swarm_{spec['Role']}s, or run `docker node {verb}` for it",
            )
    # In a new cluster, all other roles are only defaults.
    managers = [name for name in declaration.names if request.roles.get(name) == "manager"]
    managers += [
        node.name for node in declaration.managers if _is_established(cluster, survey, node.name)
    ]
    managers += [name for name, spec in specs.items() if spec["Role"] == "manager"]
    if request.managers:
        managers += [name for name in declaration.names if name not in request.roles]
        managers = list(dict.fromkeys(managers))[: request.managers]
    if managers and not request.manager_names:
        declaration = declaration.with_managers(managers)
    for name, spec in specs.items():
        if spec["Availability"] in ("pause", "drain") and name not in request.availability:
            declaration = declaration.with_availability(name, spec["Availability"])
    cluster.declaration = declaration


def refuse(cluster: Cluster, survey: Survey) -> None:
    """Raise UsageError unless the new servers are in no swarm, or the cluster gets all of it."""
    servers = [node for node in survey.nodes.values() if node.is_new and node.is_in_swarm]
    if not servers:
        return
    for node in servers:
        state = str(node.swarm["LocalNodeState"])
        if state != "active" or node.swarm.get("Error"):
            fix = _FIXES.get(state, "repair its swarm until `docker node ls` works on a manager")
            reason = node.swarm.get("Error") or f"it is {state}"
            raise _refusal(f"{node.name} is in a swarm that cannot be read: {reason}", fix)
    swarm = _swarm_of_servers(survey)
    if swarm is None:
        peers = servers[0].swarm.get("RemoteManagers") or ()
        addresses = ", ".join(str(peer.get("Addr")) for peer in peers if isinstance(peer, dict))
        raise _refusal(
            f"{servers[0].name} is a worker in a swarm whose managers ({addresses}) are not among "
            "the nodes that answer",
            "list all servers of that swarm, or leave this one out",
        )
    outsiders = [
        n.name for n in survey.nodes.values() if _identity(n) and n.name not in swarm.members
    ]
    if outsiders:
        raise _refusal(
            f"the nodes are in different swarms: {', '.join(swarm.members)} in one, but not "
            f"{', '.join(outsiders)}",
            "give each swarm its own cluster with --cluster NAME, or move the services of one "
            "swarm to the other and let its servers leave",
        )
    if swarm.is_new and not _has_silent_new_server(cluster, survey):
        _refuse_incomplete(swarm, survey)


def _has_silent_new_server(cluster: Cluster, survey: Survey) -> bool:
    """Return whether `up` fails for a server that may be a member under an unknown host name."""
    silent = {node.name for node in cluster.declaration.servers} & survey.silent.keys()
    state = cluster.store.read() if silent else None
    return bool(silent - set(state.machines if state else ()))


def changes(cluster: Cluster, survey: Survey) -> Iterator[Change]:
    """Yield the adoption of a swarm, and what `bootstrap` would change about its members."""
    swarm = _swarm_of_servers(survey)
    if swarm is None:
        return
    if swarm.is_new:
        managers = [row for row in swarm.members.values() if row["Spec"]["Role"] == "manager"]
        details = (
            f"its swarm with {quantity(len(swarm.manager.services or ()), 'service')}, "
            f"{quantity(len(swarm.members), 'node')} and {quantity(len(managers), 'manager')}"
        )
        yield Change("adopt", swarm.manager.name, details)
    for node in cluster.nodes:
        if node.name in swarm.members and survey.nodes[node.name].is_new:
            spec = swarm.members[node.name]["Spec"]
            for setting, new in (("Role", node.swarm), ("Availability", node.availability)):
                if (old := spec[setting]) != new:
                    name = setting.lower()
                    details = clean(f"{name}: {old} -> {new}")
                    yield Change("update", node.name, details, setting=name, old=old, new=new)


def _refuse_incomplete(swarm: _Swarm, survey: Survey) -> None:
    # A server that does not answer gets an error of its own.
    if others := [row for row in swarm.others if host_name_of(row) not in survey.silent]:
        names = ", ".join(
            f"{host_name_of(row)} ({row['Status'].get('Addr', 'no address')}, "
            f"{row['Status']['State']}, ID {row['ID']})"
            for row in others
        )
        raise _refusal(
            f"the swarm of {swarm.manager.name} has members that are not listed: {names}",
            f"list them too; if one no longer exists, run `docker node rm ID` on "
            f"{swarm.manager.name}",
        )
    networks = swarm.manager.docker.get("attachable")
    if isinstance(networks, dict) and networks.get(_NETWORK) is False:
        raise _refusal(
            f"the swarm of {swarm.manager.name} has a network '{_NETWORK}' that is not attachable, "
            "and provision needs an attachable one with this name",
            "move its services to a network with another name, and remove it",
        )


def _swarm_of_servers(survey: Survey) -> _Swarm | None:
    """Return the swarm to compare new servers with. The cluster's own comes first."""
    managers = [node for node in survey.nodes.values() if node.services is not None]
    if not managers or not any(n.is_new and n.is_in_swarm for n in survey.nodes.values()):
        return None
    manager = min(managers, key=lambda node: node.is_new)
    rows = {row["ID"]: row for row in manager.schedule.nodes}
    members = {
        node.name: rows.pop(_identity(node))
        for node in survey.nodes.values()
        if _identity(node) in rows
    }
    is_new = all(survey.nodes[name].is_new for name in members)
    return _Swarm(manager, members, list(rows.values()), is_new)


def _is_established(cluster: Cluster, survey: Survey, name: str) -> bool:
    """Return whether a node belonged to the cluster before this command."""
    is_new = name in survey.nodes and survey.nodes[name].is_new
    return name in cluster.endpoints and not is_new


def _identity(node: NodeSurvey) -> str:
    return str(node.swarm.get("NodeID") or "")


def _refusal(reason: str, fix: str) -> UsageError:
    return UsageError(
        clean(f"nothing was changed, because {reason}"),
        hint=f"{fix}, then run the same command again",
    )
