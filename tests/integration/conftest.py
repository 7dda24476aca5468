"""Create real nodes for tests, as system containers on this machine's Docker Engine.

Tests that need an Engine fail without one. They are never skipped.
"""

import os
import secrets
import shutil
from collections.abc import Callable, Generator, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, field
from pathlib import Path

import pytest

from provision.cluster.commands.bake import bake
from provision.errors import ProvisionError
from provision.machines.docker.driver import DockerDriver
from provision.machines.driver import ClusterSpec, Endpoint, MachineSpec
from provision.machines.store import ClusterStore
from provision.transport.target import Target
from tests.integration.cluster.conftest import CommandLine
from tests.integration.journals import journals
from tests.interruption import RUN
from tests.software import SOFTWARE


@pytest.hookimpl(wrapper=True)
def pytest_runtest_makereport(
    item: pytest.Item,
) -> Generator[None, pytest.TestReport, pytest.TestReport]:
    """Add the nodes' journals to the report of a failed test; the nodes are removed soon."""
    report = yield
    if report.failed:
        for value in getattr(item, "funcargs", {}).values():
            if isinstance(value, CommandLine):
                report.sections.append(("journals of the nodes", journals(f"{value.cluster}-")))
    return report


@pytest.fixture(scope="package", autouse=True)
def fast_key_exchange(tmp_path_factory: pytest.TempPathFactory) -> Iterator[None]:
    """Make ``ssh`` use Curve25519. Its default key exchange takes six times as much CPU time."""
    wrapper = tmp_path_factory.mktemp("bin") / "ssh"
    ssh = shutil.which("ssh")
    wrapper.write_text(f'#!/bin/sh\nexec {ssh} -o KexAlgorithms=curve25519-sha256 "$@"\n')
    wrapper.chmod(0o755)
    with pytest.MonkeyPatch.context() as environment:
        environment.setenv("PATH", str(wrapper.parent), prepend=os.pathsep)
        yield


@dataclass(frozen=True)
class RealNode:
    """A running node and its connection settings."""

    name: str
    endpoint: Endpoint
    store: ClusterStore

    @property
    def address(self) -> str:
        return self.endpoint.address

    @property
    def port(self) -> int:
        return self.endpoint.port

    @property
    def user(self) -> str:
        return self.endpoint.user

    @property
    def key_file(self) -> Path:
        return self.store.private_key

    @property
    def known_hosts(self) -> Path:
        return self.store.known_hosts

    @property
    def ssh_config(self) -> Path:
        return self.store.ssh_config

    @property
    def target(self) -> Target:
        return Target(
            name=self.name,
            address=self.address,
            port=self.port,
            user=self.user,
            key_files=(str(self.key_file),),
            known_hosts=str(self.known_hosts),
        )


def print_progress(machine: str, line: str) -> None:
    """Print a progress line, which pytest shows if the test fails."""
    print(f"{machine or 'cluster'}: {line}")


def image_with_docker(release: str = "bookworm") -> str:
    """Return the node image in which Docker and Consul are installed but not running."""
    return bake(release, SOFTWARE).image


START_DOCKER = """
rm -rf /etc/docker/daemon.json /etc/systemd/system/docker.*.d
systemctl daemon-reload && systemctl enable --quiet --now docker
"""
"""Start the Engine of `image_with_docker` without TLS, as its package configures it."""


@dataclass
class Lab:
    """A cluster of nodes that exists for a test session, a module or a test."""

    store: ClusterStore
    driver: DockerDriver = field(default_factory=DockerDriver)
    nodes: list[RealNode] = field(default_factory=list)

    @property
    def cluster(self) -> ClusterSpec:
        return ClusterSpec(
            name=self.store.name,
            directory=self.store.directory,
            public_key=self.store.ensure_keypair(),
            private_key=self.store.private_key,
        )

    def spec(
        self, index: int, *, cpus: float = 1.5, memory: int = 1024, image: str | None = None
    ) -> MachineSpec:
        name = f"{self.store.name}-{index}"
        return MachineSpec(name, index, cpus=cpus, memory=memory, image=image)

    def grow(self, count: int, image: str | None = None) -> list[RealNode]:
        """Create more nodes in parallel, from the plain node image or the given one."""
        specs = [self.spec(len(self.nodes) + 1 + offset, image=image) for offset in range(count)]
        self.driver.prepare(self.cluster, specs, print_progress)
        with ThreadPoolExecutor(count) as pool:
            endpoints = list(
                pool.map(lambda spec: self.driver.create(self.cluster, spec, print_progress), specs)
            )
        new_nodes = [
            RealNode(spec.name, endpoint, self.store)
            for spec, endpoint in zip(specs, endpoints, strict=True)
        ]
        self.nodes += new_nodes
        self.write_ssh_files()
        return new_nodes

    def write_ssh_files(self) -> None:
        endpoints = {node.name: node.endpoint for node in self.nodes}
        self.store.write_known_hosts(endpoints)
        self.store.write_ssh_config(endpoints)

    def destroy(self) -> None:
        """Remove every resource with the cluster's label, and continue after errors."""
        failures: list[ProvisionError] = []
        for machine in self.driver.machines(self.cluster):
            try:
                self.driver.destroy(self.cluster, machine.name)
            except ProvisionError as error:
                failures.append(error)
        self.driver.cleanup(self.cluster)
        if failures:
            raise failures[0]


def new_lab(root: Path) -> Lab:
    """Return a lab whose name no other session or worker uses. Fail without an Engine."""
    lab = Lab(ClusterStore(root, f"{RUN}-{secrets.token_hex(3)}"))
    if problems := lab.driver.check():
        pytest.fail("these tests need real nodes: " + "; ".join(problems), pytrace=False)
    return lab


@pytest.fixture(scope="session")
def lab(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Lab]:
    """Provide the session's own cluster, which has no nodes at first."""
    lab = new_lab(tmp_path_factory.mktemp("lab"))
    try:
        yield lab
    finally:
        lab.destroy()


@pytest.fixture(scope="session")
def node_factory(lab: Lab) -> Callable[..., Sequence[RealNode]]:
    """Create nodes that exist until the session ends. The arguments are those of `Lab.grow`."""
    return lab.grow


@pytest.fixture(scope="session")
def node(lab: Lab) -> RealNode:
    """Provide a node that all tests of the session share. Tests must undo their changes."""
    return lab.grow(1)[0]


@pytest.fixture
def fresh_lab(tmp_path: Path) -> Iterator[Lab]:
    """Provide a cluster for a single test, for tests about the machines themselves."""
    lab = new_lab(tmp_path)
    try:
        yield lab
    finally:
        lab.destroy()
