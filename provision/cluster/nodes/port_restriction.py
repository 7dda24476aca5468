"""Close the cluster's ports to other machines, with an nftables table of its own.

By default, servers close what has no authentication: the overlay networks' port, and the routes to
Docker's bridges. ``cluster_restrict_ports`` adds the other ports. The table only drops packets, so
it opens nothing. The nodes store the settings with the rules, which therefore outlast ``-e``, an
import and a reclaim.
"""

import json
import re
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import asdict, dataclass, field, replace
from ipaddress import collapse_addresses, ip_network
from typing import Any

from provision import grouping
from provision.access import ports
from provision.access.view import Finding, NoAnswer, Node
from provision.agent.cluster import port_rules
from provision.agent.cluster.port_rules import SERVICE
from provision.agent.cluster.survey.network import TABLE
from provision.agent.packages.aptget import LOCK_TIMEOUT
from provision.cluster.cluster import Cluster
from provision.cluster.model.changes import Change
from provision.cluster.node_variables import declared_variables, proxy_environment
from provision.cluster.steps.caller import progress
from provision.cluster.survey.interfaces import addresses_of, parse_ip
from provision.cluster.survey.look import look, look_at_machines
from provision.cluster.survey.model import NodeSurvey, Survey
from provision.cluster.survey.network import data_path_port
from provision.errors import MachineError, ProvisionError, UsageError
from provision.notices import Notice
from provision.transport.session import Request, Sessions

SWITCH, SOURCES = "cluster_restrict_ports", "cluster_allow_from"

_REMOVAL = "remove the restriction of its ports"

_BRIDGES = '"docker0", "docker_gwbridge"'
"""The bridges that Docker creates by itself. Those of the owner's networks are left alone."""

_SWITCHES = {"true": True, "yes": True, "on": True, "false": False, "no": False, "off": False}


@dataclass(frozen=True, slots=True)
class Rules:
    """The restriction on one node.

    Parameters:
        nodes: the addresses from which each node sends the cluster's traffic.
        sources: further networks that are allowed.
        ports: the restricted ports by protocol.
        vxlan: the port of the overlay networks, for commands that do not ask the swarm.
        tunnels: the IDs of the owner's VXLAN devices on that port, whose packets pass.
        name_server: the address of docker0, at which containers resolve names.
        uplinks: the interfaces at which other machines could ask that name server.
    """

    nodes: Mapping[str, list[str]] = field(default_factory=dict)
    sources: list[str] = field(default_factory=list)
    ports: Mapping[str, list[int]] = field(default_factory=dict)
    vxlan: int = 0
    tunnels: list[int] = field(default_factory=list)
    name_server: str = ""
    uplinks: list[str] = field(default_factory=list)

    @property
    def has_all_ports(self) -> bool:
        """Return whether these are the rules of ``cluster_restrict_ports``, and not the default."""
        return set(self.ports) != {"udp"}

    @classmethod
    def load(cls, text: object) -> Rules:
        """Return the rules that a node has reported; empty ones if they are damaged."""
        try:
            document = json.loads(str(text))
            return cls(
                {str(name): _networks(texts) for name, texts in document["nodes"].items()},
                _networks(document["sources"]),
                dict(document["ports"]),
                int(document["vxlan"]) % 65536,
                [int(number) for number in document.get("tunnels", ())],
                str(parse_ip(document.get("name_server")) or ""),
                [str(name) for name in document.get("uplinks", ())],
            )
        except ValueError, TypeError, KeyError, AttributeError, OverflowError, RecursionError:
            return cls()

    def text(self) -> str:
        """Return the input of ``nft``, which replaces the table in one transaction."""
        lines = [
            f"# {json.dumps(asdict(self))}",
            "# Written by provision. `provision up -e cluster_restrict_ports=false` removes it.",
            f"table {TABLE}",
            f"delete table {TABLE}",
            f"table {TABLE} {{",
            *_chain("input", self._input()),
            *_chain("forward", self._forward()),
            "}",
        ]
        return "\n".join(lines) + "\n"

    def _input(self) -> Iterator[str]:
        yield f'iifname {{ "lo", {_BRIDGES} }} accept'
        yield from _accept([*self.sources, *(text for own in self.nodes.values() for text in own)])
        if self.tunnels:  # The ID follows the UDP header and 32 bits of flags.
            yield f"udp dport {self.vxlan} @th,96,24 {_set(self.tunnels)} accept"
        for protocol, numbers in self.ports.items():
            yield f"{protocol} dport {_set(numbers)} counter drop"
        # Linux answers for the address of any interface, so a neighbor only needs a route to it.
        if self.name_server and self.uplinks:
            uplinks = _set(f'"{name}"' for name in self.uplinks)
            for protocol in ("tcp", "udp"):
                yield f"iifname {uplinks} ip daddr {self.name_server} {protocol} dport 53 drop"

    def _forward(self) -> Iterator[str]:
        """Yield rules that let only replies and published ports into Docker's bridges."""
        yield f"oifname != {{ {_BRIDGES} }} accept"
        yield f"iifname {{ {_BRIDGES} }} accept"
        yield "ct state established,related accept"
        yield "ct status dnat accept"
        yield from _accept(self.sources)
        # A bridge has IPv6 only if its owner has given it a subnet, which is usually routed.
        yield "meta nfproto ipv4 counter drop"


