"""Test the errors for sessions that cannot be opened."""

import dataclasses
import os
import shutil
import socket
import subprocess
import threading
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import Any

import pytest

from provision.errors import Unreachable
from provision.transport.pool import SessionPool
from provision.transport.session import Request
from provision.transport.target import Target
from tests.integration.transport.conftest import PASSWORD

pytestmark = pytest.mark.node
Shell = Callable[..., str]


@pytest.fixture(params=["openssh", "paramiko"])
def direct(request: pytest.FixtureRequest, node: Any) -> Target:
    """Provide the node as a target, once for each SSH client."""
    target: Target = dataclasses.replace(node.target, client=request.param, ssh_config=os.devnull)
    return target


def connection_error(pool: SessionPool, target: Target) -> str:
    with pytest.raises(Unreachable) as caught:
        pool.get(target)
    assert caught.value.host == target.name
    assert caught.value.hint
    return caught.value.render()


def generate_key(path: Path) -> Path:
    subprocess.run(["ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", path], check=True)
    return path


def locked_copy(key: str | Path, path: Path) -> Path:
    shutil.copy(key, path)
    command = ["ssh-keygen", "-q", "-p", "-a", "1", "-N", "open sesame", "-f", str(path)]
    subprocess.run(command, check=True)
    return path


def test_a_wrong_key_is_reported(
    pool: SessionPool, direct: Target, node: Any, tmp_path: Path
) -> None:
    key = generate_key(tmp_path / "wrong")
    text = connection_error(pool, dataclasses.replace(direct, key_files=(str(key),)))
    assert f"{node.user}@{node.address}:{node.port}: permission denied" in text
    assert str(key) in text


