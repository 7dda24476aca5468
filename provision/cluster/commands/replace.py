"""Replace a node: create its machine again, with its name, role, labels and data."""

import dataclasses
import secrets
from collections.abc import Collection, Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from posixpath import normpath

from provision.access.homes import Homes, Layout, data_of, find_copies, read_only
from provision.access.view import NoAnswer, Node
from provision.agent.docker.engine_api import segment
from provision.agent.docker.images import content_of
from provision.cluster.cluster import Cluster
from provision.cluster.commands.bootstrap.command import bootstrap, require_valid_settings
from provision.cluster.commands.up.command import up
from provision.cluster.commands.up.request import UpRequest
from provision.cluster.commands.up.requirements import refuse_lost_keys
from provision.cluster.commands.up.review import refuse_plan
from provision.cluster.executor.execution import Execution, execute
from provision.cluster.images.export import export
from provision.cluster.images.names import names_to_save, plain_name
from provision.cluster.inventories import description
from provision.cluster.model.request import ClusterRequest
from provision.cluster.nodes.creation import check_prepare
from provision.cluster.nodes.data import replacement, saved_volumes
from provision.cluster.nodes.data.saved_volumes import SavedVolumes
from provision.cluster.nodes.data.selection import Selection, find_data, measure
from provision.cluster.nodes.observe import observe
from provision.cluster.nodes.planning import CANCEL_HINT, plan_replacement
from provision.cluster.placement import rejoin
from provision.cluster.steps.caller import changed, consenting, current, progress
from provision.cluster.steps.consent import Consent
from provision.cluster.steps.operation import Operation, convert_no_answer
from provision.cluster.steps.step import Step, with_approval
from provision.cluster.survey import effects, versions
from provision.cluster.survey.model import Survey, Volume
from provision.cluster.survey.restart import moving_replicas
from provision.cluster.swarm.container_gate import require_containers
from provision.cluster.swarm.drain import DRAIN_TIMEOUT
from provision.cluster.swarm.spreading import spread
from provision.cluster.swarm.state import data_root
from provision.docker_types import image_of
from provision.errors import MachineError, UsageError
from provision.transport.pool import SessionPool


def replace(
    workspace: Path,
    name: str,
    node: str,
    *,
    force: bool = False,
    wait: float = DRAIN_TIMEOUT,
    release: str | None = None,
    copy: bool = True,
) -> None:
    """Remove a node, create its machine again, and let it join the cluster with its data.

    After an interruption, run the same command again, or run ``up`` and ``bootstrap``.

    Parameters:
        node: the name or number of the node.
        force: replace the node even if it does not answer.
        wait: seconds to wait for its tasks to run on other nodes.
        release: the release of the new machine. None keeps the current one.
        copy: carry the volumes and mounted folders over.

    Raises:
        UsageError: a quorum would be lost, the node does not answer or is an existing server, or
            the replacement is not approved. Nothing was changed.
        MachineError: a step failed.
    """

    def steps(execution: Execution) -> list[Step[Operation]]:
        require_valid_settings(execution.cluster)
        operation = execution.operation(Operation)
        cluster, old = operation.cluster, operation.cluster.node(node)
        declaration = cluster.declaration
        if declaration.node(old.name).is_server:
            raise UsageError(
                f"{old.name} is an existing server, which provision cannot create again",
                hint=f"run `provision node remove {old.name}`, then `provision up user@address` "
                "with another server",
            )
        if declaration.is_rehearsal:  # `up` needs the inventory once the old machine is destroyed.
            description.of_cluster(cluster.store, declaration)
        if release is not None:
            declaration = declaration.with_release(old.name, release)
        saved = saved_volumes.read(cluster.store, old.name)
        # A new machine that is broken or has the wrong release is replaced in turn.
        continues = (
            saved is not None
            and replacement.is_replaced(operation, saved)
            and declaration == cluster.declaration
            and not (force and operation.view.check_connection(old))
        )
        # `up` would refuse these only after the old machine is destroyed.
        refuse_lost_keys(cluster)
        check_prepare(cluster, declaration.specs(), replaced=[] if continues else [old.name])
        silent = [*execution.stopped, *([old.name] if force else [])]
        record = versions.prepare(cluster, operation.sessions, skip=silent, check=True)
        if saved and continues:
            operation.progress(f"{old.name}: continuing its interrupted replacement")
            return [Rebuild(old.name, saved.parts)]
        snapshot = observe(operation, [old.name])
        survey, parts = snapshot.survey, snapshot.state.parts
        is_running = old.name in survey.nodes and survey.nodes[old.name].engine == "running"
        # An earlier copy is kept unless it can be taken again.
        has_copy = bool(saved and saved.is_pending and (saved.has_new_machine or not is_running))
        # An old machine that cannot be asked may have newer data than its copy.
        selection = Selection()
        carried = set(saved.names if saved and saved.has_new_machine else ())
        if is_running and copy and not has_copy:
            earlier = saved.sources if saved else ()
            may_delete = current().consent.delete_volumes
            selection, survey = _select_data(operation, survey, old, earlier, may_delete=may_delete)
            carried = set(selection.sources)
        snapshot = dataclasses.replace(snapshot, survey=survey, declaration=declaration)
        saving = SaveData(old.name, selection)
        plan = plan_replacement(snapshot, old.name, carried, saving, force=force, wait=wait)
        prepare = Prepare(old.name, selection, parts, has_copy, record)
        return [
            *with_approval([prepare, *plan], f"Replace {old.name}, and destroy its machine?"),
            Rebuild(old.name, parts, moving_replicas(survey, old.name)),
        ]

    execute(workspace, name, steps)


