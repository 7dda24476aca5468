"""Commands that run through ssh. A script takes the place of ssh, and runs them on this machine."""

import subprocess
from pathlib import Path

import pytest

from provision.cluster.cluster import Cluster
from provision.cluster.commands.machine.transfer import copy_command
from provision.cluster.connections import node_ssh
from provision.cluster.connections.machine_lookup import ClusterMachine
from provision.errors import MachineError
from provision.machines.driver import Endpoint
from tests.declarations import declared
from tests.unit.cluster.static_cluster import static_cluster

NODE, OTHER = "lab-node-1", "lab-node-2"
DATA = bytes(range(256)) * 4096


@pytest.fixture
def cluster(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Cluster:
    monkeypatch.setenv("PATH", str(tmp_path), prepend=":")
    endpoints = {NODE: Endpoint("127.0.0.1", "root", 1), OTHER: Endpoint("::1", "admin", 2)}
    return static_cluster(tmp_path / "a, b's", endpoints, declared(2, 1))


def install_ssh(folder: Path, script: str) -> None:
    (folder / "ssh").write_text(f"#!/bin/sh\n{script}\n")
    (folder / "ssh").chmod(0o755)


def test_a_login_script_does_not_corrupt_a_stream(cluster: Cluster, tmp_path: Path) -> None:
    install_ssh(tmp_path, 'printf "Welcome\\nno newline"; for last; do :; done; exec sh -c "$last"')
    assert node_ssh.stream(cluster, NODE, "cat", stdin=DATA) == DATA
    (tmp_path / "in").write_bytes(DATA)
    with (tmp_path / "in").open("rb") as source, (tmp_path / "out").open("wb") as target:
        node_ssh.stream(cluster, NODE, "cat", stdin=source, stdout=target)
    assert (tmp_path / "out").read_bytes() == DATA
    with pytest.raises(MachineError, match=r"^no space$"):
        node_ssh.stream(cluster, NODE, "echo no space >&2; exit 1", stdin=DATA)


def test_each_machine_of_a_copy_has_its_own_options(cluster: Cluster, tmp_path: Path) -> None:
    install_ssh(tmp_path, 'printf "%s\\n" "$@"')
    with copy_command(
        lambda name: ClusterMachine(cluster, name),
        f"{NODE}:a",
        f"{OTHER}:b",
        recursive=False,
        quiet=False,
        delta=False,
    ) as command:
        shell = command[command.index("-S") + 1]
        # The user and the path have the same name as the other machine.
        words = subprocess.check_output([shell, "-l", NODE, "--", OTHER, "cat", NODE], text=True)
    assert words.splitlines() == ["-l", NODE, *node_ssh.command(cluster, OTHER)[1:], "cat", NODE]
