"""The network of a rehearsal's machines.

The programs in playbooks/rehearsal/files/network/ apply it, and add what only a machine
knows, such as its name servers and mirrors.
"""

import json
import re
from collections import defaultdict
from collections.abc import Iterable, Iterator, Mapping
from contextlib import suppress
from ipaddress import ip_address, ip_network
from pathlib import Path
from typing import Any

from provision import grouping
from provision.access.view import Finding, Node
from provision.cluster.cluster import Cluster
from provision.cluster.inventories import description, source
from provision.cluster.inventories.server_addresses import VARIABLE as ADDRESSES
from provision.cluster.rehearsal import network_addresses as addresses
from provision.cluster.rehearsal import network_exceptions as exceptions
from provision.cluster.rehearsal import network_interfaces
from provision.cluster.rehearsal.network_exceptions import VARIABLE as ALLOWED
from provision.cluster.survey.interfaces import parse_ip
from provision.errors import UsageError
from provision.inventory.rehearsal import Rehearsal, Server
from provision.machines import subnets
from provision.terminal import clean
from provision.transport.pool import SessionPool

CLOSED_RANGES = (
    "10.0.0.0/8",
    "100.64.0.0/10",
    "169.254.0.0/16",
    "172.16.0.0/12",
    "192.168.0.0/16",
    "fc00::/7",
)

_REPORT = "/run/provision-rehearsal-network/report.json"

_NO_ROUTE = re.compile(r"(?i)no route to host|host ?(is )?unreach|errno 113|\(113\)")
_NO_CONNECTION = re.compile(
    r"(?i)timeout when waiting for|(could not|couldn't|cannot|can't|unable to|failed to) connect"
)
_UNKNOWN_NAME = re.compile(
    r"(?i)name or service not known|could not (resolve|translate)|no such host|host not found"
    r"|unknown (\w+ )*host|bad address"
)
_NOT_OWN = re.compile(r"(?i)can(not|'t) assign requested address|EADDRNOTAVAIL")
_NO_INTERFACE = re.compile(
    r"(?i)cannot find device|non-existent interface|(unknown|no such( network)?) interface"
    r"|\b(device|interface) \S+ (does not|doesn't) exist"
)
_SEVERAL_ADDRESSES = re.compile(r"could not choose an IP address|more than one IPv4 address")


def avoid_servers(cluster: Cluster) -> None:
    """Keep the cluster's subnet away from the servers' addresses, before anything changes.

    Raises:
        ProvisionError: it has a subnet with such an address, or ``machine_allowed`` is not valid.
    """
    rehearsal = description.of_cluster(cluster.store, cluster.declaration)
    exceptions.read(cluster, rehearsal)
    interfaces(cluster, rehearsal)
    servers = {text: s for text, s in addresses.of_servers(rehearsal).items() if ":" not in text}
    cluster.avoided_addresses = tuple(servers)
    if not cluster.subnet:
        return
    subnet = subnets.parse(cluster.subnet)
    for address, server in servers.items():
        if ip_address(address) in subnet:
            has_machines = bool(cluster.as_machines().endpoints)
            raise UsageError(
                f"the machines' subnet {subnet} contains {address}, an address of {server.name}",
                hint="run `provision down`, and create the machines again without --subnet"
                if has_machines
                else "omit --subnet, which selects a free one, or use another one",
            )


def playbook_variables(cluster: Cluster, rehearsal: Rehearsal) -> dict[str, dict[str, Any]]:
    """Return the variables of tasks/network.yml by machine."""
    machines = {node.name: node.address for node in cluster.nodes}
    opened, proxies = exceptions.read(cluster, rehearsal), exceptions.controllers_proxies(cluster)
    links = interfaces(cluster, rehearsal)
    return {
        server.name: {
            "rehearsal_network": settings(
                server, rehearsal, machines, opened[server.name], proxies, links[server.name]
            )
        }
        for server in rehearsal.imitated
    }


def interfaces(cluster: Cluster, rehearsal: Rehearsal) -> dict[str, dict[str, str]]:
    """Return the further interfaces by machine, each with its address.

    Raises:
        ProvisionError: ``machine_interfaces`` is not valid.
    """
    declaration = cluster.declaration
    inventory = Path(declaration.rehearsed_inventory)
    paths = [inventory, inventory.parent / "group_vars", inventory.parent / "host_vars"]
    if declaration.playbook_folder:
        playbooks = Path(declaration.playbook_folder)
        paths += [playbooks, playbooks.parent / "roles"]
    found = network_interfaces.named_in(paths)
    with source.without_excerpts():
        scopes = exceptions.variables(cluster, rehearsal)
        return {
            server.name: network_interfaces.of_server(server, scopes[server.name], found)
            for server in rehearsal.imitated
        }


