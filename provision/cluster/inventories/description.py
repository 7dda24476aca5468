"""Describe the servers of an inventory, so that machines can take their places.

Nothing here contacts a server. ``ssh -G`` only reads the user's configuration.
"""

import getpass
import re
from collections import Counter, defaultdict
from collections.abc import Callable, Collection, Mapping, Sequence
from dataclasses import dataclass, replace
from pathlib import Path
from types import SimpleNamespace
from typing import Any
from weakref import WeakKeyDictionary

from provision.cluster.inventories import names, passwords, server_addresses, source
from provision.cluster.inventories.server_addresses import Claim, Evidence, as_address
from provision.cluster.model.declaration import Declaration
from provision.errors import ProvisionError, TemplateError
from provision.inventory import Host, Inventory
from provision.inventory.rehearsal import Rehearsal, Server
from provision.machines.store import ClusterStore
from provision.runner.connections import resolver
from provision.runner.options import RunOptions
from provision.threads import ThreadPool
from provision.transport import openssh, ssh_config_blocks
from provision.transport.target import SSH_ALIASES, Target
lazy from provision.templating.undefined import Undecryptable

_HOST_NAME = re.compile(r"[A-Za-z0-9][A-Za-z0-9._-]{0,99}")
_RESERVED = ("all", "ungrouped", *resolver.LOCAL_NAMES, *names.ROLE_GROUPS)
_OTHER_SYSTEMS = {
    "ansible_network_os": "it is a network device",
    "ansible_shell_type": "it runs Windows",
}
_POSIX_SHELLS = ("sh", "csh", "fish")
_FEW_HOSTS, _LONGEST_LIMIT = 32, 60

_described: WeakKeyDictionary[Inventory, dict[str, list[Server]]] = WeakKeyDictionary()


@dataclass(frozen=True, slots=True)
class Login:
    """Where and as whom a playbook would log in to a host.

    Parameters:
        proxy: the jump hosts or the command through which ssh connects.
    """

    address: str
    port: int
    user: str
    proxy: str = ""


@dataclass(frozen=True, slots=True)
class _Place:
    """What the hosts of one server have in common."""

    address: str
    port: int
    proxy: str
    absence: str


def configured_login(target: Target) -> Login:
    """Return the login that results from a target and the user's SSH configuration."""
    try:
        # A project's own ssh may be a wrapper that starts a tunnel.
        settings = openssh.settings(replace(target, ssh_executable="ssh"))
    except ProvisionError:  # The configuration that the inventory names may be missing in CI.
        return written_login(target)
    proxy = settings.given("proxyjump") or settings.given("proxycommand") or ""
    return Login(settings["hostname"], int(settings["port"]), settings["user"], proxy)


def written_login(target: Target) -> Login:
    """Return the login of a target as if there were no SSH configuration."""
    user = target.user or getpass.getuser()
    return Login(target.address.lower(), target.port or 22, user, ",".join(target.jump_hosts))


def of_cluster(store: ClusterStore, declaration: Declaration) -> Rehearsal:
    """Return the rehearsal of a cluster, from its inventory as it is now.

    Raises:
        ProvisionError: the inventory is lost, is not valid, or cannot be decrypted.
    """
    source.require_rehearsed(store, declaration)
    path = declaration.rehearsed_inventory
    servers = read(store, path, declaration.playbook_folder, declaration.limit)
    machines = {machine.name for machine in declaration.machines}
    absence = "it is new in the inventory, and `provision up` has yet to create its machine"

    def with_absence(server: Server) -> Server:
        is_new = not server.absence and server.name not in machines
        return replace(server, absence=absence) if is_new else server

    return Rehearsal(store.directory, tuple(map(with_absence, servers)))


def read(store: ClusterStore, path: str, playbook_folder: str, limit: str) -> list[Server]:
    """Return the servers of an inventory, with the settings and passwords of the command."""
    given, inventory = passwords.current(), beside_playbook(store, path, playbook_folder)
    extra = {"playbook_dir": playbook_folder, **given.variables}
    known, key = _described.setdefault(source.of_cluster(store, path), {}), repr(extra)
    with source.without_excerpts():
        if key not in known:
            defaults = given.connection_defaults(path)
            known[key] = describe(inventory, "", extra, defaults, configured_login)
        return _limited(known[key], inventory, limit)


