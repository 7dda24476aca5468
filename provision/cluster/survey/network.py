"""Judge whether Docker can work with the addresses of the nodes, and what these expose."""

import re
from collections.abc import Iterable, Iterator, Mapping, Sequence
from ipaddress import ip_network
from typing import Any

from provision.access import ports
from provision.cluster.cluster import Cluster
from provision.cluster.model.changes import Change
from provision.cluster.node_variables import declared_variables
from provision.cluster.survey.addresses import ServerAddresses, advertised
from provision.cluster.survey.interfaces import Ip, Network, addresses_of, parse_ip
from provision.cluster.survey.model import NodeSurvey, Survey
from provision.errors import UsageError
from provision.terminal import clean

IPV6_OVERLAY_VERSION = 25
"""The first version of Docker with overlay networks over IPv6:
https://github.com/moby/moby/pull/46790"""

_BRIDGES = {
    "docker0": {"bip", "default-address-pools"},
    "docker_gwbridge": {"default-address-pools"},
}
"""Docker's own bridges, each with the settings of daemon.json that decide its subnet."""

_BRIDGE_POOL = tuple(ip_network(f"172.{number}.0.0/16") for number in range(17, 32))


def request(cluster: Cluster, node: str) -> dict[str, Any]:
    """Return the settings that a node needs to read this part of the survey."""
    ips = (parse_ip(end.cluster_address) for name, end in cluster.endpoints.items() if name != node)
    return {"peers": [str(ip) for ip in ips if ip]}


def refuse(cluster: Cluster, survey: Survey) -> None:
    """Raise UsageError if the Docker of a server that has yet to join cannot reach the others."""
    ips = {node.name: ip for node in cluster.nodes if (ip := parse_ip(node.address))}
    joining = [
        node
        for server in cluster.declaration.servers
        if (node := survey.nodes.get(server.name)) and not node.is_in_swarm
    ]
    if len(cluster.declaration.nodes) > 1:
        _refuse_old_docker(
            cluster, [n for n in joining if n.name in ips and ips[n.name].version == 6]
        )
    if lines := [line for node in joining for line in _covered_nodes(cluster, node, ips)]:
        pool = _free_pool(survey)
        raise UsageError(
            "nothing was changed, because Docker's bridges would hide other nodes:"
            + "".join(f"\n  {line}" for line in lines),
            hint="give Docker unused addresses in provision.yaml, as in `docker: {daemon_options: "
            f"{{bip: {pool}.0.1/24, default-address-pools: [{{base: {pool}.128.0/17, "
            "size: 24}]}}`; remove an unused docker_gwbridge with `docker network rm`",
        )


def changes(cluster: Cluster, survey: Survey) -> Iterable[Change]:
    """Return the lines that this part adds to the plan."""
    return ()


def warnings(cluster: Cluster, survey: Survey, servers: Sequence[ServerAddresses]) -> Iterator[str]:
    """Yield what users have to know about the addresses of these servers."""
    for server in servers:
        swarm = advertised(cluster, survey.nodes[server.node]).get("the swarm")
        if swarm and swarm != parse_ip(server.cluster_address):
            yield f"the swarm keeps the address {swarm} for {server.node}, not its cluster address"


def data_path_port(cluster: Cluster, survey: Survey, default: int = 0) -> int:
    """Return the UDP port of the overlay networks, which only managers know."""
    numbers = [node.network.get("data_path_port") for node in survey.nodes.values()]
    if not any(numbers):
        first = cluster.declaration.managers[0].name
        numbers = [declared_variables(cluster, first).get("swarm_data_path_port")]
    valid = (int(str(n)) for n in numbers if re.fullmatch(r"[1-9][0-9]{0,4}", str(n)))
    return next(valid, default or ports.VXLAN)


def _refuse_old_docker(cluster: Cluster, nodes: Sequence[NodeSurvey]) -> None:
    lines = []
    for node in nodes:
        variables = declared_variables(cluster, node.name)
        source, verb = variables.get("docker_source"), "has"
        version = str(node.network.get("docker_version") or "")
        if node.engine == "absent" or (source == "docker-ce" and "+" in version):
            package = node.network.get("docker_package") if source == "distribution" else ""
            version, verb = str(variables.get("docker_version") or package or ""), "would get"
        if (major := re.match(r"[0-9]{1,4}", version)) and int(major[0]) < IPV6_OVERLAY_VERSION:
            lines.append(clean(f"{node.name} {verb} Docker {version}"))
    if lines:
        raise UsageError(
            "nothing was changed, because overlay networks over IPv6 need Docker "
            f"{IPV6_OVERLAY_VERSION} or later: {', '.join(lines)}",
            hint="install a newer Docker on these servers, such as docker-ce or that of Debian 13, "
            "or set cluster_address to IPv4 addresses",
        )


def _covered_nodes(cluster: Cluster, node: NodeSurvey, ips: Mapping[str, Ip]) -> Iterator[str]:
    """Yield the bridges of a node whose subnets contain, or will contain, another node.

    Docker takes the first subnets of its pool that the node itself does not use.
    """
    own = addresses_of(node)
    options = declared_variables(cluster, node.name).get("docker_daemon_options") or {}
    requested = set(options) if isinstance(options, dict) else {"default-address-pools"}
    present = node.network.get("bridge_settings")
    settings = requested | set(map(str, present if isinstance(present, list) else ()))
    used = [address.subnet for address in own if address.ip.version == 4]
    free = (subnet for subnet in _BRIDGE_POOL if not any(map(subnet.overlaps, used)))
    for bridge, keys in _BRIDGES.items():
        subnets: list[Network] = [address.subnet for address in own if address.interface == bridge]
        if bridge == "docker0" and "bip" in requested:
            continue
        if not subnets and not keys & settings and (predicted := next(free, None)):
            subnets = [predicted]
        for subnet in subnets:
            if names := [name for name, ip in ips.items() if name != node.name and ip in subnet]:
                yield f"{node.name}: {bridge} takes {subnet}, which contains {', '.join(names)}"


def _free_pool(survey: Survey) -> str:
    """Return the first two numbers of a /16 that no node uses, away from the swarm's pools."""
    used = [a.subnet for n in survey.nodes.values() for a in addresses_of(n) if a.ip.version == 4]
    prefixes = [f"172.{number}" for number in range(30, 19, -1)] + ["192.168", "10.200"]
    free = (p for p in prefixes if not any(map(ip_network(f"{p}.0.0/16").overlaps, used)))
    return next(free, "100.126")
