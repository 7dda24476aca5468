"""Choose the vault for a cluster's inventory. Only a rehearsal can get substitutes."""

from collections.abc import Callable

from provision.cluster.inventories import passwords
from provision.errors import DataError
lazy from provision.inventory import substitutes
lazy from provision.inventory.vault import Vault
lazy from provision.machines.store import ClusterStore


def of_cluster(store: ClusterStore, inventory: str) -> Vault | None:
    """Return the vault for an inventory of a cluster, or for the cluster's own if it is ""."""
    if rehearsed := rehearsed_inventory(store):
        return for_rehearsal(rehearsed)
    return passwords.current().for_vault(inventory)


def rehearsed_inventory(store: ClusterStore) -> str | None:
    """Return the path of the inventory that a cluster rehearses, or None if it is no rehearsal."""
    try:  # A store remembers that it was read before it was locked.
        state = ClusterStore(store.root, store.name).read()
    except DataError:
        return None
    if state is None or not state.declaration.get("is_rehearsal"):
        return None
    machines = (*state.declaration.get("nodes", ()), *state.declaration.get("plain_machines", ()))
    return next((machine["inventory"] for machine in machines if machine.get("inventory")), None)


def for_rehearsal(inventory: str, read: Callable[[], Vault | None] | None = None) -> Vault:
    """Return the project's substitutes if it has any. They keep its secrets off the machines.

    Parameters:
        read: returns the real vault. The default is that of the running command.
    """
    given = passwords.current()
    if isinstance(given.vault, substitutes.Substitutes | substitutes.WithoutSubstitutes):
        return given.vault
    real = given.for_vault(inventory)
    read_real = read or (lambda: real)
    return substitutes.find(inventory) or substitutes.WithoutSubstitutes(read_real)
