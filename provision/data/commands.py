"""The commands for data. Each observes, plans, and gives its steps to the executor."""

from collections.abc import Callable, Collection, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, replace
from functools import partial
from pathlib import Path

from provision import grouping
from provision.access.view import NoAnswer, Node
from provision.cluster import journal
from provision.cluster.commands.change import change_cluster
from provision.cluster.model.changes import Effect, Kind, Verb
from provision.cluster.placement import pins, rejoin
from provision.cluster.steps.caller import progress
from provision.cluster.steps.operation import Operation, SwarmOperation
from provision.cluster.steps.step import Step, Wrapper, with_approval
from provision.data import contents, observe
from provision.data.contents import Backup, Item
from provision.data.image_lookup import with_images, with_registries
from provision.data.inventory import retention
from provision.data.inventory.mounts import READ_ONLY, account
from provision.data.planning import move
from provision.data.planning.backup import inventory, plan_backup
from provision.data.planning.placement import DataPlan
from provision.data.planning.restore import RestoreRequest, gaps, plan_restore, select
from provision.data.restic import Repository, needs_creation
from provision.data.snapshot import DataSnapshot
from provision.data.steps.expiry import Expire
from provision.data.steps.placing import Tie
from provision.data.steps.saving import BackupRun, CreateRepository
from provision.errors import UsageError
from provision.machines.store import ClusterStore
from provision.notices import Notice
from provision.terminal import clean
from provision.threads import ThreadPool

_UNPIN_TIMEOUT = 15.0


def take_backup(
    store: ClusterStore,
    repository: Repository,
    keep: Mapping[str, int],
    *,
    init: bool = False,
    dump_timeout: int | None = None,
    show: Callable[[Sequence[Item]], None] = lambda items: None,
) -> BackupRun:
    """Back up a cluster, and return the finished run, which lists what has failed.

    Parameters:
        show: gets the table of what is saved and left out.
    """
    runs: list[BackupRun] = []

    def begin(operation: SwarmOperation) -> BackupRun:
        reporting = replace(repository, progress=operation.progress)
        runs.append(BackupRun(operation, reporting, dump_timeout=dump_timeout))
        return runs[-1]

    def steps(backup: BackupRun) -> list[Step[BackupRun]]:
        planned, items = back_up(backup, keep, init=init)
        show(items)
        if plain := backup.operation.cluster.declaration.plain_names:
            names = grouping.names(plain)
            progress("", Notice.warning(f"a backup leaves out the plain machines: {names}"))
        return planned

    change_cluster(store, SwarmOperation, steps, complete=False, context=begin)
    return runs[-1]


def restore_data(
    store: ClusterStore, repository: Repository, named: str | None, request: RestoreRequest
) -> None:
    """Restore the data of a service or volume in a running cluster."""
    steps = partial(restore, repository=repository, named=named, request=request)
    change_cluster(store, SwarmOperation, steps, complete=False)


def change_home(
    store: ClusterStore, service: str, node: str | None, *, with_data: bool, empty: bool
) -> None:
    """Give a service another home, with its data, with the copy that is there, or empty."""
    steps = partial(rehoming, service=service, named=node, with_data=with_data, empty=empty)
    change_cluster(store, SwarmOperation, steps, complete=False)


def back_up(
    backup: BackupRun, keep: Mapping[str, int], *, init: bool = False
) -> tuple[list[Step[BackupRun]], list[Item]]:
    """Return the steps of a backup, and the table of what it saves and leaves out."""
    operation, repository = backup.operation, backup.repository
    if Path(repository.location).is_relative_to(operation.cluster.store.directory):
        raise UsageError(
            f"{repository} would be deleted together with the cluster",
            hint="use another --repository",
        )
    with ThreadPool(1) as pool:  # restic needs a while to derive its key.
        observed = pool.submit(lambda: with_images(operation, observe.observe(operation)))
        is_new = needs_creation(repository, operation.cluster.store, init=init)
        backup.earlier = [] if is_new else repository.snapshots(contents.BACKUP, backup.cluster_tag)
    snapshot = observed.result()
    read_only = {i.name for i in account(snapshot) if i.reason == READ_ONLY}
    snapshot = observe.with_copies(operation, snapshot, read_only, measure=True)
    snapshot = with_registries(operation, snapshot)
    items = inventory(snapshot)
    steps = [
        *([CreateRepository(str(repository))] if is_new else []),
        *plan_backup(snapshot, items),
    ]
    if keep and not any(item.is_gap for item in items):
        steps.append(Expire(keep, snapshot, retention.without_files(items)))
    return steps, items