def _chain(hook: str, rules: Iterable[str]) -> list[str]:
    return [
        f"  chain {hook} {{",
        f"    type filter hook {hook} priority -5; policy accept;",
        *(f"    {rule}" for rule in rules),
        "  }",
    ]


def _accept(senders: Iterable[str]) -> Iterator[str]:
    networks: list[Any] = [ip_network(text) for text in senders]
    for version, keyword in ((4, "ip"), (6, "ip6")):
        if allowed := [network for network in networks if network.version == version]:
            yield f"{keyword} saddr {_set(collapse_addresses(allowed))} accept"


def require_valid(cluster: Cluster) -> None:
    """Raise UsageError if a setting is not valid."""
    _switch(cluster)
    _sources(cluster, ())


def changes(cluster: Cluster, survey: Survey) -> Iterator[Change]:
    """Yield the nodes whose rules `up` changes. Raises UsageError if a setting is not valid."""
    present = _present(survey)
    # In an imported cluster, all machines count as servers.
    protects_servers = not cluster.store.imported.exists()
    for name, rules in _outdated(cluster, survey, protects_servers=protects_servers).items():
        if rules is None:
            details = "remove the restriction of the cluster's ports"
        elif name in present:
            details = "update the restriction of the cluster's ports"
        elif rules.has_all_ports:
            details = "restrict the cluster's ports to its nodes, with nftables"
        else:
            details = (
                f"restrict UDP {rules.vxlan} to the nodes, and close the routes to Docker's "
                "bridges, with nftables"
            )
        yield Change("configure", name, details)


def protect(cluster: Cluster, sessions: Sessions) -> None:
    """Like ``apply``, and give each server the default rules. Docker has to be installed.

    Only `up` calls this, so that no other command undoes ``-e cluster_restrict_ports=false``.
    """
    if cluster.declaration.servers or _switch(cluster):
        survey = look(cluster, sessions, parts=["engine", "network"])
        _update(cluster, sessions, survey, protects_servers=True)


def apply(cluster: Cluster, sessions: Sessions, survey: Survey | None = None) -> None:
    """Bring the rules of all nodes that answer in line with the settings and the declared nodes.

    Parameters:
        survey: a recent survey. If it shows that there is nothing to do, no node is asked.

    Raises:
        UsageError: a setting is not valid.
        MachineError: a node cannot load or remove its rules.
    """
    if survey is not None and not _present(survey) and not _switch(cluster):
        return
    current = _look_again(cluster, sessions, survey or Survey())
    _update(cluster, sessions, current, protects_servers=False)


def _update(
    cluster: Cluster, sessions: Sessions, survey: Survey, *, protects_servers: bool
) -> None:
    outdated = _outdated(cluster, survey, protects_servers=protects_servers)
    view = cluster.view(sessions)

    def update(node: Node) -> Iterator[Finding]:
        action = "restrict the cluster's ports with nftables"
        has_nft = survey.nodes[node.name].network.get("has_nft")
        if (rules := outdated[node.name]) is None:
            view.call(node, port_rules.remove, action=_REMOVAL)
        elif not has_nft and (reason := _install_nft(cluster, sessions, node.name)):
            yield NoAnswer.for_action(action, node, reason).finding
        else:
            view.call(node, port_rules.load, rules.text(), action=action)

    if findings := view.for_each([node for node in view.nodes if node.name in outdated], update):
        raise MachineError(
            grouping.joined(findings),
            hint="fix the cause and run the same command again; if your own firewall closes these "
            f"ports, add `-e {SWITCH}=false`",
        )
    if outdated:
        progress("", Notice.note(_summary([rules for rules in outdated.values() if rules])))
        for name in survey.silent:
            progress(
                name, Notice.warning("it keeps its old port rules until the next `provision up`")
            )


def _summary(loaded: Sequence[Rules]) -> str:
    if not loaded:
        return "the cluster's ports are open again"
    if loaded[0].has_all_ports:
        return "the cluster's ports are restricted to its nodes"
    return f"UDP {loaded[0].vxlan} is restricted to the cluster's nodes"


