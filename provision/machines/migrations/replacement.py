"""Unpack the data of a `node replace` in format 1, which has a plain tar file per volume."""

import shlex
from collections.abc import Iterator, Mapping

from provision.agent.cluster.data import TAR

_UNPACK = f'rm -rf "$0.provision"; {shlex.join(TAR)} -C "$0" -xpf -; sync -f "$0"'


def unpack_commands(
    volumes: Mapping[str, str], marks: str, data_root: str
) -> Iterator[tuple[str, list[str]]]:
    """Yield the name of each archive, with the command that unpacks it from standard input.

    Parameters:
        volumes: the names of the volumes, by those of their archives.
        marks: the name of the archive with the marks of homes.
        data_root: Docker's folder on the node.
    """
    for archive, volume in volumes.items():
        yield archive, ["sh", "-ec", _UNPACK, f"{data_root}/volumes/{volume}/_data"]
    yield marks, ["sh", "-ec", _UNPACK, f"{data_root}/volumes"]
