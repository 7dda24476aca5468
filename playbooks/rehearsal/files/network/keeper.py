"""The service that sets up the machine's network, and restores what a playbook removes from it."""

from __future__ import annotations

import contextlib
import json
import os
import select
import socket
import subprocess
import threading
import time

import downloads
import name_server
import nftables
import office
from layout import NAME_SERVER_LINK, Layout, is_in

TYPE_CHECKING = False
if TYPE_CHECKING:
    from typing import Any

    from layout import Original, Settings

STATE = "/var/lib/provision-rehearsal-network"
RUNTIME = "/run/provision-rehearsal-network"

_IPV4_CHANGES = 0x10 | 0x40 | 0x80  # addresses, routes and rules
_READ_MIRRORS, _RESOLVE_MIRRORS = 0.5, 60
"""Intervals in seconds. Package managers try again for longer than the first one."""


def load(path: str, default: object = None) -> Any:
    text = downloads.read(path)
    return json.loads(text) if text else default


def save(path: str, value: object) -> None:
    os.makedirs(os.path.dirname(path), exist_ok=True)
    temporary = f"{path}.{os.getpid()}.{threading.get_ident()}"
    with open(temporary, "w", encoding="utf-8") as file:
        json.dump(value, file)
        file.flush()
        os.fchmod(file.fileno(), 0o644)
        os.fsync(file.fileno())
    os.replace(temporary, path)


def show(*arguments: str) -> list[dict[str, Any]]:
    """Return what ``ip`` shows about IPv4."""
    output = subprocess.check_output(["ip", "-j", "-4", *arguments], text=True)
    rows: list[dict[str, Any]] = json.loads(output or "[]")
    return rows


def open_hosts(settings: Settings) -> set[str]:
    """Return the names and addresses that are open to the machine. A server is none of them."""
    hosts = {*settings["open_hosts"], *(host for host, _ in downloads.configured())}
    return hosts - settings["names"].keys()


def _change(entries: list[list[str]], verbs: dict[str, str]) -> None:
    """Run ``ip``, and ignore what exists already or has to wait for its link."""
    for family in ("-4", "-6"):
        lines = [f"{kind} {verbs[kind]} {text}\n" for of, kind, text in entries if of == family]
        if lines:
            command = ["ip", family, "-force", "-batch", "-"]
            subprocess.run(
                command, input="".join(lines), text=True, capture_output=True, check=False
            )


def _set_quietly(path: str, value: str) -> None:
    with contextlib.suppress(OSError), open(path, "w", encoding="ascii") as file:
        file.write(value)


def _set_macvlan(name: str, *settings: str) -> bool:
    command = ["ip", "link", "set", "dev", name, "type", "macvlan", *settings]
    return subprocess.run(command, check=False).returncode == 0


def _link_address(address: str, interface: str) -> str:
    """Return the MAC address of a neighbor, or "" if it has not been in contact."""
    neighbors = show("neighbor", "show", address, "dev", interface)
    return next((entry["lladdr"] for entry in neighbors if "lladdr" in entry), "")


def _subscribe(protocol: int, groups: int) -> socket.socket:
    kernel = socket.socket(socket.AF_NETLINK, socket.SOCK_RAW | socket.SOCK_NONBLOCK, protocol)
    kernel.bind((0, groups))
    return kernel


