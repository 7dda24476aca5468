"""Check that a cluster can be declared without Consul. Nothing here changes a node."""

from __future__ import annotations

from provision.agent.cluster.ownership import has_own_consul
from provision.cluster.cluster import Cluster
from provision.cluster.node_variables import declared_variables
from provision.errors import UsageError
from provision.transport.session import Sessions

_DEPENDENT_SWITCHES = ("consul_containers", "consul_dns", "consul_services")

_STOP_AGENTS = (
    "provision run all -b -m shell -a "
    "'systemctl disable --now consul; systemctl reset-failed consul || true'"
)
"""Consul exits with 1 when it is stopped, which leaves a failed unit."""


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


def refuse_running_agents(cluster: Cluster, sessions: Sessions) -> None:
    """Raise UsageError unless the cluster's Consul agents are stopped for good.

    Programs may depend on the agents, so only the user may stop them. They cannot keep running
    either, because later removals of nodes would no longer protect their quorum.
    """
    view = cluster.view(sessions)
    answers, unknown = view.ask_each(
        view.nodes, lambda node: view.call(node, has_own_consul, action="look for Consul")
    )
    problem = f"cluster '{cluster.name}' cannot be declared without Consul"
    if unknown:
        raise UsageError(
            f"{problem} until all nodes answer: {'; '.join(map(str, unknown))}",
            hint="run `provision up --consul --no-install` to start the machines first",
        )
    if names := [node.name for node in answers if answers[node]]:
        raise UsageError(
            f"{problem}, because Consul runs or starts at boot on "
            f"{', '.join(names)}; nothing was changed",
            hint=f"run `{_STOP_AGENTS}` first if nothing needs Consul; its data stays on the nodes",
        )
