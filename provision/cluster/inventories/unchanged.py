"""Give a playbook in a rehearsal the user's inventory as it is written."""

from collections.abc import Mapping
from dataclasses import replace

from provision.inventory import Host, Inventory
from provision.inventory.inventory import Layers
from provision.inventory.rehearsal import Rehearsal
from provision.machines.driver import Endpoint
from provision.transport.target import Target

_CONNECTION_PREFIXES = ("ansible_", "provision_ssh_")
_LAYER = "the cluster"


def lead_to_machines(
    inventory: Inventory,
    rehearsal: Rehearsal,
    machines: Mapping[str, Target],
    endpoints: Mapping[str, Endpoint] = {},
) -> None:
    """Confine the connections of an inventory's hosts to their machines. No variable changes.

    Parameters:
        machines: how provision reaches each machine.
        endpoints: tell which machines a playbook may reach at other ports, too.
    """
    addresses = (endpoint.address for endpoint in endpoints.values() if not endpoint.is_forwarded)
    inventory.rehearsal = replace(rehearsal, own_addresses=frozenset(addresses))
    inventory.confined_to = {
        host: replace(machines[server.name], name=host, user=server.users[host])
        for server in rehearsal.imitated
        if server.name in machines
        for host in server.hosts
    }
    # A play for all hosts must not set up the controller.
    servers = {host for server in rehearsal.servers for host in server.hosts}
    inventory.left_out = {str(name) for name in inventory.hosts if name not in servers}


def clusters_variables(inventory: Inventory, host: Host) -> Mapping[str, object]:
    """Return what ``add_clusters_variables`` has given to a host."""
    return dict(inventory.layers(host))[_LAYER]


def add_clusters_variables(inventory: Inventory, of_cluster: Inventory) -> None:
    """Give the nodes what only their cluster defines, such as Consul's tokens."""

    def with_cluster(host: Host, layers: Layers) -> Layers:
        variables: dict[str, object] = {"cluster_is_created": True}
        if node := of_cluster.hosts.get(host.name):
            written = {name for _, layer in layers for name in layer}
            for name, value in of_cluster.variables(node).items():
                is_for_connection = str(name).startswith(_CONNECTION_PREFIXES)
                if name not in written and not is_for_connection:
                    variables[name] = value
        return [(_LAYER, variables), *layers]

    inventory.change_layers(with_cluster)
    inventory.consul = of_cluster.consul
