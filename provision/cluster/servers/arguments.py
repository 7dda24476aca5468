"""Read the existing servers that users pass to `provision up`."""

import dataclasses
import re
import socket
import subprocess
import tempfile
from collections.abc import Collection, Mapping, Sequence
from contextlib import closing
from dataclasses import dataclass
from pathlib import Path

from provision.cluster.cluster import Cluster, NoSuchCluster, target
from provision.cluster.inventories import passwords
from provision.cluster.inventories.names import LOGIN_PASSWORDS
from provision.cluster.model.declaration import (
    FIRST_NAMED_INDEX,
    DeclaredNode,
    refuse_too_many_nodes,
)
from provision.cluster.servers import from_inventory, requirements
from provision.cluster.servers.new_servers import password_refusal
from provision.errors import MachineError, UsageError, did_you_mean
from provision.machines import host_keys
from provision.machines.destination import Destination
from provision.machines.driver import SERVER_DRIVER, Endpoint
from provision.machines.installing import how_to_install
from provision.machines.server_options import route
from provision.machines.ssh_files import known_hosts_text
from provision.machines.ssh_login import TIMEOUT, UserSsh, is_installed
from provision.machines.store import ClusterStore
from provision.threads import ThreadPool
lazy from provision.transport.raw import run_raw
lazy from provision.transport.ssh import SshConnection

_NAMED = re.compile(r"(\w[\w.-]*)=(.+)")
_WORD = re.compile(r"[A-Za-z_][\w-]*")
_INVENTORY_SUFFIXES = (".ini", ".yml", ".yaml", ".json", ".toml", ".cfg", ".conf", ".txt")


@dataclass(frozen=True, slots=True)
class _Server:
    """A server that an argument stands for.

    Parameters:
        key: its host key, if its name is its host name.
    """

    node: DeclaredNode
    argument: str
    key: str = ""


def read_servers(
    texts: Sequence[str], store: ClusterStore | None = None
) -> tuple[DeclaredNode, ...]:
    """Return existing servers as machines of a cluster.

    Parameters:
        texts: each one is a destination for OpenSSH, ``[ssh://][user@]host[:port]``, or the path
            of an inventory. A server given as a destination is named after its host name, unless
            it is written as ``NAME=destination``. A host from an inventory keeps its name.
        store: the cluster that gets the servers. A key that is not in the user's ``known_hosts``
            is refused if the cluster has pinned another one.

    Raises:
        UsageError: an argument is neither a destination nor an inventory, or two servers have the
            same name.
        MachineError: OpenSSH cannot log in to a server, or refuses its host key.
        InventoryError: the inventory is not valid.
    """
    parsed = [_parse(text) for text in texts]  # Refuse bad input before the first connection.
    refuse_too_many_nodes(sum(len(entry) if isinstance(entry, list) else 1 for entry in parsed))

    pinned = _pinned(store) if store and any(isinstance(p, Destination) for p in parsed) else None

    allows_unknown_keys = passwords.current().for_unknown_keys

    def read(text: str, entry: list[_Server] | Destination) -> list[_Server]:
        if isinstance(entry, Destination):
            return [_visit(text, entry, pinned, allows_unknown_keys=allows_unknown_keys)]
        return entry

    # sshd drops some connections if more than ten are logging in, and they may share a bastion.
    with ThreadPool(max_workers=8) as pool:
        servers = [server for group in pool.map(read, texts, parsed) for server in group]
    _refuse_duplicates(servers)
    return tuple(
        dataclasses.replace(server.node, index=index)
        for index, server in enumerate(servers, FIRST_NAMED_INDEX)
    )


