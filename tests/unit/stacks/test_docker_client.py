"""`provision docker` passes arguments, input, and the exit code to and from the real client."""

import shlex
from pathlib import Path

import pytest

from provision.agent.docker.engine_api import Engine
from provision.cluster.cluster import Cluster
from provision.cluster.credentials import docker_tls
from provision.machines.driver import Endpoint
from provision.stacks import docker_client
from tests.unit.cluster.static_cluster import static_cluster

NODE = "lab-node-1"


@pytest.fixture
def cluster(tmp_path: Path) -> Cluster:
    cluster = static_cluster(tmp_path, {NODE: Endpoint("192.0.2.1", "admin", cluster_address="")})
    docker_tls.ensure(cluster)
    return cluster


def install(folder: Path, name: str, script: str) -> None:
    program = folder / name
    program.write_text(f"#!/bin/sh\n{script}\n")
    program.chmod(0o755)


def run(cluster: Cluster, url: str, monkeypatch: pytest.MonkeyPatch, *arguments: str) -> int:
    monkeypatch.setattr(docker_client, "manager_of", lambda cluster: (NODE, Engine(url)))
    return docker_client.run_docker(cluster, arguments)


def test_the_local_client_connects_over_tls(
    cluster: Cluster,
    tmp_path: Path,
    monkeypatch: pytest.MonkeyPatch,
    capfd: pytest.CaptureFixture[str],
) -> None:
    monkeypatch.setenv("PATH", str(tmp_path), prepend=":")
    monkeypatch.setenv("DOCKER_CONTEXT", "another")
    install(
        tmp_path, "docker", 'echo "$DOCKER_HOST $DOCKER_TLS_VERIFY${DOCKER_CONTEXT-}: $*"; exit 7'
    )
    assert run(cluster, "tcp://192.0.2.1:2376", monkeypatch, "run", "-v", "/a b:/c") == 7
    assert capfd.readouterr().out == "tcp://192.0.2.1:2376 1: run -v /a b:/c\n"


@pytest.mark.parametrize("url", ["tcp://192.0.2.1:2376", f"ssh://{NODE}"])
def test_the_managers_client_runs_over_ssh(
    url: str,
    cluster: Cluster,
    tmp_path: Path,
    monkeypatch: pytest.MonkeyPatch,
    capfd: pytest.CaptureFixture[str],
) -> None:
    monkeypatch.setenv("PATH", str(tmp_path))
    install(tmp_path, "ssh", 'for last; do :; done; echo "$last"; exit 7')
    if url.startswith("ssh"):  # The manager's port cannot be reached from this machine.
        install(tmp_path, "docker", "exit 1")
    assert run(cluster, url, monkeypatch, "run", "-v", "/a b:/c") == 7
    *sudo, command = shlex.split(capfd.readouterr().out)
    assert sudo[0] == "sudo" and "-n" in sudo
    assert command == "docker run -v '/a b:/c'"
