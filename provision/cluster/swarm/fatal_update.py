"""Repair a swarm whose stored update of a service crashes every leader.

``provision.agent.docker.service_requests`` describes the cause. No leader lives long enough to
accept another update, so the service is corrected in the managers' logs.
"""

import hashlib
import io
import shlex
import tarfile
import zlib
from collections.abc import Collection, Mapping
from contextlib import suppress

from provision.access import homes, units
from provision.access.view import Node
from provision.agent.cluster import health
from provision.cluster.connections import node_ssh
from provision.cluster.steps.operation import Operation
from provision.cluster.swarm import raft_log, restart
from provision.cluster.swarm.raft_log import edit, join, parse, part
from provision.errors import MachineError
from provision.notices import Notice
from provision.terminal import clean
from provision.verify.checks import programs

# Field numbers in swarmkit's Service, ServiceSpec and TaskSpec
_SPEC, _PREVIOUS_SPEC, _VERSION, _PREVIOUS_VERSION = 3, 6, 10, 11
_NAME, _TASK, _PLACEMENT = (1, 1), 2, 5

_READ = 'tar -C "$0/raft" -I "gzip -1" -c --exclude="*.tmp" snap-v3-encrypted wal-v3-encrypted'
# The copy stays outside the swarm's folder, which backups save. Its time ends the diagnosis.
_REPLACE = """
umask 077; new=$0-raft.new; kept=$0-raft.damaged-$(date +%s)
rm -rf "$new"; mkdir -p "$new/snap-v3-encrypted"; tar -xzm -C "$new"; sync -f "$new"
(cd "$0/raft"; printf %s "$1" | sha256sum --check --quiet >&2)
if systemctl --quiet is-active docker; then echo Docker has started again >&2; exit 1; fi
trap "" HUP INT TERM; touch "$0/raft"; mv -T "$0/raft" "$kept"; mv -T "$new" "$0/raft"
sync -f "$0"; echo "$kept"
"""


def corrected(service: bytes) -> bytes:
    """Return a stored service with a placement. Take back an update that removed its home.

    Without its home, the service could start on a node that does not have its data.
    """
    if _has_lost_home(service):
        fields = [(n, value) for n, value in parse(service) if n not in (_SPEC, _VERSION)]
        copies = {_PREVIOUS_SPEC: _SPEC, _PREVIOUS_VERSION: _VERSION}
        return join(fields + [(copies[n], value) for n, value in fields if n in copies])
    for spec in (_SPEC, _PREVIOUS_SPEC):
        service = edit(service, (spec, _TASK), _with_placement)
    return service


def _with_placement(task: bytes) -> bytes:
    return task if _PLACEMENT in dict(parse(task)) else task + join([(_PLACEMENT, b"")])


def _has_lost_home(service: bytes) -> bool:
    task, previous = (part(service, spec, _TASK) for spec in (_SPEC, _PREVIOUS_SPEC))
    rest = join([field for field in parse(previous) if field[0] != _PLACEMENT])
    had_home = f"node.labels.{homes.RECORD}.".encode() in part(previous, _PLACEMENT)
    return had_home and _unordered(task) == _unordered(rest)


def _unordered(value: int | bytes, depth: int = 5) -> str:
    """Return a task for comparisons. Go writes the entries of a map in a random order."""
    if isinstance(value, bytes) and depth:
        with suppress(ValueError):  # It is a text.
            fields = (f"{n}:{_unordered(inner, depth - 1)}" for n, inner in parse(value))
            return f"({' '.join(sorted(fields))})"
    return repr(value)


def repair(operation: Operation, crashed: Collection[Node]) -> None:
    """Correct the log of every manager that can be reached, and start their Engines again.

    Raises:
        MachineError: a log cannot be corrected, or a Docker that runs must not restart.
    """
    view, folders = operation.view, {}
    # Those that have crashed come last, so that an interrupted repair is still recognized.
    for node in sorted(view.managers, key=lambda node: node in crashed):
        if view.check_connection(node):
            operation.progress(
                Notice.warning(
                    f"{node.name} cannot be reached, and keeps the fatal update until the "
                    "service is updated again"
                )
            )
            continue
        facts = view.call(node, health.examine, "docker", action="examine itself")
        if view.run(node, "test", "-d", f"{facts['folder']}/raft").rc == 0:
            folders[node] = facts["folder"]
            if node not in crashed and not facts["is_off"]:
                restart.require_allowed(operation.cluster, node.name, programs.FATAL_UPDATE)
    keys = {node: raft_log.read_keys(operation, node, folder) for node, folder in folders.items()}
    if locked := [node.name for node in keys if not keys[node]]:
        raise MachineError(
            f"cannot correct the swarm's log on {', '.join(locked)}, because its unlock key is "
            "not stored here",
            hint="run `provision bootstrap` where `provision swarm autolock on` stored the key",
        )
    for node in folders:
        units.stop(view, node, "docker")
    services: set[str] = set()
    for node, folder in folders.items():
        services |= _correct_log(operation, node, folder, keys[node])
    for node in folders:
        units.start(view, node, "docker")
    for name in sorted(services):
        operation.progress(
            clean(
                Notice.warning(
                    f"the last update of service {name} was taken back; it has its home again"
                )
            )
        )


def _correct_log(operation: Operation, node: Node, folder: str, keys: list[bytes]) -> set[str]:
    """Replace the log of a stopped manager. Return the services whose update was taken back."""
    is_undone: dict[str, bool] = {}

    def change(service: bytes) -> bytes:
        is_undone[part(service, _SPEC, *_NAME).decode()] = _has_lost_home(service)
        return corrected(service)

    def run(script: str, *arguments: str, stdin: bytes | None = None) -> bytes:
        command = shlex.join(["sh", "-ec", script, folder, *arguments])
        return node_ssh.stream(operation.cluster, node.name, command, root=True, stdin=stdin)

    try:
        files = _unpacked(run(_READ))
        archive = _packed(raft_log.with_services(files, keys, change))
    except (ValueError, tarfile.TarError, zlib.error) as error:
        raise MachineError(
            f"cannot correct the swarm's log in {folder}/raft, which is unchanged: {error}",
            host=node.name,
            hint="install Docker 29.7 or later on the managers, which can read the update",
        ) from error
    sums = "".join(f"{hashlib.sha256(data).hexdigest()}  {path}\n" for path, data in files.items())
    kept = run(_REPLACE, sums, stdin=archive).decode(errors="replace").strip()
    operation.progress(
        clean(Notice.note(f"{node.name}: corrected the swarm's log; the old one is {kept}"))
    )
    return {name for name in is_undone if is_undone[name]}


def _unpacked(packed: bytes) -> dict[str, bytes]:
    stream = zlib.decompressobj(31)
    data = stream.decompress(packed, raft_log.MAX_SIZE)
    if not stream.eof:
        raise ValueError("it is too large")
    with tarfile.open(fileobj=io.BytesIO(data), mode="r:") as archive:
        return {m.name: file.read() for m in archive if (file := archive.extractfile(m))}


def _packed(files: Mapping[str, bytes]) -> bytes:
    with io.BytesIO() as buffer:
        with tarfile.open(fileobj=buffer, mode="w:gz", compresslevel=1) as archive:
            for path, data in files.items():
                member = tarfile.TarInfo(path)
                member.size, member.mode = len(data), 0o600
                archive.addfile(member, io.BytesIO(data))
        return buffer.getvalue()