@dataclass(frozen=True)
class Prepare(Step[Operation]):
    """Do what can fail while the node is still in service. ``has_copy`` keeps an earlier copy."""

    node: str
    selection: Selection
    parts: list[str]
    has_copy: bool
    record: versions.Record

    def describe(self) -> str:
        return f"record the cluster's versions, and save the images that {self.node} needs again"

    def run(self, operation: Operation, /) -> None:
        cluster, node = operation.cluster, operation.cluster.node(self.node)
        versions.write(cluster.store, self.record)
        saved = saved_volumes.read(cluster.store, node.name)
        if not self.selection:
            if saved and not self.has_copy:
                saved.remove()
            return
        mark = f"{data_root(operation, node)}/provision-replacing-{secrets.token_hex(8)}"
        for program in ("touch", "sync"):
            operation.view.output(node, program, mark, action="write a file")
        folder = saved_volumes.folder_of(cluster.store, node.name)
        saved = SavedVolumes(folder, mark, self.parts, saved.stopped if saved else [])
        saved.sources = dict(self.selection.sources)
        saved.write()
        if images := self.selection.images:
            with _cancelable():
                write = partial(export, cluster, node.name, images, progress=operation.progress)
                replacement.store(saved, replacement.IMAGES, write)


@dataclass(frozen=True)
class SaveData(Step[Operation]):
    node: str
    selection: Selection

    def describe(self) -> str:
        return f"save the labels of {self.node}, and the data that is kept"

    def run(self, operation: Operation, /) -> None:
        if self.selection:
            saved = saved_volumes.read(operation.cluster.store, self.node)
            assert saved is not None
            with _cancelable():
                replacement.save(
                    operation, operation.cluster.node(self.node), self.selection, saved
                )
        rejoin.remember_labels(operation, leaving=[self.node])


@dataclass(frozen=True)
class Rebuild(Step[Operation]):
    """Plan and run the rounds that depend on the new machine, under the same lock.

    Parameters:
        moved: the services with several replicas that have left the old machine.
    """

    node: str
    parts: Sequence[str]
    moved: Collection[str] = ()

    repairs = True
    plays = True

    def describe(self) -> str:
        return f"create {self.node} again, and let it join the cluster"

    def run(self, operation: Operation, /) -> None:
        store = operation.cluster.store
        with changed(consent=Consent(show_plan=refuse_plan)):
            up(store.root, store.name, UpRequest(ClusterRequest()))
        if self.parts:
            with consenting(yes=False, delete_volumes=False):  # They were about the old machine.
                bootstrap(store.root, store.name, self.parts)
        if "swarm" in self.parts:
            self._resume_service(operation)
        progress(self.node, "replaced")

    @convert_no_answer()
    def _resume_service(self, operation: Operation) -> None:
        """Try a container on the new machine, and give it replicas again."""
        cluster = Cluster.open(operation.cluster.store.root, operation.cluster.name)
        with SessionPool() as sessions:  # The machine has a new host key.
            operation = dataclasses.replace(operation, cluster=cluster, sessions=sessions)
            node = cluster.node(self.node)
            require_containers(operation, node, (), hint="run `provision verify` after the repair")
            spread(operation, node, self.moved)