def settings(
    server: Server,
    rehearsal: Rehearsal,
    machines: Mapping[str, str],
    opened: exceptions.Exceptions = exceptions.Exceptions(),  # noqa: B008 - it is frozen
    proxies: Iterable[exceptions.Endpoint] = (),
    links: Mapping[str, str] = {},
) -> dict[str, Any]:
    """Return the settings of a machine's programs.

    Parameters:
        machines: the own address of each machine by name.
        proxies: those of this machine. They stay open even if one is a server of the inventory.
        links: the machine's part of ``interfaces``.
    """
    real = _allowed_servers(rehearsal, opened)
    names = addresses.names(rehearsal, machines)
    hosts = [*opened.names, *opened.mirrors, *opened.proxies, *(host for host, _ in proxies)]
    return {
        "machine": machines[server.name],
        "own_names": list(server.names),
        "addresses": list(addresses.added(server)),
        "main": addresses.main_with_prefix(server, rehearsal),
        "cluster": addresses.of_cluster(server),
        "interfaces": dict(links),
        "peers": [
            {
                "machine": machines[peer.name],
                "cluster": addresses.of_cluster(peer),
                "sources": {a: addresses.source(server, peer, a) for a in addresses.added(peer)},
            }
            for peer in rehearsal.imitated
            if peer.name != server.name
        ],
        "names": {name: target for name, target in names.items() if name not in real},
        "server_addresses": [text for text in addresses.of_servers(rehearsal) if text not in real],
        "closed_ranges": list(CLOSED_RANGES),
        "allowed_networks": list(opened.networks),
        "open_hosts": hosts,
        "proxies": [list(proxy) for proxy in proxies],
    }


def _allowed_servers(rehearsal: Rehearsal, opened: exceptions.Exceptions) -> set[str]:
    """Return the names and addresses without a machine that the project has opened one by one."""
    closed = addresses.without_machine(rehearsal)
    named = {closed[name].name for name in opened.names if name in closed}
    return {
        text for text, server in closed.items() if text in opened.networks or server.name in named
    }


def differences(cluster: Cluster, rehearsal: Rehearsal, sessions: SessionPool) -> list[str]:
    """Return a line for each way in which the machines' network differs from the servers'."""
    machines: dict[str, list[str]] = defaultdict(list)
    view = cluster.view(sessions)
    reports: dict[str, list[str]] = {}

    def ask(node: Node) -> Iterable[Finding]:
        with suppress(ValueError, LookupError, TypeError):  # The verdict names a lost machine.
            reports[node.name] = list(_reported(json.loads(view.run(node, "cat", _REPORT).stdout)))
        return ()

    view.for_each(view.nodes, ask)
    opened = exceptions.read(cluster, rehearsal)
    for server in rehearsal.imitated:
        lines = reports.get(server.name, [])
        if not addresses.main(server):
            lines.append(
                "facts show the machine's own address, as the server's is missing or shared"
            )
        if proxies := ", ".join(opened[server.name].proxies):
            lines.append(f"requests through the proxy {proxies} can reach the real servers")
        for line in lines:
            machines[clean(line)].append(server.name)
    return [f"{grouping.names(names)}: {line}" for line, names in machines.items()]


def _reported(report: Mapping[str, Any]) -> Iterator[str]:
    if needed := ", ".join(report["needed"]):
        yield f"{needed} leads to the real server, because downloads need it"
    if missing := ", ".join(report["missing"]):
        yield f"the machine cannot take the address {missing}"
    entrance = report.get("entrance")
    if added := ", ".join(name for name in report.get("interfaces", ()) if name != entrance):
        yield f"firewall rules for {added} match nothing, because packets use another interface"
    if entrance:
        yield f"the firewall allows SSH on {entrance}, which gets no packets from other machines"
    if office := report.get("office"):
        yield f"the firewall allows SSH only from {office}, so the rehearsal has come from there"
    if report["refusal"]:
        yield f"containers lack the servers' names and addresses ({report['refusal']})"
    if report["shows_own_addresses"]:
        yield "firewalls see Swarm and Consul with the machines' own addresses"


