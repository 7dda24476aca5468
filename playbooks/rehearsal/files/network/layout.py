"""Decide the addresses, routes and packet rules of a machine. Nothing here changes it.

Routes alone lead the servers' addresses to the machines and close the other networks, so that no
firewall of a playbook can undo this. Packet rules add what routes cannot do.
"""

from __future__ import annotations

from ipaddress import IPv4Network, IPv6Network, ip_address, ip_interface, ip_network

import nftables as nft
from nftables import DESTINATION, SOURCE, Chain

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator, Sequence
    from typing import TypedDict  # novermin

    Entry = tuple[str, str, str]
    """The family, the kind of object, and the other arguments of ``ip``."""

    class Peer(TypedDict):
        machine: str
        cluster: str
        sources: dict[str, str]

    class Target(TypedDict):
        machine: str
        addresses: list[str]

    class Settings(TypedDict):
        machine: str
        own_names: list[str]
        addresses: list[str]
        main: str
        cluster: str
        interfaces: dict[str, str]
        peers: list[Peer]
        names: dict[str, Target]
        server_addresses: list[str]
        closed_ranges: list[str]
        allowed_networks: list[str]
        open_hosts: list[str]
        proxies: list[tuple[str, int]]

    class Service(TypedDict):
        host: str
        port: int
        address: str

    class Original(TypedDict):
        machine: str
        controller: str
        host_name: str
        interface: str
        uplink: str
        links: list[str]
        gateway: str
        addresses: list[str]
        name_servers: list[str]
        services: list[Service]


NAME_SERVER, NAME_SERVER_LINK = "169.254.53.53", "vethrehearsal"
MARK = 0x2000
"""Marks the name server's own queries, and incoming packets while they have other addresses."""

PEERS_TABLE, SERVERS_TABLE, RANGES_TABLE = 9301, 9302, 9303

_FACTS_PROBE = "8.8.8.8"
"""Ansible's fact default_ipv4 is the source of the route to this address."""

_DOCKERS_POOLS = ("172.16.0.0/12", "192.168.0.0/16")
_IN_TRANSIT = ip_network("240.93.0.0/16")  # reserved, so no host has rules for it
_LOCAL_DSCPS = range(3, 64, 4)  # as in provision/agent/guard/sockets.py
_RECURSION_DESIRED = (2, 0x01)


def is_ipv4(text: str) -> bool:
    return ":" not in text


def is_in(address: str, networks: Iterable[str]) -> bool:
    return any(ip_address(address) in ip_network(network) for network in networks)


