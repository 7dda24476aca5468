"""Keep a node's archives on this machine while it is replaced. ``archives`` does the copy."""

import hashlib
import os
import shlex
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from functools import partial
from pathlib import Path
from typing import IO, Any

from provision import whole_file
from provision.access.view import NoAnswer, Node
from provision.agent.cluster import data
from provision.agent.cluster.data_extraction import extract
from provision.cluster.connections import node_ssh
from provision.cluster.nodes.data import archives, saved_volumes
from provision.cluster.nodes.data.saved_volumes import SavedVolumes, Source, archive_name
from provision.cluster.nodes.data.selection import Selection, megabytes, require_room
from provision.cluster.placement import pins
from provision.cluster.steps.operation import Operation, convert_no_answer
from provision.cluster.swarm.state import data_root
from provision.errors import MachineError
from provision.machines.migrations.replacement import unpack_commands
from provision.notices import Notice
from provision.terminal import clean

DATA, IMAGES = "data.tar", "images.tar"
MARKS = "homes.tar"
"""The marks of homes in format 1."""


def is_replaced(operation: Operation, saved: SavedVolumes) -> bool:
    """Return whether a node is known to have a new machine, and note that in ``saved``."""
    node = operation.cluster.node(saved.node)
    if not saved.has_new_machine and node.address:
        with suppress(NoAnswer):
            marks = operation.view.call(node, data.existing, [saved.mark], action="find a file")
            saved.has_new_machine = not marks
    return saved.has_new_machine


def save(operation: Operation, node: Node, selection: Selection, saved: SavedVolumes) -> None:
    """Stop the last writers on a drained node, and add its verified data to the stored images.

    Raises:
        MachineError: a step failed. The data on the node is unchanged.
    """
    digests = {IMAGES: _digest(saved.folder / IMAGES)} if selection.images else {}
    names = list(selection.sources)
    _stop_writers(operation, node, saved, names)

    def pack(file: IO[bytes]) -> None:
        size = megabytes(sum(source.size for source in selection.sources.values()))
        operation.progress(f"{node.name}: saving volumes and folders ({size})")
        archives.pack(operation.cluster, node.name, names, file, operation.progress)
        file.seek(0)
        extract(file, {})  # This reads every entry as the new machine will, and keeps none.

    if names:
        copy = partial(store, saved, DATA, pack)
        archives.copy_at_rest(operation, node.name, names, copy, parents=True)
        digests[DATA] = _digest(saved.folder / DATA)
    saved.volumes = [
        {"Name": row["Name"], "Labels": row.get("Labels"), "DriverOpts": row.get("Options")}
        for row in selection.volumes
    ]
    # A deployment may have marked the data since the plan.
    copies = operation.view.call(node, data.examine, names, False, action="examine its data")
    for name, source in selection.sources.items():
        saved.sources[name] = Source(copies[name]["path"], source.size, copies[name]["tokens"])
    saved.archives = digests
    saved.write()


def _stop_writers(operation: Operation, node: Node, saved: SavedVolumes, names: list[str]) -> None:
    writers = archives.writers(operation, node.name, names, parents=True)
    if plain := [row for row in writers if not row["service"] and row["state"] in archives.ACTIVE]:
        identities = [row["id"] for row in plain]
        saved.stopped = sorted({*saved.stopped, *identities})
        saved.write(keep=[IMAGES])
        _run(operation, node, "docker", "stop", "--", *identities)
        operation.progress(f"{node.name}: stopped {_names(plain)}")


def store(saved: SavedVolumes, name: str, write: Callable[[IO[bytes]], object]) -> None:
    """Write an archive to the disk."""
    file = saved.folder / name
    try:
        with whole_file.replacing(file) as temporary, temporary.open("w+b") as target:
            write(target)
            target.flush()
            os.fsync(target.fileno())
    except OSError as error:
        raise MachineError(f"cannot save {file}: {error}", host=saved.node) from error


def put_back(operation: Operation) -> None:
    """Put the saved data of replaced nodes on their new machines, and delete the copy.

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
                Notice.warning(
                    f"the replacement of {node.name} was interrupted; run `provision node "
                    f"replace {node.name}` to continue it, or `provision bootstrap` to cancel it"
                )
            )
            continue
        saved.write()
        try:
            with convert_no_answer():
                _unpack_all(operation, node, saved)
        except MachineError as error:
            raise MachineError(
                f"cannot restore its data, whose copy stays in {saved.folder}: {error.message}",
                host=node.name,
                hint=error.hint or "run the same command again",
            ) from error
        saved.volumes, saved.archives, saved.sources = [], {}, {}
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
            operation.progress(Notice.note(f"canceled the replacement of {saved.node}"))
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
                "files with `tar --ignore-zeros`",
            )
    if IMAGES in saved.archives:
        with (saved.folder / IMAGES).open("rb") as file:
            _run(operation, node, "docker", "load", "--quiet", stdin=file)
    for volume in saved.volumes:
        operation.view.engine(node, "create a volume").post("/volumes/create", volume)
    if not (names := saved.names):
        return
    if users := operation.view.call(node, data.users, names, action="list its containers"):
        raise MachineError(
            f"its place on the new machine is in use by {_names(users)}",
            hint="stop these containers, and run the same command again",
        )
    if not saved.has_room:
        require_room(operation, node, saved.sources)
        saved.has_room = True
        saved.write()
    if DATA in saved.archives:
        paths = {name: source.path for name, source in saved.sources.items()}
        with (saved.folder / DATA).open("rb") as file:
            archives.unpack_all(operation.cluster, node.name, paths, {}, file, operation.progress)
        archives.switch(operation, node.name, names)
    else:
        archives.switch(operation, node.name, saved.names, empty=True)
        volumes = {archive_name(name): name for name in saved.names}
        for archive, command in unpack_commands(volumes, MARKS, data_root(operation, node)):
            if archive in saved.archives:
                with (saved.folder / archive).open("rb") as file:
                    _run(operation, node, *command, stdin=file)
    for name, source in saved.sources.items():
        for token in source.tokens:
            operation.view.call(node, data.mark, {name: {}}, token, action="mark its data")
        kind = "folder" if name.startswith("/") else "volume"
        operation.progress(clean(f"{node.name}: restored {kind} {name}"))


def _names(users: Sequence[Mapping[str, Any]]) -> str:
    return clean(", ".join(f"container {user['name']}" for user in users))


def _run(operation: Operation, node: Node, *command: str, stdin: IO[bytes] | None = None) -> bytes:
    """Run a program without a time limit, because volumes can be large. Return its output."""
    remote = shlex.join(command)
    return node_ssh.stream(operation.cluster, node.name, remote, root=True, stdin=stdin)


def _digest(file: Path) -> str:
    with file.open("rb") as content:
        return hashlib.file_digest(content, "sha256").hexdigest()
