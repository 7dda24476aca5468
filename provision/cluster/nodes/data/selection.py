"""Choose the data that a replaced node keeps, and check that there is room for it."""

import posixpath
import shlex
import shutil
from collections import Counter
from collections.abc import Collection, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from typing import Any

from provision.access.view import NoAnswer, Node
from provision.agent.cluster import data, disks
from provision.agent.cluster.survey.stored import ANONYMOUS, is_of_the_host
from provision.agent.docker.engine_api import segment
from provision.agent.docker.images import content_of
from provision.cluster.connections import node_ssh
from provision.cluster.nodes.data import saved_volumes
from provision.cluster.nodes.data.saved_volumes import Source
from provision.cluster.steps.operation import Operation
from provision.cluster.swarm.state import data_root
from provision.errors import MachineError, UsageError
from provision.notices import Notice
from provision.terminal import clean

_TASK_LABEL = "com.docker.swarm.task.id"
_RESERVE = 64 << 20
"""Bytes that have to remain free on a disk."""

# Unlike ``examine``, du has no time limit and skips the holes of files. It fails if a file
# vanishes, but prints the total.
_USAGE = 'for p; do for unit in -B1 --inodes; do du -s $unit "$p" | cut -f1 | head -1; done; done'


@dataclass(frozen=True, slots=True)
class Selection:
    """What can be carried over from a node.

    Parameters:
        volumes: the volumes to create again, as the Engine describes them.
        sources: the volumes and folders whose files are copied.
        images: the names of the images to copy, each with its content.
    """

    volumes: Sequence[Mapping[str, Any]] = ()
    sources: Mapping[str, Source] = field(default_factory=dict)
    images: Mapping[str, str] = field(default_factory=dict)

    def __bool__(self) -> bool:
        return bool(self.volumes or self.sources or self.images)


def find_data(operation: Operation, node: Node, paths: Collection[str] = ()) -> Selection:
    """Return a node's volumes, its mounted folders, and those of ``paths``. Raises NoAnswer."""
    engine = operation.view.engine(node, "list its volumes")
    folders, temporary = {data.STACK_FOLDERS, *paths}, set()
    for row in engine.get("/containers/json", {"all": True}):
        mounts = row.get("Mounts") or ()
        folders |= {mount["Source"] for mount in mounts if mount["Type"] == "bind"}
        anonymous = {m["Name"] for m in mounts if ANONYMOUS.fullmatch(m.get("Name", ""))}
        if anonymous and (  # Docker deletes these along with a task or `run --rm`.
            _TASK_LABEL in (row.get("Labels") or {})
            or engine.get(f"/containers/{segment(row['Id'])}/json")["HostConfig"].get("AutoRemove")
        ):
            temporary |= anonymous
    rows = engine.get("/volumes").get("Volumes") or ()
    volumes = [row for row in rows if row["Driver"] == "local" and row["Name"] not in temporary]
    return Selection(volumes, _sources(operation, node, volumes, folders))


def measure(
    operation: Operation,
    node: Node,
    images: Collection[str],
    selection: Selection | None = None,
    *,
    may_delete: bool = False,
) -> Selection:
    """Add the images that a node has to its data. Raises UsageError if there is no room here.

    Parameters:
        may_delete: the user has approved the loss of data, so leave out folders that do not fit.
    """
    selection = find_data(operation, node) if selection is None else selection
    engine, details = operation.view.engine(node, "read an image"), {}
    for image in sorted(images):
        with suppress(NoAnswer):  # The node lacks it.
            details[image] = engine.get(f"/images/{segment(image)}/json")
    store = operation.cluster.store
    needed = sum({row["Id"]: int(row["Size"]) for row in details.values()}.values())
    earlier_files = saved_volumes.folder_of(store, node.name).glob("*")
    free = shutil.disk_usage(store.directory).free + sum(f.stat().st_size for f in earlier_files)
    if may_delete:
        selection = _fitting(operation, node, selection, free - _RESERVE - needed)
    needed += sum(source.size for source in selection.sources.values())
    if needed and needed + _RESERVE > free:
        raise UsageError(
            f"nothing was changed, because the data of {node.name} needs "
            f"{megabytes(needed + _RESERVE)} in {store.directory}, which has {megabytes(free)}",
            hint="free space on this machine, or remove the volumes that you no longer need",
        )
    return Selection(
        selection.volumes, selection.sources, {n: content_of(row) for n, row in details.items()}
    )


