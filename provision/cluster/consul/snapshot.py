"""Read when and where a snapshot of Consul was taken.

A snapshot is a compressed tar file with ``meta.json``, ``state.bin`` and ``SHA256SUMS``. It has no
field for its origin, so this file reads the traces that every snapshot has.
"""

import io
import json
import re
import tarfile
import zlib
from collections.abc import Sequence
from dataclasses import dataclass
from datetime import UTC, datetime
from pathlib import Path

from provision import hostport
from provision.errors import MachineError
from provision.terminal import clean

_FORMAT = 1
"""The only version of Raft's snapshots so far. It says nothing about the version of Consul."""

_SHOWN_NAMES = 10
_SEARCHED_BYTES = 16 << 20
"""The state begins with the catalog, so its rest does not need to be read."""


@dataclass(frozen=True, slots=True)
class Origin:
    """Where a snapshot comes from.

    Parameters:
        taken: the time on the leader's clock.
        servers: the address of each server, by its raft ID.
        nodes: the names in the catalog.
    """

    taken: datetime
    servers: dict[str, str]
    nodes: Sequence[str]

    def lines(self, cluster: str, raft_ids: Sequence[str]) -> list[str]:
        """Return the description for users.

        Parameters:
            cluster, raft_ids: the name and the current servers of the cluster to restore.
        """
        origin = (
            f"this cluster, {cluster}"
            if self.servers.keys() & set(raft_ids)
            else f"ANOTHER CLUSTER, or {cluster} before all of its servers were replaced"
        )
        nodes = [*self.nodes[:_SHOWN_NAMES], *(["..."] if self.nodes[_SHOWN_NAMES:] else [])]
        fields = {
            "Taken": f"{self.taken:%Y-%m-%d %H:%M:%S} UTC",
            "Origin": origin,
            "Servers": ", ".join(self.servers.values()),
            "Nodes": ", ".join(nodes),
        }
        return [f"{name:<13}{' '.join(clean(value).split())}" for name, value in fields.items()]


def origin_of(file: Path, content: bytes) -> Origin:
    """Return the origin of a snapshot. This does not verify its checksums.

    Parameters:
        content: that of the file, decrypted.

    Raises:
        MachineError: the file is not a snapshot, or has a later format.
    """
    try:
        return _read(file, content)
    except (tarfile.TarError, zlib.error, EOFError, OSError, *_WRONG_CONTENT) as error:
        raise MachineError(
            f"{file} is damaged, or is not a snapshot of Consul",
            hint="use a file of `provision consul backup` or `consul snapshot save`",
        ) from error


_WRONG_CONTENT = (ValueError, LookupError, TypeError, AttributeError, OverflowError)


def _read(file: Path, content: bytes) -> Origin:
    contents: dict[str, bytes] = {}
    with tarfile.open(fileobj=io.BytesIO(content), mode="r:*") as archive:
        for member in archive:
            if member.name.partition("/")[0] == "swarm":
                raise MachineError(
                    f"{file} is a backup of a swarm, not a snapshot of Consul",
                    hint=f"run `provision swarm restore {file}` to restore the swarm",
                )
            stream = archive.extractfile(member) if member.isfile() else None
            if stream and member.name in ("meta.json", "state.bin"):
                contents[member.name] = stream.read(_SEARCHED_BYTES)
    meta = json.loads(contents["meta.json"])
    if meta.get("Version", _FORMAT) > _FORMAT:
        raise MachineError(
            f"{file} was written by a later version: format {meta['Version']}",
            hint="upgrade provision and Consul",
        )
    # Raft names a snapshot TERM-INDEX-MILLISECONDS.
    taken = datetime.fromtimestamp(int(meta["ID"].rpartition("-")[2]) // 1000, UTC)
    servers = {
        str(server["ID"]): hostport.split(server["Address"])[0]
        for server in meta["Configuration"]["Servers"]
    }
    return Origin(taken, servers, _node_names(contents["state.bin"]))


def _node_names(state: bytes) -> list[str]:
    """Return the texts that follow the MessagePack keys ``Node``."""
    names = set()
    for match in re.finditer(rb"\xa4Node(?:([\xa1-\xbf])|(?:\xd9|\xda\x00)(.))", state, re.DOTALL):
        length = match[1][0] - 0xA0 if match[1] else match[2][0]
        names.add(state[match.end() : match.end() + length].decode(errors="replace"))
    return sorted(names)
