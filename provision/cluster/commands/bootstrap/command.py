"""`provision bootstrap`: form the Consul cluster and the swarm on installed nodes."""

from __future__ import annotations

import dataclasses
from collections.abc import Mapping, Sequence
from contextlib import suppress
from pathlib import Path
from typing import Any

from provision import grouping
from provision.access import snapshot
from provision.access.swarm import members
from provision.access.view import ClusterView, Finding, NoAnswer, Node
from provision.cluster import journal
from provision.cluster.cluster import Cluster
from provision.cluster.commands.bootstrap.forming import BootstrapContext
from provision.cluster.commands.bootstrap.plan import Observed, plan_bootstrap
from provision.cluster.commands.up.without_consul import refuse_dependent_settings
from provision.cluster.executor.execution import Execution, execute
from provision.cluster.model.declaration import Declaration
from provision.cluster.node_variables import declared_variables, require_readable
from provision.cluster.nodes import port_restriction
from provision.cluster.project.project_file import FILE, ProjectFile
from provision.cluster.steps.operation import Operation
from provision.cluster.steps.step import Step
from provision.cluster.survey import network_check
from provision.cluster.survey.model import Survey
from provision.cluster.swarm.after_restart import interrupted
from provision.cluster.swarm.drain import look_at
from provision.errors import Unreachable, UsageError
from provision.report.command_output import CommandOutput
from provision.verify.checks import network_agents
from provision.verify.checks.formation import is_consul_unformed


def bootstrap(
    workspace: Path,
    name: str,
    parts: Sequence[str] = ("consul", "swarm"),
    *,
    output: CommandOutput | None = None,
    check: bool = False,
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
        output: shows the phases.
        check: do a dry run.
        declared: new values of the declaration's insecure_consul, autolock and drain_managers; None
            keeps the current value.
        project, variables: as for ``up``.
        skip_network_check: neither try the ports between the nodes nor measure the MTU.

    Raises:
        UsageError: a machine or its software is missing, or the only part is not declared.
        MachineError: a port is blocked, a playbook failed, or a check did not pass in time.
    """
    changes: dict[str, Any] = {k: v for k, v in (declared or {}).items() if v is not None}
    output = output or CommandOutput()

    def plan(execution: Execution) -> list[Step]:
        cluster = execution.cluster
        cluster.use_settings(project, variables)
        require_valid_settings(cluster)
        if "swarm" not in parts:
            cluster.require_consul()
        operation = execution.operation(Operation, complete=True)
        declaration = dataclasses.replace(cluster.declaration, **changes)
        with output.phase("Connections"):
            observed = _observe(operation, declaration, parts, check=execution.check)
        context = BootstrapContext(
            operation,
            output,
            execution.cleanup,
            execution.check,
            observed.is_new,
            skip_network_check,
        )
        actions = plan_bootstrap(observed, declaration, parts, in_turn=bool(changes) or check)
        return [action.on(context) for action in actions]

    execute(workspace, name, plan, check=check, progress=output.progress, subscribers=[output])


def require_valid_settings(cluster: Cluster) -> None:
    """Raise UsageError if a setting is not valid, or if `up` has to apply it first."""
    require_readable(cluster)
    if cluster.project.shape.get("has_consul") is False and cluster.has_consul:
        raise UsageError(
            f"{FILE} declares cluster '{cluster.name}' without Consul, but it has Consul",
            hint="run `provision up` to apply this setting, or remove `enabled: false`",
        )
    refuse_dependent_settings(cluster)
    network_check.declared_mtu(declared_variables(cluster, cluster.declaration.managers[0].name))
    port_restriction.require_valid(cluster)


def _observe(
    operation: Operation, declaration: Declaration, parts: Sequence[str], *, check: bool
) -> Observed:
    """Read the nodes. This needs no quorum, and lists services only if some would be affected."""
    view, store = operation.view, operation.cluster.store
    # A hung Engine must not delay the repair of Consul.
    asks_docker = "swarm" in parts or is_consul_unformed(view)
    states = _installed_nodes(
        view, ["dockerd", "consul_agent"] if asks_docker else ["consul_agent"]
    )
    swarms = {node: state.docker.swarm for node, state in states.items()}
    working = [n for n, s in swarms.items() if s.get("ControlAvailable") and not s.get("Error")]
    restarting, draining, unfinished = list[str](), list[str](), False
    if "swarm" in parts:
        unfinished = bool(interrupted(view))
        restarting = [node.name for node, s in swarms.items() if s.get("LocalNodeState") == "error"]
    if "swarm" in parts and working:
        drained = [
            n.name for n in declaration.nodes if declaration.resolve(n).availability == "drain"
        ]
        with suppress(NoAnswer):
            entries = members(view, working[0]) if drained else ()
            draining = [e.name for e in entries if e.name in drained and e.availability != "drain"]
            # A real run gives agents time to find each other, and announces a restart only then.
            cut_off = network_agents.gossip.findings(view)
            restarting += [f.node for f in cut_off if f.repair and (f.is_final or check)]
    return Observed(
        {node.name: state for node, state in states.items()},
        is_new=bool(view.servers) and all(states[n].consul.is_unused for n in view.servers),
        entries=[entry for entry in journal.REPORTED if entry.exists(store)],
        has_quorum=bool(working),
        has_unfinished_restart=unfinished,
        restarting=restarting,
        draining=draining,
        survey=look_at(operation, declaration.names) if restarting or draining else Survey(),
    )


def _installed_nodes(
    view: ClusterView, programs: Sequence[snapshot.Part]
) -> dict[Node, snapshot.NodeState]:
    """Raise an error unless every node answers and has those of the programs that it needs."""
    states, findings = view.ask_each(view.nodes, lambda node: snapshot.of(view, node, *programs))
    findings += [
        Finding(node.name, "lacks Docker or Consul" if node.consul else "lacks Docker")
        for node, state in states.items()
        if not (state.docker.is_installed and state.consul.is_installed)
    ]
    if findings:
        raise (Unreachable if any(finding.unreachable for finding in findings) else UsageError)(
            grouping.joined(findings),
            hint="run `provision up` to start the machines and install missing software",
        )
    return states
