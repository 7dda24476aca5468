"""An upgrade of Consul that is refused names a command that works."""

from __future__ import annotations

import re
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest

from provision.cluster.consul import upgrade as module
from provision.cluster.model.shape import Shape
from provision.errors import MachineError, UsageError
from provision.machines.driver import Endpoint
from provision.verify.checks.base import ClusterView
from tests.unit.cluster.static_cluster import static_cluster
from tests.unit.fake_nodes import FakeNodes


@pytest.fixture
def operation(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Any:
    """Return an operation on three servers, whose versions are in ``running``."""
    endpoints = {f"lab-node-{n}": Endpoint(f"192.0.2.{n}", "root") for n in (1, 2, 3)}
    cluster = static_cluster(tmp_path, endpoints, Shape(nodes=3, managers=3))
    cluster.store.write_file(cluster.store.secrets, "{}")
    running = dict(zip(endpoints, ("1.8.7", "1.21.5", "1.8.7"), strict=True))
    played: list[str] = []

    def play(playbook: str, variables: dict[str, Any], limit: list[str]) -> None:
        (name,) = limit
        assert variables["consul_remembered"]["version"] == running[name]
        running[name] = variables["consul_version"]
        played.append(name)

    monkeypatch.setattr(module, "consul_version", lambda view, node: running[node.name])
    monkeypatch.setattr(module, "_wait_until_caught_up", lambda *_: None)
    monkeypatch.setattr("provision.cluster.consul.backup.save", lambda *_: None)
    monkeypatch.setattr("provision.cluster.survey.versions.renew", lambda *_: None)
    monkeypatch.setattr("provision.verify.checks.consul.checks", lambda *_: ())
    return SimpleNamespace(
        cluster=cluster,
        sessions=None,
        view=ClusterView(cluster.nodes, FakeNodes({"/v1/status/leader": '"192.0.2.1:8300"'})),
        running=running,
        played=played,
        play=play,
        require=lambda checks: None,
        progress=lambda line: None,
        settle=lambda: None,
    )


def test_nodes_that_lag_behind_catch_up_step_by_step(operation: Any) -> None:
    with pytest.raises(UsageError) as refusal:
        module.upgrade(operation, {"consul_version": "1.21.5"})
    for step in re.findall(r"\d+\.\d+\.\d+", str(refusal.value.hint)):
        module.upgrade(operation, {"consul_version": step})
    assert set(operation.running.values()) == {"1.21.5"}
    assert "lab-node-2" not in operation.played
    with pytest.raises(UsageError, match="may not be able to read"):
        module.upgrade(operation, {"consul_version": "1.20.6"})


def test_a_consul_that_never_ran_is_replaced_by_up(
    operation: Any, monkeypatch: pytest.MonkeyPatch
) -> None:
    def require(checks: Any) -> None:
        raise MachineError("Consul is unhealthy")

    operation.require = require
    variables = {"consul_version": "2.0.4", "consul_release_url": "https://a:secret@m"}
    with pytest.raises(MachineError, match="unhealthy"):
        module.upgrade(operation, variables)
    monkeypatch.setattr(module, "is_consul_unused", lambda view: True)
    with pytest.raises(UsageError) as refusal:
        module.upgrade(operation, variables)
    assert "`provision up -e consul_version=2.0.4 -e " in str(refusal.value.hint)
    assert "secret" not in str(refusal.value.hint)