def test_missing_invalid_and_encrypted_keys_are_reported(
    pool: SessionPool, direct: Target, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.delenv("SSH_AUTH_SOCK", raising=False)
    broken = tmp_path / "broken"
    broken.touch(mode=0o600)
    broken.write_text("not a key")
    locked = locked_copy(direct.key_files[0], tmp_path / "locked")
    files = (str(tmp_path / "absent"), str(broken), str(locked))
    text = connection_error(pool, dataclasses.replace(direct, key_files=files))
    assert "absent (does not exist)" in text
    assert "broken (is not a readable private key)" in text
    assert "locked (needs a passphrase)" in text


def test_the_password_decrypts_a_key(pool: SessionPool, node: Any, tmp_path: Path) -> None:
    locked = locked_copy(node.key_file, tmp_path / "locked")
    target = dataclasses.replace(node.target, key_files=(str(locked),), password="open sesame")
    assert pool.get(target).alive


def test_an_unknown_host_key_is_refused_with_the_command_that_adds_it(
    pool: SessionPool, direct: Target, tmp_path: Path
) -> None:
    known_hosts = tmp_path / "known_hosts"
    target = dataclasses.replace(direct, known_hosts=str(known_hosts))
    text = connection_error(pool, target)
    assert f"is not in {known_hosts}" in text
    # Adding the line that the error suggests solves the problem.
    command = text.splitlines()[-1].strip()
    line = command[command.index("'") + 1 : command.rindex("'")]
    known_hosts.write_text(line + "\n")
    assert pool.get(target).alive


def test_a_changed_host_key_is_refused(
    pool: SessionPool, direct: Target, node: Any, tmp_path: Path
) -> None:
    from paramiko import Ed25519Key, PKey

    other = PKey.from_path(generate_key(tmp_path / "other"))
    assert isinstance(other, Ed25519Key)
    pinned = tmp_path / "known_hosts"
    name = node.address if node.port == 22 else f"[{node.address}]:{node.port}"
    pinned.write_text(f"{name} {other.get_name()} {other.get_base64()}\n")
    text = connection_error(pool, dataclasses.replace(direct, known_hosts=str(pinned)))
    assert "THE HOST KEY HAS CHANGED" in text
    assert f"{pinned}:1" in text
    assert "ssh-keygen -f" in text


def test_host_key_checking_can_be_disabled(
    pool: SessionPool, direct: Target, tmp_path: Path
) -> None:
    target = dataclasses.replace(
        direct, known_hosts=str(tmp_path / "absent"), host_key_checking=False
    )
    assert pool.get(target).alive


def test_a_closed_port_refuses_the_connection(pool: SessionPool, direct: Target, node: Any) -> None:
    text = connection_error(pool, dataclasses.replace(direct, port=1))
    assert f"{node.address}:1: connection refused" in text


def test_a_host_name_that_does_not_resolve_is_reported(pool: SessionPool, direct: Target) -> None:
    text = connection_error(pool, dataclasses.replace(direct, address="no-such-host.invalid"))
    assert "cannot resolve 'no-such-host.invalid'" in text


def test_a_silent_port_causes_a_timeout(pool: SessionPool, direct: Target) -> None:
    with socket.create_server(("127.0.0.1", 0)) as server:
        target = dataclasses.replace(
            direct,
            address="127.0.0.1",
            port=server.getsockname()[1],
            connect_timeout=0.5,
        )
        assert "no SSH session within 0.5 s" in connection_error(pool, target)


def test_a_slow_server_that_has_answered_gets_more_time(pool: SessionPool, node: Any) -> None:
    with stalling_relay(node, seconds=6.5, timeout=6) as target:
        assert pool.get(target).alive


def test_a_server_that_stalls_after_its_answer_causes_a_timeout(
    pool: SessionPool, node: Any
) -> None:
    with stalling_relay(node, seconds=60, timeout=4) as target:
        assert "does not finish the key exchange" in connection_error(pool, target)


@contextmanager
def stalling_relay(node: Any, *, seconds: float, timeout: float) -> Iterator[Target]:
    """Yield a target whose server sends its version at once, then stalls for ``seconds``."""

    def forward(source: socket.socket, destination: socket.socket, delay: float) -> None:
        time.sleep(delay)
        with suppress(OSError):
            while data := source.recv(65536):
                destination.sendall(data)

    def serve() -> None:
        with server.accept()[0] as client:
            threading.Thread(target=forward, args=(sshd, client, 0), daemon=True).start()
            forward(client, sshd, seconds)

    with (
        socket.create_server(("127.0.0.1", 0)) as server,
        socket.create_connection((node.address, node.port)) as sshd,
    ):
        threading.Thread(target=serve, daemon=True).start()
        yield dataclasses.replace(
            node.target,
            address="127.0.0.1",
            port=server.getsockname()[1],
            host_key_checking=False,
            connect_timeout=timeout,
            client="paramiko",
        )


def test_a_server_with_another_protocol_is_reported(pool: SessionPool, direct: Target) -> None:
    with socket.create_server(("127.0.0.1", 0)) as server:

        def answer() -> None:
            client, _ = server.accept()
            with client:
                client.sendall(b"HTTP/1.1 400 Bad Request\r\n\r\n" * 50)

        threading.Thread(target=answer, daemon=True).start()
        target = dataclasses.replace(direct, address="127.0.0.1", port=server.getsockname()[1])
        assert "not SSH" in connection_error(pool, target)


def test_a_missing_python_is_reported(pool: SessionPool, direct: Target) -> None:
    text = connection_error(pool, dataclasses.replace(direct, python="/opt/none/python3"))
    assert "The module interpreter '/opt/none/python3' was not found" in text
    assert "raw" in text


def test_output_of_a_login_script_is_ignored(
    pool: SessionPool, account: Callable[..., Target]
) -> None:
    target = account("talker", bashrc="echo Welcome; echo to the node >&2; printf '\\377'\n")
    assert pool.get(target).call(Request("ping", {})).result["ping"] == "pong"


def test_a_password_opens_a_session_and_is_not_shown(
    pool: SessionPool,
    account: Callable[..., Target],
    shell: Shell,
    tmp_path: Path,
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setenv("HOME", str(tmp_path))
    monkeypatch.delenv("SSH_AUTH_SOCK", raising=False)
    target = dataclasses.replace(account("typist"), key_files=(), password=PASSWORD, port=2244)
    # Start another SSH server, because the node's own server refuses passwords.
    shell("/usr/sbin/sshd -p 2244 -o PasswordAuthentication=yes -o PidFile=/run/sshd-2244.pid")
    assert pool.get(target).facts["user_id"] == "typist"
    wrong_password = dataclasses.replace(target, password="wrong")
    text = connection_error(pool, wrong_password)
    assert "Tried the password." in text
    assert "wrong" not in text
    shell("kill $(cat /run/sshd-2244.pid)")


def test_an_account_without_a_shell_is_reported(
    pool: SessionPool, account: Callable[..., Target], shell: Shell
) -> None:
    target = account("shellless")
    shell("usermod -s /usr/sbin/nologin shellless")
    assert "not available" in connection_error(pool, target)
    shell("usermod -s /bin/bash shellless")


def test_sessions_use_jump_hosts_and_proxy_commands(
    pool: SessionPool, direct: Target, node: Any, tmp_path: Path
) -> None:
    jump = f"{node.user}@{node.address}:{node.port}"
    target = dataclasses.replace(direct, name="jumped", jump_hosts=(jump, jump))
    assert pool.get(target).call(Request("ping", {})).result["ping"] == "pong"
    unreachable = dataclasses.replace(direct, port=1, jump_hosts=(jump,))
    assert "the jump host cannot reach it" in connection_error(pool, unreachable)
    python = shutil.which("python3")
    relay = tmp_path / "relay.py"
    relay.write_text(
        "import socket, sys, threading, os\n"
        "s = socket.create_connection((sys.argv[1], int(sys.argv[2])))\n"
        "def up():\n"
        "    while data := os.read(0, 65536):\n        s.sendall(data)\n"
        "    s.shutdown(1)\n"
        "threading.Thread(target=up, daemon=True).start()\n"
        "while data := s.recv(65536):\n    os.write(1, data)\n"
    )
    config = tmp_path / "config"
    config.write_text(f"Host *\n  ProxyCommand {python} {relay} %h %p\n")
    target = dataclasses.replace(direct, name="proxied", ssh_config=str(config))
    assert pool.get(target).call(Request("ping", {})).result["ping"] == "pong"
