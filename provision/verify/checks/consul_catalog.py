"""Check that Consul's catalog agrees with the running agents, and accepts their services.

A snapshot replaces the catalog, but not the agents' IDs and roles. Consul then refuses the services
of an agent whose name belongs to another ID, and never unlists a server that is now a client.
API: https://developer.hashicorp.com/consul/api-docs/catalog
"""

import secrets
from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from provision.access.repairs import BOOTSTRAP_CONSUL
from provision.access.view import NO_CONSUL_LEADER, ClusterView, Finding, NoAnswer, Node
from provision.agent import probe
from provision.verify.checks import consul, consul_definitions, deliberate
from provision.verify.checks import consul_api as api
from provision.verify.checks.base import check
from provision.waiting import attempts

Row = Mapping[str, Any]

OTHER_ID = "has the ID of an earlier node in Consul's catalog"

DNS_TIMEOUT = 5.0
"""Seconds for a new service to reach the server that answers DNS queries."""

_REGISTER, _DEREGISTER = "/v1/catalog/register", "/v1/catalog/deregister"
_ALIVE_CHECK = {
    "CheckID": "serfHealth",
    "Name": "Serf Health Status",
    "Status": "passing",
    "Output": "Agent alive and reachable",
}


@dataclass(frozen=True, slots=True)
class Catalog:
    """The catalog's entries about nodes.

    Parameters:
        servers: the names of the nodes that have the service ``consul``.
        health: the status of each agent's gossip check, by name. External nodes have none.
    """

    nodes: Sequence[Row]
    servers: Collection[str]
    health: Mapping[str, str]


@dataclass(frozen=True, slots=True)
class Mismatch:
    """A wrong entry in the catalog.

    Parameters:
        repair: the path and body of each request that corrects it, in order.
    """

    node: str
    problem: str
    repair: Sequence[tuple[str, Row]]
    has_other_id: bool = False


def mismatches(
    listed: Catalog, members: Sequence[Row], declared: Collection[str]
) -> Iterator[Mismatch]:
    """Compare the catalog with the members of the gossip pool.

    This leaves out external nodes, agents that are not alive, and members that are not declared.
    """
    known = {name.lower() for name in (*declared, *(member["Name"] for member in members))}
    for name in listed.health:
        if name.lower() not in known:
            problem = "is an agent in Consul's catalog, but not a member"
            yield Mismatch(name, problem, [(_DEREGISTER, {"Node": name})])
    entries = {entry["Node"]: entry for entry in listed.nodes}
    for member in sorted(members, key=lambda member: member["Name"]):
        if member["Name"] in declared and member["Status"] == consul.ALIVE:
            yield from _agent_mismatches(listed, entries.get(member["Name"], {}), member)


def _agent_mismatches(listed: Catalog, entry: Row, member: Row) -> Iterator[Mismatch]:
    name, tags = member["Name"], member["Tags"]
    has_address = entry.get("Address") == member["Addr"]
    node = {
        "Node": name,
        "ID": tags["id"],
        "Address": member["Addr"],
        "TaggedAddresses": entry.get("TaggedAddresses") if has_address else None,
        "NodeMeta": entry.get("Meta"),
        "Check": _ALIVE_CHECK,
    }
    if entry and entry["ID"] != tags["id"]:
        # Only a node without an ID accepts a new one. Removing the node instead would also remove
        # its services, and release its locks.
        requests = [(_REGISTER, node | {"ID": ""}), (_REGISTER, node)]
        yield Mismatch(name, OTHER_ID, requests, has_other_id=True)
    elif not has_address or listed.health.get(name) != "passing":
        problem = f"is not listed as alive at {member['Addr']} in Consul's catalog"
        yield Mismatch(name, problem, [(_REGISTER, node)])
    is_server = tags["role"] == "consul"
    if is_server and name not in listed.servers:
        service = {"ID": "consul", "Service": "consul", "Port": int(tags["port"])}
        problem = "is a server, but a client in Consul's catalog"
        yield Mismatch(name, problem, [(_REGISTER, node | {"Service": service})])
    elif not is_server and name in listed.servers:
        problem = "is a client, but a server in Consul's catalog"
        yield Mismatch(name, problem, [(_DEREGISTER, {"Node": name, "ServiceID": "consul"})])


def read_mismatches(view: ClusterView, server: Node) -> list[Mismatch]:
    """Return the wrong entries of the catalog. Raises NoAnswer if the server cannot tell."""

    def rows(path: str) -> Sequence[Row]:
        return api.json(view, server, path, action="read Consul's catalog") or []

    gossip_checks = rows("/v1/health/state/any?filter=CheckID%3D%3DserfHealth")
    listed = Catalog(
        rows("/v1/catalog/nodes"),
        {row["Node"] for row in rows("/v1/catalog/service/consul") if row["ServiceID"] == "consul"},
        {row["Node"]: row["Status"] for row in gossip_checks if row["CheckID"] == "serfHealth"},
    )
    # The members come last, so that an agent that joins meanwhile is not taken for a former one.
    return list(mismatches(listed, rows("/v1/agent/members"), {node.name for node in view.nodes}))


@check(
    "consul.catalog",
    "the catalog lists every agent with its present ID, address and role",
    repair=BOOTSTRAP_CONSUL,
)
def catalog(view: ClusterView) -> Iterator[Finding]:
    def ask(server: Node) -> Iterator[Finding]:
        for mismatch in read_mismatches(view, server):
            yield Finding(mismatch.node, mismatch.problem)

    findings = list(consul.try_servers(view, ask))
    yield from findings
    if view.consul and not findings:  # A wrong entry keeps services out too.
        yield from view.for_each(view.nodes, lambda node: consul_definitions.blocked(view, node))


@check(
    "consul.registration",
    "a service that is registered through any agent is found by DNS",
    repair=BOOTSTRAP_CONSUL,
)
def registration(view: ClusterView) -> Iterator[Finding]:
    yield from view.for_each(view.nodes, lambda node: _registration(view, node))


def _registration(view: ClusterView, node: Node) -> Iterator[Finding]:
    if not api.leader(view, node):
        raise NoAnswer(NO_CONSUL_LEADER)
    if causes := deliberate.out_of_dns(view, node):
        yield from (finding for finding in causes if not finding.is_deliberate)
        return
    name = consul_definitions.PROBE_PREFIX + secrets.token_hex(8)
    # If this process is killed, the check expires and the agent removes the service.
    expiry = {"TTL": "1m", "Status": "passing", "DeregisterCriticalServiceAfter": "1m"}
    service = {"Name": name, "Check": expiry}
    # The agent stores this token on its disk, so it must not be the management token.
    token = view.consul.services if view.consul else ""
    path, action = "/v1/agent/service/register", "register a service in Consul"
    try:
        api.text(view, node, path, action=action, method="PUT", body=service, token=token)
        for _ in attempts(DNS_TIMEOUT, 0.1):
            domain, action = f"{name}.service.consul", "resolve the name of a new service"
            if node.address in view.call(node, probe.consul_addresses, domain, action=action):
                return
            if view.given_up.is_set():
                break
    finally:
        api.request(view, node, f"/v1/agent/service/deregister/{name}", method="PUT", token=token)
    hint = "run `provision bootstrap consul`, or read `journalctl -u consul` on the node"
    problem = "registers services that Consul's DNS does not find"
    yield Finding(node.name, problem, hint=hint, repair=BOOTSTRAP_CONSUL)
