"""Describe blocked ports, and write the commands that open them."""

import re
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass

from provision import grouping
from provision.access.ports import Port
from provision.access.view import ClusterView, Finding, Node, checked_answer
from provision.agent.cluster import service_ports
from provision.agent.cluster.firewalls import find as find_firewalls
from provision.errors import ProvisionError
from provision.notices import Notice
from provision.verify.checks.paths import ESP, Link, Measurement

MAX_LINES = 6

_SEND_ERRORS = {
    "EPERM": "the sender's own firewall drops outgoing packets",
    "ENETUNREACH": "the sender has no route to it",
    "EHOSTUNREACH": "the sender has no route to it",
}
_PLACES = {"provision": 0, "ufw": 0, "iptables": 0, "firewalld": 1, "nftables": 3}
"""The number of words with which a node says where each firewall takes new rules."""
_PERSISTENCE = {
    "nftables": "add the rules to /etc/nftables.conf to keep them after a restart",
    "iptables": "save the rules to keep them after a restart",
}

Firewall = tuple[str, ...]

_RESTRICTION = ("provision",)
_RESTRICTION_HINT = (
    "run `provision up` to update its rules; if the ports stay blocked, add the senders' addresses "
    "to cluster_allow_from"
)


@dataclass(frozen=True, slots=True)
class Fix:
    """What to do about some nodes.

    Parameters:
        nodes: their names as text.
        firewall: the names of their firewalls; "" if none of them explains the blocked ports.
        commands: shell commands for these nodes.
        remark: what else to do, as a clause.
        members: their names.
    """

    nodes: str
    firewall: str
    commands: Sequence[str]
    remark: str
    members: tuple[str, ...] = ()

    def finding(self) -> Finding:
        if not self.commands:
            problem = "showed no rule against incoming packets"
            if self.firewall:
                problem = f"shut out nodes through {self.firewall}"
            return Finding(self.nodes, problem, hint=self.remark)
        hint = f"run `{'; '.join(self.commands)}` there as root, and {self.remark}"
        return Finding(self.nodes, f"must open these ports in {self.firewall}", hint=hint)

    def lines(self) -> list[str]:
        if not self.commands:
            return [str(self.finding())]
        heading = f"to open them in {self.firewall}, run as root on {self.nodes}:"
        return [heading, *(f"  {command}" for command in self.commands), self.remark]


def port_names(ports: Iterable[Port]) -> str:
    """Return text such as "TCP 2377, 7946 and UDP 4789"."""
    groups = [
        f"{protocol.upper()} {', '.join(map(str, numbers))}" if numbers else "ESP (IP protocol 50)"
        for protocol, numbers in _by_protocol(ports)
    ]
    return " and ".join(groups)


def blocked_ports(measurement: Measurement) -> list[Finding]:
    """Return which nodes cannot reach which, and on which ports, in at most MAX_LINES findings."""
    pairs: dict[tuple[Node, Node], list[Link]] = {}
    for link in measurement.blocked:
        pairs.setdefault((link.sender, link.receiver), []).append(link)
    groups: dict[tuple[str, str], list[tuple[Node, Node]]] = {}
    for pair, links in pairs.items():
        error = max(measurement.blocked[link] for link in links)
        key = port_names(link.port for link in links), _SEND_ERRORS.get(error, error)
        groups.setdefault(key, []).append(pair)
    findings = []
    for (ports, reason), group in groups.items():
        for part in [[pair] for pair in group] if len(pairs) <= MAX_LINES else [group]:
            senders, receivers = (_some(nodes) for nodes in zip(*part, strict=True))
            findings.append(Finding(senders, f"cannot reach {receivers} on {ports}", reason))
    if len(findings) > MAX_LINES:
        rest = [pair for group in list(groups.values())[MAX_LINES - 1 :] for pair in group]
        senders, receivers = (_some(nodes) for nodes in zip(*rest, strict=True))
        ports = port_names(link.port for pair in rest for link in pairs[pair])
        findings[MAX_LINES - 1 :] = [Finding(senders, f"cannot reach {receivers} on {ports}")]
    return findings


