"""Read an inventory of the user, and render its variables before any facts are known."""

import threading
from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager
from pathlib import Path
from typing import Any
from weakref import WeakKeyDictionary

from provision.cluster.inventories import passwords, vaults
from provision.cluster.model.declaration import Declaration
from provision.errors import Location, ProvisionError, UsageError
from provision.inventory import Host, Inventory, load_inventory
from provision.inventory.vault import Vault
from provision.located import location_of
from provision.machines.store import ClusterStore
from provision.paths import is_missing
lazy from provision.agent.guard.password_store import PasswordStore
lazy from provision.runner.variables.magic import HostVars, inventory_paths
lazy from provision.templating import Scope, Templar

_loaded: WeakKeyDictionary[ClusterStore, dict[str, Inventory]] = WeakKeyDictionary()
_loading = threading.Lock()


class LostInventory(UsageError):
    """An inventory of the cluster is not where it was."""


def read(path: str, store: ClusterStore | None = None) -> Inventory:
    """Read an inventory with the vault of the command or of a cluster. Raises InventoryError."""
    given = passwords.current()
    vault = vaults.of_cluster(store, path) if store else given.for_vault(path)

    def load() -> Inventory:
        return load_inventory([path], vault=vault, **given.inventory_settings(path))

    with without_excerpts():
        return given.loaded(path, load)


def of_cluster(store: ClusterStore, path: str) -> Inventory:
    """Return an inventory of a cluster. It is read once, because it may be a slow script.

    Raises:
        LostInventory: it does not exist.
        InventoryError: it is not valid, or cannot be decrypted.
    """
    with _loading:
        inventories = _loaded.setdefault(store, {})
        if path not in inventories:
            if is_missing(path):
                raise LostInventory(
                    f"the inventory {path} of cluster '{store.name}' does not exist",
                    hint="put it back, or run `provision up INVENTORY` with its new path; to drop "
                    "its settings, run `provision up NAME=DESTINATION...` with all servers",
                )
            inventories[path] = read(path, store)
        return inventories[path]


def require_rehearsed(store: ClusterStore, declaration: Declaration) -> None:
    """Raise LostInventory unless the inventory of a rehearsal exists."""
    path = declaration.rehearsed_inventory
    if not path or is_missing(path):
        problem = f"{path} does not exist" if path else "is not known in this workspace"
        raise LostInventory(
            f"cluster '{store.name}' is a rehearsal, but its inventory {problem}",
            hint="run `provision up INVENTORY --rehearse` with its present path",
        )


@contextmanager
def without_excerpts() -> Iterator[None]:
    """Keep errors from quoting lines of an inventory, which may contain passwords."""
    try:
        yield
    except ProvisionError as error:
        error.at = error.at and Location(str(error.at))
        raise


def place_of(inventory: Inventory, host: Host, variable: str) -> Location | None:
    """Return where the value that a host has for a variable is written."""
    for label, variables in reversed(inventory.layers(host)):
        for name, value in variables.items():
            if name == variable:
                return location_of(name) or location_of(value) or Location(label)
    return None


def scope_of(
    inventory: Inventory,
    host: Host,
    extra: Mapping[str, Any],
    vault: Vault | None,
    facts: Callable[[str], Mapping[str, Any]] = lambda name: {},
    password_store: PasswordStore | None = None,
) -> Scope:
    """Return the variables of a host, each rendered on first use.

    Parameters:
        extra: variables with the highest precedence.
        facts: returns what else is known about a host, such as its address.
        password_store: replaces the stored passwords of real hosts.
    """
    templar = Templar(vault=vault, password_store=password_store)

    def scope(host: Host) -> Scope:
        magic = {
            "inventory_hostname": str(host.name),
            "inventory_hostname_short": host.name.partition(".")[0],
            "group_names": inventory.group_names(host),
            "groups": inventory.groups_map(),
            "hostvars": hostvars,
            **inventory_paths(host),
        }
        variables = {**inventory.variables(host), **facts(host.name), **extra, **magic}
        return templar.scope(variables, search=[Path()])

    hostvars = HostVars(
        lambda: inventory.hosts, lambda name: scope(inventory.hosts.get(name) or Host(name))
    )
    return scope(host)
