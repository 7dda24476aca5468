"""Test the choice of the SSH client, and the settings that the real ssh derives from a target."""

import os
from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest

from provision.errors import Unreachable, UsageError
from provision.transport import openssh
from provision.transport.pool import SessionPool
from provision.transport.ssh_arguments import with_arguments
from provision.transport.target import Target
from tests.ssh_home import SshHome, ssh_home

CLOSED_PORT = Target("web", address="127.0.0.1", port=1)


@pytest.fixture(autouse=True)
def home(tmp_path: Path) -> Iterator[SshHome]:
    with ssh_home(tmp_path) as home:
        yield home


def test_paramiko_connects_with_a_password_or_without_ssh(
    monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> None:
    assert openssh.is_used(CLOSED_PORT)
    assert not openssh.is_used(replace(CLOSED_PORT, password="secret"))
    monkeypatch.setenv("PATH", str(tmp_path / "empty"))
    assert not openssh.is_used(CLOSED_PORT)
    with SessionPool() as pool, pytest.raises(Unreachable, match="1: connection refused"):
        pool.get(CLOSED_PORT)


@pytest.mark.parametrize(
    ("change", "message"),
    [
        ({"client": "putty"}, "'putty' is not supported"),
        ({"client": "openssh", "password": "secret"}, "cannot use a password"),
        ({"ssh_executable": "/no/ssh"}, "cannot run /no/ssh"),
        ({"ssh_config": "/no/config"}, "there is no ssh_config file"),
        ({"ssh_arguments": ("-o", "Colour=red")}, "Bad configuration option: colour"),
        ({"ssh_arguments": ("other-host",)}, "ssh has no option other-host"),
        ({"address": "-oProxyCommand=true"}, "cannot be a host name"),
        ({"jump_hosts": ("a;b@127.0.0.1",)}, "cannot be a user name"),
    ],
    ids=str,
)
def test_invalid_settings_are_refused(change: dict[str, Any], message: str) -> None:
    with SessionPool() as pool, pytest.raises(UsageError, match=message) as caught:
        pool.get(replace(CLOSED_PORT, **change))
    assert caught.value.host == "web"


def test_fields_override_arguments_and_arguments_override_the_configuration(home: SshHome) -> None:
    home.configure("Host *\n  Port 3\n  User configured\n  Compression no")
    words = ["-p", "2", "-l", "DOMAIN\\me", "-C", "-o", "ServerAliveInterval=77"]
    settings = openssh.settings(with_arguments(CLOSED_PORT, words))
    assert settings.where == "DOMAIN\\me@127.0.0.1:1"
    assert (settings["compression"], settings["serveraliveinterval"]) == ("yes", "77")
    assert openssh.settings(replace(CLOSED_PORT, ssh_config=os.devnull))["user"] != "configured"


def test_the_message_of_a_failed_proxy_command_is_shown(home: SshHome) -> None:
    home.configure("Host *\n  ProxyCommand sh -c 'echo the token has expired >&2; exit 1'")
    for client in ("openssh", "paramiko"):
        with SessionPool() as pool, pytest.raises(Unreachable) as caught:
            pool.get(replace(CLOSED_PORT, client=client))
        assert "its proxy failed: the token has expired" in caught.value.message
