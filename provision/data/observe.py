"""Read the snapshot of a cluster's data. All functions change nothing, and may raise NoAnswer."""

import copy
import posixpath
from collections import defaultdict
from collections.abc import Callable, Collection, Iterator, Mapping
from contextlib import suppress
from dataclasses import replace
from functools import partial
from pathlib import PurePosixPath

from provision.access import homes
from provision.access.swarm import answering_manager
from provision.access.swarm_reader import SwarmReader, rows_of
from provision.access.view import ClusterView, Node
from provision.agent.cluster.data import STACK_FOLDERS
from provision.agent.cluster.sources import kind_of_volume
from provision.agent.cluster.survey.stored import ANONYMOUS
from provision.agent.docker.stack_specs import STACK_LABEL
from provision.cluster.connections.engines import engine_of
from provision.cluster.steps.operation import Operation
from provision.data.inventory.mounts import can_be_saved
from provision.data.snapshot import (
    INCLUDE,
    DataSnapshot,
    declared_mounts,
    included_targets,
    source_of,
)
from provision.docker_types import MountSpec, ServiceSpec, replicas
from provision.errors import DataError, ProvisionError
from provision.stacks.observe import has_files, read_container
from provision.stacks.planning.volumes import holds_data, is_above_data, kept_name
from provision.stacks.releases import Releases
from provision.stacks.snapshot import Container, Mount
from provision.stacks.specs import (
    SCRATCH,
    is_disposable,
    is_external,
    is_within,
    mounts,
    named_volumes,
    put_mount,
    stack_of,
    with_mounts,
)
from provision.stacks.steps.data import KeepOptions, KeepVolume


def observe_swarm(operation: Operation) -> DataSnapshot:
    """Return what a manager knows."""
    view = operation.view
    engine = view.engine(answering_manager(view), "read the swarm's services")
    reader = SwarmReader(engine)
    services = rows_of(reader.services())
    configs = engine.get("/configs")
    encryption = engine.get("/swarm")["Spec"].get("EncryptionConfig") or {}
    return DataSnapshot(
        homes.Layout.of(view.nodes, services, rows_of(reader.nodes()), configs),
        [node.name for node in sorted(view.nodes, key=lambda node: node.swarm != "manager")],
        [node.name for node in view.managers],
        services,
        rows_of(reader.tasks()),
        [s for release in Releases(configs, "").by_id.values() for s in release.services.values()],
        bool(encryption.get("AutoLockManagers")),
    )


def observe(operation: Operation) -> DataSnapshot:
    """Return the swarm with the containers, volumes and folders of all nodes that answer."""
    swarm, view = observe_swarm(operation), operation.view
    known = {source for home in swarm.layout.records.values() for source in home.data}
    for spec in (*swarm.specs.values(), *swarm.earlier):
        known |= {mount.source for mount in declared_mounts(spec) if "{{" not in mount.source}
    containers, volumes, copies = list[Container](), {}, dict[str, Mapping[str, homes.Copy]]()
    engine_volumes = {}
    later_formats: list[DataError] = []

    def ask(node: Node) -> None:
        with suppress(ProvisionError):  # no sudo
            engine = view.engine(node, "list its containers and volumes")
            rows = engine.get("/volumes").get("Volumes") or ()
            engine_volumes[node.name] = {row["Name"]: row for row in rows}
            names = {row["Name"]: source_of(row["Name"], row.get("Options")) for row in rows}
            volumes[node.name] = {names[row["Name"]]: row.get("Labels") or {} for row in rows}
            own = [
                read_container(node.name, row, lambda name: names.get(name, source_of(name, None)))
                for row in engine.get("/containers/json", {"all": True})
            ]
            containers.extend(own)
            sources = known | {mount.source for c in own for mount in c.mounts}
            sources |= {name for name in names.values() if not ANONYMOUS.fullmatch(name)}
            sources |= set(_stack_folders(view, node, sources))
            # The last path makes a node without any data answer too.
            asked = [*filter(can_be_saved, sources), f"{STACK_FOLDERS}/.none"]
            try:
                copies.update(homes.find_copies(replace(view, nodes=[node]), asked, partly=True))
            except DataError as error:  # The node answers, so it must not count as silent.
                later_formats.append(error)

    view.ask_each(view.nodes, ask)
    if later_formats:
        raise later_formats[0]
    containers.sort(key=lambda container: (container.name, container.node))
    copies = {node: copies[node] for node in swarm.nodes if node in copies}
    snapshot = replace(
        swarm, containers=containers, volumes=volumes, copies=copies, engine_volumes=engine_volumes
    )
    return _with_real_options(_with_names(snapshot, partial(_image_fills, operation)))


def _stack_folders(view: ClusterView, node: Node, known: Collection[str]) -> Iterator[str]:
    """Yield the folders of projects that no service, release or home names any more."""
    own = [source for source in known if source.startswith(f"{STACK_FOLDERS}/")]
    inner = (PurePosixPath(source).relative_to(STACK_FOLDERS) for source in own)
    parents = {f"./{parent}" for path in inner for parent in path.parents[:-2]}
    script = f'cd {STACK_FOLDERS} && find ./* "$@" -mindepth 1 -maxdepth 1 -print0'
    for name in view.run(node, "sh", "-c", script, "sh", *sorted(parents)).stdout.split("\0"):
        path = posixpath.normpath(f"{STACK_FOLDERS}/{name}")
        is_known = any(is_within(path, source) or is_within(source, path) for source in own)
        if name and not is_known and ".provision-" not in name:
            yield path


def _image_fills(operation: Operation, container: Container, target: str) -> bool:
    with suppress(ProvisionError):
        engine = engine_of(operation.cluster, container.node)
        return bool(has_files(engine, container.image_id, target))
    return False


