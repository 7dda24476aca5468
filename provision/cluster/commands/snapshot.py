"""`provision snapshot`: save all machines of a cluster with its state, and go back to them."""

import shutil
from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path

from provision import grouping, whole_file
from provision.cluster import servers, snapshot_files
from provision.cluster.cluster import Cluster, saved_state, stored_declaration
from provision.cluster.commands import power
from provision.cluster.commands.sharing.after_restore import apply_present_grants
from provision.cluster.connections.each_machine import on_each_machine, raise_failures
from provision.cluster.credentials import grants
from provision.cluster.executor.execution import Execution, execute
from provision.cluster.model.changes import Effect, Kind, Verb
from provision.cluster.nodes.machine_steps import Destroy
from provision.cluster.snapshot_files import SavedCluster
from provision.cluster.steps.consent import Consent
from provision.cluster.steps.operation import Operation
from provision.cluster.steps.phases import Phase
from provision.cluster.steps.step import Reach, Step
from provision.cluster.survey import owner
from provision.cluster.survey.look import look
from provision.errors import DataError, UsageError
from provision.machines.composite import CompositeDriver
from provision.machines.driver import INCOMPLETE, MachineState, SavingDriver
from provision.machines.store import ClusterStore
from provision.terminal import quantity


def save(workspace: Path, cluster: str, name: str, *, replaces: bool = False) -> SavedCluster:
    """Save a snapshot. The machines pause while their disks are copied.

    Raises:
        UsageError: the name is taken, or the cluster has existing servers or lacks a machine.
        MachineError: a disk cannot be copied. No part of the snapshot remains.
    """
    snapshot_files.check_name(name)

    def steps(execution: Execution) -> list[Phase]:
        if name in snapshot_files.names(execution.store) and not replaces:
            raise UsageError(
                f"cluster '{cluster}' already has a snapshot '{name}'",
                hint="choose another name, or add --force to replace it",
            )
        _require_created(execution.cluster)
        machines = _complete_machines(execution.cluster)
        return [Phase("Snapshot", [Save(name, machines)], quantity(len(machines), "machine"))]

    saved: SavedCluster = execute(workspace, cluster, steps)
    return saved


def restore(workspace: Path, cluster: str, name: str) -> None:
    """Replace all machines and the state with those of a snapshot. ``resume`` has to follow.

    Raises:
        UsageError: the snapshot does not exist, the cluster has existing servers or another home,
            or the user has declined. Nothing was changed.
        MachineError: a machine could not be restored. Run the same command again.
    """

    def steps(execution: Execution) -> list[Phase]:
        present = execution.cluster
        saved = snapshot_files.read(execution.store, name)
        _require_created(present)
        _require_usable(present, saved)
        marks = look(present, execution.sessions, parts=["owner"], skip=execution.stopped)
        owner.refuse_replaced_home(present, marks)
        existing = [machine.name for machine in present.driver.machines(present.spec)]
        step = Restore(
            saved,
            existing,
            expected=_losses(saved, existing),
            question=f"Go back to the snapshot '{name}', and discard all newer data?",
        )
        return [Phase("Machines", [step], f"{len(saved.machines)} restored")]

    execute(workspace, cluster, steps, ends_restore=True)


def resume(workspace: Path, cluster: str, name: str, timeout: float) -> power.Started:
    """Wait until a restored cluster is healthy, and repeat the later grants and revocations."""
    started = power.await_health(workspace, cluster, timeout)
    saved = snapshot_files.read(ClusterStore(workspace, cluster), name)
    apply_present_grants(workspace, cluster, saved.directory)
    return started


def remove(workspace: Path, cluster: str, names: Sequence[str]) -> None:
    """Remove snapshots. Raises UsageError if one does not exist, or a restore still needs it."""

    def steps(execution: Execution) -> list[Step[Operation]]:
        for name in names:
            if name not in snapshot_files.names(execution.store):
                snapshot_files.read(execution.store, name)
        return [RemoveSnapshots(names, expected=removals(names))]

    execute(workspace, cluster, steps, consent=Consent(yes=True), has_phases=False)


def removals(names: Sequence[str]) -> list[Effect]:
    return [Effect(Verb.DELETE, Kind.PART, f"snapshot {name}") for name in names]


@dataclass(frozen=True)
class Save(Step[Operation]):
    """Copy the disks and the cluster's directory. The snapshot gets its name last."""

    name: str
    machines: tuple[str, ...]

    reach = Reach.MACHINES
    disturbs = False  # The swarm's lock would be a part of the snapshot.

    def describe(self) -> str:
        return f"pause {grouping.names(self.machines)}, and save the snapshot {self.name}"

    def run(self, operation: Operation, /) -> SavedCluster:
        cluster = operation.cluster
        _remove_unfinished(cluster)
        if not cluster.capabilities.shares_kernel:  # A VM's own cache is no part of its disk.
            view = cluster.as_machines().view(operation.sessions)
            view.ask_each(view.nodes, lambda node: view.run(node, "sync"))
        try:
            saved = snapshot_files.begin(cluster.store, self.name, self.machines)
            _driver(cluster).save_disks(cluster.spec, self.machines, saved.disks)
            return snapshot_files.finish(cluster.store, saved)
        finally:
            _remove_unfinished(cluster)


