"""`provision bootstrap`: observe, plan, execute. ``plan`` lists what it does, in order."""

import dataclasses
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any

from provision.cluster.cluster import Cluster
from provision.cluster.commands.bootstrap.forming import Attempt
from provision.cluster.commands.bootstrap.observe import observe
from provision.cluster.commands.bootstrap.plan import plan
from provision.cluster.commands.up.without_consul import refuse_dependent_settings
from provision.cluster.executor.execution import Execution, execute
from provision.cluster.node_variables import declared_variables, require_readable
from provision.cluster.nodes import port_restriction
from provision.cluster.project.project_file import FILE, ProjectFile
from provision.cluster.steps.caller import current
from provision.cluster.steps.operation import Operation
from provision.cluster.steps.step import Step
from provision.cluster.survey import network_check
from provision.errors import UsageError


def bootstrap(
    workspace: Path,
    name: str,
    parts: Sequence[str] = ("consul", "swarm"),
    *,
    declared: Mapping[str, bool | None] | None = None,
    project: ProjectFile | None = None,
    variables: Mapping[str, Any] | None = None,
    skip_network_check: bool = False,
) -> None:
    """Run the playbook of each part, then wait until its checks pass.

    This is idempotent: it changes nothing on a cluster that is complete. If neither part has ever
    been formed, asking for the swarm forms Consul too; later, it joins new nodes to Consul. A
    cluster without Consul gets only a swarm.

    Parameters:
        declared: new values of the declaration's insecure_consul, autolock and drain_managers; None
            keeps the current value.
        project, variables: as for ``up``.
        skip_network_check: neither try the ports between the nodes nor measure the MTU.

    Raises:
        UsageError: a machine or its software is missing, or the only part is not declared.
        MachineError: a port is blocked, a playbook failed, or a check did not pass in time.
    """
    changes: dict[str, Any] = {k: v for k, v in (declared or {}).items() if v is not None}

    def steps(execution: Execution) -> list[Step[Operation]]:
        cluster = execution.cluster
        cluster.use_settings(project, variables)
        require_valid_settings(cluster)
        if "swarm" not in parts:
            cluster.require_consul()
        operation = execution.operation(Operation, complete=True)
        declaration = dataclasses.replace(cluster.declaration, **changes)
        with current().output.command.phase("Connections"):
            snapshot = observe(operation, declaration, parts)
        attempt = Attempt(execution.cleanup, snapshot.is_new, skip_network_check)
        in_turn = bool(changes) or current().check
        return plan(snapshot, declaration, parts, attempt, in_turn=in_turn)

    execute(workspace, name, steps)


def require_valid_settings(cluster: Cluster) -> None:
    """Raise UsageError if a setting is not valid, or if `up` has to apply it first."""
    cluster.require_nodes()
    require_readable(cluster)
    if cluster.project.shape.get("has_consul") is False and cluster.has_consul:
        raise UsageError(
            f"{FILE} declares cluster '{cluster.name}' without Consul, but it has Consul",
            hint="run `provision up` to apply this setting, or remove `enabled: false`",
        )
    refuse_dependent_settings(cluster)
    network_check.declared_mtu(declared_variables(cluster, cluster.declaration.managers[0].name))
    port_restriction.require_valid(cluster)
