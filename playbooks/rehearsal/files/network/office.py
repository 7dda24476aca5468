"""Find the place from which a firewall allows SSH, if it does not allow it from everywhere.

The people who run the playbook connect from there, so the firewall has to see the controller there.
"""

from __future__ import annotations

import contextlib
import glob
import re
import subprocess
from ipaddress import ip_address, ip_network

import downloads

_NETWORK = r"\d+\.\d+\.\d+\.\d+(?:/\d+)?"
_ACCEPTS = re.compile(r"-j (ACCEPT|ufw-user-limit-accept|ufw-user-limit)\b|\baccept\b")
_SOURCES = re.compile(r"(?<!! )-s (\S+)|ip saddr (\{[^}]*\}|\d\S*)")
_PORTS = re.compile(r"--dports? (\S+)|tcp dport (\{[^}]*\}|\S+)")
_FOR_INTERFACE = re.compile(r" -i |\biif(name)? ")
_INTERFACES = re.compile(r"(?<!!) -i (\S+)|\biif(?:name)? (\{[^}]*\}|\S+)")
_FORWARDS = re.compile(r"(?i)-A \S*forward| -o |\boif")
_OTHER_PROTOCOL = re.compile(r"-p (?!tcp)|\b(udp|icmp)\b|ip6 saddr")


def ssh_ports() -> set[str]:
    """Return the ports in the configuration of sshd."""
    files = ["/etc/ssh/sshd_config", *glob.glob("/etc/ssh/sshd_config.d/*.conf")]
    text = "\n".join(map(downloads.read, files))
    return set(re.findall(r"(?im)^\s*port\s+(\d+)", text)) or {"22"}


def firewall_rules() -> list[str]:
    lines = []
    for command in (["iptables-save", "-t", "filter"], ["nft", "list", "ruleset"]):
        with contextlib.suppress(OSError):
            result = subprocess.run(command, capture_output=True, text=True, check=False)
            lines += result.stdout.splitlines()
    return lines


def find(
    rules: list[str], ports: set[str], main: str, servers: list[str]
) -> tuple[str, str] | None:
    """Return the office's network and an address in it, or None.

    Parameters:
        main: the server's address. A rule that opens all ports to its network counts too.
        servers: the addresses of all servers. A rule that names only those allows no person.
    """
    networks = []
    for rule in rules:
        if not _ACCEPTS.search(rule) or _OTHER_PROTOCOL.search(rule):
            continue
        sources = [ip_network(text, False) for text in _values(_SOURCES, _NETWORK, rule)]
        opened = _values(_PORTS, r"\d+", rule)
        is_for_ssh = not ports.isdisjoint(opened)
        if is_for_ssh and not sources and not _FOR_INTERFACE.search(rule):
            return None
        if is_for_ssh:
            networks += sources
        elif main and not opened:
            networks += [network for network in sources if ip_address(main) in network]
    for network in networks:
        for address in map(str, list(network) if network.prefixlen > 30 else network.hosts()):
            if address not in servers and not network.is_loopback:
                return str(network), address
    return None


def entrance(rules: list[str], ports: set[str], added: list[str]) -> str:
    """Return the added interface to which a firewall limits SSH, or "".

    Parameters:
        added: the interfaces through which people could reach the server, but not the machine.
    """
    entrances = []
    for rule in rules:
        is_other = _OTHER_PROTOCOL.search(rule) or _FORWARDS.search(rule)
        if is_other or not _ACCEPTS.search(rule) or ports.isdisjoint(_values(_PORTS, r"\d+", rule)):
            continue
        if not _FOR_INTERFACE.search(rule) and not _SOURCES.search(rule):
            return ""
        entrances += [name for name in _values(_INTERFACES, r"[\w-]+", rule) if name in added]
    return entrances[0] if entrances else ""


def _values(field: re.Pattern[str], value: str, rule: str) -> list[str]:
    match = field.search(rule)
    return re.findall(value, match.group(1) or match.group(2)) if match else []
