"""Download images from an Engine on the loopback interface."""

import socket
import struct
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager

import pytest

from provision.agent.docker.engine_api import Engine
from provision.cluster.images.source import ImageSource
from provision.errors import TaskFailed

TIMEOUT = 30


def start_response(server: socket.socket) -> socket.socket:
    """Accept a request, send the start of a chunked response, and return the open connection."""
    connection, _ = server.accept()
    connection.settimeout(TIMEOUT)
    # Read the whole request, because closing a socket with unread data causes a reset.
    with connection.makefile("rb") as request:
        while request.readline().strip():
            pass
    connection.sendall(b"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n5\r\nlayer\r\n")
    return connection


@contextmanager
def unfinished_download() -> Iterator[tuple[Iterator[bytes], socket.socket]]:
    """Start a download from node-1, and yield its chunks and the Engine's socket."""
    with socket.create_server(("127.0.0.1", 0)) as server, ThreadPoolExecutor(1) as pool:
        server.settimeout(TIMEOUT)
        response = pool.submit(start_response, server)
        engine = Engine(f"tcp://127.0.0.1:{server.getsockname()[1]}", api_version="1.41")
        source = ImageSource({"web:1": "digest"}, 1024, "node-1", engine=engine)
        with source.chunks() as chunks, response.result() as connection:
            yield chunks, connection


@pytest.mark.parametrize("reset", [False, True], ids=["closed", "reset"])
def test_a_dropped_connection_fails_the_download_and_names_the_source(reset: bool) -> None:
    with unfinished_download() as (chunks, connection):
        if reset:
            # With a linger time of zero, close() resets the connection.
            connection.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
        connection.close()
        with pytest.raises(TaskFailed, match="node-1 stopped sending the image"):
            list(chunks)