def refuse_lost_inventories(texts: Sequence[str], known_inventories: Collection[str]) -> None:
    """Refuse a word among the servers of provision.yaml that is a missing inventory, not a host.

    Parameters:
        known_inventories: the paths that the cluster or ansible.cfg has as inventories.

    Raises:
        UsageError: a word is one of these paths, which does not exist.
        MachineError: a word is no file, and no name that ssh could connect to.
    """
    known_paths = {Path(path).resolve() for path in known_inventories}
    for text in texts:
        if not _WORD.fullmatch(text) or Path(text).exists():
            continue
        hint = did_you_mean(text, [path.name for path in Path().glob("[!.]*")])
        if Path(text).resolve() in known_paths:
            raise UsageError(
                f"the inventory '{text}' that provision.yaml names does not exist",
                hint=hint or "restore it, or correct `servers` in provision.yaml",
            )
        if not _is_host(text):
            raise MachineError(
                f"provision.yaml names '{text}', but there is no such inventory in {Path.cwd()}, "
                "and no host has this name",
                hint=hint or "restore the inventory, or write a server as user@address",
            )


def _is_host(name: str) -> bool:
    """Return whether ssh's configuration or the resolver knows a name."""
    endpoint = UserSsh(name, Destination.parse(name)).endpoint()
    if endpoint.proxy or endpoint.address != name.lower():
        return True
    try:
        socket.getaddrinfo(name, None)
    except socket.gaierror:
        return False
    return True


def destination(server: DeclaredNode) -> str | None:
    """Return the destination that ``read_servers`` turns into this server, or None."""
    options = server.options
    known = {"address", "user", "port", "host-key", "local-address"}
    if not server.is_server or options.keys() - known:
        return None
    is_as_written = "local-address" in options
    try:
        host, user, port = Destination.parse(options["address"])
        port = int(options.get("port") or 0) or port
        user = options.get("user") or user
        # Only this form falls back to root, and keeps a name that is not the host name.
        if (not is_as_written and not user) or server.host_name not in ("", server.name):
            return f"{server.name}={Destination(host, user, port)}"
        return str(Destination(host, user, None if port == 22 and not is_as_written else port))
    except UsageError, ValueError:
        return None


def _parse(text: str) -> list[_Server] | Destination:
    """Return the servers of an argument, or a destination whose name is not known yet."""
    if text and Path(text).exists():
        return [_Server(node, text) for node in from_inventory.servers(text)]
    if _is_path(text):
        files = [str(path) for path in Path(text).parent.glob("*")]
        raise UsageError(
            f"'{text}' is neither a server nor an existing inventory: there is no such file",
            hint=did_you_mean(text, files)
            or (
                "correct the path" + ("" if "/" in text else f", or write a server as ssh://{text}")
            ),
        )
    named = _NAMED.fullmatch(text)
    try:
        server = Destination.parse(named[2] if named else text)
    except UsageError as error:
        raise UsageError(
            f"'{text}' is neither a server nor an existing inventory: {error.message}",
            hint="write servers as user@address or user@[IPv6 address]:port, separated by spaces",
        ) from None
    return [_Server(_node(named[1], _options(server)), text)] if named else server


def is_inventory(text: str) -> bool:
    """Return whether an argument is meant as an inventory, which may not exist."""
    return _is_path(text) or Path(text).exists()


def _is_path(text: str) -> bool:
    if "@" in text or "=" in text or text.startswith("ssh://"):
        return False
    return "/" in text or text.endswith(_INVENTORY_SUFFIXES)


def _node(name: str, options: dict[str, str]) -> DeclaredNode:
    return DeclaredNode(name, 0, SERVER_DRIVER, options=options)


def _options(server: Destination) -> dict[str, str]:
    options = {"address": server.host, "user": server.user, "port": server.port}
    return {name: str(value) for name, value in options.items() if value}


def _pinned(store: ClusterStore) -> Mapping[str, Endpoint]:
    try:
        return Cluster.open(store.root, store.name).endpoints
    except NoSuchCluster:
        return {}