def notes(cluster: Cluster, rehearsal: Rehearsal) -> list[str]:
    """Return what `plan` says about names, addresses and closed networks. No machine may exist."""
    lines = list(_takeovers(rehearsal))
    links = {name for names in interfaces(cluster, rehearsal).values() for name in names}
    if links:
        lines.append(
            f"the machines get the project's interfaces: {', '.join(sorted(links))}; "
            f"{network_interfaces.VARIABLE} names others"
        )
    opened = exceptions.read(cluster, rehearsal).values()
    real = set().union(*(_allowed_servers(rehearsal, entries) for entries in opened))
    if closed := [text for text in addresses.without_machine(rehearsal) if text not in real]:
        lines.append(f"closed, because no single machine stands for it: {grouping.names(closed)}")
    allowed = dict.fromkeys(text for e in opened for text in (*e.networks, *e.names))
    more = f" and {grouping.names(allowed)}" if allowed else f"; {ALLOWED} opens others"
    lines.append(f"private networks are closed, except for name servers, proxies, mirrors{more}")
    return lines


def _takeovers(rehearsal: Rehearsal) -> Iterator[str]:
    """Yield the names and addresses of each machine. Many similar machines share a line."""

    def variables(server: Server) -> tuple[str, ...]:
        return tuple(grouping.pattern(v, server.name) for v in addresses.added(server).values())

    for server, others in grouping.grouped(rehearsal.imitated, lambda s: s.name, variables):
        own = [f"{text} ({variable})" for text, variable in addresses.added(server).items()]
        line = f"{server.name} answers to {', '.join([*server.names, *own])}"
        if server.names or own:
            yield f"{line}; likewise {grouping.names(others)}" if others else line


def reason(rehearsal: Rehearsal, failure: str) -> str | None:
    """Return a hint if a task has failed because of the rehearsal's network."""
    words = _hosts_in(failure)
    has_no_route = bool(_NO_ROUTE.search(failure))
    has_no_connection = has_no_route or bool(_NO_CONNECTION.search(failure))
    closed = addresses.without_machine(rehearsal)
    servers = [word for word in words if word in closed]
    if servers and (has_no_connection or _UNKNOWN_NAME.search(failure)):
        return _closed_server(servers[0], closed[servers[0]])
    on_machines = {text for s in rehearsal.imitated for text in (*s.names, *s.addresses)}
    foreign = [word for word in words if parse_ip(word) and word not in on_machines]
    if _NOT_OWN.search(failure) and not any(map(_is_local, foreign)):
        return (
            f"the machine lacks {foreign[0] if foreign else 'an address'}; if its server has it, "
            f"list all of the server's addresses in {ADDRESSES}"
        )
    if _NO_INTERFACE.search(failure):
        return f"if the server has such an interface, list it in {network_interfaces.VARIABLE}"
    if _SEVERAL_ADDRESSES.search(failure):
        return "a machine has its own address besides its server's; name the address to advertise"
    fix = f"add it to {ADDRESSES} of its host, or to {ALLOWED} if a rehearsal may use it"
    private = [text for text in foreign if _is_closed(text)]
    if private and has_no_connection:
        return f"{private[0]} is in a private network, which is closed to the machines; {fix}"
    if has_no_route and not foreign and on_machines.isdisjoint(words):
        return f"private networks are closed to the machines; if the task needs an address, {fix}"
    return None


def _closed_server(text: str, server: Server) -> str:
    is_own = text in server.names or text in server.addresses
    why = f"{server.name} has no machine" if is_own else "several servers share it"
    return (
        f"{text} is closed to the machines, because {why}; "
        f"add it to {ALLOWED} if a rehearsal may use the real server"
    )


def _hosts_in(text: str) -> list[str]:
    """Return the words of a message that can be names or addresses, without ports."""
    hosts: list[str] = []
    for word in re.findall(r"[\w.:-]*\w", text.lower()):
        ipv6 = parse_ip(word) if word.count(":") > 1 else None
        hosts += [str(ipv6)] if ipv6 else word.split(":")
    return hosts


def _is_closed(address: str) -> bool:
    return any(ip_address(address) in ip_network(network) for network in CLOSED_RANGES)


def _is_local(address: str) -> bool:
    return ip_address(address).is_loopback
