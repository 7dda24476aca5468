"""`provision cluster restore`: build a cluster from its backup, on machines without a swarm.

The data is in place before the swarm starts, so no service can start without it.
"""

from collections.abc import Mapping, Sequence
from contextlib import suppress
from dataclasses import replace
from pathlib import Path
from typing import Any

from provision.access.swarm import swarm_of
from provision.access.view import NoAnswer
from provision.cluster import journal
from provision.cluster.commands.up.decide import decide
from provision.cluster.commands.up.declare import declare
from provision.cluster.commands.up.observe import observe_cluster
from provision.cluster.commands.up.proposal import UpProposal
from provision.cluster.commands.up.request import UpRequest
from provision.cluster.commands.up.requirements import require_creatable
from provision.cluster.connections.each_machine import raise_failures
from provision.cluster.executor.execution import Execution, execute
from provision.cluster.model.declaration import DeclaredNode
from provision.cluster.model.request import ClusterRequest
from provision.cluster.servers import ShownServers
from provision.cluster.steps.step import Step, with_approval
from provision.cluster.survey.look import surviving_disks
from provision.data import copied_settings
from provision.data.contents import Backup
from provision.data.rebuild_steps import (
    AwaitServices,
    ReadBackup,
    Rebuilding,
    ReportLostServices,
    SetUp,
)
from provision.data.restic import Repository
from provision.data.saved_cluster import SavedCluster, request_for, successors
from provision.errors import UsageError
from provision.notices import Notice

START_TIMEOUT = 300.0
"""Seconds that the restored services may take to become healthy."""


def rebuild(
    workspace: Path,
    name: str,
    repository: Repository,
    *,
    named: str | None,
    servers: Sequence[DeclaredNode],
    driver: str | None,
    variables: Mapping[str, Any],
    timeout: float = START_TIMEOUT,
    start_services: bool = False,
) -> None:
    """Rebuild a cluster from the named or the latest backup, or continue to do so.

    Parameters:
        servers: take the places of the old nodes. Without them, machines are created.
        driver, variables: as for ``up``.
        timeout: seconds after which all services have to run.
        start_services: do so also in a copy, which is a cluster with another name.

    Raises:
        MachineError: a service does not start. The cluster is usable, and the next call only waits.
    """
    awaiting = AwaitServices(timeout)
    shown_servers = ShownServers()

    def plan(execution: Execution) -> list[Step[Rebuilding]]:
        if execution.store.state_file.exists():
            execution.cluster.require_nodes()
        begun = journal.REBUILD.read(execution.store)
        waiting = journal.REBUILT.read(execution.store)
        if begun or not (waiting and _has_swarm(execution, waiting["swarm"])):
            waiting = {}
        backup = Backup.open(repository, execution.store, named or (begun or waiting).get("backup"))
        saved = SavedCluster(backup)
        if waiting.get("backup") == backup.entry.id:
            execution.context = Rebuilding(execution, saved, waiting["names"], variables)
            note = f"{backup.entry}, is restored already; no data changes"
            return [replace(awaiting, notes=[note])]
        completed = begun["completed"] if begun.get("backup") == backup.entry.id else []
        return restoring(execution, saved, completed)

    def restoring(
        execution: Execution, saved: SavedCluster, completed: list[str]
    ) -> list[Step[Rebuilding]]:
        store, old = execution.store, saved.declaration
        is_new = not store.state_file.exists()
        request = request_for(old, name, servers) if is_new else ClusterRequest(named=servers)
        arguments: dict[str, Any] = {"driver": driver, "driver_options": {}}
        if is_new and not (servers or driver):
            arguments = {"driver": saved.state.driver, "driver_options": saved.state.driver_options}
        up_request = UpRequest(request, variables=variables, **arguments)
        proposal = decide(observe_cluster(declare(store, up_request), execution.sessions))
        raise_failures(proposal.failures, "cannot be adopted")
        shown_servers.require_same(proposal.plan.new_servers)
        new = proposal.cluster.declaration
        is_copy = saved.backup.entry.cluster != name
        # A restore of the swarm that has begun was requested, and has to be finished.
        with_services = not is_copy or start_services or journal.RESTORE.exists(store)
        names = successors(old, new)
        rebuilding = Rebuilding(
            execution, saved, names, variables, completed, with_services=with_services
        )
        if "data" not in completed:
            _refuse_swarms(proposal, saved.backup)
        require_creatable(proposal)
        details, files = [*rebuilding.details(), *proposal.plan.new_servers.lines()], saved.files
        if is_copy:
            files, omitted = copied_settings.for_copy(saved)
            if omitted and is_new:
                details.append(Notice.note(f"the copy does not use {', '.join(sorted(omitted))}"))
        if is_copy and not rebuilding.obstacle:
            details.append(
                Notice.warning(
                    "the copy has the original's secrets and settings, and its services reach "
                    "the same servers; `provision drill restore` tries a backup in isolation"
                )
            )
        effects, files = list(rebuilding.effects(proposal)), files if is_new else {}
        execution.context = rebuilding
        # New machines have nothing to lose, so their rebuild reads the backup only once.
        uses_existing_machines = bool(proposal.present or servers)
        machines = ", ".join(new.names)
        steps = [
            *([ReadBackup()] if uses_existing_machines and "data" not in completed else []),
            SetUp(machines, up_request, files, shown_servers, notes=details, expected=effects),
            *rebuilding.restoring(has_consul=new.has_consul),
            *([] if rebuilding.obstacle else [awaiting]),
            *([ReportLostServices()] if rebuilding.loses_services else []),
        ]
        question = f"Rebuild cluster '{name}' from this backup?"
        return with_approval(steps, question)

    execute(workspace, name, plan)


def _has_swarm(execution: Execution, identity: str) -> bool:
    """Return whether the cluster runs the swarm with this ID."""
    view = execution.cluster.view(execution.sessions)
    for manager in view.managers:
        with suppress(NoAnswer):
            swarm = swarm_of(view, manager).get("Cluster") or {}
            if swarm.get("ID") == identity:
                return True
    return False


def _refuse_swarms(proposal: UpProposal, backup: Backup) -> None:
    survey, present = proposal.survey, proposal.present
    busy = [f"{name} is in a swarm" for name, node in survey.nodes.items() if node.is_in_swarm]
    if not journal.REBUILD.exists(proposal.cluster.store):
        busy += [f"{name} does not answer" for name in survey.silent]
        disks = surviving_disks(present, present.driver.machines(present.spec)) if present else ()
        busy += [f"`provision up` brings the disk of {name} back" for name in disks]
    if busy:
        raise UsageError(
            f"nothing was changed, because a rebuild needs unused machines: {'; '.join(busy)}",
            hint="use --service or --volume to restore data in this cluster, or add `--cluster "
            f"NAME --backup {backup.entry.id} --repository {backup.repository}` to "
            "rebuild it beside this one",
        )
