"""`provision down`: remove a cluster with everything that belongs to it."""

import dataclasses
from collections.abc import Callable, Sequence
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from provision.agent.cluster.survey.owner import MARK
from provision.cluster import snapshot_files
from provision.cluster.cluster import Cluster, no_such_cluster
from provision.cluster.commands.snapshot import RemoveSnapshots, removals
from provision.cluster.connections.docker_context import remove_context
from provision.cluster.connections.machine_lookup import ClusterMachine
from provision.cluster.credentials.grants import Grants
from provision.cluster.executor.execution import Execution, execute
from provision.cluster.model.changes import Effect, Kind, Verb
from provision.cluster.model.declaration import Declaration, DeclaredNode
from provision.cluster.node_variables import require_readable
from provision.cluster.nodes.data import saved_volumes
from provision.cluster.nodes.former_servers import Departure
from provision.cluster.nodes.machine_steps import Destroy, RemoveCluster
from provision.cluster.project.project_links import unlinked
from provision.cluster.steps.caller import current, progress
from provision.cluster.steps.consent import Consent
from provision.cluster.steps.operation import Operation
from provision.cluster.steps.step import Reach, Step
from provision.cluster.survey import owner
from provision.cluster.survey.effects import of_removal
from provision.cluster.survey.look import look, split_by_state, with_disks
from provision.cluster.survey.model import Survey
from provision.cluster.swarm import autolock
from provision.errors import DataError, MachineError, ProvisionError, UsageError
from provision.machines import discovery
from provision.machines.composite import machine_driver
from provision.machines.driver import DiskReadingDriver, Machine
from provision.machines.store import ClusterStore
from provision.notices import Notice
from provision.transport.pool import SessionPool


def down(
    workspace: Path,
    name: str,
    *,
    accept: Callable[[str], object] | None = None,
    show: Callable[[Effect], object] = lambda effect: None,
    forget: bool = False,
) -> list[str]:
    """Remove the cluster's machines, network and state, and return the names of the machines.

    Machines are found by label, so this also works if the state is lost or incomplete. For an
    imported cluster, only the files in this workspace are removed. Existing servers leave the swarm
    and Consul that the cluster has formed, so that they can join another cluster.

    Parameters:
        accept: asks for confirmation, and raises an error if the user declines.
        show: is told what is deleted and what stays, before the question. Without a question, only
            clusters with existing servers are examined for this.
        forget: remove only the files in this workspace, and change no node.

    Raises:
        UsageError: the cluster does not exist, or it or one of its servers belongs to another
            workspace.
        MachineError: something could not be removed. Run the same command again.
    """
    store = ClusterStore(workspace, name)
    has_directory = store.directory.is_dir()
    # The removal of a whole cluster needs no --delete-volumes.
    consent = Consent(accept is None, True, prompt=accept, show_effect=show)
    machines: list[Machine] = []

    def steps(execution: Execution) -> list[Step[Any]]:
        store, end = execution.store, Effect(Verb.DELETE, Kind.CLUSTER, name)
        if store.imported.exists():
            question = f"Forget the imported cluster '{name}'?"
            return [ForgetCluster(store, question=question)]
        if store.read() is None:
            execution.cluster = _reconstruct_cluster(store, has_directory)
        cluster, sessions = execution.cluster, execution.sessions
        machines[:] = cluster.driver.machines(cluster.spec)
        if not machines and not has_directory:
            raise no_such_cluster(store)
        created = [machine for machine in machines if not machine.is_server]
        if forget:
            _refuse_orphans(cluster, created)
            question = f"Forget cluster '{name}' and delete its keys? Its nodes stay as they are."
            losses = [*_unlock_key(store), end]
            return [ForgetCluster(store, expected=losses, question=question)]
        servers = [machine.name for machine in machines if machine.is_server]
        _read_inventories(cluster)
        cluster = execution.cluster = cluster.as_machines()
        is_shown = bool(servers) or accept is not None or current().check
        survey = _look(cluster, sessions, machines, is_shown=is_shown)
        adopted = [server for server in servers if server in cluster.endpoints]
        _refuse_lasting_access(store, [server for server in adopted if server in survey.silent])
        departure = Departure.plan(cluster, sessions, survey, servers)
        names = [machine.name for machine in machines]
        declared = cluster.declaration.names if store.state_file.exists() else ()
        absent = [machine for machine in declared if machine not in names]
        losses = (
            _effects(survey, created, departure) + saved_volumes.of_removal(store)
            if is_shown
            else []
        )
        snapshots = snapshot_files.names(store)
        losses += removals(snapshots)
        question = _question(name, created, departure)
        # After the first step, there may be no swarm whose lock a step with effects could renew.
        return [
            Dissolve(name, departure, expected=[*losses, end], question=question),
            Destroy(names, servers, absent=absent),
            *(
                [RemoveSnapshots(snapshots)]
                if snapshots or snapshot_files.unfinished(store)
                else []
            ),
            RemoveCluster(names + absent),
        ]

    with unlinked(store):
        execute(workspace, name, steps, consent=consent, has_phases=False, ends_restore=True)
    for machine in machines:
        if not machine.is_server and not forget:
            progress(machine.name, "removed")
    return [] if forget else [machine.name for machine in machines]


