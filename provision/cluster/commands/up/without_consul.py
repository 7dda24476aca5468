"""Check that a cluster can be declared without Consul. This reaches no node."""

from collections.abc import Sequence
from dataclasses import dataclass

from provision.cluster.cluster import Cluster
from provision.cluster.node_variables import declared_variables
from provision.errors import UsageError

_DEPENDENT_SWITCHES = ("consul_containers", "consul_dns", "consul_services")

_STOP_AGENTS = (
    "provision run all -b -m shell -a "
    "'systemctl disable --now consul; systemctl reset-failed consul || true'"
)
"""Consul exits with 1 when it is stopped, which leaves a failed unit."""


@dataclass(frozen=True, slots=True)
class ConsulAgents:
    """What the nodes answer about the cluster's Consul.

    Parameters:
        active: the nodes on which it runs or starts at boot.
        unknown: a line for each node that does not answer, with the reason.
    """

    active: Sequence[str] = ()
    unknown: Sequence[str] = ()


def refuse_dependent_settings(cluster: Cluster) -> None:
    """Raise UsageError if a cluster without Consul has variables that need Consul."""
    if cluster.has_consul:
        return
    for node in cluster.declaration.names:
        variables = declared_variables(cluster, node)
        names = [
            name
            for name in _DEPENDENT_SWITCHES
            if str(variables.get(name)).lower() in ("true", "yes", "on", "1")
        ]
        if str(variables.get("docker_cluster_store")).startswith("consul:"):
            names.append("docker_cluster_store")
        if names:
            raise UsageError(
                f"{names[0]} needs Consul, but cluster '{cluster.name}' is declared without it",
                hint="remove this setting from provision.yaml or the cluster's variables, or run "
                "`provision up --consul`",
            )


def require_stopped(cluster_name: str, agents: ConsulAgents) -> None:
    """Raise UsageError unless the cluster's Consul agents are stopped for good.

    Programs may depend on the agents, so only the user may stop them. They cannot keep running
    either, because later removals of nodes would no longer protect their quorum.
    """
    problem = f"cluster '{cluster_name}' cannot be declared without Consul"
    if agents.unknown:
        raise UsageError(
            f"{problem} until all nodes answer: {'; '.join(agents.unknown)}",
            hint="run `provision up --consul --no-install` to start the machines first",
        )
    if agents.active:
        raise UsageError(
            f"{problem}, because Consul runs or starts at boot on "
            f"{', '.join(agents.active)}; nothing was changed",
            hint=f"run `{_STOP_AGENTS}` first if nothing needs Consul; its data stays on the nodes",
        )
