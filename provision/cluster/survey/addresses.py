"""Decide at which address each server takes part in the cluster, and on which its ports listen.

Swarm and Consul store a node's address when it joins, so the address is final from then on.
"""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, replace

from provision.cluster.cluster import Cluster
from provision.cluster.model.changes import Change
from provision.cluster.model.declaration import DeclaredNode
from provision.cluster.node_variables import declared_variables
from provision.cluster.survey.interfaces import (
    Address,
    Ip,
    addresses_of,
    choose,
    find,
    main_address,
    parse_ip,
    private_range,
)
from provision.cluster.survey.model import NodeSurvey, Survey
from provision.errors import UsageError
from provision.machines.driver import Endpoint
from provision.terminal import clean


@dataclass(frozen=True, slots=True)
class ServerAddresses:
    """The addresses of a server.

    Parameters:
        cluster_address: the one that carries the cluster's traffic.
        listen_address: the one on which the cluster's ports listen; "" for all.
        addresses: those of its interfaces that other machines can reach.
        reason: why this command selects the cluster address; "" if the server has it already.
    """

    node: str
    cluster_address: str
    listen_address: str
    addresses: Sequence[Address]
    reason: str = ""

    @property
    def own(self) -> Address | None:
        """Return the address of the interface that carries the cluster's traffic."""
        return find(self.addresses, parse_ip(self.listen_address or self.cluster_address))

    def __str__(self) -> str:
        own = self.own
        used = str(own) if own and str(own.ip) == self.cluster_address else self.cluster_address
        if own and str(own.ip) != self.cluster_address:
            used += f", which NAT has to forward to {own}"
        others = ", ".join(str(address) for address in self.addresses if address != own)
        reason = f", because {self.reason}" if self.reason else ""
        return f"{self.node}: cluster traffic uses {used}{reason}" + (
            f"; other addresses: {others}" if others else ""
        )


def _has_own_consul(node: NodeSurvey) -> bool:
    """Return whether the role's Consul is a member. A removed server keeps its stopped one."""
    return bool(node.owner.get("consul") and (not node.is_new or node.consul.get("running")))


def is_joined(cluster: Cluster, node: NodeSurvey) -> bool:
    """Return whether a node is in a swarm, or has the data of the cluster's Consul."""
    has_consul = _has_own_consul(node) or node.consul.get("origin") == "foreign"
    return node.is_in_swarm or bool(node.owner.get("swarm") or (cluster.has_consul and has_consul))


def advertised(cluster: Cluster, node: NodeSurvey) -> dict[str, Ip]:
    """Return the addresses that ``Consul`` and ``the swarm`` have for a node, in this order."""
    texts: dict[str, object] = {}
    if cluster.has_consul and node.consul.get("origin") == "foreign":
        members = node.consul.get("members")
        texts["Consul"] = members.get(node.consul.get("name")) if isinstance(members, dict) else ""
    elif cluster.has_consul and _has_own_consul(node):
        texts["Consul"] = node.network.get("consul")
    if node.is_in_swarm or node.owner.get("swarm"):
        texts["the swarm"] = node.network.get("swarm")
    return {program: ip for program, text in texts.items() if (ip := parse_ip(text))}