def remove(cluster: Cluster, sessions: Sessions, names: Collection[str]) -> None:
    """Remove the rules from servers that leave the cluster. A failure is only a warning."""
    view = cluster.view(sessions)
    nodes = [node for node in view.nodes if node.name in names]
    _, findings = view.ask_each(nodes, lambda n: view.call(n, port_rules.remove, action=_REMOVAL))
    for finding in findings:
        progress(
            finding.node,
            Notice.warning(
                f"it {finding.problem} ({finding.reason}); if it has one, run `systemctl "
                f"disable {SERVICE}; nft delete table {TABLE}` on it"
            ),
        )


def follow_removal(cluster: Cluster, sessions: Sessions) -> None:
    """Close the ports to nodes that have left. A failure is only a warning."""
    try:
        survey = look_at_machines(cluster, sessions, parts=["network"], disks=())
        apply(cluster, sessions, survey)
    except ProvisionError as error:
        progress(
            "", Notice.warning(f"{error.message}; run `provision up` to update the port rules")
        )


def _install_nft(cluster: Cluster, sessions: Sessions, name: str) -> str:
    """Return why that has failed, or "". The package lists are updated only if necessary."""
    package = {"name": "nftables", "install_recommends": False, "lock_timeout": LOCK_TIMEOUT}
    session = sessions.get(cluster.target(name), cluster.become(name))
    environment = proxy_environment(cluster, name)
    for update in (False, True):
        args = {**package, "update_cache": update}
        request = Request("apt", args, timeout=3 * LOCK_TIMEOUT, env=environment)
        result = session.call(request).result
        if not result.get("failed"):
            return ""
    return str(result.get("msg"))


def _look_again(cluster: Cluster, sessions: Sessions, earlier: Survey) -> Survey:
    """Ask the nodes about the final addresses, and keep what only a full survey knows."""
    skip = {name: why for name, why in earlier.silent.items() if name not in earlier.nodes}
    current = look(cluster, sessions, parts=["network"], skip=skip)
    nodes = dict(current.nodes)
    for name in nodes.keys() & earlier.nodes.keys():
        port = {"data_path_port": earlier.nodes[name].network.get("data_path_port")}
        nodes[name] = replace(earlier.nodes[name], network={**nodes[name].network, **port})
    return replace(current, nodes=nodes)


def _present(survey: Survey) -> dict[str, Rules]:
    texts = {name: node.network.get("restriction") for name, node in survey.nodes.items()}
    return {name: Rules.load(text) for name, text in texts.items() if text is not None}


def _outdated(
    cluster: Cluster, survey: Survey, *, protects_servers: bool
) -> dict[str, Rules | None]:
    """Return the new rules of each node whose rules differ; None for those that lose theirs.

    Parameters:
        protects_servers: whether servers without rules get the default ones.
    """
    present = _present(survey)
    own = {name: rules for name, rules in present.items() if not survey.nodes[name].is_new}
    known = list(own.values())
    sources, switch = _sources(cluster, known), _switch(cluster)
    # Without the variable, the nodes decide.
    has_all_ports = any(rules.has_all_ports for rules in known) if switch is None else switch

    def needs_rules(name: str) -> bool:
        is_protected = protects_servers and cluster.declaration.node(name).is_server
        return has_all_ports or (switch is None and (is_protected or name in own))

    names = [name for name in cluster.declaration.names if name in survey.nodes]
    outdated: dict[str, Rules | None] = {n: None for n in names if n in present}
    if not any(map(needs_rules, names)):
        return outdated
    nodes = {node.name: _senders(cluster, survey, node, known) for node in cluster.nodes}
    vxlan = data_path_port(cluster, survey, max((rules.vxlan for rules in known), default=0))
    for name in filter(needs_rules, names):
        answer = survey.nodes[name]
        closed = _ports(cluster, name, vxlan) if has_all_ports else {"udp": [vxlan]}
        # A node whose Docker has not started since the boot has no bridge.
        name_server = _bridge_address(answer) or own.get(name, Rules()).name_server
        uplinks = _uplinks(answer, nodes[name]) if name_server else []
        rules = Rules(nodes, sources, closed, vxlan, _tunnels(answer, vxlan), name_server, uplinks)
        if rules == present.get(name) and answer.network.get("is_restricted"):
            del outdated[name]
        else:
            outdated[name] = rules
    return {name: outdated[name] for name in names if name in outdated}


def _switch(cluster: Cluster) -> bool | None:
    """Return ``cluster_restrict_ports``, or None. Raises UsageError if it is not a switch."""
    value = _variables(cluster).get(SWITCH)
    if value is None:
        return None
    if str(value).lower() not in _SWITCHES:
        raise UsageError(f"{SWITCH} cannot be {value!r}", hint="set it to true or false")
    return _SWITCHES[str(value).lower()]