def _fitting(operation: Operation, node: Node, selection: Selection, room: int) -> Selection:
    """Leave out the largest mounted folders until the rest fits. Volumes and projects stay."""
    sources = dict(selection.sources)
    volumes = [s.path for name, s in sources.items() if not name.startswith("/")]
    projects = [s.path for name, s in sources.items() if data.is_in(name, data.STACK_FOLDERS)]
    for folder in sorted(selection.sources.values(), key=lambda source: -source.size):
        if sum(source.size for source in sources.values()) <= room:
            break
        is_needed = any(data.is_in(path, folder.path) for path in (*volumes, *projects))
        if folder.size and not is_needed:
            sources = {n: s for n, s in sources.items() if not data.is_in(s.path, folder.path)}
    if sum(source.size for source in sources.values()) > room:
        return selection  # The refusal names the whole size.
    for name in sorted(selection.sources.keys() - sources.keys()):
        line = Notice.warning(
            f"folder {name} on {node.name} is deleted, because its copy has no room"
        )
        operation.progress(clean(f"{line} in {operation.cluster.store.directory}"))
    return Selection(selection.volumes, sources)


def _sources(
    operation: Operation, node: Node, volumes: Sequence[Mapping[str, Any]], folders: Collection[str]
) -> dict[str, Source]:
    """Return the volumes and folders that are on the node's disks, and no part of its system."""
    root, options = data_root(operation, node), {v["Name"]: v.get("Options") or {} for v in volumes}

    def is_data(path: str) -> bool:
        return not (is_of_the_host(path) or data.is_in(path, root) or data.is_in(root, path))

    paths = {posixpath.normpath(path) for path in folders if path.startswith("/")}
    in_volumes = {path for path in paths if data.is_in(posixpath.dirname(path), f"{root}/volumes")}
    names = [*options, *sorted(in_volumes.union(filter(is_data, paths)))]
    copies = operation.view.call(node, data.examine, names, False, action="examine its data")
    real = {s: copies[s]["path"] for s in names if s in copies and copies[s].get("is_local", True)}
    own = [real[name] for name in options if name in real and "device" not in options[name]]
    real = {s: path for s, path in real.items() if is_data(path) or data.innermost(path, own)}
    tops = sorted({p for p in real.values() if not data.innermost(p, set(real.values()) - {p})})
    command = shlex.join(["sh", "-ec", _USAGE, "sh", *tops])
    numbers = map(int, node_ssh.stream(operation.cluster, node.name, command, root=True).split())
    # tar adds headers and padding to each file.
    sizes = {path: next(numbers) + 2048 * next(numbers) for path in tops}
    return {s: Source(path, sizes.pop(path, 0)) for s, path in real.items()}


def require_room(operation: Operation, node: Node, sources: Mapping[str, Source]) -> None:
    """Raise MachineError unless the sources fit on the disks of the new machine."""
    copies = operation.view.call(
        node, data.examine, list(sources), False, action="examine its data"
    )
    needed = Counter[str]()
    paths = [
        copies[s]["path"] if "tokens" in copies.get(s, ()) else sources[s].path for s in sources
    ]
    rows = operation.view.call(node, disks.free_space, paths, action="measure its disks")
    for source, (disk, free) in zip(sources.values(), rows, strict=True):
        needed[disk] += source.size
        if needed[disk] + _RESERVE > free:
            raise MachineError(
                f"it needs at least {megabytes(needed[disk] + _RESERVE)} in {clean(disk)}, and "
                f"{megabytes(free)} are free on the new machine",
                hint="free space on its disk or enlarge it, and run the same command again",
            )


def megabytes(size: int) -> str:
    return f"{-(-size >> 20):,} MiB"