def assign(
    cluster: Cluster, survey: Survey, stored: Mapping[str, Endpoint], *, install: bool = True
) -> list[ServerAddresses]:
    """Set the cluster address and the listen address of each server's endpoint. Save nothing.

    Parameters:
        cluster: the endpoints of its new servers have their own side of the SSH connection.
        stored: the endpoints before this command.
        install: whether the command installs software. If not, any address is accepted.

    Raises:
        UsageError: a declared address cannot be used.
    """
    servers = [node for node in cluster.declaration.servers if node.name in cluster.endpoints]
    own = {name: addresses_of(node) for name, node in survey.nodes.items()}
    established = {
        name: endpoint
        for name, endpoint in stored.items()
        if not (name in survey.nodes and survey.nodes[name].is_new)
    }
    _refuse_changes(cluster, survey, servers, established)
    decided: dict[str, tuple[str, str]] = {}
    for server in servers:
        if decision := _decide(cluster, server, survey, stored, established):
            decided[server.name] = decision
    undecided = [server.name for server in servers if server.name not in decided]
    peers = {name: endpoint.cluster_address for name, endpoint in cluster.endpoints.items()}
    peers |= {name: address for name, (address, _) in decided.items()}
    fixed = {
        name: ip
        for name, text in peers.items()
        if name not in undecided and name in cluster.declaration.names and (ip := parse_ip(text))
    }
    logins = {name: parse_ip(peers[name]) for name in undecided}
    decided |= {name: (str(ip), why) for name, (ip, why) in choose(own, logins, fixed).items()}

    old_servers = [established[server.name] for server in servers if server.name in established]
    binds_new_servers = all(endpoint.listen_address for endpoint in old_servers)
    result = []
    for server in servers:
        name, old = server.name, established.get(server.name)
        address, reason = decided.get(name, (peers[name], ""))
        listen = stored[name].listen_address if name in stored else ""
        if own.get(name) and (reason or old is None):
            is_bound = bool(old.listen_address) if old else binds_new_servers
            if local := find(own[name], parse_ip(address)):
                listen = str(local.ip) if is_bound else ""
            elif install:
                listen = _behind_nat(cluster, survey.nodes[name], address)
        elif old and not listen and install and _needs_nat(cluster, old, own.get(name, ())):
            listen = _behind_nat(cluster, survey.nodes[name], address)
        if own.get(name) and server.options.get("listen-address"):
            listen = _declared_listen_address(server, own[name], address)
        endpoint = cluster.endpoints[name]
        cluster.endpoints[name] = replace(endpoint, cluster_address=address, listen_address=listen)
        if own.get(name):
            shown = [a for a in own[name] if a.is_external or str(a.ip) in (address, listen)]
            result.append(ServerAddresses(name, address, listen, shown, reason))
    if install:
        _refuse_unusable(cluster, result)
    return result


def changes(cluster: Cluster, survey: Survey, stored: Mapping[str, Endpoint]) -> Iterator[Change]:
    """Yield a change for each stored server to which ``assign`` has given another address."""
    for name, endpoint in cluster.endpoints.items():
        new = endpoint.cluster_address
        if name in stored and (old := stored[name].cluster_address) != new:
            details = f"cluster_address: {old} -> {new}"
            yield Change("configure", name, details, setting="cluster_address", old=old, new=new)
        elif name in stored and stored[name].listen_address != endpoint.listen_address:
            yield Change(
                "configure", name, f"listen on {endpoint.listen_address or 'all addresses'}"
            )
            if name in survey.nodes and survey.nodes[name].engine == "running":
                yield Change("restart", name, "restart Docker", program="docker")


def as_running(cluster: Cluster, node: NodeSurvey) -> Endpoint:
    """Return a server's endpoint with the addresses that its programs use now."""
    endpoint = cluster.endpoints[node.name]
    listen = parse_ip(node.network.get("listen"))
    in_use = next(iter(advertised(cluster, node).values()), listen) or endpoint.cluster_address
    address = _declared(cluster.declaration.node(node.name)) or str(in_use)
    return replace(endpoint, cluster_address=address, listen_address=str(listen or ""))


def _declared(server: DeclaredNode) -> str:
    return _canonical(server.options.get("cluster-address", ""))


def _decide(
    cluster: Cluster,
    server: DeclaredNode,
    survey: Survey,
    stored: Mapping[str, Endpoint],
    established: Mapping[str, Endpoint],
) -> tuple[str, str] | None:
    """Return a server's address and the reason if it is new, or None if there is a free choice."""
    name, declared = server.name, _declared(server)
    node = survey.nodes.get(name)
    own = addresses_of(node)
    if node is None or not own:
        return declared or cluster.endpoints[name].cluster_address, ""
    old = stored.get(name)
    is_kept = old is not None and declared in ("", _canonical(old.cluster_address))
    is_present = old and find(own, parse_ip(old.listen_address or old.cluster_address))
    if old and is_kept and name in established and (is_present or is_joined(cluster, node)):
        return old.cluster_address, ""
    if declared:
        return declared, "cluster_address says so"
    for program, ip in advertised(cluster, node).items():
        return str(ip), f"{program} advertises it"
    return (old.cluster_address, "it was chosen earlier") if old and is_present else None


def _canonical(text: str) -> str:
    return str(parse_ip(text) or text)


