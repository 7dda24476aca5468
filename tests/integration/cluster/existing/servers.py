"""Provide servers and workloads that a user had before provision came."""

import os
import shlex
import subprocess
import uuid
from collections.abc import Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path

from tests import data_keepers, software
from tests.integration.cluster.conftest import CommandLine
from tests.integration.conftest import RealNode, image_with_docker, new_lab

PACKAGES = software.OPTIONS
"""Options of `up` that select the software of the servers, so that nothing is downloaded."""

SMALL = ("--driver", "docker", "--cpus", "1", "--memory", "1024", *PACKAGES)
"""Options of `up` for small container nodes."""

_AS_PACKAGED = """
set -e
rm -rf /etc/docker/* /etc/systemd/system/docker.*.d /etc/provision /var/lib/provision
rm -f /etc/systemd/system/consul.service /etc/systemd/system/*.wants/consul.service
find /etc/consul.d -mindepth 1 -delete
systemctl daemon-reload
systemctl enable --quiet --now docker
"""


@dataclass(frozen=True)
class Server:
    """A Debian 12 server that belongs to no cluster.

    Docker runs as its package configures it, and has the image ``IMAGE``. The program ``consul``
    and its user exist, without a unit or a configuration.
    """

    node: RealNode

    @property
    def name(self) -> str:
        return self.node.name

    @property
    def address(self) -> str:
        return self.node.address

    def run(self, command: str, *, check: bool = True, timeout: float = 300) -> str:
        """Run a shell command as root with the server's own key, and return its output."""
        result = subprocess.run(
            ["ssh", "-F", str(self.node.ssh_config), self.name, command],
            capture_output=True,
            text=True,
            timeout=timeout,
            stdin=subprocess.DEVNULL,
        )
        if check:
            assert result.returncode == 0, f"{command}: {result.stdout}{result.stderr}"
        return result.stdout

    def write(self, path: str, text: str) -> None:
        """Create or replace a file, and create its folder."""
        folder, file = shlex.quote(str(Path(path).parent)), shlex.quote(path)
        self.run(f"mkdir -p {folder} && printf %s {shlex.quote(text)} > {file}")

    def inventory(self, file: Path) -> str:
        """Write an inventory file with only this server, and return its path for `up`."""
        file.write_text(
            f"{self.name} ansible_host={self.address} ansible_user={self.node.user} "
            f"ansible_ssh_private_key_file={self.node.key_file}\n"
        )
        return str(file)


def server_image() -> str:
    """Return the image of servers.

    Set ``TEST_SERVER_IMAGE`` to a baked image to avoid a new bake after each change of a role.
    """
    return os.environ.get("TEST_SERVER_IMAGE") or image_with_docker()


def set_up_servers(servers: Sequence[Server]) -> None:
    """Remove what provision has put into the servers' image, and start Docker."""
    script = _AS_PACKAGED + data_keepers.IMPORT_IMAGE
    with ThreadPoolExecutor(len(servers)) as pool:
        list(pool.map(lambda server: server.run(script), servers))


@contextmanager
def existing_servers(folder: Path, count: int, image: str = "") -> Iterator[list[Server]]:
    """Create servers on one network, and remove them afterward."""
    image = image or server_image()
    lab = new_lab(folder)
    try:
        servers = [Server(node) for node in lab.grow(count, image=image)]
        set_up_servers(servers)
        yield servers
    finally:
        lab.destroy()


def command_line(folder: Path) -> CommandLine:
    """Return the ``provision`` command for a new cluster with a unique name."""
    return CommandLine(folder, f"e{uuid.uuid4().hex[:6]}")


@contextmanager
def created_cluster(folder: Path, *options: str) -> Iterator[CommandLine]:
    """Create and bootstrap small nodes that have the image ``IMAGE``, and remove them afterward.

    Parameters:
        options: more options of `up`, such as ``--nodes 2``.
    """
    cluster = command_line(folder)
    try:
        cluster.run("up", *SMALL, *options)
        cluster.run("bootstrap")
        cluster.run("run", "all", "-m", "shell", "-a", data_keepers.IMPORT_IMAGE)
        yield cluster
    finally:
        if cluster.state.exists():
            cluster.run("down", "--yes", expect=None)