def fixes(view: ClusterView, measurement: Measurement, shut: Collection[str] = ()) -> list[Fix]:
    """Look at the firewalls of the nodes that were not reached. Return a fix per kind.

    All nodes get the same ports, so that one command serves all of them, whatever their roles are.

    Parameters:
        shut: the nodes that may drop the replies to their own connections too.
    """
    ports = {link.port for link in measurement.blocked}
    addresses = sorted(measurement.addresses)
    names = {link.receiver.name for link in measurement.blocked}
    receivers = [node for node in view.nodes if node.name in names]
    firewalls: dict[str, tuple[Firewall, ...]] = {}

    def look(node: Node) -> None:
        interface = measurement.interfaces.get(node.name, ("", 0))[0]
        arguments = interface, sorted({port.number for port in ports}), addresses
        action = "read its firewall"
        answer = view.call(node, find_firewalls, *arguments, action=action)
        rows = checked_answer(node, action, list[list[str]], answer)
        firewalls[node.name] = tuple(tuple(row) for row in rows if row and _is_valid(row))

    view.ask_each(receivers, look)
    groups: dict[tuple[Firewall, ...], list[str]] = {}
    restricted = []
    for node in receivers:
        own = firewalls.get(node.name, ())
        if _RESTRICTION in own:
            restricted.append(node.name)
        if own != (_RESTRICTION,):
            others = tuple(firewall for firewall in own if firewall != _RESTRICTION)
            groups.setdefault(others, []).append(node.name)
    result = []
    if restricted:
        nodes = grouping.names(restricted)
        result.append(Fix(nodes, "cluster_restrict_ports", (), _RESTRICTION_HINT, (*restricted,)))
    for own, members in groups.items():
        nodes = grouping.names(members, complete=True)
        if len(members) == len(view.nodes) > grouping.FEW:
            nodes = "every node"
        kinds = list(dict.fromkeys(firewall[0] for firewall in own))
        lines = [line for firewall in own for line in commands(firewall, ports, addresses)]
        if any(name in members for name in shut):
            lines += [line for firewall in own for line in _for_replies(firewall, addresses)]
        remarks = [_PERSISTENCE[kind] for kind in kinds if kind in _PERSISTENCE]
        remarks.append("if the ports stay blocked, allow them in the provider's security group too")
        remark = "; ".join(remarks) if own else _elsewhere(measurement, ports, addresses)
        result.append(Fix(nodes, " and ".join(kinds), lines, remark, (*members,)))
    return result


def _for_replies(firewall: Firewall, addresses: Sequence[str]) -> Iterator[str]:
    """Yield the commands that admit replies from addresses. ufw and firewalld do so anyway."""
    kind, *place = firewall
    for family, program in (("ip", "iptables"), ("ip6", "ip6tables")):
        sources = [address for address in addresses if (":" in address) == (family == "ip6")]
        if sources and kind == "iptables":
            rule = f"{program} -I INPUT -s $a -m conntrack --ctstate ESTABLISHED -j ACCEPT"
            yield f"for a in {' '.join(sources)}; do {rule}; done"
        elif sources and kind == "nftables" and place[0] in (family, "inet"):
            match = f"{family} saddr {{ {','.join(sources)} }} ct state established"
            yield f"nft 'insert rule {' '.join(place)} {match} accept'"


def outgoing_fix(node: Node, links: Collection[Link]) -> Fix:
    """Return the fix for a node whose iptables drops the packets that it sends on these links."""
    addresses = sorted({link.receiver.address for link in links})
    rules = commands(("iptables",), {link.port for link in links}, addresses)
    rules += _for_replies(("iptables",), addresses)
    outgoing = [rule.replace("-I INPUT -s", "-I OUTPUT -d") for rule in rules]
    return Fix(node.name, "iptables", outgoing, _PERSISTENCE["iptables"], (node.name,))


def send_error(measurement: Measurement) -> str:
    """Return why packets could not even be sent, or ""."""
    return next(filter(None, map(_SEND_ERRORS.get, measurement.blocked.values())), "")


def commands(firewall: Firewall, ports: Collection[Port], addresses: Sequence[str]) -> list[str]:
    """Return the shell commands that allow ports from addresses, ahead of any rule against them."""
    kind, *place = firewall
    lines = []
    for version in (4, 6):
        sources = [address for address in addresses if (":" in address) == (version == 6)]
        if not sources or place[:1] == ["ip" if version == 6 else "ip6"]:
            continue
        rules = [
            rule
            for protocol, numbers in _by_protocol(ports)
            for rule in _rules(kind, place, version, protocol, ",".join(map(str, numbers)), sources)
        ]
        loop = f"for a in {' '.join(sources)}; do {'; '.join(rules)}; done"
        lines += rules if kind == "nftables" else [loop]
    return lines


def _rules(
    kind: str, place: Sequence[str], version: int, protocol: str, ports: str, sources: Sequence[str]
) -> Iterator[str]:
    """Yield the commands for a protocol. Except for nftables, ``$a`` stands for each source."""
    if kind == "nftables":
        match = f"{protocol} dport {{ {ports} }}" if ports else "meta l4proto esp"
        source = f"{'ip6' if version == 6 else 'ip'} saddr {{ {','.join(sources)} }}"
        yield f"nft 'insert rule {' '.join(place)} {source} {match} accept'"
    elif kind == "ufw":
        yield f"ufw prepend allow proto {protocol} from $a to any" + (ports and f" port {ports}")
    elif kind == "iptables":
        program = "ip6tables" if version == 6 else "iptables"
        match = ports and f" -m multiport --dports {ports}"
        yield f"{program} -I INPUT -s $a -p {protocol}{match} -j ACCEPT"
    else:
        match = f"port port=$p protocol={protocol}" if ports else "protocol value=esp"
        rule = f"rule family=ipv{version} source address=$a {match} accept"
        # Both forms are needed, because a reload would discard the rules that are not permanent.
        command = (
            f'for o in "" --permanent; do firewall-cmd $o --zone={place[0]} '
            f'--add-rich-rule="{rule}"; done'
        )
        yield f"for p in {ports.replace(',', ' ')}; do {command}; done" if ports else command