def _with_real_options(snapshot: DataSnapshot) -> DataSnapshot:
    """Show each service with the options that its volumes have, which Docker never changes."""
    specs, steps = dict(snapshot.specs), {name: list(own) for name, own in snapshot.unnamed.items()}
    for name, spec in snapshot.specs.items():
        nodes = {c.node for c in snapshot.containers if c.service == name and c.is_running}
        if name in snapshot.layout.records and homes.has_home(spec):
            nodes = {snapshot.layout.records[name].node}
        corrections = list(_real_mounts(snapshot, spec, nodes))
        if corrections:
            specs[name] = with_mounts(copy.deepcopy(spec), [s.mount for s in corrections])
            steps.setdefault(name, []).extend(corrections)
    if specs == snapshot.specs:
        return snapshot
    return replace(snapshot, layout=snapshot.layout.with_specs(specs), unnamed=steps)


def _real_mounts(
    snapshot: DataSnapshot, spec: ServiceSpec, nodes: Collection[str]
) -> Iterator[KeepOptions]:
    """Yield a step for each volume that leads elsewhere than a service says, on all its nodes."""
    for mount in (mount for mount in named_volumes(spec) if not is_external(mount)):
        name = mount["Source"]
        sources = {snapshot.volume_source(node, name) for node in nodes}
        if len(sources) != 1 or None in sources:
            continue
        row = snapshot.engine_volumes[min(nodes)][name]
        has_same_source = sources == {homes.declared_source(mount)}
        real_kind = kind_of_volume(row["Driver"], row.get("Options"))
        is_same_kind = real_kind == homes.declared_kind(mount)
        is_remote = sources == {""}
        is_as_declared = has_same_source and (is_same_kind or is_remote)
        if is_as_declared and name not in homes.kept_sources(spec):
            continue
        options = mount["VolumeOptions"].copy()
        options.pop("DriverConfig", None)
        if row.get("Options") or row["Driver"] != "local":
            options["DriverConfig"] = {"Name": row["Driver"], "Options": row.get("Options") or {}}
        real: MountSpec = {**mount, "VolumeOptions": options}
        yield KeepOptions(min(nodes), name, name, {}, mount["Target"], real)


def _with_names(
    snapshot: DataSnapshot, image_fills: Callable[[Container, str], bool]
) -> DataSnapshot:
    """Show the anonymous volumes that hold the data of single replicas as named ones."""
    specs = {name: copy.deepcopy(spec) for name, spec in snapshot.specs.items()}
    copies = {node: dict(own) for node, own in snapshot.copies.items()}
    unnamed = defaultdict[str, list[KeepVolume]](list)
    from_images = set[tuple[str, str]]()

    def is_data(container: Container, mount: Mount, spec: ServiceSpec) -> bool:
        target = mount.target
        is_wanted = target in included_targets(homes.setting(spec, INCLUDE))
        if is_wanted or (replicas(spec) == 1 and holds_data(spec, target)):
            return True
        if SCRATCH.fullmatch(target) or is_disposable(spec, target) or not mount.writes:
            return False
        is_above = is_above_data(spec, target)
        # An interrupted command may have given the files their name already.
        names = (mount.source, kept_name(spec["Name"], target))
        is_empty = all(snapshot.copy(container.node, name).is_empty for name in names)
        if is_empty and not is_above:
            return False
        if (is_above or target in mounts(spec)) and image_fills(container, target):
            from_images.add((container.node, mount.source))
            return False
        return True

    def named(container: Container, mount: Mount) -> Mount:
        spec, own = specs.get(container.service), copies.get(container.node, {})
        if not (spec and container.is_running and mount.source in own):
            return mount
        if (
            not ANONYMOUS.fullmatch(mount.source)
            or mounts(spec).get(mount.target, {}).get("Source")
            or homes.is_disposable(spec)
        ):
            return mount
        if not is_data(container, mount, spec) or replicas(spec) != 1:
            return mount
        name, files = kept_name(spec["Name"], mount.target), mount.source
        is_taken = any(m.source == name for s in specs.values() for m in declared_mounts(s))
        is_filled = not snapshot.copy(container.node, name).is_empty
        if is_filled and own[files].is_empty and not is_taken:
            files = name  # An interrupted command has already renamed the folder.
        elif is_filled or is_taken:
            name = kept_name(f"{spec['Name']}-{files[:8]}", mount.target)
        labels = {STACK_LABEL: stack_of(spec)} if stack_of(spec) else {}
        step = KeepVolume(container.node, files, name, labels, mount.target)
        unnamed[container.service].append(step)
        put_mount(spec, mount.target, step.mount)
        own[name] = own.pop(files)
        return replace(mount, source=name)

    containers = [replace(c, mounts=[named(c, m) for m in c.mounts]) for c in snapshot.containers]
    layout = replace(snapshot.layout, specs=specs)
    return replace(
        snapshot,
        layout=layout,
        containers=containers,
        copies=copies,
        unnamed=dict(unnamed),
        from_images=from_images,
    )


def with_copies(
    operation: Operation, snapshot: DataSnapshot, sources: Collection[str], *, measure: bool = False
) -> DataSnapshot:
    """Add further sources, or the sizes of known ones."""
    sources = {*sources} - {step.name for steps in snapshot.unnamed.values() for step in steps}
    if not sources:
        return snapshot
    view = operation.view
    nodes = [node for node in view.nodes if node.name in snapshot.copies]
    added = homes.find_copies(replace(view, nodes=nodes), sources, measure=measure, partly=True)
    copies = {n: {**own, **added[n]} for n, own in snapshot.copies.items() if n in added}
    return replace(snapshot, copies=copies)
