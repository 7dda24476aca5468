"""Read a node's addresses, those that its programs use, and its restriction of ports."""

from __future__ import annotations

import os
import re
import shutil
import socket
import subprocess
from contextlib import suppress
from typing import Any, Dict, Iterable, List, Mapping, Set

from provision.agent.cluster.start_files import CONSUL_CONFIG, docker_root
from provision.agent.facts import network, sources

RULES = "/etc/provision/ports.nft"
"""The rules that restrict the cluster's ports. The first line has their settings as JSON."""

TABLE = "inet provision_ports"
NFT = "/usr/sbin/nft"

_ADDRESS_DROP_IN = "/etc/systemd/system/docker.service.d/cluster-address.conf"
_DOCKER_TUNNEL = re.compile(r"vx-[0-9a-f]{6}-\w{5}")
_UNSTABLE = 0x01 | 0x08 | 0x20  # IFA_F_TEMPORARY, IFA_F_DADFAILED and IFA_F_DEPRECATED


def read(request: Mapping[str, Any], info: Mapping[str, Any]) -> Dict[str, Any]:
    """Return this part of the survey.

    Parameters:
        request: ``peers`` has the cluster addresses of the other nodes.
        info: the Engine's ``/info``; empty if it is not known.

    Returns:
        ``addresses`` has the global addresses of all interfaces, and ``sources`` the one for each
        peer. ``swarm``, ``data_path`` and
        ``consul`` are the addresses that these advertise, and ``listen`` is the one to which
        provision has bound them. ``restriction`` is the first line of ``RULES``, or None, and
        ``is_restricted`` tells whether the kernel has these rules. ``tunnels`` has the ID and the
        port of each VXLAN device that is not Docker's.
    """
    daemon = sources.read_json("/etc/docker/daemon.json")
    root = info.get("DockerRootDir") or docker_root()
    state = sources.read_json(str(root) + "/swarm/docker-state.json")
    swarm = info.get("Swarm") or {}
    addresses = _addresses()
    has_ipv6 = any(":" in row["address"] for row in addresses)
    return {
        "addresses": addresses,
        "sources": _sources(request.get("peers", ())),
        "swarm": swarm.get("NodeAddr") or state.get("AdvertiseAddr") or state.get("LocalAddr", ""),
        "data_path": state.get("DataPathAddr", ""),
        "data_path_port": (swarm.get("Cluster") or {}).get("DataPathPort", 0),
        "consul": _search(r'(?m)^advertise_addr *= *"(.*)"', CONSUL_CONFIG),
        "listen": _search(r"show to (\S+)", _ADDRESS_DROP_IN),
        "bridge_settings": [key for key in ("bip", "default-address-pools") if daemon.get(key)],
        "docker_version": info.get("ServerVersion", ""),
        "docker_package": _package_version() if has_ipv6 and not shutil.which("dockerd") else "",
        "restriction": _search(r"\A# (.*)", RULES) if os.path.exists(RULES) else None,
        "is_restricted": os.path.exists(RULES) and not lacks_rules(RULES, TABLE),
        "has_nft": os.path.exists(NFT),
        "bridges": _devices("bridge"),
        "tunnels": _tunnels(),
    }


def lacks_rules(file: str, table: str) -> bool:
    """Return whether a file of nftables exists, but its table is not loaded."""
    if not os.path.exists(file):
        return False
    command = [NFT, "list", "chain", *table.split(), "input"]
    try:
        return subprocess.run(command, capture_output=True, check=False).returncode != 0
    except FileNotFoundError:
        return True


def _addresses() -> List[Dict[str, Any]]:
    unstable = _unstable_addresses()
    defaults = {(":" in to, name) for to, name in network.routes() if to.endswith("/0")}
    rows = []
    for address in network.addresses():
        if address.scope in ("global", "site") and address.text not in unstable:
            state = sources.read_text(f"{network.SYS_CLASS_NET}/{address.interface}/operstate")
            rows.append(
                {
                    "interface": address.interface,
                    "address": f"{address.text}/{address.prefix}",
                    "is_up": state not in ("down", "lowerlayerdown"),
                    "is_default": (address.version == 6, address.interface) in defaults,
                }
            )
    return rows


def _devices(kind: str) -> List[str]:
    return [
        name
        for name in sources.list_folder(network.SYS_CLASS_NET)
        if f"DEVTYPE={kind}" in sources.read_lines(f"{network.SYS_CLASS_NET}/{name}/uevent")
    ]


def _tunnels() -> List[List[int]]:
    """Return the owner's VXLAN devices. Docker's are here only until it moves them."""
    tunnels = []
    for name in _devices("vxlan"):
        with suppress(OSError, subprocess.SubprocessError):
            output = subprocess.check_output(["ip", "-details", "link", "show", "dev", name])
            match = re.search(rb"vxlan id (\d+) .*dstport (\d+)", output)
            if match and not _DOCKER_TUNNEL.fullmatch(name):
                tunnels.append([int(match.group(1)), int(match.group(2))])
    return tunnels


def _sources(peers: Iterable[str]) -> Dict[str, str]:
    """Return the address from which the kernel sends to each peer. This sends nothing.

    A temporary address is replaced by its subnet, which also contains the next one.
    """
    unstable, found = _unstable_addresses(), {}
    for peer in peers:
        family = socket.AF_INET6 if ":" in peer else socket.AF_INET
        with suppress(OSError), socket.socket(family, socket.SOCK_DGRAM) as probe:
            probe.connect((peer, 9))
            source = probe.getsockname()[0]
            found[peer] = source + "/64" if source in unstable else source
    return found


def _unstable_addresses() -> Set[str]:
    """Return the IPv6 addresses that the node gives up by itself, such as those for privacy."""
    rows = (line.split() for line in sources.read_lines("/proc/net/if_inet6"))
    return {
        socket.inet_ntop(socket.AF_INET6, bytes.fromhex(row[0]))
        for row in rows
        if int(row[4], 16) & _UNSTABLE
    }


def _package_version() -> str:
    """Return the version of the distribution's Docker that apt knows, or ""."""
    command = ["env", "LC_ALL=C", "apt-cache", "policy", "docker.io"]
    try:
        output = subprocess.check_output(command, stderr=subprocess.DEVNULL, timeout=15)
    except (OSError, subprocess.SubprocessError):
        return ""
    match = re.search(rb"Candidate: (?:\d+:)?([\d.]+)", output)
    return match.group(1).decode() if match else ""


def _search(pattern: str, path: str) -> str:
    match = re.search(pattern, sources.read_text(path))
    return match.group(1) if match else ""