def restore(
    operation: Operation, repository: Repository, named: str | None, request: RestoreRequest
) -> list[Step[Operation]]:
    """Return the steps that restore data from the named backup, or the latest one that has it."""
    cluster, snapshot = operation.cluster, observe.observe(operation)
    request = replace(request, node=request.node and cluster.node(request.node).name)
    with suppress(UsageError):  # The node of the backup may be gone.
        request = replace(request, origin=request.origin and cluster.node(request.origin).name)
    try:
        backup = _latest(operation, snapshot, repository, named, request)
    except UsageError:  # A volume that binds a folder is saved as that folder.
        folder = request.volume and snapshot.bound_folder(request.volume)
        if folder == request.volume:
            raise
        request = replace(request, volume=folder)
        backup = _latest(operation, snapshot, repository, named, request)
    saved = {source for part in backup.parts("data") for source in part.paths}
    snapshot = observe.with_copies(operation, snapshot, saved)
    if backup.entry.cluster_id != cluster.store.read_identity():
        operation.progress(
            Notice.warning("the backup is from another cluster, or from before a rebuild")
        )
    for line in contents.left_out(item for item in backup.items() if _concerns(item, request)):
        operation.progress(clean(Notice.warning(f"not saved, and so not restored: {line}")))
    planner = partial(plan_restore, backup=backup, request=request)
    return _planned(operation, snapshot, planner, Effect(Verb.REPLACE, Kind.PART, f"the {request}"))


def _concerns(item: Item, request: RestoreRequest) -> bool:
    is_data = item.kind in ("volume", "folder") and request.matches(item.name)
    is_of_service = request.service in (None, *item.users)
    return is_data and is_of_service and request.origin in (None, item.node)


def _latest(
    operation: Operation,
    snapshot: DataSnapshot,
    repository: Repository,
    named: str | None,
    request: RestoreRequest,
) -> Backup:
    names, partial_ids = set[str](), []
    wanted = request.volume or request.service or ""
    entries = contents.candidates(repository, operation.cluster.store, named)
    for entry in entries:
        if request.service not in (None, *entry.services, *snapshot.places):
            names |= {*entry.services}
            continue
        backup = Backup.read(repository, entry)
        lacking = ", ".join(gaps(snapshot, backup, request))
        if select(snapshot, backup, request):
            if named or not lacking:
                return backup
            partial_ids.append(entry.id)
        if not named and (lacking or not names):
            operation.progress(
                clean(Notice.note(f"skipped {entry}, which lacks {lacking or request}"))
            )
        for part in backup.parts("data"):
            names |= {*(part.paths if request.volume else part.services)}
    if partial_ids:
        raise UsageError(
            f"{repository} has only a part or another copy of the {request}",
            hint=f"add `--backup {partial_ids[0]}` to restore that",
        )
    raise UsageError(
        f"{f'backup {named}' if named else repository} has no {request}",
        hint=(None if wanted in names else move.similar_name(wanted, names))
        or f"run `provision cluster backups -r {repository} --backup {entries[0].id}` to see what "
        "is saved from each node, and what is not",
    )


def evacuation(
    operation: Operation, node: Node, wait: float, *, removed: bool = False
) -> list[Step[Operation]]:
    """Return the steps that move all single replicas with data off a node."""
    destroyed = removed and not operation.cluster.declaration.node(node.name).is_server
    planner = partial(move.plan_evacuation, node=node.name, wait=wait, destroyed=destroyed)
    return _planned(operation, observe.observe(operation), planner)


def rehoming(
    operation: Operation, service: str, named: str | None, *, with_data: bool, empty: bool
) -> list[Step[Operation]]:
    """Return the steps of `cluster home`."""
    node = named and operation.cluster.node(named).name
    planner = partial(move.plan_home, service=service, named=node, with_data=with_data, empty=empty)
    home = Effect(Verb.REPLACE, Kind.PART, f"the home of service {service}")
    return _planned(operation, observe.observe(operation), planner, home)


def _planned(
    operation: Operation,
    snapshot: DataSnapshot,
    planner: Callable[[DataSnapshot], DataPlan],
    *overall: Effect,
) -> list[Step[Operation]]:
    """Plan twice, because only the files that get out of use are worth measuring."""
    snapshot = with_images(operation, snapshot)
    effects = (effect for step in planner(snapshot).steps for effect in step.effects())
    sources = {
        e.name for e in effects if e.verb == Verb.KEEP and e.kind in (Kind.VOLUME, Kind.FOLDER)
    }
    plan = planner(observe.with_copies(operation, snapshot, sources, measure=True))
    pinned = [name for step in plan.steps if isinstance(step, Tie) for name in step.replicas]
    steps = [_Resuming(step, pinned) for step in plan.steps]
    if steps:  # What concerns the whole plan is shown with its first step.
        steps[0] = replace(steps[0], expected=overall, notes=plan.notes)
    return with_approval(steps, clean(plan.question))


@dataclass(frozen=True)
class _Resuming(Wrapper[Operation]):
    """Run a step. After a failure, start the services where their data is complete.

    Parameters:
        pinned: the services that the plan keeps on their nodes while it runs.
    """

    pinned: Collection[str]

    def run(self, operation: Operation, /) -> None:
        try:
            self.inner.run(operation)
        except BaseException:
            if journal.MOVE.exists(operation.cluster.store):
                with suppress(NoAnswer):  # The next command does it.
                    rejoin.label_homes(operation)
                    if self.pinned:
                        pins.release(operation, _UNPIN_TIMEOUT, only=self.pinned)
            raise
