"""Turn the groups of an inventory into the roles of nodes."""

from collections.abc import Collection

from provision.cluster.inventories import source
from provision.cluster.inventories.names import (
    CONSUL_CLIENTS,
    CONSUL_SERVERS,
    MANAGERS,
    ROLE_GROUPS,
    WORKERS,
)
from provision.cluster.model.declaration import Declaration, DeclaredNode
from provision.cluster.model.request import default_managers
from provision.errors import Location, UsageError
from provision.inventory import Host, Inventory
from provision.machines.store import ClusterStore


def members(inventory: Inventory) -> list[Host]:
    """Return the hosts in the groups of roles, or all hosts if these groups are empty."""
    groups = inventory.groups_map()
    listed = {name for group in ROLE_GROUPS for name in groups.get(group, ())}
    if not listed:
        return list(inventory.hosts.values())
    return [host for host in inventory.hosts.values() if host.name in listed]


def consul_servers(inventory: Inventory) -> list[Host]:
    """Return the hosts that playbooks/vars/nodes.yml makes Consul servers by default."""
    groups = inventory.groups_map()
    if groups.get(CONSUL_SERVERS) or groups.get(CONSUL_CLIENTS):
        return [inventory.hosts[name] for name in groups.get(CONSUL_SERVERS, ())]
    if groups.get(MANAGERS) or groups.get(WORKERS):
        return [inventory.hosts[name] for name in groups.get(MANAGERS, ())]
    hosts = members(inventory)
    return hosts[: default_managers(len(hosts))]


def role_of(inventory: Inventory, name: str, *, has_consul: bool) -> str | None:
    """Return ``manager`` or ``worker`` for a host, or None if it is in no group of a role.

    Raises:
        UsageError: a cluster cannot give the host the roles of its groups.
    """
    groups = inventory.group_names(inventory.hosts[name])
    uses_consul = has_consul and any(
        inventory.groups_map().get(group) for group in (CONSUL_SERVERS, CONSUL_CLIENTS)
    )
    swarm = [group for group in (MANAGERS, WORKERS) if group in groups]
    consul = [group for group in (CONSUL_SERVERS, CONSUL_CLIENTS) if group in groups]
    if not swarm and not consul:
        return None
    is_manager = swarm == [MANAGERS]
    expected = [CONSUL_SERVERS] if is_manager else [CONSUL_CLIENTS]
    has_one_swarm_role = len(swarm) == 1
    has_wrong_consul_role = uses_consul and consul != expected
    if not has_one_swarm_role or has_wrong_consul_role:
        raise _impossible(inventory, name, [*swarm, *consul])
    return "manager" if is_manager else "worker"


def _impossible(inventory: Inventory, name: str, groups: Collection[str]) -> UsageError:
    return UsageError(
        f"{name} is {'only ' if len(groups) == 1 else ''}in {' and '.join(groups)}, but a node is "
        "either a manager and a Consul server, or a worker and a Consul client",
        at=Location(inventory.sources[0]),
        hint=f"put it or its group into {MANAGERS} and {CONSUL_SERVERS}, or into {WORKERS} and "
        f"{CONSUL_CLIENTS}; `provision play provision.cluster.site` allows other combinations",
    )


def refuse_promotion(store: ClusterStore, node: DeclaredNode) -> None:
    """Raise UsageError if the inventory declares a node as a worker."""
    if not node.is_manager and _is_in_group(store, node, WORKERS):
        raise UsageError(
            f"{node.name} cannot become a manager, because {node.inventory} has it in {WORKERS}",
            hint=f"move it to {MANAGERS} and {CONSUL_SERVERS} there, and run `provision up`",
        )


def refuse_demotion(store: ClusterStore, node: DeclaredNode) -> None:
    """Raise UsageError if the inventory declares a node as a manager. `up` would promote it."""
    if node.is_manager and _is_in_group(store, node, MANAGERS):
        raise UsageError(
            f"{node.name} cannot become a worker, because {node.inventory} has it in {MANAGERS}",
            hint=f"move it to {WORKERS} and {CONSUL_CLIENTS} there, and run `provision up`",
        )


def _is_in_group(store: ClusterStore, node: DeclaredNode, group: str) -> bool:
    if not node.inventory:
        return False
    try:
        return node.name in source.of_cluster(store, node.inventory).groups_map().get(group, ())
    except source.LostInventory:
        return False


def refuse_succession(
    store: ClusterStore, declaration: Declaration, leaving: Collection[str]
) -> None:
    """Raise UsageError if a declared worker would succeed the last manager."""
    staying = [node for node in declaration.nodes if node.name not in leaving]
    if staying and not any(node.is_manager for node in staying):
        refuse_promotion(store, staying[0])