def _limited(servers: Sequence[Server], inventory: Inventory, limit: str) -> list[Server]:
    if not limit:
        return list(servers)
    selected = inventory.limit(limit, strict=False)
    absence = f"the limit {f"'{limit}' " * (len(limit) <= _LONGEST_LIMIT)}leaves it out"
    return [
        replace(server, absence=absence)
        if not server.absence and selected.isdisjoint(server.hosts)
        else server
        for server in servers
    ]


def beside_playbook(store: ClusterStore, path: str, playbook_folder: str) -> Inventory:
    """Return an inventory with the group_vars and host_vars in the folder of the playbooks."""
    shared = source.of_cluster(store, path)
    inventory = shared.beside(shared)
    if playbook_folder:
        inventory.load_adjacent(Path(playbook_folder))
    return inventory


def describe(
    inventory: Inventory,
    limit: str = "",
    extra: Mapping[str, Any] = {},
    defaults: RunOptions | None = None,
    login_of: Callable[[Target], Login] = written_login,
) -> list[Server]:
    """Return the servers of an inventory in its order. The controller is none of them.

    Parameters:
        limit: a pattern of the hosts that get machines; empty for all.
        extra: the variables of ``-e``.
        defaults: the settings of connections in ansible.cfg.

    Raises:
        ProvisionError: a connection variable is not valid, or cannot be decrypted.
    """
    targets: dict[str, Target] = {}
    absences: dict[str, str] = {}
    claims: list[Claim] = []
    finder = server_addresses.Finder(inventory)
    for key, host in inventory.hosts.items():
        name = str(key)
        scope = source.scope_of(inventory, host, extra, inventory.vault)
        variables = _connection_variables(host, scope)
        kind = _kind_of_connection(variables, defaults)
        target = _target(name, variables, defaults or RunOptions())
        if _is_controller(name, kind, target):
            continue
        targets[name] = target
        absences[name] = _why_not_imitable(kind, variables)
        claims += finder.claims(host, scope)
    logins = _logins(targets, login_of)
    groups = inventory.groups_map()
    nodes = {name for group in names.ROLE_GROUPS for name in groups.get(group, ())}

    servers = []
    for hosts in _hosts_by_server(logins, absences):
        login = logins[hosts[0]]
        server = Server(
            name=_machine_name(hosts, nodes),
            hosts=tuple(hosts),
            address=login.address,
            port=login.port,
            users={host: logins[host].user for host in hosts},
            names=_names(hosts, [*(targets[host].address for host in hosts), login.address]),
            absence=absences[hosts[0]],
        )
        servers.append(server)
        for text in (login.address, *hosts):
            if address := as_address(text):
                claims.append(Claim(hosts[0], address, "ansible_host", Evidence.CONNECTION))
    return _limited(_with_own_names_and_addresses(servers, claims), inventory, limit)


def _logins(targets: Mapping[str, Target], login_of: Callable[[Target], Login]) -> dict[str, Login]:
    """Return the login of each host, in the same order."""
    logins: dict[str, Login] = {}
    with ThreadPool(8) as pool:
        groups = ssh_config_blocks.alike(targets.values()) if len(targets) > _FEW_HOSTS else []
        firsts = [group[0] for group in groups]
        for group, login in zip(groups, pool.map(login_of, firsts), strict=True):
            logins[group[0].name] = login
            if login.address == group[0].address.lower():  # No `HostName` applies.
                logins |= {t.name: replace(login, address=t.address.lower()) for t in group}
        others = [name for name in targets if name not in logins]
        logins |= zip(others, pool.map(login_of, map(targets.__getitem__, others)), strict=True)
    return {name: logins[name] for name in targets}


def _is_controller(name: str, kind: str, target: Target) -> bool:
    """Return whether a host is localhost, reached without SSH or through this machine's sshd."""
    if name not in resolver.LOCAL_NAMES:
        return False
    is_own_sshd = target.address in resolver.LOCAL_NAMES and target.port in (None, 22)
    return kind == "local" or is_own_sshd


