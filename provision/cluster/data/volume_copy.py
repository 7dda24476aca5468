"""Copy a node's volumes to this machine, and from there to the node's new machine."""

from __future__ import annotations

import hashlib
import os
import re
import shlex
import shutil
from collections.abc import Collection, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

from provision import whole_file
from provision.access.view import NoAnswer, Node
from provision.agent import data
from provision.agent.engine_api import segment
from provision.cluster.data import saved_volumes
from provision.cluster.data.saved_volumes import SavedVolumes, archive_name
from provision.cluster.operation import Operation, convert_no_answer
from provision.cluster.swarm import pins
from provision.cluster.swarm.state import data_root, stream
from provision.errors import MachineError, UsageError
from provision.terminal import clean
from provision.waiting import attempts

IMAGES = "images.tar"
MARKS = "homes.tar"

STOP_TIMEOUT = 120.0
"""Seconds to wait until no container uses the volumes anymore."""

_VOLUME_NAME = re.compile(r"[a-zA-Z0-9][\w.-]{0,200}", re.ASCII)
_ANONYMOUS = re.compile(r"[0-9a-f]{64}")
_TASK_LABEL = "com.docker.swarm.task.id"
_RESERVE = 64 << 20
"""Bytes that have to remain free on a disk."""

_TAR = shlex.join(data.TAR)
# tar adds headers and padding to each file. du fails if a file vanishes, but prints the total.
_SIZE_SCRIPT = """
set -- $(du -sB1 "$1" 2>/dev/null | cut -f1) $(du -s --inodes "$1" 2>/dev/null | cut -f1)
echo $(($1 + $2 * 2048))
"""
# The lock waits for the transfer of a killed command.
_UNPACK_SCRIPT = f"""
exec 9>/run/provision-volumes.lock; flock 9
rm -rf "$1"; mkdir "$1"; {_TAR} -C "$1" -xpf -
"""


@dataclass(frozen=True, slots=True)
class Cargo:
    """What can be carried over from a node.

    Parameters:
        volumes: the volumes to create again, as the Engine describes them.
        sizes: the bytes of each volume whose files are copied.
        images: the bytes of each image to copy.
    """

    volumes: Sequence[Mapping[str, Any]] = ()
    sizes: Mapping[str, int] = field(default_factory=dict)
    images: Mapping[str, int] = field(default_factory=dict)


def measure(operation: Operation, node: Node, images: Collection[str]) -> Cargo:
    """Find the volumes that can be carried over, without changing anything.

    Parameters:
        images: the images to copy, if the node has them.

    Raises:
        UsageError: this machine has no room for the copy.
        NoAnswer: the node's Engine does not answer.
    """
    engine = operation.view.engine(node, "list its volumes")
    temporary = _temporary_volumes(operation, node)
    volumes = [
        row
        for row in engine.get("/volumes").get("Volumes") or ()
        if row["Driver"] == "local"
        and _VOLUME_NAME.fullmatch(row["Name"])  # It becomes part of a file name on this machine.
        and row["Name"] not in temporary
    ]
    sizes = {
        row["Name"]: int(_shell(operation, node, _SIZE_SCRIPT, row["Mountpoint"]))
        for row in volumes
        if "device" not in (row.get("Options") or {})  # Its files are somewhere else.
    }
    image_sizes = {}
    for image in images:
        with suppress(NoAnswer):  # The node lacks it.
            image_sizes[image] = int(engine.get(f"/images/{segment(image)}/json")["Size"])
    store = operation.cluster.store
    needed = sum(sizes.values()) + sum(image_sizes.values())
    earlier_files = saved_volumes.folder_of(store, node.name).glob("*")
    free = shutil.disk_usage(store.directory).free + sum(f.stat().st_size for f in earlier_files)
    if needed and needed + _RESERVE > free:
        raise UsageError(
            f"nothing was changed, because the volumes of {node.name} need "
            f"{_megabytes(needed + _RESERVE)} in {store.directory}, which has {_megabytes(free)}",
            hint="free space on this machine, or remove the volumes that you no longer need",
        )
    return Cargo(volumes, sizes, image_sizes)


def _temporary_volumes(operation: Operation, node: Node) -> set[str]:
    """Return the anonymous volumes that Docker deletes along with a task or `run --rm`."""
    engine = operation.view.engine(node, "list its containers")
    names: set[str] = set()
    for row in engine.get("/containers/json", {"all": True}):
        anonymous = set(filter(_ANONYMOUS.fullmatch, _mounted(row)))
        if anonymous and (
            _TASK_LABEL in (row.get("Labels") or {})
            or engine.get(f"/containers/{segment(row['Id'])}/json")["HostConfig"].get("AutoRemove")
        ):
            names |= anonymous
    return names