class Keeper:
    def __init__(self) -> None:
        self._settings: Settings = load(f"{STATE}/settings.json")
        self._original: Original = load(f"{STATE}/original.json")
        self._resolved: dict[str, list[str]] = load(f"{STATE}/resolved.json", {})
        self._layout = Layout(self._settings, self._original)
        self._lock = threading.Lock()
        self._chains: list[nftables.Chain] | None = None
        self._table: bytes | None = None
        self._shows_own_addresses = False
        self._office: tuple[str, str] | None = None
        self._entrance = ""
        self._ssh_ports: set[str] = set()
        self._refusal = ""
        """Why the machine has no packet rules."""

    def run(self) -> None:
        routes = _subscribe(socket.NETLINK_ROUTE, _IPV4_CHANGES)
        sources = [routes]
        try:
            sources.append(_subscribe(nftables.NETLINK_NETFILTER, nftables.CHANGES))
            self._start_name_server()
        except (OSError, subprocess.CalledProcessError) as error:
            self._refusal = str(error)
        self._add_interfaces()
        self._apply()
        self._report()
        threading.Thread(target=self._follow_mirrors, daemon=True).start()
        _notify_systemd()
        while True:
            changed = select.select(sources, [], [])[0]
            for source in changed:
                with contextlib.suppress(OSError):  # It is empty, or has overflowed.
                    while source.recv(65536):
                        pass
            if routes in changed or nftables.identity() != self._table:
                self._apply()
            if changed != [routes]:
                self._follow_firewall()

    def _follow_firewall(self) -> None:
        self._ssh_ports = office.ssh_ports()
        main, servers = self._settings["main"].partition("/")[0], self._settings["server_addresses"]
        rules = office.firewall_rules()
        found = office.find(rules, self._ssh_ports, main, servers)
        outer = [name for name, address in self._layout.interfaces.items() if address in (main, "")]
        entrance = office.entrance(rules, self._ssh_ports, outer)
        if (found, entrance) != (self._office, self._entrance):
            self._office = found
            self._move_entrance(entrance)
            self._apply()
            self._report()

    def _move_entrance(self, name: str) -> None:
        """Let an added interface get a copy of the controller's packets, in place of its own."""
        if name == self._entrance:
            return
        if self._entrance:
            _set_macvlan(self._entrance, "mode", "bridge")
        self._entrance = ""
        sender = name and _link_address(self._original["controller"], self._original["interface"])
        if sender and _set_macvlan(name, "mode", "source", "macaddr", "set", sender):
            self._entrance = name

    def _add_interfaces(self) -> None:
        """Add the server's interfaces. They share the machine's link, so that VRRP works."""
        for name in self._layout.interfaces:
            kind = ["link", self._original["interface"], "type", "macvlan", "mode", "bridge"]
            subprocess.run(["ip", "link", "add", "name", name, *kind], check=False)
            # Otherwise, it would attract the machine's packets, and drop those of its peers.
            for setting, value in (("arp_ignore", "1"), ("rp_filter", "2")):
                _set_quietly(f"/proc/sys/net/ipv4/conf/{name}/{setting}", value)
            subprocess.run(["ip", "link", "set", "dev", name, "up"], check=False)

    def _start_name_server(self) -> None:
        server = name_server.NameServer(
            self._layout.names(), self._upstreams, downloads.search_domains
        )
        threading.Thread(target=server.serve, args=[name_server.listen()], daemon=True).start()

    def _upstreams(self) -> list[str]:
        """Return the first name servers, after those of the playbook that the project allows."""
        networks = self._settings["allowed_networks"]
        allowed = [
            server
            for server in downloads.name_servers()
            if is_in(server, networks) and server not in self._settings["server_addresses"]
        ]
        return allowed + self._original["name_servers"]

    def _follow_mirrors(self) -> None:
        hosts, resolved_at = None, 0.0
        while True:
            present = open_hosts(self._settings)
            if present != hosts or time.monotonic() > resolved_at + _RESOLVE_MIRRORS:
                hosts, resolved_at = present, time.monotonic()
                resolved = {
                    host: addresses or self._resolved.get(host, [])
                    for host, addresses in downloads.resolve(hosts).items()
                }
                if resolved != self._resolved:
                    self._resolved = resolved
                    self._apply()
                    save(f"{STATE}/resolved.json", resolved)
            if office.ssh_ports() != self._ssh_ports:
                self._follow_firewall()
            time.sleep(_READ_MIRRORS)

    def _apply(self) -> None:
        with self._lock:
            addresses = [address for values in self._resolved.values() for address in values]
            layout = Layout(self._settings, self._original, addresses, *self._local_networks())
            self._load_packet_rules(layout.chains(self._office[1] if self._office else ""))
            if layout.has_ipv6():
                switch = f"/proc/sys/net/ipv6/conf/{self._original['interface']}/disable_ipv6"
                _set_quietly(switch, "0")
            entries = [list(entry) for entry in layout.entries(not self._refusal)]
            earlier = load(f"{RUNTIME}/entries.json", [])
            outdated = [entry for entry in earlier if entry not in entries]
            # A route is replaced before its earlier form is deleted, so that nothing is ever open.
            _change([entry for entry in outdated if entry[1] == "address"], {"address": "delete"})
            _change(entries, {"address": "add", "route": "replace", "rule": "add"})
            others = [entry for entry in outdated if entry[1] != "address"]
            _change(others, {"route": "delete", "rule": "delete"})
            if entries != earlier:
                save(f"{RUNTIME}/entries.json", entries)

    def _load_packet_rules(self, chains: list[nftables.Chain]) -> None:
        is_loaded = chains == self._chains and nftables.identity() == self._table
        if self._refusal or is_loaded:
            return
        try:
            self._load_what_is_allowed(chains)
        except OSError as error:
            if self._chains is not None:  # The kernel can do it, so systemd starts a new attempt.
                raise
            self._refusal = f"nftables: {error.strerror}"
        self._chains, self._table = chains, nftables.identity() or b"lost"

    def _load_what_is_allowed(self, chains: list[nftables.Chain]) -> None:
        try:
            nftables.load(chains)
        except PermissionError:  # New kernels let no rootless Engine overwrite packets.
            nftables.load([chain for chain in chains if chain.kind == "nat"])
            self._shows_own_addresses = True

    def _local_networks(self) -> tuple[list[str], list[str]]:
        """Return the networks that the machine has created, and those of them that are VPNs."""
        first = [self._original["uplink"], self._original["interface"], NAME_SERVER_LINK]
        first += list(self._layout.interfaces)
        routes = [
            route
            for route in show("route")
            if route["dst"] != "default" and route.get("dev") not in (*first, None)
        ]
        holders = {
            link["ifname"]
            for link in show("address")
            if "NOARP" in link.get("flags", ())
            and any(entry.get("local") in self._layout.own for entry in link["addr_info"])
        }
        tunnels = [route["dst"] for route in routes if route["dev"] in holders]
        return [route["dst"] for route in routes], tunnels

    def _report(self) -> None:
        """Write what differs from the servers, for provision's verdict."""
        present = subprocess.check_output(["ip", "-o", "address"], text=True)
        missing = [address for address in self._layout.own if f" {address}/" not in present]
        rules = subprocess.check_output(["ip", "-4", "rule"], text=True)
        if "suppress_prefixlength" not in rules:
            raise SystemExit("cannot close private networks: the kernel has no routing rules")
        report = {
            "needed": sorted({f"{s['host']} port {s['port']}" for s in self._layout.needed}),
            "missing": sorted({*missing, *self._layout.native}),
            "interfaces": [name for name in self._layout.interfaces if f": {name} " in present],
            "office": self._office[0] if self._office else "",
            "entrance": self._entrance,
            "refusal": self._refusal,
            "shows_own_addresses": self._shows_own_addresses or bool(self._refusal),
        }
        save(f"{RUNTIME}/report.json", report)


def _notify_systemd() -> None:
    address = os.environ.get("NOTIFY_SOCKET")
    if address:
        with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as systemd:
            systemd.sendto(b"READY=1", "\0" + address[1:] if address[0] == "@" else address)


if __name__ == "__main__":
    Keeper().run()