@dataclass(frozen=True)
class Dissolve(Step[Operation]):
    """Give the cluster up, beginning with its existing servers."""

    name: str
    departure: Departure

    reach = Reach.OWNERSHIP

    def describe(self) -> str:
        return f"remove cluster {self.name}"

    def run(self, operation: Operation, /) -> None:
        left = self.departure.carry_out(operation.cluster, operation.sessions)
        for name in self.departure.servers:
            line = "left the cluster; its software stays installed"
            progress(name, line if name in left else "not part of the cluster any more")
        operation.sessions.close()


@dataclass(frozen=True)
class ForgetCluster(Step[None]):
    """Remove the directory and the Docker contexts of a cluster."""

    store: ClusterStore

    reach = Reach.WORKSPACE

    def describe(self) -> str:
        return f"remove {self.store.directory}"

    def run(self, _: None, /) -> None:
        store = self.store
        if state := store.read():
            cluster = Cluster.from_state(store, state)
            for machine in cluster.endpoints:
                remove_context(ClusterMachine(cluster, machine))
        if store.imported.exists():
            line = "the machines still exist, because another workspace manages the cluster"
            progress("", line)
        store.remove()


def _read_inventories(cluster: Cluster) -> None:
    """Continue without the user's inventories if they are unreadable, and `down` can do without."""
    try:
        require_readable(cluster)
    except ProvisionError as error:
        nodes = cluster.declaration.nodes
        if any("consul_data_dir" in node.inventory_variables for node in nodes):
            error.hint = f"{error.hint}; --forget removes only this workspace's files"
            raise
        progress("", Notice.warning(f"continuing without the inventory: {error.message}"))
        cluster.declaration = cluster.declaration.with_nodes(
            dataclasses.replace(node, inventory="", inventory_variables=()) for node in nodes
        )


def _look(
    cluster: Cluster, sessions: SessionPool, machines: Sequence[Machine], *, is_shown: bool
) -> Survey:
    """Survey the machines, and refuse those that this workspace must not remove."""
    endpoints, skip = split_by_state(cluster.endpoints, machines)
    servers = [node.name for node in cluster.declaration.servers]
    # Consul's part reads the inventory, which must not have to be intact for created machines.
    parts = ["engine", "owner", *(["consul"] if servers else [])]
    if not is_shown:
        parts = ["owner"]
        skip |= dict.fromkeys(_disk_readers(cluster, machines), "")
    try:
        survey = look(cluster, sessions, parts=parts, skip=skip, endpoints=endpoints)
        if any(name in cluster.endpoints for name in servers):
            owner.refuse_lost_secrets(cluster)
        _refuse_replaced_machines(cluster, machines)
        owner.refuse_replaced_home(cluster, survey)
        # A machine is its creator's to remove, even if another cluster has adopted it.
        owner.refuse_foreign_nodes(cluster, [n for n in survey.nodes.values() if n.name in servers])
    except UsageError as error:
        if cluster.endpoints:
            error.hint = f"{error.hint}; --forget removes only this workspace's files"
        raise
    return with_disks(survey, cluster, machines, None) if is_shown else survey


def _refuse_lasting_access(store: ClusterStore, silent_servers: Sequence[str]) -> None:
    """Refuse to delete the list of grants while a server that may have their keys is away."""
    people = ", ".join(grant.name for grant in Grants(store).all())
    if people and silent_servers:
        raise UsageError(
            f"nothing was changed, because {people} would keep access to these servers, which do "
            f"not answer: {', '.join(silent_servers)}",
            hint="start them; if one is gone for good, run `provision node remove --force "
            f"{silent_servers[0]}`, or use --forget if all are",
        )


