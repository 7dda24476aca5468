"""Connections to nodes, and to Engines whose networks this machine cannot reach."""

import json
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest
from docker.context.config import get_context_id

from provision.cluster.images.source import local_engine
from provision.errors import MachineError
from provision.machines import state
from provision.machines.docker import node, publishing
from provision.machines.docker.engine import DEFAULT_SOCKET, NODE_CONTEXT, Engine
from provision.machines.driver import Endpoint, MachineSpec
from provision.machines.state import ClusterState, MachineRecord
from tests.declarations import declared

ENDPOINTS = [
    (Endpoint("10.0.0.1", "root"), ("10.0.0.1", 2376)),
    (Endpoint("127.0.0.1", "root", 2222, cluster_address="10.0.0.1"), ("10.0.0.1", 2376)),
    (Endpoint("localhost", "root", 2222, cluster_address="10.0.0.1"), ("10.0.0.1", 2376)),
    (Endpoint("127.0.0.1", "root", 20_001, published={2376: 20_002}), ("127.0.0.1", 20_002)),
    (Endpoint("docker.example", "root", 20_001, published={2376: 5}), ("docker.example", 5)),
]


@pytest.mark.parametrize(("endpoint", "address"), ENDPOINTS)
def test_an_endpoint_returns_the_reachable_address_of_a_port(
    endpoint: Endpoint, address: tuple[str, int]
) -> None:
    assert endpoint.at(2376) == address
    assert endpoint.engine_url == f"tcp://{address[0]}:{address[1]}"


def test_published_ports_are_in_the_state_file() -> None:
    endpoint = Endpoint("127.0.0.1", "root", 20_001, published={22: 20_001, 2376: 20_002})
    record = MachineRecord(MachineSpec("n1", 1), endpoint)
    written = ClusterState("lab", "docker", {}, None, declared().for_state(), {"n1": record})
    loaded_state = state.load(state.dump(written))
    assert loaded_state.machines["n1"].endpoint == endpoint


def test_a_recreated_machine_has_the_same_ports() -> None:
    first = next(publishing.choices("127.0.0.1", "lab-node-1"))
    assert first == next(publishing.choices("127.0.0.1", "lab-node-1"))
    assert first != next(publishing.choices("127.0.0.1", "lab-node-2"))
    assert {address for address, _ in first.values()} == {"127.0.0.1"}
    assert sorted(first) == ["22/tcp", "2376/tcp", "8501/tcp"]


def test_a_local_engine_publishes_ports_only_on_the_loopback() -> None:
    for choice in publishing.choices("localhost", "lab-node-1"):
        assert {address for address, _ in choice.values()} == {"127.0.0.1"}


ERRORS = [
    "cannot start n1: Bind for 127.0.0.1:20001 failed: port is already allocated",
    "listen tcp4 127.0.0.1:20001: bind: address already in use",
    "Ports are not available: exposing port TCP 127.0.0.1:20001 -> 0.0.0.0:0",
    "listen tcp4 192.0.2.1:20001: bind: cannot assign requested address",
]


@pytest.mark.parametrize("error", ERRORS)
def test_a_port_that_cannot_be_published_is_replaced(
    monkeypatch: pytest.MonkeyPatch, error: str
) -> None:
    attempts: list[publishing.Bindings] = []

    def start(engine: Any, plan: Any, bindings: publishing.Bindings, *, privileged: bool) -> str:
        attempts.append(bindings)
        if len(attempts) < 3:
            raise MachineError(error)
        return "started"

    monkeypatch.setattr(node, "_start_published", start)
    plan: Any = SimpleNamespace(
        privileged="yes",
        container_name="n1",
        publish_at="192.0.2.1",
        spec=SimpleNamespace(name="n1"),
    )
    engine: Any = None
    assert node.start_new(engine, plan, lambda machine, line: None) == "started"
    addresses = [bindings["22/tcp"][0] for bindings in attempts]
    assert addresses == ["192.0.2.1", "0.0.0.0", "192.0.2.1"]
    assert attempts[0]["22/tcp"][1] == attempts[1]["22/tcp"][1] != attempts[2]["22/tcp"][1]


@pytest.fixture
def contexts(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> Path:
    """Create a Docker CLI configuration with the context `colima`."""
    for name in ("DOCKER_HOST", "DOCKER_CONTEXT", "DOCKER_MACHINE_NAME"):
        monkeypatch.delenv(name, raising=False)
    monkeypatch.setenv("DOCKER_CONFIG", str(tmp_path))
    (tmp_path / "config.json").write_text("{}")
    _write_context(tmp_path, "")
    return tmp_path


def _write_context(configuration: Path, description: str) -> None:
    """Write a context as `docker context create` does."""
    file = configuration / "contexts/meta" / get_context_id("colima") / "meta.json"
    file.parent.mkdir(parents=True, exist_ok=True)
    host = {"Host": "unix:///home/me/.colima/docker.sock", "SkipTLSVerify": False}
    document = {
        "Name": "colima",
        "Metadata": {"Description": description},
        "Endpoints": {"docker": host},
    }
    file.write_text(json.dumps(document))


def test_the_engine_of_the_docker_command_is_used(
    monkeypatch: pytest.MonkeyPatch, contexts: Path
) -> None:
    assert Engine().url == DEFAULT_SOCKET
    (contexts / "config.json").write_text('{"currentContext": "colima"}')
    assert Engine().url == "unix:///home/me/.colima/docker.sock"
    monkeypatch.setenv("DOCKER_CONTEXT", "default")
    assert Engine().url == DEFAULT_SOCKET
    monkeypatch.setenv("DOCKER_HOST", "tcp://docker.example:2376")
    assert Engine().url == "tcp://docker.example:2376"


def test_the_context_of_a_node_is_ignored(monkeypatch: pytest.MonkeyPatch, contexts: Path) -> None:
    _write_context(contexts, f"{NODE_CONTEXT}lab-node-1 of cluster lab")
    monkeypatch.setenv("DOCKER_CONTEXT", "colima")
    assert Engine().url == DEFAULT_SOCKET
    assert local_engine().host == "unix:///home/me/.colima/docker.sock"  # for `image push`


@pytest.mark.parametrize(
    ("url", "host"),
    [
        ("unix:///var/run/docker.sock", "127.0.0.1"),
        ("npipe:////./pipe/docker_engine", "127.0.0.1"),
        ("tcp://localhost:2375", "127.0.0.1"),
        ("tcp://192.0.2.1:2376", "192.0.2.1"),
        ("ssh://me@192.0.2.1", "192.0.2.1"),
    ],
)
def test_ports_are_published_at_the_engines_host(
    monkeypatch: pytest.MonkeyPatch, url: str, host: str
) -> None:
    monkeypatch.setenv("DOCKER_HOST", url)
    assert Engine().host == host


def test_the_hint_explains_how_to_change_the_engines_address() -> None:
    problem = Engine({"engine": "tcp://127.0.0.1:9"}).problem() or ""
    assert "tcp://127.0.0.1:9 does not answer" in problem
    assert "provision up --driver-option engine=URL" in problem
