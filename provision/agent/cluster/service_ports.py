"""Find the ports of services that a node's firewall closes to the outside. Nothing is changed.

The rules are read instead of tried, because they often admit the other nodes and nobody else.
A port counts as open if a rule admits anybody to it by its number.
"""

from __future__ import annotations

import contextlib
import json
import os
import re
from pathlib import Path
from typing import Any, Dict, Iterator, List, Mapping, Sequence, Set, Tuple

from provision.agent.cluster import firewalls

_Rules = Dict[str, List[Tuple[bool, str]]]
"""The rules for a port by chain: whether each applies to all senders, and its target."""
_LOOPBACK = re.compile(r"(0{16}FFFF0000)?.{6}7F|0{24}01000000")
_FIRST_EPHEMERAL = 32768


def closed(containers: Sequence[str], published: Sequence[str], address: str) -> List[List[Any]]:
    """Return pairs of a firewall, as ``firewalls.find`` names it, and a port that it closes.

    Parameters:
        containers: the IDs of containers in the node's own network.
        published: more ports to examine, such as ``80/tcp``.
        address: the node's, which selects IPv4 or IPv6.
    """
    ports = sorted({*listening(containers), *published})
    numbers = [int(port.partition("/")[0]) for port in ports]
    is_ipv6 = ":" in address
    route = firewalls.output("ip", "-6" if is_ipv6 else "-4", "route", "show", "default")
    interface = "".join(re.findall(r" dev (\S+)", route)[:1])
    stranger = "2001:db8::1" if is_ipv6 else "203.0.113.1"
    result = []
    for firewall in firewalls.find(interface, numbers, [stranger]) if ports else ():
        kind, *place = firewall
        if kind == "firewalld":
            text = _firewalld_zone(place[0])
            own = [port for port in ports if firewalld_closes(text, port)]
        elif kind == "nftables":
            table = json.loads(firewalls.output("nft", "--json", "list", "table", *place[:2]))
            own = [port for port in ports if nftables_closes(table["nftables"], place[2], port)]
        elif kind != "provision":
            text = firewalls.output("ip6tables" if is_ipv6 else "iptables", "-S")
            own = [port for port in ports if iptables_closes(text, port, interface)]
        else:
            continue
        result += [[firewall, port] for port in own]
    return result


def listening(containers: Sequence[str], proc: Path = Path("/proc")) -> Iterator[str]:
    """Yield the ports on which the containers' processes listen, except on loopback addresses."""
    sockets: Set[str] = set()
    for process in proc.glob("[0-9]*") if containers else ():
        with contextlib.suppress(OSError):  # Processes end, and close their files.
            group = (process / "cgroup").read_text()
            for path in (process / "fd").iterdir() if any(c in group for c in containers) else ():
                with contextlib.suppress(OSError):
                    sockets.add(os.readlink(path))
    for name in ("tcp", "tcp6", "udp", "udp6") if sockets else ():
        with contextlib.suppress(FileNotFoundError):
            for row in map(str.split, (proc / "net" / name).read_text().splitlines()[1:]):
                host, digits = row[1].split(":")
                number = int(digits, 16)
                is_server = row[3] == "0A" or (row[3] == "07" and number < _FIRST_EPHEMERAL)
                if is_server and f"socket:[{row[9]}]" in sockets and not _LOOPBACK.fullmatch(host):
                    yield f"{number}/{name[:3]}"