def _refuse_changes(
    cluster: Cluster,
    survey: Survey,
    servers: Sequence[DeclaredNode],
    established: Mapping[str, Endpoint],
) -> None:
    """Raise UsageError if a declared address differs from the one with which a server joined."""
    lines = []
    for server in servers:
        name, new = server.name, _declared(server)
        old = _canonical(established[name].cluster_address) if name in established else ""
        node = survey.nodes.get(name)
        if new in ("", old) or (node is None and not old):
            continue
        if node is None:
            lines.append(f"{name}: {old} -> {new}; it does not answer, and may have joined")
            continue
        if not is_joined(cluster, node):
            continue
        in_use = advertised(cluster, node)
        is_separate = "Consul" in in_use and not old  # An adopted Consul decides.
        if is_separate or declared_variables(cluster, name).get("swarm_advertise_address"):
            in_use.pop("the swarm", None)
        if others := {program: ip for program, ip in in_use.items() if str(ip) != new}:
            verb = "advertise" if len(others) > 1 else "advertises"
            address = next(iter(others.values()))
            lines.append(f"{name}: {address} -> {new}; {' and '.join(others)} {verb} {address}")
        elif old and not node.network:
            lines.append(f"{name}: {old} -> {new}; it has joined")
    if lines:
        raise UsageError(
            "nothing was changed, because the cluster_address of a member cannot change:"
            + "".join(f"\n  {clean(line)}" for line in lines),
            hint="remove cluster_address, or set it to the present address. To move a server to "
            "another address, run `provision node remove NAME`, which keeps its volumes, then "
            "`provision up` with the new address and `provision bootstrap`; move one server at a "
            "time, with routes between both networks",
        )


def _needs_nat(cluster: Cluster, endpoint: Endpoint, own: Sequence[Address]) -> bool:
    """Return whether a member has an address behind NAT, to which Consul cannot bind."""
    ip = parse_ip(endpoint.cluster_address)
    if not cluster.has_consul or ip is None or find(own, ip):
        return False
    local = main_address(own, ip.version)
    is_forwarded = endpoint.cluster_address == endpoint.address or not private_range(ip)
    return is_forwarded and not ip.is_loopback and bool(local and local.ip.version == ip.version)


def _behind_nat(cluster: Cluster, node: NodeSurvey, address: str) -> str:
    """Return the listen address of a server whose interfaces do not have its cluster address."""
    ip, own = parse_ip(address), addresses_of(node)
    local = main_address(own, ip.version if ip else 4)
    is_login = address == cluster.endpoints[node.name].address
    is_forwarded = ip and (is_login or not private_range(ip) or is_joined(cluster, node))
    if ip and local and is_forwarded and not ip.is_loopback and local.ip.version == ip.version:
        return str(local.ip)
    problem = "is on none of its interfaces" if ip else "is not an IP address"
    choices = ", ".join(str(entry) for entry in own if entry.is_external)
    raise UsageError(
        clean(f"nothing was changed, because the cluster_address {address} {problem}"),
        host=node.name,
        hint=f"remove cluster_address, or set it to one of: {choices}",
    )


def _declared_listen_address(server: DeclaredNode, own: Sequence[Address], address: str) -> str:
    """Return the listen address that the user has set. Raises UsageError if it cannot work."""
    text = server.options["listen-address"]
    local = find(own, parse_ip(text))
    if local and find(own, parse_ip(address)) in (None, local):
        return str(local.ip)
    raise UsageError(
        clean(f"nothing was changed, because traffic to {address} does not arrive at {text}"),
        host=server.name,
        hint="remove cluster_listen_address, or set it to the interface's address to which NAT "
        "forwards the cluster address",
    )


def _refuse_unusable(cluster: Cluster, servers: Sequence[ServerAddresses]) -> None:
    """Raise UsageError if new addresses cannot connect a server to the other nodes."""
    ips = {node.name: ip for node in cluster.nodes if (ip := parse_ip(node.address))}
    for server in (server for server in servers if server.reason and server.node in ips):
        ip = ips[server.node]
        for name, other in ips.items():
            if name != server.node and (other == ip or other.version != ip.version):
                problem = "are the same" if other == ip else "are different versions of IP"
                raise UsageError(
                    f"nothing was changed, because the cluster addresses of {server.node} ({ip}) "
                    f"and {name} ({other}) {problem}",
                    hint="set cluster_address in an inventory to each server's own address in a "
                    "network that connects all of them",
                )
