"""Find the real servers of a project, which `provision test` must not reach."""

from collections.abc import Collection, Sequence
from dataclasses import replace
from pathlib import Path

from provision.cluster.cluster import stored_declaration
from provision.cluster.inventories import description, passwords, source
from provision.cluster.servers.arguments import is_inventory
from provision.errors import ProvisionError, UsageError
from provision.inventory import load_inventory
from provision.inventory.rehearsal import Server
from provision.invocation.invocation import Invocation
from provision.machines.destination import Destination
from provision.machines.store import ClusterStore

_ABSENCE = "`provision test` uses only its own nodes"


def refuse_cluster_of_servers(common: Invocation, on: str) -> None:
    """Raise UsageError if --on names a cluster that has or would get existing servers."""
    store = ClusterStore(common.workspace, on)
    state = store.read()
    machines = stored_declaration(store, state).machines if state else []
    has_servers = any(machine.is_server for machine in machines)
    declares_servers = on == common.default and bool(common.file.servers)
    if has_servers or declares_servers:
        raise UsageError(
            f"cluster '{on}' has existing servers, which a test would change",
            hint="omit --on to test on new machines, or use `provision play` for the servers",
        )


def find(common: Invocation, taken_names: Collection[str] = ()) -> tuple[Server, ...] | None:
    """Return the servers that provision.yaml and ansible.cfg name, or None if there are none.

    An inventory that cannot be read gets a warning, and counts as having servers.

    Parameters:
        taken_names: the names of a scenario's platforms.
    """
    configured = [str(path) for path in common.ansible.get("inventory", ())]
    inventories = [text for text in (*common.file.servers, *configured) if Path(text).exists()]
    destinations = [text for text in common.file.servers if not is_inventory(text)]
    servers: list[Server] = []
    is_complete = True
    for path in dict.fromkeys(str(Path(text).absolute()) for text in inventories):
        try:
            servers += _of_inventory(path)
        except ProvisionError as error:
            is_complete = False
            common.warn(
                f"the test closes only private networks to its nodes, because it cannot read the "
                f"servers in {path}: {error.message}"
            )
    servers += _of_destinations(destinations)
    if is_complete and not servers:
        return None
    if taken_names:
        servers = _without_names(servers, taken_names)
    return tuple(replace(server, absence=_ABSENCE) for server in servers)


def _without_names(servers: Sequence[Server], names: Collection[str]) -> list[Server]:
    """Return servers without the names that a scenario's platforms take. Their addresses stay."""
    taken = {name.lower() for name in names}
    remaining = []
    for server in servers:
        other_names = tuple(name for name in server.names if name not in taken)
        addresses = (server.address, *server.addresses, *other_names)
        address = next((text for text in addresses if text not in taken), None)
        if address is None:
            continue
        name = address if server.name.lower() in taken else server.name
        hosts = tuple(host for host in server.hosts if host.lower() not in taken)
        remaining.append(
            replace(server, name=name, hosts=hosts or (name,), address=address, names=other_names)
        )
    return remaining


def _of_inventory(path: str) -> list[Server]:
    given = passwords.current()
    inventory = source.read(path)
    inventory = inventory.beside(inventory)
    inventory.load_adjacent(Path.cwd())
    defaults = given.connection_defaults(path)
    with source.without_excerpts():
        return description.describe(inventory, "", {}, defaults, description.configured_login)


def _of_destinations(texts: list[str]) -> list[Server]:
    """Return the servers that provision.yaml writes as ``[NAME=]user@host:port``."""
    inventory = load_inventory([])
    for text in texts:
        try:
            server = Destination.parse(text.rpartition("=")[2])
        except UsageError:  # `up` refuses it, so it leads to no server.
            continue
        port = {"ansible_port": server.port} if server.port else {}
        inventory.add_host(str(server), vars={"ansible_host": server.host, **port})
    return description.describe(inventory, login_of=description.configured_login)
