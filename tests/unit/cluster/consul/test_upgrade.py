"""An upgrade of Consul that is refused names a command that works."""

import re
import subprocess
import zipfile
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest

from provision.access.view import Node
from provision.cluster.consul import plans
from provision.cluster.consul import upgrade as module
from provision.errors import MachineError, UsageError
from provision.machines.driver import Endpoint
from provision.verify.checks.base import ClusterView
from tests.declarations import declared
from tests.unit.cluster.static_cluster import static_cluster
from tests.unit.fake_nodes import FakeNodes


@pytest.fixture
def operation(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Any:
    """Return an operation on three servers, whose versions are in ``running``."""
    endpoints = {f"lab-node-{n}": Endpoint(f"192.0.2.{n}", "root") for n in (1, 2, 3)}
    cluster = static_cluster(tmp_path, endpoints, declared(nodes=3, managers=3))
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
    monkeypatch.setattr("provision.verify.checks.registered.for_consul", lambda *_: ())
    return SimpleNamespace(
        cluster=cluster,
        sessions=None,
        view=ClusterView(cluster.nodes, FakeNodes({"/v1/status/leader": '"192.0.2.1:8300"'})),
        running=running,
        played=played,
        play=play,
        require=lambda checks: None,
        progress=lambda line: None,
        checks=tuple,
    )


def upgrade(operation: Any, variables: dict[str, str]) -> None:
    for step in plans.upgrade(module.observe(operation, variables), variables):
        step.run(operation)


def test_followers_come_before_the_leader_and_clients_last() -> None:
    nodes = [Node(f"n{n}", "", "worker", "server" if n else "client") for n in range(4)]
    installed = module.Installation(dict.fromkeys(nodes, "1.21.4"), nodes[1])
    steps = plans.upgrade(installed, {"consul_version": "1.21.5"})
    assert [effect.node for step in steps for effect in step.effects()] == ["n2", "n3", "n1", "n0"]
    installed = module.Installation({nodes[1]: "1.10.2", nodes[2]: "1.9.17"})
    with pytest.raises(UsageError, match=r"Consul 1\.9\.17 may not .* running version 1\.10\.2"):
        plans.upgrade(installed, {"consul_version": "1.9.17"})


def test_the_plan_refuses_a_wrong_file_and_leaves_nothing_on_the_node(
    operation: Any, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    def stream(cluster: Any, node: str, remote: str, *, root: bool, stdin: bytes) -> bytes:
        command = ["sh", "-c", remote.replace("/usr/local/lib", ".")]
        return subprocess.check_output(command, input=stdin, cwd=tmp_path / "node")

    monkeypatch.setattr(module.node_ssh, "stream", stream)
    (tmp_path / "node").mkdir()
    for name in ("consul", "other"):
        with zipfile.ZipFile(tmp_path / f"{name}.zip", "w") as archive:
            archive.writestr(name, "#!/bin/sh\necho Consul v1.7.0\n")
    for name in ("text", "text.zip"):
        (tmp_path / name).write_text("touch executed\n")
    for name, version, message in (
        ("consul.zip", "", "may not be able to read"),
        ("consul.zip", "1.8.19", "contains Consul 1.7.0 instead of 1.8.19"),
        ("other.zip", "", "cannot read Consul from"),
        ("text.zip", "", "cannot read Consul from"),
        ("text", "", "is not a Consul that runs on lab-node-1"),
    ):
        with pytest.raises(UsageError, match=message):
            upgrade(operation, {"consul_file": str(tmp_path / name), "consul_version": version})
    assert not list((tmp_path / "node").iterdir())


def test_nodes_that_lag_behind_catch_up_step_by_step(operation: Any) -> None:
    with pytest.raises(UsageError) as refusal:
        upgrade(operation, {"consul_version": "1.21.5"})
    for step in re.findall(r"\d+\.\d+\.\d+", str(refusal.value.hint)):
        upgrade(operation, {"consul_version": step})
    assert set(operation.running.values()) == {"1.21.5"}
    assert "lab-node-2" not in operation.played
    with pytest.raises(UsageError, match="may not be able to read"):
        upgrade(operation, {"consul_version": "1.20.6"})


def test_a_consul_that_never_ran_is_replaced_by_up(
    operation: Any, monkeypatch: pytest.MonkeyPatch
) -> None:
    def require(checks: Any) -> None:
        raise MachineError("Consul is unhealthy")

    operation.require = require
    variables = {"consul_version": "2.0.4", "consul_release_url": "https://a:secret@m"}
    with pytest.raises(MachineError, match="unhealthy"):
        upgrade(operation, variables)
    monkeypatch.setattr(module, "is_consul_unused", lambda view: True)
    with pytest.raises(UsageError) as refusal:
        upgrade(operation, variables)
    assert "`provision up -e consul_version=2.0.4 -e " in str(refusal.value.hint)
    assert "secret" not in str(refusal.value.hint)
