"""Stream archives of a service's data from and to nodes. ``provision.agent.data`` runs there."""

from __future__ import annotations

import base64
import inspect
import os
import shlex
import zlib
from collections.abc import Callable, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from typing import IO, Any

from provision.agent import data
from provision.cluster.cluster import Cluster
from provision.cluster.connections import node_ssh


def pack(cluster: Cluster, node: str, sources: Sequence[str], target: IO[bytes]) -> None:
    """Write a consistent archive of volumes and paths. Raises MachineError."""
    node_ssh.stream(cluster, node, _command("pack", list(sources)), root=True, stdout=target)


def unpack(
    cluster: Cluster,
    node: str,
    source: str,
    labels: Mapping[str, str],
    origin: str,
    archive: IO[bytes],
) -> None:
    """Unpack the path ``origin`` of an archive beside a volume or path. Raises MachineError."""
    node_ssh.stream(
        cluster, node, _command("unpack", source, dict(labels), origin), root=True, stdin=archive
    )


def pipe(write: Callable[[IO[bytes]], object], read: Callable[[IO[bytes]], object]) -> None:
    """Connect two functions. If both fail, the writer's error wins, because it is the cause."""
    reading, writing = os.pipe()

    def produce() -> None:
        with os.fdopen(writing, "wb") as target:
            write(target)

    with ThreadPoolExecutor(1) as pool:
        writer = pool.submit(produce)
        try:
            with os.fdopen(reading, "rb", buffering=0) as source:
                read(source)
        except Exception:
            if not isinstance(writer.exception(), BrokenPipeError):
                writer.result()
            raise
        writer.result()


def _command(step: str, *arguments: Any) -> str:
    """Return a command without line breaks and special characters, which any login shell runs."""
    program = f"{inspect.getsource(data)}\nmain({step!r}, {arguments!r})"
    text = base64.b64encode(zlib.compress(program.encode())).decode()
    loader = "import base64,sys,zlib;exec(zlib.decompress(base64.b64decode(sys.argv[1])))"
    return shlex.join(["python3", "-I", "-S", "-c", loader, text])
