"""Paramiko's TCP socket acknowledges packets at once during the login."""

import socket

import pytest

from provision.transport.ssh import _PromptSocket


@pytest.mark.skipif(not hasattr(socket, "TCP_QUICKACK"), reason="only Linux has the option")
def test_reads_end_delayed_acknowledgments_during_the_login() -> None:
    with socket.create_server(("127.0.0.1", 0)) as server, _PromptSocket() as client:
        client.connect(server.getsockname())
        client.setsockopt(socket.IPPROTO_TCP, socket.TCP_QUICKACK, 0)
        with server.accept()[0] as peer:
            peer.sendall(b"a")
            assert client.recv(1) == b"a"
            assert client.getsockopt(socket.IPPROTO_TCP, socket.TCP_QUICKACK)