def is_replaced(operation: Operation, saved: SavedVolumes) -> bool:
    """Return whether a node is known to have a new machine, and record that."""
    node = operation.cluster.node(saved.node)
    if not saved.has_new_machine and node.address:
        script = '[ -e "$0" ] || echo new'
        if operation.view.run(node, "sh", "-c", script, saved.mark).stdout.strip() == "new":
            saved.has_new_machine = True
            saved.write()
    return saved.has_new_machine


def save(operation: Operation, node: Node, cargo: Cargo, saved: SavedVolumes) -> None:
    """Stop the containers that use volumes, then copy the volumes and verify the copy.

    The node has to be drained.

    Raises:
        MachineError: a step failed. The volumes on the node are unchanged.
    """
    _stop_writers(operation, node, cargo, saved)
    archives = {}
    for row in cargo.volumes:
        if (name := row["Name"]) in cargo.sizes:
            size = _megabytes(cargo.sizes[name])
            operation.progress(f"{node.name}: saving volume {name} ({size})")
            file, folder = saved.folder / archive_name(name), shlex.quote(row["Mountpoint"])
            command = f"{_TAR} --format=posix --sparse -C {folder} -cf - ."
            archives[file.name] = _download(operation, node, command, file)
            _compare(operation, node, file, row["Mountpoint"])
    folder = f"{data_root(operation, node)}/volumes"
    if marks := _shell(
        operation, node, f'cd "$1"; ls -d */{data.MARK}* 2>/dev/null || true', folder
    ):
        command = shlex.join(["tar", "-C", folder, "-cf", "-", "--", *marks.split()])
        archives[MARKS] = _download(operation, node, command, saved.folder / MARKS)
    if cargo.images:
        command = shlex.join(["docker", "save", "--", *cargo.images])
        archives[IMAGES] = _download(operation, node, command, saved.folder / IMAGES)
    if writers := _writers(operation, node, cargo.sizes):
        raise MachineError(f"{_names(writers)} started during the copy", host=node.name)
    saved.volumes = [
        {"Name": row["Name"], "Labels": row.get("Labels"), "DriverOpts": row.get("Options")}
        for row in cargo.volumes
    ]
    saved.archives = archives
    saved.write()


def _stop_writers(operation: Operation, node: Node, cargo: Cargo, saved: SavedVolumes) -> None:
    writers = _writers(operation, node, cargo.sizes)
    if plain := [row for row in writers if _TASK_LABEL not in (row.get("Labels") or {})]:
        identities = [row["Id"] for row in plain]
        saved.stopped = sorted({*saved.stopped, *identities})
        saved.write()
        _shell(operation, node, 'docker stop -- "$@"', *identities)
        operation.progress(f"{node.name}: stopped {_names(plain)}")
    for _ in attempts(STOP_TIMEOUT):
        if not (writers := _writers(operation, node, cargo.sizes)):
            return
    raise MachineError(f"{_names(writers)} did not stop in {STOP_TIMEOUT:g} s", host=node.name)


def _download(operation: Operation, node: Node, command: str, file: Path) -> str:
    """Write a command's output to the disk, and return its SHA-256."""
    with whole_file.replacing(file) as temporary, temporary.open("wb") as target:
        stream(operation, node, command, stdout=target)
        os.fsync(target.fileno())
    return _digest(file)


def _compare(operation: Operation, node: Node, file: Path, folder: str) -> None:
    """Raise MachineError unless a folder has an archive's files, with their owners and modes."""
    with file.open("rb") as source:
        stream(operation, node, f"{_TAR} -C {shlex.quote(folder)} -df -", stdin=source)


def put_back(operation: Operation) -> None:
    """Put the saved volumes of replaced nodes on their new machines, and delete the copy.

    Call this before such a node joins the swarm.

    Raises:
        MachineError: a step failed. The copy is kept.
    """
    nodes = {node.name: node for node in operation.cluster.nodes}
    for saved in saved_volumes.read_all(operation.cluster.store):
        if saved.node not in nodes:
            continue
        node = nodes[saved.node]
        if not is_replaced(operation, saved):
            operation.progress(
                f"warning: the replacement of {node.name} was interrupted; run `provision node "
                f"replace {node.name}` to continue it, or `provision bootstrap` to cancel it"
            )
            continue
        try:
            with convert_no_answer():
                _unpack_all(operation, node, saved)
        except MachineError as error:
            raise MachineError(
                f"cannot restore its volumes, whose copy stays in {saved.folder}: {error.message}",
                host=node.name,
                hint=error.hint or "run the same command again",
            ) from error
        saved.volumes, saved.archives = [], {}
        saved.write()
        if "swarm" not in saved.parts:
            saved.remove()