class Layout:
    """The network of one machine.

    Parameters:
        settings: what provision knows; see provision/cluster/rehearsal/network.py.
        original: the machine's network before the rehearsal; see ``configure.original_network``.
        downloads: the addresses of the present proxies, mirrors and allowed names.
        local_networks: the networks that the machine has created, such as that of docker0.
        tunnels: those of them in which a VPN has taken over one of the server's addresses.
    """

    def __init__(
        self,
        settings: Settings,
        original: Original,
        downloads: Sequence[str] = (),
        local_networks: Sequence[str] = (),
        tunnels: Sequence[str] = (),
    ) -> None:
        self._settings, self._original = settings, original
        self._downloads, self._local_networks = downloads, local_networks
        of_servers = set(settings["server_addresses"])
        self.needed = [
            service
            for service in original["services"]
            if service["host"] in settings["names"] or service["address"] in of_servers
        ]
        """The real servers without which the machine could not install anything."""
        self.native = of_servers.intersection(original["addresses"])
        needed_addresses = {service["address"] for service in self.needed}
        self._kept = needed_addresses | self.native
        in_tunnels = {address for address in of_servers if is_in(address, tunnels)}
        self._closed = sorted((of_servers | needed_addresses) - self.native - in_tunnels)
        self.own = [address for address in settings["addresses"] if address not in self._kept]
        main = settings["main"]
        self._main = main.partition("/")[0] if main.partition("/")[0] in self.own else ""
        self._routes = [
            (address, peer["machine"], source if source in self.own else "")
            for peer in settings["peers"]
            for address, source in peer["sources"].items()
            if address not in self._kept and address not in in_tunnels
        ]
        self.interfaces = {
            name: address
            for name, address in settings["interfaces"].items()
            if name not in original["links"]
        }
        """The interfaces that only the server has, each with its address."""

    def _neighborhood(self) -> str | None:
        """Return the server's network, in which a floating address can move between machines."""
        if not self._main:
            return None
        network = str(ip_interface(self._settings["main"]).network)
        is_allowed = any(_contains(outer, network) for outer in self._settings["allowed_networks"])
        return None if is_allowed or network in self._settings["closed_ranges"] else network

    def names(self) -> dict[str, list[str]]:
        """Return the addresses of each server's name. A name without any leads nowhere."""
        needed = {service["host"] for service in self.needed}
        return {
            name: [target["machine"] if a in self._kept else a for a in target["addresses"]]
            for name, target in self._settings["names"].items()
            if name not in needed
        }

    def has_ipv6(self) -> bool:
        return not all(map(is_ipv4, [*self.own, *(route[0] for route in self._routes)]))

    def entries(self, has_packet_rules: bool) -> list[Entry]:
        """Return the addresses, routes and rules as arguments of ``ip``, without their verb."""
        return [
            *self._closing_routes(),
            *self._rules(has_packet_rules),
            *self._addresses(),
            *self._leading_routes(has_packet_rules),
        ]

    def _addresses(self) -> Iterator[Entry]:
        uplink, interface = self._original["uplink"], self._original["interface"]
        for address in self.own:
            if address == self._main:
                # This scope puts it first, where facts look, and keeps downloads from using it.
                main = ip_interface(self._settings["main"])
                yield "-4", "address", f"{main} brd + dev {uplink} scope site noprefixroute"
            elif is_ipv4(address):
                yield "-4", "address", f"{address}/32 dev {uplink}"
            else:
                yield "-6", "address", f"{address}/128 dev {interface} nodad"
        for name, address in self.interfaces.items():
            shown = address if address in self.own else self._settings["machine"]
            prefix = self._settings["main"].partition("/")[2] if shown == self._main else "24"
            yield "-4", "address", f"{shown}/{prefix} brd + dev {name} scope site noprefixroute"

    def _leading_routes(self, has_packet_rules: bool) -> Iterator[Entry]:
        uplink, interface = self._original["uplink"], self._original["interface"]
        table = f"table {PEERS_TABLE}"
        for address, machine, source in self._routes:
            way = f"dev {interface} src {source}" if source else f"dev {interface}"
            if is_ipv4(address):
                yield "-4", "route", f"{address} via {machine} {way} onlink {table}"
            else:
                yield "-6", "route", f"{address} {way} {table}"
        for address in [*self.own, *(route[0] for route in self._routes)]:
            if is_in(address, _DOCKERS_POOLS):  # Docker's bridges avoid the main table's routes.
                yield "-4", "route", f"{address} dev {interface} metric {PEERS_TABLE}"
        if not has_packet_rules:
            return
        yield "-4", "route", f"{NAME_SERVER} dev {NAME_SERVER_LINK} {table}"
        gateway = self._original["gateway"]
        if self._main and gateway and _FACTS_PROBE not in self._closed:
            yield (
                "-4",
                "route",
                f"{_FACTS_PROBE} via {gateway} dev {uplink} src {self._main} {table}",
            )

    def _closing_routes(self) -> Iterator[Entry]:
        # These include the machines' addresses, whose routes disappear while a link is down.
        for address in self._closed:
            yield _family(address), "route", f"unreachable {address} table {SERVERS_TABLE}"
        originals = [service["address"] for service in self._original["services"]]
        opened = {*self._settings["allowed_networks"], *self._downloads, *originals}
        for network in sorted(opened):
            yield _family(network), "route", f"throw {network} table {RANGES_TABLE}"
        if self._neighborhood():
            way = f"dev {self._original['interface']} src {self._main}"
            yield "-4", "route", f"{self._neighborhood()} {way} table {RANGES_TABLE}"
        for network in self._settings["closed_ranges"]:
            if not any(_contains(allowed, network) for allowed in opened):
                yield _family(network), "route", f"unreachable {network} table {RANGES_TABLE}"

    def _rules(self, has_packet_rules: bool) -> list[Entry]:
        rules = [
            (_family(s["address"]), 9300, f"to {s['address']} dport {s['port']} lookup main")
            for s in self.needed
        ]
        # Answers of listening ports find their way back to a controller in any network.
        answers = f"from {self._settings['machine']} ipproto tcp sport 1-32767 lookup main"
        rules.append(("-4", 9302, answers))
        if has_packet_rules:  # These queries never leave; see ``_query_rules``.
            rules.append(("-4", 9302, "ipproto udp dport 53 lookup main"))
        for family in ("-4", "-6"):
            rules += [
                (family, 9301, f"lookup {PEERS_TABLE}"),
                (family, 9303, f"lookup {SERVERS_TABLE}"),
                (family, 9304, "lookup main suppress_prefixlength 1"),
                (family, 9305, f"lookup {RANGES_TABLE}"),
            ]
        # systemd-networkd deletes the rules of any other protocol when it starts.
        return [(family, "rule", f"pref {n} {rule} protocol kernel") for family, n, rule in rules]

    def chains(self, office: str = "") -> list[Chain]:
        """Return the packet rules, given the address with which firewalls see the controller."""
        queries = self._query_rules()
        disguises, restorations = self._firewall_rules(office)
        departures, arrivals = self._transit_rules()
        return [
            # The translations of Docker and of the playbook come first, at -100.
            Chain("own_queries", "nat", nft.OUTPUT, -90, queries),
            Chain("containers_queries", "nat", nft.PREROUTING, -90, queries),
            Chain("controller", "nat", nft.PREROUTING, -80, self._controller_rules()),
            Chain("sources", "nat", nft.POSTROUTING, 90, self._source_rules()),
            Chain("before_firewall", "filter", nft.INPUT, -40, disguises),
            Chain("after_firewall", "filter", nft.INPUT, 40, restorations),
            # Firewalls and connection tracking lie between these two.
            Chain("arrivals", "filter", nft.PREROUTING, -350, arrivals),
            Chain("departures", "filter", nft.POSTROUTING, 350, departures),
        ]

    def _on_machines(self) -> list[str]:
        """Return the IPv4 addresses that lead to machines."""
        machines = [self._settings["machine"], *(p["machine"] for p in self._settings["peers"])]
        return list(filter(is_ipv4, [*machines, *self.own, *(r[0] for r in self._routes)]))

    def _query_rules(self) -> list[bytes]:
        """Send the DNS queries that would leave the machines to the rehearsal's name server."""
        is_query, redirect = nft.to_udp_port(53), nft.translate(DESTINATION, NAME_SERVER)
        inside = ["127.0.0.0/8", *self._on_machines(), *self._local_networks]
        closed = filter(is_ipv4, [*self._settings["closed_ranges"], *self._closed])
        return [
            nft.has_mark(MARK) + nft.ACCEPT,
            *(is_query + nft.address_in(DESTINATION, net) + nft.ACCEPT for net in inside),
            *(is_query + nft.address_in(DESTINATION, net) + redirect for net in closed),
            # A recursive resolver of the playbook has to reach the authoritative servers.
            is_query + nft.has_udp_bit(*_RECURSION_DESIRED) + redirect,
        ]

    def _controller_rules(self) -> list[bytes]:
        """Pass the controller's connections on to the server's address that their DSCP names."""
        to_machine = nft.address_in(DESTINATION, self._settings["machine"])
        dscps = dict(zip(self._settings["addresses"], _LOCAL_DSCPS))
        return [
            to_machine + nft.has_dscp(dscps[address]) + nft.translate(DESTINATION, address)
            for address in self.own
            if is_ipv4(address) and address in dscps
        ]

    def _source_rules(self) -> list[bytes]:
        """Give containers the server's address toward peers, and keep it from going elsewhere."""
        own = [nft.address_in(SOURCE, address) for address in self.own if is_ipv4(address)]
        to_peers = nft.leaves_through(self._original["interface"])
        outward = nft.leaves_through(self._original["uplink"])
        rules = []
        for address, _, source in self._routes:
            if is_ipv4(address) and source:
                to_peer = to_peers + nft.address_in(DESTINATION, address)
                rules += [to_peer + from_server + nft.ACCEPT for from_server in own]
                rules.append(to_peer + nft.translate(SOURCE, source))
        rules += [nft.address_in(DESTINATION, a) + nft.ACCEPT for a in self._on_machines()]
        neighborhood = self._neighborhood()
        if neighborhood:
            to_neighbor = to_peers + nft.address_in(DESTINATION, neighborhood)
            rules += [to_neighbor + from_server + nft.ACCEPT for from_server in own]
        return rules + [outward + from_server + nft.MASQUERADE for from_server in own]

    def _transit_rules(self) -> tuple[list[bytes], list[bytes]]:
        """Replace the servers' addresses while a packet is between two machines.

        The host's firewall sees bridged packets. If a server's address is also in one of the host's
        networks, such as Docker's 172.17.0.0/16, it would masquerade or drop them.
        """
        own = self._settings["addresses"]
        of_peers = [address for peer in self._settings["peers"] for address in peer["sources"]]
        in_use = {*self.own, *(route[0] for route in self._routes)}
        to_peers = nft.leaves_through(self._original["interface"])
        departures: dict[int, list[bytes]] = {SOURCE: [], DESTINATION: []}
        arrivals = []
        # All machines have the same list, so they agree on the substitutes.
        for number, address in enumerate(sorted(filter(is_ipv4, {*own, *of_peers})), 1):
            substitute = str(_IN_TRANSIT[number])
            leaving, arriving = (SOURCE, DESTINATION) if address in own else (DESTINATION, SOURCE)
            arrivals.append(_replace(arriving, substitute, address))
            if address in in_use:
                departures[leaving].append(to_peers + _replace(leaving, address, substitute))
        # If no machine has a neighbor's address, the error has to find the packet's sender.
        neighbors = filter(None, [self._neighborhood()])
        unchanged = [nft.address_in(DESTINATION, network) + nft.ACCEPT for network in neighbors]
        return [*departures[DESTINATION], *unchanged, *departures[SOURCE]], arrivals

    def _firewall_rules(self, office: str) -> tuple[list[bytes], list[bytes]]:
        """Show the traffic of Swarm and Consul to the firewall with the servers' addresses.

        They use the machines' own addresses, and get these back before they see a packet.
        """
        machine = self._settings["machine"]
        own = self._settings["cluster"] if self._settings["cluster"] in self.own else machine
        pairs = [
            ((peer["machine"], machine), (peer["cluster"], own))
            for peer in self._settings["peers"]
            if peer["cluster"] and peer["cluster"] not in self._kept
        ]
        if office:
            pairs.append(((self._original["controller"], machine), (office, self._main or machine)))
        disguises, restorations = [], []
        for real, shown in pairs:
            disguises.append(_rewrite(real, shown) + nft.set_mark(MARK, True))
            restorations.append(
                nft.has_mark(MARK) + _rewrite(shown, real) + nft.set_mark(MARK, False)
            )
        return disguises, restorations


def _replace(field: int, old: str, new: str) -> bytes:
    return nft.address_in(field, old) + nft.set_address(field, new)


def _rewrite(old: tuple[str, str], new: tuple[str, str]) -> bytes:
    condition = nft.address_in(SOURCE, old[0]) + nft.address_in(DESTINATION, old[1])
    return condition + nft.set_address(SOURCE, new[0]) + nft.set_address(DESTINATION, new[1])


def _family(text: str) -> str:
    return "-4" if is_ipv4(text) else "-6"


def _contains(outer: str, inner: str) -> bool:
    if is_ipv4(outer) != is_ipv4(inner):
        return False
    if is_ipv4(inner):
        return IPv4Network(inner).subnet_of(IPv4Network(outer))
    return IPv6Network(inner).subnet_of(IPv6Network(outer))
