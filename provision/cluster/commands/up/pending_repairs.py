"""List what `bootstrap` would repair outside its playbooks."""

from collections.abc import Iterator
from contextlib import suppress

from provision.access import repairs, snapshot
from provision.access.swarm import has_leader
from provision.access.view import ClusterView, Finding, NoAnswer
from provision.cluster.cluster import Cluster
from provision.cluster.consul.reconcile import reconcile
from provision.cluster.model.changes import Change
from provision.cluster.survey.declared_view import with_settings
from provision.cluster.swarm.after_restart import interrupted
from provision.errors import MachineError
from provision.transport.session import Sessions
from provision.verify.checks import containers, network_agents, registered, services


def pending_repairs(cluster: Cluster, sessions: Sessions) -> Iterator[Change]:
    """Yield a change for each repair. Without a working swarm, the playbooks report the changes."""
    view = snapshot.frozen(with_settings(cluster.view(sessions), cluster))
    swarms = [state.docker.swarm for state in snapshot.of_all(view, "dockerd").values()]
    if not any(map(has_leader, swarms)):
        return
    manager = view.managers[0].name
    for fault in _faults(view, is_imported=cluster.store.imported.exists()):
        node = fault.node if fault.node in cluster.endpoints else manager
        if isinstance(fault, containers.LostRules | network_agents.CutOff):
            yield Change("update", node, f"restart Docker: {fault.statement}", program="docker")
        else:
            yield Change("update", node, f"repair: {fault.statement}")
    for unfinished in interrupted(view):
        yield Change("update", unfinished.name, "finish the interrupted restart of Docker")
    for name in services.stopped_services(view):
        yield Change("update", manager, f"start service {name} again")


def _faults(view: ClusterView, *, is_imported: bool) -> Iterator[Finding]:
    for check in registered.for_plan(view):
        for finding in check.findings(view):
            if finding.repair == repairs.BOOTSTRAP and finding.is_final:
                yield finding
    if view.servers and not is_imported:
        with suppress(MachineError, NoAnswer):  # The playbook reports a Consul that does not run.
            yield from reconcile(view, view.servers[0], check=True)