def _disk_readers(cluster: Cluster, machines: Sequence[Machine]) -> dict[str, DiskReadingDriver]:
    """Return the drivers of the created machines whose files can be read without SSH."""
    created = [machine.name for machine in machines if not machine.is_server]
    drivers = {name: machine_driver(cluster.driver, name) for name in created}
    return {n: driver for n, driver in drivers.items() if isinstance(driver, DiskReadingDriver)}


def _refuse_replaced_machines(cluster: Cluster, machines: Sequence[Machine]) -> None:
    """Raise ReplacedHome if another workspace manages a created machine now.

    The mark is read from the disk, so this also works for stopped nodes and without the state.
    """
    store = cluster.store
    for name, driver in _disk_readers(cluster, machines).items():
        mark = None
        with suppress(OSError, MachineError):  # A broken machine must be removable.
            text = driver.disk(cluster.spec, name).read(MARK).decode(errors="replace")
            mark = owner.Mark.load(text)
        is_later = mark and mark.is_created and mark.taken_over > store.taken_over()
        # Without its state, a workspace does not know that it has taken the cluster over itself.
        if mark and is_later and (cluster.endpoints or not mark.home.endswith(f":{store.root}")):
            raise owner.ReplacedHome.by(mark)


def _effects(survey: Survey, created: Sequence[Machine], departure: Departure) -> list[Effect]:
    names = [machine.name for machine in created]
    effects = [Effect(Verb.DELETE, Kind.MACHINE, name) for name in names]
    effects += [effect for effect in of_removal(survey, names) if effect.verb == Verb.DELETE]
    if not departure.servers:
        effects += [Effect(Verb.DELETE, Kind.SERVICE, service.name) for service in survey.services]
    return [*effects, *departure.effects()]


def _question(name: str, created: Sequence[Machine], departure: Departure) -> str:
    if not departure.servers:
        return f"Remove cluster '{name}', its machines and all their data?"
    losses = ["its machines with all their data"] if created else []
    losses += [*departure.losses, "its keys in this workspace"]
    return (
        f"Remove cluster '{name}'? This deletes {'; '.join(losses)}. These servers stay: "
        f"{', '.join(departure.servers)}. To leave them as they are, use --forget."
    )


def _refuse_orphans(cluster: Cluster, created: Sequence[Machine]) -> None:
    """Refuse to forget saved volumes, or machines that no other workspace manages."""
    for effect in saved_volumes.of_removal(cluster.store):
        raise UsageError(
            f"cluster '{cluster.name}' cannot be forgotten, because its folder has the only copy "
            f"of {effect.subject}",
            hint="finish that replacement, or move the copy to a safe place",
        )
    snapshot_files.refuse_loss(cluster.store)
    if not created:
        return
    # Other machines, such as Vagrant's, may exist only through this workspace's files.
    if len(_disk_readers(cluster, created)) == len(created):
        try:
            _refuse_replaced_machines(cluster, created)
        except owner.ReplacedHome:
            return
    raise UsageError(
        f"cluster '{cluster.name}' cannot be forgotten, because no other workspace manages the "
        f"machines that it has created: {', '.join(machine.name for machine in created)}",
        hint="hand it over first with `provision cluster export FILE`, and `provision cluster "
        "import --take-over FILE` in another workspace",
    )


def _unlock_key(store: ClusterStore) -> list[Effect]:
    with suppress(DataError):  # Damaged secrets must not keep a cluster from being forgotten.
        if autolock.KEY in store.read_secrets():
            advice = "managers need it after a restart; `docker swarm unlock-key` prints it"
            return [Effect(Verb.DELETE, Kind.PART, "the swarm's unlock key", details=advice)]
    return []


def _reconstruct_cluster(store: ClusterStore, has_directory: bool) -> Cluster:
    """Reconstruct a cluster without saved state, using the machines that available drivers find.

    Parameters:
        has_directory: whether the cluster's directory exists. If not, only the labels of Docker
            containers can identify its machines.
    """
    driver = discovery.likely_driver(store) if has_directory else discovery.driver_without_files()
    if driver is None:
        raise no_such_cluster(store)
    # A declaration needs a node, but the machines are found without it.
    unknown = Declaration((DeclaredNode(store.name, 1, role="manager"),))
    cluster = Cluster(store, unknown, driver, {}, None, {})
    if has_directory:
        cluster.driver = discovery.with_other_drivers(driver, cluster.spec)
    return cluster
