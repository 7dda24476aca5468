"""Create accounts on the node, and a session pool that connects to them."""

import dataclasses
import shlex
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import pytest

from provision.transport.pool import SessionPool
from provision.transport.target import Target

PASSWORD = "correct horse"
Shell = Callable[..., str]


@pytest.fixture
def pool() -> Iterator[SessionPool]:
    with SessionPool() as pool:
        yield pool


@pytest.fixture(scope="session")
def shell(node: Any) -> Iterator[Shell]:
    """Provide a function that runs a shell command as root, using only the ``raw`` transport."""
    pool = SessionPool()

    def run(command: str, check: bool = True) -> str:
        status, output, errors = pool.raw(node.target, command, timeout=60)
        assert not check or status == 0, f"{command}: {status} {errors}"
        return output

    yield run
    pool.close()


@pytest.fixture(scope="session")
def account(
    shell: Shell, node: Any, tmp_path_factory: pytest.TempPathFactory
) -> Callable[..., Target]:
    """Provide a function that creates an unprivileged account with the node's key."""
    public_key_file = Path(f"{node.key_file}.pub")
    if public_key_file.is_file():
        key = public_key_file.read_text().strip()
    else:
        from paramiko import PKey

        private_key = PKey.from_path(node.key_file)
        key = f"{private_key.get_name()} {private_key.get_base64()}"

    def create_account(name: str, sudoers: str = "", bashrc: str = "") -> Target:
        shell(f"id {name} >/dev/null 2>&1 || useradd -m -s /bin/bash {name}")
        shell(f"echo {shlex.quote(f'{name}:{PASSWORD}')} | chpasswd")
        home = f"/home/{name}"
        shell(
            f"install -d -m 700 -o {name} {home}/.ssh && "
            f"echo {shlex.quote(key)} > {home}/.ssh/authorized_keys && "
            f"chown {name} {home}/.ssh/authorized_keys"
        )
        shell(f"printf %s {shlex.quote(bashrc)} > {home}/.bashrc")
        shell(f"rm -f /etc/sudoers.d/{name}")
        if sudoers:
            shell(f"echo {shlex.quote(f'{name} {sudoers}')} > /etc/sudoers.d/{name}")
        return dataclasses.replace(node.target, name=name, user=name)

    return create_account