def conclude(operation: Operation) -> None:
    """End the replacements of nodes that have joined the swarm, and unpin the services.

    If an old machine has joined again, its replacement is canceled.
    """
    nodes = {node.name: node for node in operation.cluster.nodes}
    replacements = [s for s in saved_volumes.read_all(operation.cluster.store) if s.node in nodes]
    for saved in replacements:
        if operation.view.run(nodes[saved.node], "test", "-e", saved.mark).rc == 0:
            for identity in saved.stopped:  # The user may have removed it.
                operation.view.run(nodes[saved.node], "docker", "start", "--", identity)
            operation.progress(f"note: canceled the replacement of {saved.node}")
        elif saved.is_pending:
            continue
        saved.remove()
    with convert_no_answer():
        pins.release(operation)


def _unpack_all(operation: Operation, node: Node, saved: SavedVolumes) -> None:
    for name, digest in saved.archives.items():
        if not (saved.folder / name).is_file() or _digest(saved.folder / name) != digest:
            raise MachineError(
                f"{name} is missing or damaged",
                hint=f"move {saved.folder} elsewhere to continue without it, and unpack its intact "
                "files with tar",
            )
    engine = operation.view.engine(node, "create a volume")
    for volume in saved.volumes:
        name = volume["Name"]
        engine.post("/volumes/create", volume)
        if archive_name(name) in saved.archives:
            folder = str(engine.get(f"/volumes/{segment(name)}")["Mountpoint"])
            _unpack(operation, node, name, saved.folder / archive_name(name), folder)
            operation.progress(f"{node.name}: restored volume {name}")
    if MARKS in saved.archives:
        with (saved.folder / MARKS).open("rb") as source:
            folder = shlex.quote(f"{data_root(operation, node)}/volumes")
            stream(operation, node, f"tar -C {folder} -xf - && sync -f {folder}", stdin=source)
    if IMAGES in saved.archives:
        with (saved.folder / IMAGES).open("rb") as source:
            stream(operation, node, "docker load --quiet", stdin=source)


def _unpack(operation: Operation, node: Node, volume: str, file: Path, folder: str) -> None:
    """Fill an empty volume in one step, so that it is never half restored."""
    conflict = MachineError(
        f"volume {volume} on the new machine is in use or has other data",
        hint=f"stop its containers, save what it holds and remove it with `provision ssh "
        f"{node.name} docker volume rm {volume}`; then run the same command again",
    )
    if _writers(operation, node, [volume]):
        raise conflict
    if _shell(operation, node, 'ls -A "$1" | head -1', folder):
        try:  # An interrupted run may have restored it.
            _compare(operation, node, file, folder)
        except MachineError as error:
            raise conflict from error
        return
    staging = f"{folder}.provision"
    script = 'rm -rf "$2"; df -B1 --output=avail "$1" | tail -1'
    free, needed = int(_shell(operation, node, script, folder, staging)), file.stat().st_size
    if needed + _RESERVE > free:
        raise MachineError(
            f"volume {volume} needs {_megabytes(needed + _RESERVE)}, and {_megabytes(free)} are "
            "free on the new machine",
            hint="free space on its disk or enlarge it, and run the same command again",
        )
    with file.open("rb") as source:
        command = shlex.join(["sh", "-ec", _UNPACK_SCRIPT, "sh", staging])
        stream(operation, node, command, stdin=source)
    _compare(operation, node, file, staging)
    _shell(operation, node, 'sync -f "$1"; mv -T "$1" "$2"; sync -f "$2"', staging, folder)


def _writers(operation: Operation, node: Node, volumes: Collection[str]) -> list[dict[str, Any]]:
    """Return the running containers that mount one of the volumes."""
    rows = operation.view.engine(node, "list its containers").get("/containers/json")
    return [row for row in rows if any(name in volumes for name in _mounted(row))]


def _mounted(container: Mapping[str, Any]) -> list[str]:
    return [mount["Name"] for mount in container.get("Mounts") or () if mount["Type"] == "volume"]


def _names(containers: Sequence[Mapping[str, Any]]) -> str:
    return clean(", ".join(f"container {row['Names'][0].lstrip('/')}" for row in containers))


def _shell(operation: Operation, node: Node, script: str, *arguments: str) -> str:
    """Run a script without a time limit, because volumes can be large. Return its output."""
    command = ["sh", "-ec", script, "sh", *arguments]
    return stream(operation, node, shlex.join(command)).strip()


def _digest(file: Path) -> str:
    with file.open("rb") as content:
        return hashlib.file_digest(content, "sha256").hexdigest()


def _megabytes(size: int) -> str:
    return f"{-(-size >> 20):,} MiB"