@dataclass(frozen=True)
class Restore(Step[Operation]):
    """Destroy the present machines, and create those of a snapshot."""

    saved: SavedCluster
    existing: Sequence[str]

    reach = Reach.OWNERSHIP
    repairs = True

    def describe(self) -> str:
        return f"restore {grouping.names(self.saved.machines)} from the snapshot {self.saved.name}"

    def run(self, operation: Operation, /) -> None:
        store = operation.cluster.store
        marker = snapshot_files.restoring_marker(store)
        whole_file.write(marker, self.saved.name, durable=True)
        known = dict.fromkeys([*operation.cluster.as_machines().endpoints, *self.saved.machines])
        absent = [name for name in known if name not in self.existing]
        Destroy(self.existing, absent=absent).run(operation)
        # The saved grants would bring revoked people back.
        snapshot_files.restore_directory(store, self.saved, keep=grants.FOLDERS)
        cluster = Cluster.from_state(store, saved_state(store))
        specs = {spec.name: spec for spec in cluster.declaration.specs()}
        driver, cluster_spec = _driver(cluster), cluster.spec

        def create(name: str) -> None:
            endpoint = driver.restore_disk(cluster_spec, specs[name], self.saved.disks)
            machines.endpoints[name] = machines.with_login(name, endpoint)

        with cluster.all_machines() as machines:
            raise_failures(on_each_machine(self.saved.machines, create), "could not be restored")
        cluster.save()
        marker.unlink()


@dataclass(frozen=True)
class RemoveSnapshots(Step[Operation]):
    """Remove snapshots, and what interrupted commands have left of others."""

    names: Sequence[str]

    reach = Reach.OWNERSHIP
    disturbs = False

    def describe(self) -> str:
        return f"remove the snapshots {', '.join(self.names)}"

    def run(self, operation: Operation, /) -> None:
        for name in dict.fromkeys(self.names):
            snapshot_files.retire(operation.cluster.store, name)
        _remove_unfinished(operation.cluster)
        for name in self.names:
            operation.progress(f"removed snapshot {name}")


def _remove_unfinished(cluster: Cluster) -> None:
    for disks in snapshot_files.unfinished(cluster.store):
        _driver(cluster).remove_disks(cluster.spec, disks)
        shutil.rmtree(disks.folder.parent)


def _driver(cluster: Cluster) -> SavingDriver:
    driver = cluster.driver
    driver = driver.main if isinstance(driver, CompositeDriver) else driver
    if not isinstance(driver, SavingDriver):
        raise UsageError(
            f"the driver {driver.name} cannot save snapshots",
            hint="run `provision cluster backup` to save the cluster's data",
        )
    return driver


def _require_created(cluster: Cluster) -> None:
    if names := list(servers.names(cluster)):
        raise UsageError(
            f"cluster '{cluster.name}' cannot use snapshots, because it has existing servers: "
            f"{grouping.names(names)}",
            hint="use `provision cluster backup`, or the snapshots of the servers' provider",
        )
    _driver(cluster)


def _require_usable(present: Cluster, saved: SavedCluster) -> None:
    """Raise an error if a restore would fail after it has destroyed the present machines."""
    state = snapshot_files.read_state(present.store, saved)
    try:
        declared = stored_declaration(present.store, state).specs()
    except DataError as error:
        raise snapshot_files.damaged(saved.name, saved.folder, error.__cause__) from None
    if unknown := set(saved.machines) - {spec.name for spec in declared}:
        reason = f"its state has no machine {min(unknown)}"
        raise snapshot_files.damaged(saved.name, saved.folder, reason)
    _driver(present).check_disks(present.spec, saved.machines, saved.disks)


def _complete_machines(cluster: Cluster) -> tuple[str, ...]:
    """Return the names of all machines. Raises UsageError if one is missing."""
    machines = cluster.driver.machines(cluster.spec)
    usable = {m.name for m in machines if m.state != MachineState.ABSENT and m.detail != INCOMPLETE}
    declared = cluster.as_machines()
    missing = [n for n in declared.declaration.names if n not in usable & declared.endpoints.keys()]
    if missing:
        raise UsageError(
            f"these machines of cluster '{cluster.name}' do not exist: {grouping.names(missing)}",
            hint="run `provision up` to create them",
        )
    return tuple(declared.declaration.names)


def _losses(saved: SavedCluster, existing: Sequence[str]) -> list[Effect]:
    since = f"with all data since {saved.created}"
    effects = [
        Effect(Verb.REPLACE, Kind.MACHINE, name, details=since)
        if name in saved.machines
        else Effect(Verb.DELETE, Kind.MACHINE, name, details="the snapshot does not have it")
        for name in existing
    ]
    effects += [
        Effect(Verb.REPLACE, Kind.ALL, what) for what in ("services and containers", "volumes")
    ]
    return [*effects, Effect(Verb.REPLACE, Kind.PART, "the cluster's state and keys")]