def _connection_variables(host: Host, scope: Mapping[str, Any]) -> dict[str, Any]:
    """Return the variables that say how to connect, unless they need a play or its facts."""
    variables = {}
    wanted = resolver.NAMES - resolver.PASSWORDS - resolver.ONLY_FOR_PLAYS
    for name in sorted((wanted | _OTHER_SYSTEMS.keys()).intersection(scope)):
        try:
            variables[name] = scope[name]
        except Undecryptable as error:
            error.host = str(host.name)
            raise
        except TemplateError:
            continue
    return variables


def _kind_of_connection(variables: Mapping[str, Any], defaults: RunOptions | None) -> str:
    configured = defaults.connection if defaults else None
    name = variables.get("ansible_connection") or configured or "ssh"
    kind = str(name).rpartition(".")[2]
    return "ssh" if kind in SSH_ALIASES else kind


def _target(name: str, variables: Mapping[str, Any], defaults: RunOptions) -> Target:
    keywords: Any = SimpleNamespace(**dict.fromkeys(resolver.KEYWORDS))
    as_ssh = {**variables, "ansible_connection": "ssh", "ansible_become": False}
    target = resolver.resolve(name, as_ssh, keywords, defaults).target
    # Public repositories have placeholders such as <YOUR_IP>, which name no common server.
    is_address = re.fullmatch(r"\w[\w.:%-]*|::1", target.address)
    is_dummy = re.fullmatch(r"(?i)0\.0\.0\.0|[x.]+", target.address)
    is_placeholder = not is_address or is_dummy
    return replace(target, address=name) if is_placeholder else target


def _why_not_imitable(kind: str, variables: Mapping[str, Any]) -> str:
    if kind == "local":
        return "its tasks would change this machine (ansible_connection=local)"
    if kind != "ssh":
        return f"it is reached by {kind}, and not by SSH"
    for name, reason in _OTHER_SYSTEMS.items():
        if variables.get(name) and variables[name] not in _POSIX_SHELLS:
            return reason
    return ""


def _hosts_by_server(logins: Mapping[str, Login], absences: Mapping[str, str]) -> list[list[str]]:
    """Group the hosts that ssh would find at the same place."""
    hosts: dict[_Place, list[str]] = {}
    for name, login in logins.items():
        place = _Place(login.address, login.port, login.proxy, absences[name])
        hosts.setdefault(place, []).append(name)
    return list(hosts.values())


def _machine_name(hosts: Sequence[str], nodes: Collection[str]) -> str:
    """Return the first of a server's names. A node keeps the name that its role's group lists."""
    for host in hosts:
        if host in nodes:
            return host
    name = hosts[0]
    is_usable = _HOST_NAME.fullmatch(name) and name not in _RESERVED and not name.isdigit()
    if is_usable:
        return name
    label = re.sub(r"[^A-Za-z0-9]+", "-", name).strip("-")
    return f"host-{label}"[:100]


def _names(hosts: Collection[str], addresses: Collection[str]) -> tuple[str, ...]:
    def is_host_name(text: str) -> bool:
        is_number = bool(re.fullmatch(r"[\d.]+", text))
        return bool(_HOST_NAME.fullmatch(text)) and not is_number and text != "localhost"

    candidates = [text.lower() for text in (*hosts, *addresses)]
    return tuple(dict.fromkeys(filter(is_host_name, candidates)))


def _with_own_names_and_addresses(servers: Sequence[Server], claims: list[Claim]) -> list[Server]:
    """Give each server the names and addresses that no other one has."""
    server_of_host = {host: server.name for server in servers for host in server.hosts}
    addresses = server_addresses.owners(claims, server_of_host)
    uses = Counter(name for server in servers for name in server.names)

    def own_names(server: Server) -> tuple[str, ...]:
        hosts = {host.lower() for host in server.hosts}
        return tuple(name for name in server.names if uses[name] == 1 or name in hosts)

    owned = {address for of_server in addresses.values() for address in of_server}

    claimed: dict[str | None, set[str]] = defaultdict(set)
    for claim in claims:
        claimed[server_of_host.get(claim.host)].add(claim.address)

    def shared(server: Server) -> tuple[str, ...]:
        return tuple(sorted({*server.names, *claimed[server.name]} - {*own_names(server)} - owned))

    return [
        replace(
            server,
            names=own_names(server),
            addresses=addresses.get(server.name, {}),
            shared=shared(server),
        )
        for server in servers
    ]