def _bridge_address(node: NodeSurvey) -> str:
    ips = (a.ip for a in addresses_of(node) if a.interface == "docker0" and a.ip.version == 4)
    return str(next(ips, ""))


def _uplinks(node: NodeSurvey, senders: Collection[str]) -> list[str]:
    """Return the interfaces that lead to other machines.

    A bridge may be a Docker network with a name of its own, so it counts only if the node uses it.
    """
    bridges = node.network.get("bridges")
    names = set()
    for address in addresses_of(node):
        is_bridge = isinstance(bridges, list) and address.interface in bridges
        is_used = address.is_default or str(ip_network(address.ip)) in senders
        is_valid = re.fullmatch(r"[\w.@-]+", address.interface, re.ASCII)
        if address.is_external and is_valid and (is_used or not is_bridge):
            names.add(address.interface)
    return sorted(names)


def _tunnels(node: NodeSurvey, port: int) -> list[int]:
    with suppress(TypeError, ValueError):
        rows = node.network.get("tunnels", ())
        return sorted({int(number) for number, own_port in rows if own_port == port})
    return []


def _variables(cluster: Cluster) -> Mapping[str, Any]:
    return declared_variables(cluster, cluster.declaration.managers[0].name)


def _networks(texts: Any) -> list[str]:
    """Return addresses and networks in CIDR notation. Raises ValueError for other text."""
    # The name of an IPv6 scope can be any text.
    return sorted({str(ip_network(str(text).replace("%", " "), strict=False)) for text in texts})


def _sources(cluster: Cluster, present: Sequence[Rules]) -> list[str]:
    """Return the further networks that are allowed. Without the variable, the nodes keep theirs."""
    value = _variables(cluster).get(SOURCES)
    if value is None:
        return present[0].sources if present else []
    try:
        return _networks(value if isinstance(value, list) else str(value).replace(",", " ").split())
    except ValueError as error:
        raise UsageError(
            f"{SOURCES} is not valid: {error}",
            hint="list IP addresses or networks, such as 192.0.2.7 or 10.8.0.0/24",
        ) from None


def _senders(cluster: Cluster, survey: Survey, node: Node, present: Sequence[Rules]) -> list[str]:
    """Return the addresses from which a node may send the cluster's traffic.

    Its other addresses stay out, because anyone can forge a public one in a UDP packet.
    """
    texts: list[object] = [node.address, cluster.endpoints[node.name].listen_address]
    answer = survey.nodes.get(node.name)
    if answer is None:
        known = present[0].nodes.get(node.name, []) if present else []
        return _networks([*known, *filter(None, map(parse_ip, texts))])
    variables, own = declared_variables(cluster, node.name), addresses_of(answer)
    texts += [answer.network.get("swarm"), answer.network.get("data_path")]
    texts += [variables.get("swarm_advertise_address"), variables.get("swarm_data_path_address")]
    ips = [ip for ip in map(parse_ip, texts) if ip]
    ips += [address.ip for address in own if address.interface in texts]
    # The kernel may send from another address than the one that the node advertises.
    sources, networks = answer.network.get("sources"), _networks(ips)
    for peer in cluster.nodes if isinstance(sources, dict) else ():
        with suppress(ValueError, KeyError):
            networks += _networks([answer.network["sources"][str(parse_ip(peer.address))]])
    return sorted(set(networks))


def _ports(cluster: Cluster, name: str, vxlan: int) -> dict[str, list[int]]:
    """Return the ports to restrict on a node, by protocol. The metrics have their own list."""
    variables, endpoint = declared_variables(cluster, name), cluster.endpoints.get(name)
    parts = {"swarm", *(["consul"] if cluster.has_consul else [])}
    if _SWITCHES.get(str(variables.get("docker_tls")).lower(), True):
        parts.add("docker")
    apis = {ports.ENGINE: "docker_tls_port", ports.CONSUL_HTTPS: "consul_https_port"}
    numbers: dict[str, set[int]] = {"tcp": set(), "udp": set()}
    for port in ports.cluster_ports(data_path_port=vxlan):
        if port.part in parts and port.number not in apis:
            numbers[port.protocol].add(port.number)
        elif port.part in parts and cluster.declaration.node(name).is_server:
            # The controller reaches the APIs of created machines directly or at forwarded ports.
            text = str(variables.get(apis[port.number]))
            numbers["tcp"].add(int(text) if text.isdecimal() else port.number)
    numbers["tcp"] -= {22, endpoint.port if endpoint else 22}
    return {protocol: sorted(own) for protocol, own in numbers.items()}


def _set(elements: Iterable[object]) -> str:
    return f"{{ {', '.join(map(str, elements))} }}"
