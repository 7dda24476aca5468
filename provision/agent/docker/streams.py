"""Read streams from an Engine, such as a program's output or an archive of images."""

from __future__ import annotations

import io
import socket
import struct
import threading
from contextlib import suppress
from typing import Any, BinaryIO, Callable, Dict, Iterator, List, Mapping, Optional, Tuple

from provision.agent.docker.engine_api import Engine
from provision.agent.task import ModuleFailed

_FRAME = struct.Struct(">BxxxL")
_STDERR = 2
_CHUNK = 65536
_UPGRADE = {"Connection": "Upgrade", "Upgrade": "tcp"}


def attached(
    engine: Engine,
    path: str,
    body: Mapping[str, Any],
    terminal: bool,
    stdin: Optional[bytes] = None,
    emit: Callable[[str], None] = lambda text: None,
) -> Tuple[bytes, bytes]:
    """Start a program, and read its output until it ends. Return (stdout, stderr).

    Parameters:
        terminal: whether it has a terminal. All output is then stdout.
        stdin: its input. Its stdin is closed afterward.
        emit: receives output as it arrives.

    Raises:
        ModuleFailed: the Engine refused, or the connection broke.
    """
    from http.client import HTTPException

    connection, answer = engine.open("POST", path, body=body, headers=_UPGRADE)
    try:
        if stdin is not None:
            _send_stdin(connection.sock, stdin)
        parts: Dict[bool, List[bytes]] = {False: [], True: []}
        # Read the response, not the socket, which would miss data that is already buffered.
        for is_error, data in frames(answer.fp, terminal):
            parts[is_error].append(data)
            emit(data.decode("utf-8", "replace"))
        return b"".join(parts[False]), b"".join(parts[True])
    except (OSError, HTTPException) as error:
        raise engine.unreachable(error) from None
    finally:
        connection.close()


def _send_stdin(sock: Any, data: bytes) -> None:
    if not hasattr(sock, "shutdown") or hasattr(sock, "unwrap"):
        raise ModuleFailed(
            "stdin needs the Engine's Unix socket, because TLS cannot close only stdin"
        )

    def work() -> None:
        with suppress(OSError):  # the program ended without reading everything
            sock.sendall(data)
            sock.shutdown(socket.SHUT_WR)

    threading.Thread(target=work, daemon=True).start()


def frames(file: Any, terminal: bool) -> Iterator[Tuple[bool, bytes]]:
    """Yield output as it arrives: (whether it is stderr, the bytes).

    Parameters:
        file: the stream from the Engine.
        terminal: whether the program has a terminal. The stream then has no frames.
    """
    if terminal:
        for data in iter(lambda: file.read1(_CHUNK), b""):
            yield False, data
        return
    while True:
        head = file.read(_FRAME.size)
        if len(head) < _FRAME.size:
            return
        kind, length = _FRAME.unpack(head)
        yield kind == _STDERR, file.read(length)


def demultiplexed(data: bytes) -> bytes:
    """Return stdout and stderr interleaved, without the stream's frame headers."""
    return b"".join(chunk for _, chunk in frames(io.BytesIO(data), terminal=False))


def download(engine: Engine, path: str, file: BinaryIO) -> None:
    """Stream the response to a GET request into a file."""
    from http.client import HTTPException

    connection, answer = engine.open("GET", path)
    try:
        file.writelines(iter(lambda: answer.read(_CHUNK), b""))
    except HTTPException as error:
        raise engine.unreachable(error) from None
    finally:
        connection.close()