def about_service_ports(
    view: ClusterView,
    containers: Mapping[str, Sequence[str]],
    published: Mapping[str, Collection[str]],
) -> Iterator[str]:
    """Yield a line for the ports that a firewall blocks, and for those that bypass it.

    Parameters:
        containers: the IDs of the containers in each node's own network.
        published: the ports that Docker publishes on each node, such as ``80/tcp``.
    """

    def look(node: Node) -> dict[tuple[Firewall, bool], list[str]]:
        own, ports = sorted(published.get(node.name, ())), dict[tuple[Firewall, bool], list[str]]()
        arguments = containers.get(node.name, []), own, node.address
        with suppress(ProvisionError, TypeError, ValueError, IndexError):  # no sudo, or malformed
            rows = view.call(node, service_ports.closed, *arguments, action="read its firewall")
            for firewall, port in rows:
                if _is_valid(firewall) and re.fullmatch(r"[0-9]+/(tcp|udp)", port):
                    ports.setdefault((tuple(firewall), port in own), []).append(port)
        return ports

    nodes = [node for node in view.nodes if containers.get(node.name) or published.get(node.name)]
    groups: dict[tuple[Firewall, bool, bool, tuple[str, ...]], list[str]] = {}
    for node, answer in view.ask_each(nodes, look)[0].items():
        for key, closed in answer.items():
            closed.sort(key=lambda port: (len(port), port))
            groups.setdefault((*key, ":" in node.address, tuple(closed)), []).append(node.name)
    for (firewall, is_published, is_ipv6, ports), names in groups.items():
        kind, subject = firewall[0], f"{', '.join(ports)} on {grouping.names(names)}"
        if is_published:
            yield Notice.note(
                f"Docker publishes {subject}, which bypasses the input rules of {kind}"
            )
            continue
        script = " && ".join(_opening(firewall, port, is_ipv6) for port in ports)
        yield Notice.warning(
            f"{kind} blocks {subject}; to admit everyone, run "
            f"`provision run {','.join(names)} --become -m shell -a '{script}'`"
            + (f", and {_PERSISTENCE[kind]}" if kind in _PERSISTENCE else "")
        )


def _opening(firewall: Firewall, port: str, is_ipv6: bool) -> str:
    """Return the command that opens a port to all senders, ahead of any rule against it."""
    (kind, *place), (number, protocol) = firewall, port.split("/")
    if kind == "ufw":  # It skips a new rule that differs from an old one only in its action.
        return f"ufw prepend allow {port} && ufw allow {port}"
    if kind == "nftables":
        return f"nft insert rule {' '.join(place)} {protocol} dport {number} accept"
    if kind == "firewalld":
        command = f"firewall-cmd --zone={place[0]} --add-port={port}"
        return f"{command} && {command} --permanent"
    return f"ip{'6' * is_ipv6}tables -I INPUT -p {protocol} --dport {number} -j ACCEPT"


def _elsewhere(measurement: Measurement, ports: Collection[Port], addresses: Sequence[str]) -> str:
    """Return the advice for nodes whose own firewalls let the packets in."""
    if "EPERM" in measurement.blocked.values():
        return f"allow outgoing {port_names(ports)} to the other nodes in the senders' firewalls"
    advice = (
        f"allow {port_names(ports)} from {', '.join(addresses)} in the provider's security group, "
        "or in the firewall between the nodes"
    )
    reached = {link.receiver for link in measurement.tried if link not in measurement.blocked}
    cut_off = [link.receiver for link in measurement.blocked if link.receiver not in reached]
    if new := [node for node in cut_off if node.name in measurement.joining]:
        advice += (
            f"; if the other nodes cannot use the address {new[0].address} at all, set another "
            "cluster_address in an inventory, and run `provision up` with it"
        )
    return advice


def _by_protocol(ports: Iterable[Port]) -> list[tuple[str, list[int]]]:
    numbers: dict[str, set[int]] = {}
    for port in ports:
        numbers.setdefault(port.protocol, set()).update([] if port == ESP else [port.number])
    return [(name, sorted(numbers[name])) for name in ("tcp", "udp", "esp") if name in numbers]


def _some(nodes: Iterable[Node]) -> str:
    return grouping.names(list(dict.fromkeys(node.name for node in nodes)))


def _is_valid(row: Sequence[str]) -> bool:
    """Return whether a node's description of a firewall is safe to put into a command."""
    is_plain = all(re.fullmatch(r"\w[\w./-]*", word, re.ASCII) for word in row)
    return is_plain and _PLACES.get(row[0]) == len(row) - 1
