"""Run scripts/prerequisites on a fresh Debian 13 node, as users with and without sudo.

The tests share the node and depend on their order.
"""

import io
import re
import subprocess
import tarfile
from collections.abc import Iterator

import pytest

from provision.machines.driver import MachineSpec
from provision.resources import resource
from tests.integration.conftest import Lab, new_lab, print_progress

pytestmark = [pytest.mark.node, pytest.mark.long, pytest.mark.scenario, pytest.mark.timeout(300)]

CHECKOUT = resource("pyproject.toml").parent
FILES = (
    ".python-version",
    "ci/python.sh",
    "pyproject.toml",
    "requirements/runtime.txt",
    "scripts/prerequisites",
    "provision/cli/docker_group.py",
)


class Host:
    """A Debian machine on which each user has a checkout."""

    def __init__(self, lab: Lab, name: str) -> None:
        self._ssh = ["ssh", "-F", str(lab.store.ssh_config), "-o", "BatchMode=yes", name]

    def run(self, script: str, stdin: bytes = b"") -> subprocess.CompletedProcess[str]:
        """Run a shell script as root."""
        result = subprocess.run([*self._ssh, script], input=stdin, capture_output=True, timeout=240)
        output, errors = result.stdout.decode(), result.stderr.decode()
        print(f"$ {script}\n{output}{errors}")
        return subprocess.CompletedProcess(script, result.returncode, output, errors)

    def add_user(self, name: str, *, sudo: bool) -> None:
        """Create a user with a checkout that already has a Python environment."""
        archive = io.BytesIO()
        with tarfile.open(fileobj=archive, mode="w") as tar:
            for file in FILES:
                tar.add(CHECKOUT / file, file)
        result = self.run(
            f"useradd --create-home {name} && cd /home/{name} && tar -x --no-same-owner && "
            f"mkdir .venv && touch .venv/.runtime && chown -R {name}: .",
            archive.getvalue(),
        )
        assert result.returncode == 0
        if sudo:
            self.run(f"echo '{name} ALL=(ALL:ALL) NOPASSWD: ALL' >/etc/sudoers.d/{name}")

    def prerequisites(self, user: str, variables: str = "") -> subprocess.CompletedProcess[str]:
        return self.run(f"su - {user} -c '{variables} scripts/prerequisites'")

    def docker_version_in_old_login(self, user: str) -> subprocess.CompletedProcess[str]:
        """Run `docker version` in a login that started before the user joined the docker group."""
        return self.run(
            f"cd /home/{user} && setpriv --reuid {user} --regid {user} --clear-groups "
            "timeout 20 python3 provision/cli/docker_group.py docker version"
        )


@pytest.fixture(scope="module")
def host(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Host]:
    lab = new_lab(tmp_path_factory.mktemp("lab"))
    spec = MachineSpec(f"{lab.store.name}-1", 1, cpus=2, memory=1024, image="trixie")
    try:
        lab.driver.prepare(lab.cluster, [spec], print_progress)
        endpoint = lab.driver.create(lab.cluster, spec, print_progress)
        lab.store.write_known_hosts({spec.name: endpoint})
        lab.store.write_ssh_config({spec.name: endpoint})
        yield Host(lab, spec.name)
    finally:
        lab.destroy()


def test_a_user_without_sudo_gets_the_commands_for_an_administrator(host: Host) -> None:
    host.add_user("alice", sudo=False)
    refused = host.prerequisites("alice")
    assert refused.returncode == 1
    assert "Ask an administrator" in refused.stderr
    commands = "\n".join(re.findall(r"^    (.+)", refused.stderr, re.M))
    assert "docker-cli" in commands
    assert host.run(f"set -e\n{commands}").returncode == 0

    second_run = host.prerequisites("alice")
    assert (second_run.returncode, second_run.stdout, second_run.stderr) == (0, "", "")
    assert host.docker_version_in_old_login("alice").returncode == 0


def test_a_user_with_sudo_gets_a_running_engine_and_access_to_it(host: Host) -> None:
    host.add_user("bob", sudo=True)
    host.run("systemctl stop docker.socket docker")
    assert host.prerequisites("bob").returncode == 0
    assert host.docker_version_in_old_login("bob").returncode == 0


