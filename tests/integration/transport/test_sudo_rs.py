"""Become root with sudo-rs, the sudo of Ubuntu 26.04.

The program comes from Debian unstable, and needs the libc of Debian 13.
"""

import dataclasses
import subprocess
from collections.abc import Iterator
from pathlib import Path
from tempfile import TemporaryDirectory

import pytest

from provision.errors import PythonMissing, TaskFailed
from provision.transport.pool import SessionPool
from provision.transport.target import Become, Target
from tests.integration.conftest import new_lab
from tests.integration.online.downloads import cached_folder, download
from tests.integration.transport.conftest import PASSWORD

pytestmark = [pytest.mark.node, pytest.mark.long, pytest.mark.timeout(900)]

SET_UP = f"""
set -e
cat > /root/sudo-rs.deb
dpkg-deb -x /root/sudo-rs.deb /root/sudo-rs
install -m 4755 /root/sudo-rs/usr/bin/sudo-rs /usr/bin/sudo
sudo --version | grep sudo-rs
for user in sudoer trusted stranger; do
    useradd -m $user
    echo "$user:{PASSWORD}" | chpasswd
    install -d -o $user /home/$user/.ssh
    install -o $user -m 600 /root/.ssh/authorized_keys /home/$user/.ssh
done
printf '%s\\n' 'Defaults timestamp_timeout=0' 'sudoer ALL=(ALL) ALL' \\
    'trusted ALL=(ALL) NOPASSWD: ALL' > /etc/sudoers.d/tests
"""


def _download(folder: Path) -> None:
    with TemporaryDirectory(dir=folder) as scratch:
        (package,) = download("sid", ["sudo-rs"], Path(scratch))
        package.rename(folder / "sudo-rs.deb")


@pytest.fixture(scope="module")
def sudoer(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Target]:
    """Provide a user who needs a password, on a node whose sudo is sudo-rs."""
    package = cached_folder("sudo-rs", _download) / "sudo-rs.deb"
    lab = new_lab(tmp_path_factory.mktemp("lab"))
    try:
        (node,) = lab.grow(1, image="trixie")
        ssh = ["ssh", "-F", str(node.ssh_config), node.name, SET_UP]
        subprocess.run(ssh, input=package.read_bytes(), check=True)
        yield dataclasses.replace(node.target, user="sudoer")
    finally:
        lab.destroy()


@pytest.mark.parametrize(
    ("user", "password"), [("sudoer", PASSWORD), ("trusted", None), ("trusted", "not needed")]
)
def test_the_agent_and_raw_commands_run_as_root(
    pool: SessionPool, sudoer: Target, user: str, password: str | None
) -> None:
    target, become = dataclasses.replace(sudoer, user=user), Become("root", password=password)
    assert pool.get(target, become).facts["user_uid"] == 0
    assert pool.raw(target, "id -un", become)[:2] == (0, "root\n")


@pytest.mark.parametrize(
    ("user", "become", "reason"),
    [
        ("sudoer", Become("root"), "none was given"),
        ("sudoer", Become("root", password="wrong"), "the password is wrong"),
        ("stranger", Become("root", password=PASSWORD), "sudo does not allow it"),
        ("trusted", Become("nosuchuser"), "no such user"),
        ("trusted", Become("root", flags="--bogus"), "one of its flags"),
        ("trusted", Become("root", flags="-g nosuchgroup"), "group 'nosuchgroup' not found"),
    ],
)
def test_a_refusal_fails_the_task_with_its_cause(
    pool: SessionPool, sudoer: Target, user: str, become: Become, reason: str
) -> None:
    with pytest.raises(TaskFailed, match=f"cannot become .*{reason}"):
        pool.get(dataclasses.replace(sudoer, user=user), become)


def test_a_raw_command_stops_at_a_wrong_password(pool: SessionPool, sudoer: Target) -> None:
    with pytest.raises(TaskFailed, match="the password is wrong"):
        pool.raw(sudoer, "id", Become("root", password="wrong"), timeout=60)


def test_a_missing_python_is_not_reported_as_a_refusal(pool: SessionPool, sudoer: Target) -> None:
    with pytest.raises(PythonMissing):
        pool.get(dataclasses.replace(sudoer, python="python9"), Become("root", password=PASSWORD))
