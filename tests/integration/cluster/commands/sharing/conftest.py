"""Create a cluster with two drivers: a container node, and a server that the cluster adopts.

The server is a container of another cluster, connected to the first cluster's network.
"""

import contextlib
import subprocess
import uuid
from collections.abc import Iterator, Mapping
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

import docker
import pytest

from tests.integration.command_line import provision
from tests.integration.conftest import image_with_docker

PASSPHRASE = "correct horse battery"


@dataclass(frozen=True)
class Workspace:
    """One person's folder, in which the ``provision`` command runs.

    Parameters:
        cluster: the cluster that all commands use.
    """

    folder: Path
    cluster: str
    environment: Mapping[str, str] = field(default_factory=dict)

    def run(
        self, *arguments: str, expect: int = 0, env: Mapping[str, str] | None = None
    ) -> subprocess.CompletedProcess[str]:
        variables = {
            "HOME": str(self.folder),
            "XDG_STATE_HOME": str(self.folder / "state"),
            "PROVISION_CLUSTER": self.cluster,
            "PROVISION_PASSPHRASE": PASSPHRASE,
        }
        environment = {**variables, **self.environment, **(env or {})}
        return provision(*arguments, folder=self.folder, expect=expect, env=environment)

    @property
    def state(self) -> Path:
        return self.folder / ".provision" / "clusters" / self.cluster

    def ssh(self, node: str, command: str) -> subprocess.CompletedProcess[str]:
        """Run a command through the OpenSSH client with the configuration that provision wrote."""
        return subprocess.run(
            ["ssh", "-F", str(self.state / "ssh_config"), "-o", "BatchMode=yes", node, command],
            capture_output=True,
            text=True,
            timeout=120,
            stdin=subprocess.DEVNULL,
        )

    def docker(self, node: str, *arguments: str) -> subprocess.CompletedProcess[str]:
        """Run the Docker client with the options that ``provision machine config`` prints."""
        options = self.run("machine", "config", node).stdout.split()
        return subprocess.run(
            ["docker", *options, *arguments], capture_output=True, text=True, timeout=120
        )


@dataclass(frozen=True)
class SharedCluster:
    """A cluster with a container node and an adopted server.

    Parameters:
        home: the workspace in which the cluster was created.
        other: the workspace of the cluster that the server comes from.
        node, server: names of the cluster's two nodes.
    """

    home: Workspace
    other: Workspace
    node: str
    server: str
    root: Path

    def workspace(self, name: str, **environment: str) -> Workspace:
        """Return another person's workspace."""
        folder = self.root / name
        folder.mkdir(exist_ok=True)
        return Workspace(folder, self.home.cluster, environment)


@pytest.fixture(scope="module")
def shared(tmp_path_factory: pytest.TempPathFactory) -> Iterator[SharedCluster]:
    root = tmp_path_factory.mktemp("sharing")
    suffix = uuid.uuid4().hex[:5]
    shared = SharedCluster(
        home=Workspace(root / "home", f"sh{suffix}a"),
        other=Workspace(root / "home", f"sh{suffix}b"),
        node=f"sh{suffix}a-node-1",
        server=f"sh{suffix}b-node-1",
        root=root,
    )
    shared.home.folder.mkdir()
    engine = docker.from_env()
    network: Any = None
    try:
        with ThreadPoolExecutor(2) as pool:
            size = ("--driver", "docker", "--nodes", "1", "--cpus", "1")
            server = ("--memory", "768", "--image", image_with_docker(), "--no-install")
            creations = [
                pool.submit(shared.home.run, "up", *size, "--memory", "1024"),
                pool.submit(shared.other.run, "up", *size, *server),
            ]
            for creation in creations:
                creation.result()
        network = engine.networks.get(f"provision-{shared.home.cluster}")
        network.connect(shared.server)
        attached = engine.containers.get(shared.server).attrs["NetworkSettings"]["Networks"]
        address = attached[network.name]["IPAddress"]
        key = shared.other.state / "id_ed25519"
        connection = ("--ip", address, "--ssh-user", "root", "--ssh-key", str(key))
        shared.home.run("machine", "create", "--driver", "static", *connection, shared.server)
        shared.home.run("up")
        shared.home.run("bootstrap")
        yield shared
    finally:
        if network is not None:
            # The last test has already disconnected it.
            with contextlib.suppress(docker.errors.APIError):
                network.disconnect(shared.server, force=True)
        for workspace in (shared.home, shared.other):
            if workspace.state.exists():
                workspace.run("down", "--yes")
        engine.close()
