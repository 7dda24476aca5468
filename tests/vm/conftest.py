"""Create, install and bootstrap three real VMs with the command line, as a user does.

PROVISION_TEST_VMS   the number of VMs, 3 by default
PROVISION_TEST_BOX   the box to use; by default, `provision image box` creates one, which is kept in
                     ~/.cache/provision/boxes until its recipe changes
PROVISION_TEST_KEEP  a folder in which the machines are kept for the next run
"""

import hashlib
import json
import os
import signal
import subprocess
import sys
import time
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from pathlib import Path

import pytest

from provision.machines.places import cache_directory
from provision.machines.vagrant import box as vagrant_box
from provision.machines.vagrant import box_files as vagrant_box_files
from provision.resources import resource
from tests.integration.machine_cli import MachineCli
from tests.software import PATIENT_GOSSIP

NODES = int(os.environ.get("PROVISION_TEST_VMS", "3"))
# The box includes the Docker Engine and the dependencies of Consul's package, because an emulated
# machine takes ten times as long as this host to unpack them.
INCLUDE = ("docker.io", "adduser", "pipexec")
IMAGE = "provision/probe:1"
# QEMU translates a program again whenever it is loaded at another address. Only the tests' machines
# give up random addresses, because they protect a user's services.
FIX_ADDRESSES = """
sysctl -q kernel.randomize_va_space=0
find /boot -name grub.cfg -exec sed -i 's/emulated="/&norandmaps /' {} +
"""


@dataclass(frozen=True)
class Cluster:
    """A cluster in a folder of its own."""

    folder: Path
    name: str

    @property
    def nodes(self) -> list[str]:
        return [f"{self.name}-node-{index}" for index in range(1, NODES + 1)]

    @property
    def directory(self) -> Path:
        return self.folder / ".provision" / "clusters" / self.name

    def provision(self, command: str, *arguments: str) -> None:
        run([command, *arguments, "--cluster", self.name], self.folder)

    def ssh(self, node: str, command: str) -> str:
        """Run a shell command as root. OpenSSH checks the pinned host keys."""
        result = subprocess.run(
            ["ssh", "-F", str(self.directory / "ssh_config"), "-o", "BatchMode=yes", node, command],
            capture_output=True,
            text=True,
            timeout=1800,
        )
        assert result.returncode == 0, f"{node}: {command}: {result.stdout}{result.stderr}"
        return result.stdout

    def address(self, node: str) -> str:
        """Return the node's address in the cluster's network."""
        config = (self.directory / "ssh_config").read_text()
        block = config.split(f"Host {node}\n")[1]
        return block.split("HostName ")[1].split()[0]


@pytest.fixture(scope="session")
def box() -> Path:
    if path := os.environ.get("PROVISION_TEST_BOX"):
        return Path(path).absolute()
    cached_box = cache_directory() / "boxes" / f"{recipe_hash()}.box"
    if cached_box.exists():
        print(f"--- box: {cached_box} was created from the current recipe", flush=True)
        return cached_box
    cached_box.parent.mkdir(parents=True, exist_ok=True)
    for outdated_box in cached_box.parent.glob("*.box"):
        outdated_box.unlink()
    include = (word for package in INCLUDE for word in ("--include", package))
    run(
        ["image", "box", "--provider", "libvirt", "--output", str(cached_box), *include],
        cached_box.parent,
    )
    return cached_box


def recipe_hash() -> str:
    """Return a hash of everything in this project that determines a box's content."""
    digest = hashlib.sha256(repr(INCLUDE).encode())
    sources = [Path(module.__file__ or "") for module in (vagrant_box, vagrant_box_files)]
    for file in [*sorted(resource("images", "box").iterdir()), *sources]:
        digest.update(file.read_bytes())
    return digest.hexdigest()[:16]


def run(arguments: Sequence[str], folder: Path) -> None:
    """Run provision with its output on the terminal, then print its duration."""
    start_time = time.monotonic()
    result = subprocess.run(
        [sys.executable, "-m", "provision", *arguments],
        cwd=folder,
        env=environment(folder),
    )
    print(f"--- provision {arguments[0]}: {time.monotonic() - start_time:.0f} s", flush=True)
    assert result.returncode == 0, f"provision {' '.join(arguments)}: exit {result.returncode}"


def virsh(*arguments: str) -> str:
    command = ["virsh", "-q", "-c", "qemu:///system", *arguments]
    return subprocess.run(command, capture_output=True, text=True, check=True).stdout


def environment(folder: Path) -> dict[str, str]:
    return {**os.environ, "NO_COLOR": "1", "PROVISION_DIR": str(folder / ".provision")}


@pytest.fixture(scope="session")
def machines(box: Path, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cluster]:
    """Create machines with Docker and Consul, or reuse kept ones. Do not bootstrap them."""
    keep_folder = os.environ.get("PROVISION_TEST_KEEP")
    folder = Path(keep_folder) if keep_folder else tmp_path_factory.mktemp("vm")
    folder.mkdir(parents=True, exist_ok=True)
    cluster = Cluster(folder, "vmtest")
    up = (
        # Use one manager. Three emulated machines on two cores miss Raft's heartbeats, and these
        # tests need no quorum.
        *("up", "--nodes", str(NODES), "--managers", "1", "--cpus", "1", "--memory", "1024"),
        *("--driver", "vagrant", "--driver-option", "provider=libvirt"),
        *("--driver-option", "boot-timeout=1800", "--image", str(box)),
    )
    try:
        if not cluster.directory.exists():
            kill_after_output("Creating domain", cluster, *up, "-v")
            cluster.provision(*up, "--no-install")
            for node in cluster.nodes:
                cluster.ssh(node, FIX_ADDRESSES)
        cluster.provision(*up)
        yield cluster
    finally:
        if not keep_folder:
            cluster.provision("down", "--yes")


def kill_after_output(text: str, cluster: Cluster, *arguments: str) -> None:
    """Run provision until it prints ``text``, then send it SIGKILL while Vagrant still runs."""
    with subprocess.Popen(
        [sys.executable, "-m", "provision", "--cluster", cluster.name, *arguments],
        cwd=cluster.folder,
        env={**environment(cluster.folder), "PYTHONUNBUFFERED": "1"},
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        text=True,
    ) as process:
        assert process.stdout is not None
        lines = []
        for line in process.stdout:
            lines.append(line)
            if text in line:
                break
        process.kill()
    assert process.returncode == -signal.SIGKILL, "".join(lines)
    print(f"--- provision {arguments[0]}: killed after '{lines[-1].strip()}'", flush=True)


@pytest.fixture(scope="session")
def cluster(machines: Cluster) -> Cluster:
    """Bootstrap and verify the machines."""
    variables = machines.directory / "group_vars" / "all" / "emulation.yml"
    variables.write_text(json.dumps({"consul_extra_config": PATIENT_GOSSIP}))
    machines.provision("bootstrap")
    # A node that misses three heartbeats counts as down, and its tasks are restarted. The default
    # of five seconds is too short for an emulated machine that is starting a container.
    machines.ssh(machines.nodes[0], "docker swarm update --dispatcher-heartbeat 1m")
    machines.provision("verify")
    return machines


@pytest.fixture(scope="module")
def cli(cluster: Cluster) -> MachineCli:
    variables = {**environment(cluster.folder), "DOCKER_CONFIG": str(cluster.folder / "docker")}
    return MachineCli(cluster.folder, variables, timeout=1800)


@pytest.fixture(scope="module")
def machine(cluster: Cluster) -> str:
    return cluster.nodes[-1]
