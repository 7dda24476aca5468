"""Play playbooks/rehearsal/imitation.yml on the machines of a cluster."""

from typing import Any

from provision.cluster.cluster import Cluster
from provision.cluster.inventories import description
from provision.cluster.rehearsal import logins, network, network_exceptions
from provision.cluster.steps.caller import current
from provision.cluster.steps.playbooks import run_playbooks
from provision.inventory.rehearsal import Rehearsal
from provision.transport.pool import SessionPool


def imitate(cluster: Cluster, sessions: SessionPool) -> None:
    """Give each machine the login, the names and the addresses of its server.

    Parameters:
        cluster: the result of ``Cluster.all_machines``.

    Raises:
        PlaybookFailed: the playbook has failed on a machine.
    """
    rehearsal = description.of_cluster(cluster.store, cluster.declaration)
    network_exceptions.bypass_proxies(cluster, rehearsal)
    inventory = cluster.inventory_of_machines()
    variables = _variables(cluster, rehearsal)
    for name, values in variables.items():
        inventory.add_host(name, vars=values)
    run_playbooks(
        cluster,
        ["rehearsal/imitation"],
        sessions=sessions,
        subscribers=[current().output],
        limit=list(variables),
        inventory=inventory,
    )
    logins.use_servers_logins(cluster, rehearsal, sessions)


def _variables(cluster: Cluster, rehearsal: Rehearsal) -> dict[str, dict[str, Any]]:
    """Return the variables of the playbook by machine."""
    of_logins = logins.playbook_variables(cluster, rehearsal)
    of_network = network.playbook_variables(cluster, rehearsal)
    return {
        server.name: {**of_logins[server.name], **of_network[server.name]}
        for server in rehearsal.imitated
    }