def _visit(
    text: str,
    server: Destination,
    pinned: Mapping[str, Endpoint] | None,
    *,
    allows_unknown_keys: bool,
) -> _Server:
    """Log in to a server with the user's ssh, and name it after its host name."""
    ssh = UserSsh(server.host, server)
    if not is_installed():
        raise UsageError("the program ssh is missing", hint=how_to_install("ssh"))
    endpoint = ssh.endpoint()
    keys = [
        key
        for stored in (pinned or {}).values()
        if route(stored) == route(endpoint) or stored.destination == endpoint.destination
        for key in stored.host_keys
    ]
    contacts: list[host_keys.Contact] = []

    def run(command: str) -> subprocess.CompletedProcess[str]:
        contacts.append(host_keys.first_contact(ssh, command, pinned=keys))
        attempt = contacts[-1].attempt
        assert attempt is not None
        if attempt.is_logged_in:
            return attempt.process
        password = _login_password()
        if not password:
            raise ssh.no_login(attempt)
        is_trusted = contacts[-1].is_known or contacts[-1].key in keys or allows_unknown_keys
        if not is_trusted:
            raise password_refusal(ssh, contacts[-1].key)
        return _run_with_password(ssh, contacts[-1].key, password, command)

    host, user = str(server._replace(user=None)), endpoint.user
    name = requirements.describe(run, host, user, has_password=passwords.has_become_password())
    contact = contacts[-1]
    assert contact.attempt is not None
    options = _options(server) | {"local-address": contact.attempt.local_address}
    if not contact.is_known and pinned is not None:
        # The address may be new, and the host name that of a node.
        keys = list(pinned[name].host_keys) if name in pinned else []
        if keys and contact.key not in keys:
            contact = host_keys.first_contact(ssh, pinned=keys)  # Its key may be of another type.
    if contact.is_known:  # This option replaces a pinned key.
        options["host-key"] = contact.key
    return _Server(_node(name, options), text, contact.key)


def _login_password() -> str | None:
    given = passwords.current()
    values = (given.variables.get(name) for name in sorted(LOGIN_PASSWORDS))
    return next((str(value) for value in values if value), None) or given.for_login("")


def _run_with_password(
    ssh: UserSsh, key: str, password: str, command: str
) -> subprocess.CompletedProcess[str]:
    """Run a command with Paramiko, because ssh takes passwords only from a terminal."""
    endpoint = dataclasses.replace(ssh.endpoint(), host_keys=(key,))
    with tempfile.TemporaryDirectory(prefix="provision-") as folder:
        pinned = Path(folder, "known_hosts")
        pinned.write_text(known_hosts_text({ssh.name: endpoint}))
        login = dataclasses.replace(target(ssh.name, endpoint, pinned), password=password)
        with closing(SshConnection(login)) as connection:
            code, output, errors = run_raw(connection, login, command, None, TIMEOUT)
    return subprocess.CompletedProcess(command, code, output, errors)


def _refuse_duplicates(servers: Sequence[_Server]) -> None:
    by_name: dict[str, _Server] = {}
    host_names = set()
    for server in servers:
        first = by_name.setdefault(server.node.name, server)
        if first is server:
            continue
        if not (first.key and server.key):
            raise UsageError(
                f"{first.argument} and {server.argument} both have the name {server.node.name}",
                hint="leave one of them out, or give it another name",
            )
        addresses = {entry.node.options["local-address"] for entry in (first, server)}
        if first.key == server.key and (len(addresses) == 1 or _is_same_boot(first, server)):
            raise UsageError(
                f"{first.argument} and {server.argument} are the same server, {server.node.name}",
                hint="leave one of them out",
            )
        host_names.add(server.node.name)
    if host_names:
        raise requirements.duplicate_error(host_names)


def _is_same_boot(*servers: _Server) -> bool:
    """Distinguish one server with two addresses from clones that share a host key."""
    answers = set()
    for server in servers:
        ssh = UserSsh(server.node.name, Destination.parse(server.argument))
        command = "grep -H . /proc/sys/kernel/random/boot_id /proc/net/fib_trie"
        output = host_keys.pinned_attempt(ssh, [server.key], command).process.stdout
        answers.add(tuple(line for line in output.splitlines() if line.startswith("/proc/")))
    return len(answers) == 1 and answers != {()}
