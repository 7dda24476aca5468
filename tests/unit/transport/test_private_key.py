"""Logins with a private key that exists only in memory."""

import os
import socket
import threading
from dataclasses import replace

import paramiko
import pytest
from cryptography.hazmat.primitives import serialization
from cryptography.hazmat.primitives.asymmetric import ec, ed25519, rsa
from cryptography.hazmat.primitives.serialization import Encoding, PrivateFormat, PublicFormat
from paramiko.common import AUTH_FAILED, AUTH_SUCCESSFUL

from provision.errors import LoginRefused
from provision.transport import openssh, pool, ssh
from provision.transport.authenticate import authenticate
from provision.transport.route import route
from provision.transport.target import PrivateKey, Target

TARGET = Target("web", address="127.0.0.1", ssh_config=os.devnull, key_files=(os.devnull,))
KEYS = {
    "ed25519": ed25519.Ed25519PrivateKey.generate,
    "ecdsa": lambda: ec.generate_private_key(ec.SECP256R1()),
    "rsa": lambda: rsa.generate_private_key(65537, 2048),
}


class Server(paramiko.ServerInterface):
    def __init__(self, key) -> None:
        self.authorized = key.public_key().public_bytes(Encoding.OpenSSH, PublicFormat.OpenSSH)

    def check_auth_publickey(self, username: str, key: paramiko.PKey) -> int:
        return AUTH_SUCCESSFUL if key.get_base64().encode() in self.authorized else AUTH_FAILED

    def get_allowed_auths(self, username: str) -> str:
        return "publickey"


def as_text(key, form: PrivateFormat = PrivateFormat.PKCS8, passphrase: str | None = None) -> str:
    encryption = serialization.NoEncryption()
    if passphrase:
        encryption = serialization.BestAvailableEncryption(passphrase.encode())
    return key.private_bytes(Encoding.PEM, form, encryption).decode()


def log_in(authorized, offered: PrivateKey) -> None:
    client_socket, server_socket = socket.socketpair()
    with paramiko.Transport(server_socket) as server, paramiko.Transport(client_socket) as client:
        server.add_server_key(paramiko.ECDSAKey.generate())
        server.start_server(threading.Event(), Server(authorized))
        client.start_client(timeout=30)
        authenticate(client, route(replace(TARGET, private_key=offered))[-1], "web")
        assert client.is_authenticated()


@pytest.mark.parametrize("kind", KEYS)
@pytest.mark.parametrize("form", [PrivateFormat.OpenSSH, PrivateFormat.PKCS8])
@pytest.mark.parametrize("passphrase", [None, "open"])
def test_a_key_logs_in(kind: str, form: PrivateFormat, passphrase: str | None) -> None:
    key = KEYS[kind]()
    log_in(key, PrivateKey(as_text(key, form, passphrase).strip(), "open"))


@pytest.mark.parametrize(
    ("passphrase", "length", "reason"),
    [
        (None, None, "needs ansible_private_key_passphrase"),
        ("wrong", None, "does not decrypt it"),
        ("open", 120, "is not a readable private key"),
        ("open", None, r"Tried ansible_private_key\."),
    ],
)
def test_a_refusal_names_its_reason_but_not_the_key(passphrase, length, reason) -> None:
    text = as_text(KEYS["ed25519"](), passphrase="open")
    with pytest.raises(LoginRefused, match=reason) as refusal:
        log_in(KEYS["ed25519"](), PrivateKey(text[:length], passphrase))
    assert text.splitlines()[1] not in f"{refusal.value} {refusal.value.hint}"


def test_a_key_is_in_no_argument_and_no_representation() -> None:
    target = replace(TARGET, private_key=PrivateKey("s3cret", "s3cret"), jump_hosts=("127.0.0.2",))
    hops = route(target, through_ssh=True)
    assert [hop.private_key for hop in hops] == [target.private_key] * 2
    assert (hops[-1].key_files, hops[-1].use_agent, hops[0].use_agent) == ((), False, True)
    assert not openssh.is_used(target)
    assert "s3cret" not in repr([target, hops, openssh.command(target)])


def test_the_systems_ssh_is_not_tried_if_the_key_is_refused(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    def refuse(target: Target) -> None:
        raise LoginRefused("permission denied")

    monkeypatch.setattr(ssh, "SshConnection", refuse)
    monkeypatch.setattr(pool, "OpenSshConnection", lambda target, **options: target)
    with pytest.raises(LoginRefused):
        pool._connect(replace(TARGET, private_key=PrivateKey("key")))