def test_without_systemd_the_engine_survives_ctrl_c(host: Host) -> None:
    host.run("systemctl stop docker.socket docker && mv /run/systemd/system /run/systemd/hidden")
    try:
        interrupted = "/home/bob/scripts/prerequisites; kill -s INT 0"
        host.run(f"setsid --wait sh -c '{interrupted}'; sleep 2")
        assert host.run("docker version").returncode == 0
    finally:
        host.run(
            "kill $(cat /run/docker.pid); while [ -e /run/docker.pid ]; do sleep 0.1; done; "
            "mv /run/systemd/hidden /run/systemd/system; systemctl start docker"
        )


def test_a_member_of_the_docker_group_needs_no_sudo(host: Host) -> None:
    host.add_user("carol", sudo=False)
    host.run("usermod -aG docker carol && sed -i /^carol:/d /etc/subuid /etc/subgid")
    result = host.prerequisites("carol")
    assert result.returncode == 0
    assert "usermod --add-subuids" in result.stderr


def test_a_user_of_a_remote_engine_can_create_user_namespaces(host: Host) -> None:
    host.run("sed -i /^bob:/d /etc/subuid /etc/subgid")
    assert host.prerequisites("bob", "DOCKER_HOST=tcp://192.0.2.1:2376").returncode == 0
    assert host.run("su - bob -c 'unshare --map-auto --map-root-user true'").returncode == 0


def test_a_system_without_apt_needs_no_mmdebstrap(host: Host) -> None:
    host.run("cd /usr/bin && mv apt-get mmdebstrap /root")
    try:
        result = host.prerequisites("alice")
    finally:
        host.run("mv /root/apt-get /root/mmdebstrap /usr/bin")
    assert (result.returncode, result.stderr) == (0, "")


def test_an_unreachable_proxy_is_named_in_the_hint(host: Host) -> None:
    host.run("dpkg --purge mmdebstrap && apt-get clean")
    host.run("echo 'Acquire::Retries 0;' >/etc/apt/apt.conf.d/99once")
    result = host.prerequisites("bob", "HTTP_PROXY=http://127.0.0.1:9")
    assert result.returncode == 1
    assert result.stderr.splitlines()[-1].startswith("hint: check the proxy in HTTP_PROXY")


def test_the_next_run_completes_a_killed_installation(host: Host) -> None:
    killer = "/var/lib/dpkg/info/killer.postinst"
    host.run(
        f"""
        mkdir -p killer/DEBIAN
        printf 'Package: killer\\nVersion: 1\\nArchitecture: all\\n' >killer/DEBIAN/control
        printf '#!/bin/sh\\n: >{killer}; kill -9 $PPID\\n' >killer/DEBIAN/postinst
        chmod 755 killer/DEBIAN/postinst
        dpkg-deb --build killer && dpkg --install killer.deb
        """
    )
    assert "dpkg was interrupted" in host.run("apt-get install -y mmdebstrap").stderr
    assert host.prerequisites("bob").returncode == 0
    assert host.run("mmdebstrap --version").returncode == 0


def test_a_running_apt_is_waited_for(host: Host) -> None:
    hold_until_waiting = (
        "import fcntl, subprocess\n"
        "lock = open('/var/lib/apt/lists/lock', 'a')\n"
        "fcntl.lockf(lock, fcntl.LOCK_EX)\n"
        "with subprocess.Popen('/home/bob/scripts/prerequisites', stdout=-1) as script:\n"
        "    assert any(b'waiting for' in line for line in script.stdout)\n"
        "    lock.close()\n"
        "    script.stdout.read()\n"
    )
    script = "dpkg --purge mmdebstrap && python3 - && mmdebstrap --version"
    assert host.run(script, hold_until_waiting.encode()).returncode == 0


def test_a_full_disk_is_named_in_the_error(host: Host) -> None:
    host.run("mkdir /home/dave && mount -t tmpfs -o size=1m tmpfs /home/dave")
    host.add_user("dave", sudo=True)
    # The node's own Python will do, so that none is downloaded.
    host.run("cd /home/dave && rm -r .venv && echo 3.13 >.python-version")
    result = host.prerequisites("dave")
    assert result.returncode == 1
    assert "error: creating .venv failed, and the disk of /home/dave is full" in result.stderr
