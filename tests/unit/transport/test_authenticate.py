"""A failed SSH login is reported with its actual cause."""

import socket
import threading
from collections.abc import Iterator
from pathlib import Path

import paramiko
import pytest
from paramiko.common import AUTH_FAILED

from provision.errors import Unreachable
from provision.transport.authenticate import authenticate
from provision.transport.route import Hop

HOP = Hop(
    address="192.0.2.1",
    port=22,
    user="root",
    name="192.0.2.1",
    key_files=(),
    use_agent=False,
    known_hosts=(),
    password="secret",
)


class Server(paramiko.ServerInterface):
    """An SSH server that waits for ``may_answer`` and then refuses the password."""

    def __init__(self) -> None:
        self.may_answer = threading.Event()

    def check_auth_password(self, username: str, password: str) -> int:
        self.may_answer.wait(10)
        return AUTH_FAILED

    def get_allowed_auths(self, username: str) -> str:
        return "password"


@pytest.fixture
def server() -> Server:
    return Server()


@pytest.fixture
def client(server: Server, tmp_path: Path) -> Iterator[paramiko.Transport]:
    client_socket, server_socket = socket.socketpair()
    server_side, client_side = paramiko.Transport(server_socket), paramiko.Transport(client_socket)
    server_side.add_server_key(paramiko.ECDSAKey.generate())
    server_side.start_server(threading.Event(), server)
    client_side.start_client(timeout=10)
    yield client_side
    server.may_answer.set()
    client_side.close()
    server_side.close()


def test_a_slow_server_is_not_reported_as_a_refusal(client: paramiko.Transport) -> None:
    client.auth_timeout = 0.2
    with pytest.raises(TimeoutError, match="does not answer"):
        authenticate(client, HOP, "web")


def test_a_refused_password_is_reported(server: Server, client: paramiko.Transport) -> None:
    server.may_answer.set()
    with pytest.raises(Unreachable, match="permission denied"):
        authenticate(client, HOP, "web")
