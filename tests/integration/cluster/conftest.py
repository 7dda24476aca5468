"""Create a cluster with the command line, as a user does."""

import json
import subprocess
import uuid
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import pytest

from tests.integration.cluster.secret_search import ProcessLog
from tests.integration.command_line import provision
from tests.waiting import eventually

HEALTH_TIMEOUT = 300.0
"""Seconds to wait for a healthy cluster. Other tests may keep the machine busy."""


@dataclass(frozen=True)
class CommandLine:
    """The ``provision`` command for one cluster, in a folder of its own."""

    folder: Path
    cluster: str

    def run(
        self, *arguments: str, expect: int | None = 0, timeout: float = 600
    ) -> subprocess.CompletedProcess[str]:
        command = ("--cluster", self.cluster, *arguments)
        return provision(*command, folder=self.folder, expect=expect, timeout=timeout)

    @property
    def state(self) -> Path:
        return self.folder / ".provision" / "clusters" / self.cluster

    @property
    def nodes(self) -> list[str]:
        inventory = json.loads(self.run("inventory", "--list").stdout)
        return sorted(inventory["_meta"]["hostvars"])

    def node(self, number: int) -> str:
        return f"{self.cluster}-node-{number}"

    def on(self, number: int, command: str, *, check: bool = True, timeout: float = 120) -> str:
        """Run a command on a node through the OpenSSH client, and return its output."""
        result = subprocess.run(
            ["ssh", "-F", str(self.state / "ssh_config"), self.node(number), command],
            capture_output=True,
            text=True,
            timeout=timeout,
        )
        if check:
            assert result.returncode == 0, f"{command}: {result.stdout}{result.stderr}"
        return result.stdout

    def verify(self, *arguments: str, expect: int | None = 0) -> dict[str, str]:
        """Run `verify` and return each check's message, which is empty if the check passed.

        The keys are ``area: name``, followed by `` [node]`` for checks of single nodes.
        """
        report = self.folder / "verify.json"
        report.unlink(missing_ok=True)
        self.run("verify", "--json", str(report), *arguments, expect=expect)
        return {
            f"{check['area']}: {check['name']} [{check['node']}]".removesuffix(" []"): check[
                "message"
            ]
            for check in json.loads(report.read_text())["checks"]
        }

    def wait_until_healthy(self) -> dict[str, Any]:
        """Wait until `status` reports a healthy cluster, and return its report.

        A single run of `status` can fail, because autopilot considers a server unhealthy after
        200 ms without contact.
        """
        result = eventually(
            lambda: self.run("status", "--json", expect=None),
            "the cluster is healthy",
            accept=lambda result: json.loads(result.stdout)["healthy"],
            timeout=HEALTH_TIMEOUT,
            interval=3,
        )
        assert result.returncode == 0
        return json.loads(result.stdout)


@pytest.fixture(scope="module")
def processes() -> ProcessLog:
    """Record the processes on this machine and its container nodes while `cluster` is created."""
    return ProcessLog()


@pytest.fixture(scope="module")
def cluster(
    tmp_path_factory: pytest.TempPathFactory, processes: ProcessLog
) -> Iterator[CommandLine]:
    """Create and bootstrap three nodes, and remove them after the tests."""
    cluster = CommandLine(tmp_path_factory.mktemp("workspace"), f"t{uuid.uuid4().hex[:6]}")
    try:
        size = ("--cpus", "1", "--memory", "1024", "--driver", "docker")
        with processes:
            cluster.run("up", "--nodes", "3", *size)
            cluster.run("bootstrap")
        yield cluster
    finally:
        if cluster.state.exists():
            cluster.run("down", "--yes", expect=None)