@contextmanager
def _cancelable() -> Iterator[None]:
    try:
        with convert_no_answer():
            yield
    except MachineError as error:
        error.hint = f"{error.hint}; {CANCEL_HINT}" if error.hint else CANCEL_HINT
        raise


def _select_data(
    operation: Operation, survey: Survey, node: Node, earlier: Collection[str], *, may_delete: bool
) -> tuple[Selection, Survey]:
    """Return what the new machine gets, and a survey that knows all users of it."""
    layout = Homes.read(operation.view) if survey.manager else Layout({}, {}, ())
    mounts = {n: {*data_of(s, disposable=True), *read_only(s)} for n, s in layout.specs.items()}
    # Homes outlast their stacks, and a node that has left the swarm has lost its containers.
    paths = set(earlier).union(*mounts.values(), *(home.data for home in layout.records.values()))
    selection = find_data(operation, node, paths)
    mounts = {name: selection.sources.keys() & map(normpath, own) for name, own in mounts.items()}
    survey = _with_inputs(operation, survey, node.name, mounts)
    images = _local_images(layout, survey, node, mounts) | _own_builds(operation, node)
    return measure(operation, node, images, selection, may_delete=may_delete), survey


def _with_inputs(
    operation: Operation, survey: Survey, name: str, mounts: Mapping[str, Collection[str]]
) -> Survey:
    """Add the read-only and empty folders that keep services on a node, as no other has them."""
    node, users = survey.nodes[name], dict[str, list[str]]()
    services = [service for service in survey.services if name in service.running_on]
    paths = {path for s in services for path in mounts.get(s.name, ()) if path.startswith("/")}
    copies = find_copies(operation.view, paths)
    listed = {(normpath(v.name), service) for v in node.volumes for service in v.services}
    for service in services:
        for path in sorted(mounts.get(service.name, ())):
            holders = {other for other in service.allowed_on if path in copies.get(other, ())}
            if holders == {name} and (path, service.name) not in listed:
                users.setdefault(path, []).append(service.name)
    inputs = (Volume(path, name, "bind", services=tuple(users[path])) for path in users)
    node = dataclasses.replace(node, volumes=(*node.volumes, *inputs))
    return dataclasses.replace(survey, nodes={**survey.nodes, name: node})


def _local_images(
    layout: Layout, survey: Survey, node: Node, mounts: Mapping[str, Collection[str]]
) -> set[str]:
    """Return the images of the services with data on a node, unless a registry has them."""
    names = {name for v in effects.volumes_on(survey, node.name) for name in v.services}
    specs = [spec for name, spec in layout.specs.items() if name in names or mounts[name]]
    return names_to_save(image_of(spec) for spec in specs)


def _own_builds(operation: Operation, node: Node) -> set[str]:
    """Return the builds of deployments that no other manager could send for a rollback."""

    def tags(holder: Node) -> set[str]:
        rows = operation.view.engine(holder, "list its images").get("/images/json")
        return {tag for row in rows for tag in row.get("RepoTags") or () if "-" in tag}

    names, engine = tags(node), operation.view.engine(node, "read an image")
    for manager in operation.view.managers:
        if names and manager.name != node.name:
            with suppress(NoAnswer):
                names -= tags(manager)
    contents = {name: content_of(engine.get(f"/images/{segment(name)}/json")) for name in names}
    return {name for name in names if plain_name(name, contents[name]) != name}
