"""Cause each fault of tests/soak/faults.py briefly, and run the repairs of `status`.

The tests share one cluster. `make soak` causes the same faults for longer, while writers and
services run.
"""

import json
import uuid
from collections.abc import Iterator

import pytest

from tests.integration.cluster.conftest import CommandLine
from tests.soak import faults
from tests.soak.cluster import SoakCluster
from tests.soak.kills import KEPT, leftovers, lost_data
from tests.soak.model import Kill
from tests.soak.operate import recover

pytestmark = [pytest.mark.cluster, pytest.mark.scenario, pytest.mark.long, pytest.mark.timeout(900)]

BROKEN_UNTIL_REPAIRED = {
    "power cut of one machine",
    "sshd stopped",
    "Docker Engine stopped",
    "Consul stopped",
    "Consul's data lost on one node",
    "a manager's data damaged",
    "a manager's join failed halfway",
}
"""Faults that `provision status` has to report, because nothing else repairs them."""

FAILED_CHECKS = {
    "Consul stopped": {
        "consul: service runs and starts at boot [{node}]": (
            "{node} does not run the service consul; run `provision bootstrap`"
        ),
        "consul: members": "{node}",
    },
    "Docker Engine stopped": {
        "docker: engine answers [{node}]": "{node} cannot ask its Docker Engine: connection refused"
    },
    "one node left the swarm": {
        "swarm: active": "{node} is not in the swarm; run `provision bootstrap swarm`"
    },
}
"""Checks of `provision verify` that fail after a fault, with a part of their messages."""

STATUS_LINES = {
    "Consul stopped": "gets no answer from Consul, which does not run;",
    "Docker Engine stopped": "gets no answer from Docker, which does not run;",
}

LOST_MACHINE = "one machine and its data lost"

UP = ("up", "--nodes", "3", "--cpus", "1", "--memory", "1024", "--driver", "docker")


@pytest.fixture(scope="module")
def cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[SoakCluster]:
    """Create three managers. Kill `up`, `bootstrap` and `down` once each, then run them again."""
    folder = tmp_path_factory.mktemp("workspace")
    cluster = SoakCluster(folder, f"f{uuid.uuid4().hex[:6]}", folder / "log")
    try:
        for command, signal in ((UP, "SIGKILL"), (("bootstrap",), "SIGTERM")):
            cluster.kills.append(Kill(signal, 0.5))
            cluster.run(*command)
        cluster.run("consul", "kv", "put", KEPT, KEPT)
        cluster.on(1, f"echo {KEPT} | docker config create {KEPT} -")
        yield cluster
        cluster.kills.append(Kill("SIGHUP", 0.1))
    finally:
        cluster.run("down", "--yes")
    assert not list(leftovers(cluster))


@pytest.mark.parametrize("name", faults.FAULTS)
def test_suggested_commands_repair_the_cluster_after_a_fault(
    cluster: SoakCluster, name: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(faults, "PAUSE", 5)
    monkeypatch.setattr(faults, "OUTAGE", 5)
    fault = faults.FAULTS[name]
    command_line = CommandLine(cluster.folder, cluster.name)
    # The swarm was created on node 1, but must not depend on it.
    fault.cause(cluster, 1 if name == LOST_MACHINE else 2)
    if name in FAILED_CHECKS:
        _assert_fault_is_reported(command_line, name)
    if name == "one node left the swarm":
        assert not json.loads(command_line.run("status", "--json", expect=2).stdout)["healthy"]
        command_line.run("bootstrap", "swarm")  # `verify` suggests this
        assert not any(command_line.verify("-k", "swarm").values())
    commands = recover(cluster, heals=fault.heals)
    assert commands or name not in BROKEN_UNTIL_REPAIRED
    assert not list(lost_data(cluster))
    if name == LOST_MACHINE:
        assert not any(command_line.verify().values())


def _assert_fault_is_reported(cluster: CommandLine, fault: str) -> None:
    node = cluster.node(2)
    (area,) = {check.partition(":")[0] for check in FAILED_CHECKS[fault]}
    messages = cluster.verify("-k", area, expect=2)
    for check, message in FAILED_CHECKS[fault].items():
        assert message.format(node=node) in messages[check.format(node=node)]
        if "{node}" in check:
            assert not messages[check.format(node=cluster.node(1))]
    if fault in STATUS_LINES:
        assert f"{node} {STATUS_LINES[fault]}" in cluster.run("status", expect=2).stdout