def iptables_closes(text: str, port: str, interface: str) -> bool:
    """Return whether the output of ``iptables -S``, which has ufw's rules too, closes a port."""
    number, protocol = port.split("/")
    packet = {"p": protocol, "ctstate": "NEW", "state": "NEW", "dst-type": "LOCAL"}
    rules: _Rules = {}
    text = re.sub(r' --comment ("(\\.|[^"\\])*"|\S+)| -m \S+', "", text)
    for chain, conditions, target in re.findall(r"(?m)^-A (\S+)(.*) -[jg] (\S+)", text):
        results, is_certain = [], True
        for negation, option, value in re.findall(r"( !)? --?(\S+)(?: ([^-!]\S*))?", conditions):
            if option in ("dport", "dports"):
                results.append(_in_ranges(number, value.split(",")) != bool(negation))
            elif option in packet:
                results.append((packet[option] in value.split(",")) != bool(negation))
            elif (negation, option, value) != ("", "i", interface):
                is_certain = False
        if all(results) and (is_certain or "--dport" in conditions):
            rules.setdefault(chain, []).append((is_certain, target))
    return _verdict(rules, "INPUT", "DROP" if "-P INPUT DROP" in text else "") == "DROP"


def nftables_closes(table: Sequence[Mapping[str, Any]], chain: str, port: str) -> bool:
    """Return whether a base chain in the output of ``nft --json list table`` closes a port."""
    number, protocol = port.split("/")
    packet = {"dport": int(number), "l4proto": protocol, "protocol": protocol, "state": "new"}
    sets = {"@" + e["set"]["name"]: e["set"].get("elem", []) for e in table if "set" in e}

    def holds(match: Mapping[str, Any]) -> bool:
        field, right = firewalls.field_of(match), match["right"]
        if field == "dport" and match["left"]["payload"]["protocol"] not in (protocol, "th"):
            return False
        values = right.get("set", right) if isinstance(right, dict) else sets.get(str(right), right)
        values = values if isinstance(values, list) else [values]
        return any(firewalls.contains(v, packet[field]) for v in values) != ("!" in match["op"])

    rules: _Rules = {}
    for rule in (entry["rule"] for entry in table if "rule" in entry):
        matches = [part["match"] for part in rule["expr"] if "match" in part]
        fields, last = set(map(firewalls.field_of, matches)), rule["expr"][-1]
        is_certain = fields <= packet.keys() and not any("limit" in part for part in rule["expr"])
        if all(holds(match) for match in matches if firewalls.field_of(match) in packet):
            own = rules.setdefault(rule["chain"], [])
            own += [(is_certain and "vmap" not in last, name) for name in firewalls.targets(last)]
            if is_certain or "dport" in fields:
                own += [(is_certain, word.upper()) for word in last]
    policy = next(e["chain"]["policy"] for e in table if e.get("chain", {}).get("name") == chain)
    return _verdict(rules, chain, policy.upper()) == "DROP"


def firewalld_closes(text: str, port: str) -> bool:
    """Return whether the description of a zone and its services leaves a port closed."""
    number, protocol = port.split("/")
    ranges = re.findall(rf'([\d-]+)(?:/{protocol}|" protocol="{protocol}".* accept)', text)
    return bool(text) and "target: ACCEPT" not in text and not _in_ranges(number, ranges)


def _firewalld_zone(zone: str) -> str:
    text = firewalls.output("firewall-cmd", "--info-zone=" + zone)
    names = " ".join(re.findall(r'service(?:s:| name=")([^"\n]*)', text)).split()
    services = (firewalls.output("firewall-cmd", "--info-service=" + name) for name in names)
    return "\n".join([text, *services])


def _in_ranges(number: str, ranges: Sequence[str]) -> bool:
    bounds = (re.split("[:-]", text) for text in ranges)
    return any(int(pair[0]) <= int(number) <= int(pair[-1]) for pair in bounds)


def _verdict(rules: _Rules, chain: str, policy: str = "") -> str:
    """Return ACCEPT, DROP, or else the policy. A rule for some senders can only accept."""
    for is_certain, target in rules.get(chain, ()):
        if is_certain and target == "RETURN":
            break
        verdict = _verdict(rules, target) if target in rules else target
        if verdict == "ACCEPT":
            return verdict
        if is_certain and verdict in ("DROP", "REJECT"):
            return "DROP"
    return policy
