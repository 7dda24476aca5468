"""Check whether an SSH server answers, with sockets on the loopback interface."""

import socket
import threading
from collections.abc import Iterator
from contextlib import contextmanager

import pytest

from provision.machines.ssh_greeting import ssh_problem
from tests.waiting import replace_clock


@contextmanager
def listening(greetings: list[bytes]) -> Iterator[int]:
    """Start a server that sends one of the greetings to each client, and yield its port."""
    with socket.create_server(("127.0.0.1", 0)) as server:

        def serve() -> None:
            for greeting in greetings:
                connection, _ = server.accept()
                with connection:
                    connection.sendall(greeting)

        thread = threading.Thread(target=serve)
        thread.start()
        yield server.getsockname()[1]
        thread.join()


def test_an_ssh_server_answers() -> None:
    with listening([b"SSH-2.0-OpenSSH_9.2p1\r\n"]) as port:
        assert ssh_problem("127.0.0.1", port) is None


def test_an_unexpected_greeting_is_reported() -> None:
    with listening([b"HTTP/1.1 400"]) as port:
        assert ssh_problem("127.0.0.1", port) == "unexpected greeting b'HTTP/1.1 400'"


def test_the_connection_is_retried() -> None:
    with listening([b"", b"not yet", b"SSH-2.0-x\r\n"]) as port:
        assert ssh_problem("127.0.0.1", port, retry_for=60) is None


def test_retries_end_after_the_timeout(monkeypatch: pytest.MonkeyPatch) -> None:
    now = iter(range(0, 1000, 10))
    replace_clock(monkeypatch, "provision.waiting", monotonic=lambda: next(now))
    with socket.create_server(("127.0.0.1", 0)) as server:
        port = server.getsockname()[1]
    assert ssh_problem("127.0.0.1", port, retry_for=25) == "Connection refused"
    assert next(now) == 40
