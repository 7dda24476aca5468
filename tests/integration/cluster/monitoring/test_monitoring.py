"""Install Prometheus on real nodes, and check its targets, its alerts and who can read the metrics.

The tests share one cluster and depend on their order.
"""

from __future__ import annotations

import json
import re
import urllib.error
import urllib.request
import uuid
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from provision.agent.system import kernel
from provision.resources import resource
from tests.contract.cluster_outputs import MONITORING
from tests.contract.promises import assert_outputs_kept
from tests.integration.cluster.conftest import CommandLine
from tests.integration.command_line import changes
from tests.integration.faults.scripts import CRASHING, IMAGE, SERVER, STOP_SERVER
from tests.waiting import eventually

pytestmark = [
    pytest.mark.cluster,
    pytest.mark.long,
    pytest.mark.scenario,
    pytest.mark.timeout(1200),
]

RULE_TESTS_FOLDER = Path(__file__).parent


@pytest.fixture(scope="module")
def lab(tmp_path_factory: pytest.TempPathFactory) -> Iterator[CommandLine]:
    """Create and bootstrap three nodes, and remove them after the tests."""
    lab = CommandLine(tmp_path_factory.mktemp("workspace"), f"m{uuid.uuid4().hex[:6]}")
    options = ("--nodes", "3", "--cpus", "1", "--memory", "1024", "--driver", "docker")
    try:
        result = lab.run("up", *options, timeout=900)
        (lab.folder / "up.log").write_text(result.stdout)
        result = lab.run("bootstrap", timeout=900)
        (lab.folder / "bootstrap.log").write_text(result.stdout)
        yield lab
    finally:
        if lab.state.exists():
            lab.run("down", "--yes", expect=None)


def status(lab: CommandLine, expect: int | None = 0) -> dict[str, Any]:
    document = dict(json.loads(lab.run("monitoring", "status", "--json", expect=expect).stdout))
    assert document["well"] is document["healthy"]
    return document


def firing_alerts(lab: CommandLine) -> set[tuple[str, str]]:
    """Return the name and node of each alert that fires, according to Prometheus."""
    labels = [series["metric"] for series in query(lab, 'ALERTS{alertstate="firing"}')]
    return {(alert["alertname"], alert.get("node", "")) for alert in labels}


def query(lab: CommandLine, expression: str) -> list[dict[str, Any]]:
    command = (
        f"curl -s --get --data-urlencode 'query={expression}' http://127.0.0.1:9090/api/v1/query"
    )
    return list(json.loads(lab.on(1, command))["data"]["result"])


def test_missing_kernel_features_cause_a_single_warning(lab: CommandLine) -> None:
    up, bootstrap = ((lab.folder / f"{command}.log").read_text() for command in ("up", "bootstrap"))
    warnings = int(bool(kernel.missing_features()))
    assert up.count("warning: the kernel of the nodes does not support ") == warnings
    assert "does not support" not in bootstrap
    assert lab.run("doctor", expect=None).stdout.count("does not support ") == warnings


def test_monitoring_is_refused_unless_it_is_declared(lab: CommandLine) -> None:
    assert "has no monitoring" in lab.run("monitoring", "status", expect=2).stderr
    refused = lab.run("play", str(resource("playbooks", "monitoring.yml")), expect=2)
    assert "set `monitoring: true` in group_vars/all" in refused.stdout
    assert "changed=0" in refused.stdout


def test_every_target_is_up(lab: CommandLine) -> None:
    lab.run("monitoring", "install", "1", timeout=900)
    monitoring = status(lab)
    assert_outputs_kept({MONITORING: json.dumps(monitoring)}, lab.cluster)
    assert monitoring["prometheus"] == lab.node(1)
    assert monitoring["targets"] == {
        lab.node(number): {"node": "", "docker": "", "consul": ""} for number in (1, 2, 3)
    }
    assert len(query(lab, "provision_certificate_not_after_seconds > time()")) == 3 * 5
    # The latest sample may be from the election that follows the restart of the leader.
    eventually(
        lambda: query(lab, 'max(swarm_manager_nodes{state="ready"})'),
        "all nodes count as ready",
        accept=lambda series: [entry["value"][1] for entry in series] == ["3"],
        interval=3,
    )
    services = json.loads(
        lab.on(2, "curl -s http://127.0.0.1:8500/v1/catalog/service/node-metrics")
    )
    assert {entry["Node"] for entry in services} == set(lab.nodes)


def test_a_second_run_and_check_mode_change_nothing(lab: CommandLine) -> None:
    playbook = str(resource("playbooks", "monitoring.yml"))
    for options in (("--check",), ()):
        output = lab.run("play", playbook, *options, timeout=900).stdout
        assert set(re.findall(r"changed=(\d+)", output)) == {"0"}
    assert changes(lab.run("up").stdout) == 0


def test_alert_rules_pass_their_unit_tests(lab: CommandLine) -> None:
    assert "15 rules found" in lab.on(1, "promtool check rules /etc/prometheus/rules/*.yml")
    for file in sorted(RULE_TESTS_FOLDER.glob("*_test.yml")):
        remote_path = f"/tmp/{file.name}"
        lab.run("scp", str(file), f"{lab.node(1)}:{remote_path}")
        assert "SUCCESS" in lab.on(1, f"promtool test rules {remote_path} 2>&1")


def test_only_prometheus_can_read_metrics_and_its_token(lab: CommandLine) -> None:
    address = json.loads(lab.run("inventory", "--host", lab.node(2)).stdout)["cluster_address"]
    with pytest.raises(urllib.error.HTTPError, match="403"):
        urllib.request.urlopen(f"http://{address}:9990/node", timeout=30)
    request_metrics = f"curl -s -o /dev/null -w '%{{http_code}}' http://{address}:9990/consul"
    assert lab.on(3, request_metrics) == "403"
    assert lab.on(1, request_metrics) == "200"
    sockets = lab.on(1, "ss -Hltn").split()
    monitoring_sockets = {
        address_and_port
        for address_and_port in sockets
        if address_and_port.rpartition(":")[2] in ("9090", "9100", "9323")
    }
    assert monitoring_sockets == {"127.0.0.1:9090", "127.0.0.1:9100", "127.0.0.1:9323"}
    assert lab.on(1, "stat -c '%a %U %G' /etc/prometheus/consul.token").strip() == (
        "640 root prometheus"
    )
    token = lab.on(1, "cat /etc/prometheus/consul.token").strip()
    write_key = f"curl -s -X PUT -H 'X-Consul-Token: {token}' -d 1 http://127.0.0.1:8500/v1/kv/x"
    assert "Permission denied" in lab.on(1, write_key)
    assert token not in lab.on(1, "ps -eo args; journalctl --no-pager -u metrics-gate")


def test_an_old_backup_causes_an_alert_until_the_next_one(lab: CommandLine) -> None:
    metric, alert = "provision_last_backup_seconds", 'ALERTS{alertname="BackupsStopped"}'
    assert query(lab, f"{metric} or {alert}") == []
    (password := lab.folder / "password").write_text("example")
    options = ("--repository", str(lab.folder / "repository"), "--password-file", str(password))
    lab.run("cluster", "backup", *options, timeout=600)
    eventually(lambda: len(query(lab, f"time() - {metric} < 3600")) == 3, "all times", interval=5)
    for number in (1, 2, 3):
        lab.on(number, "sed -i 's/ .*/ 1000000000/' /var/lib/provision/last-backup")
    eventually(lambda: query(lab, alert), "the alert begins", interval=5)
    lab.run("cluster", "backup", *options, timeout=600)
    eventually(lambda: not query(lab, alert), "the alert ends", interval=5)


def test_services_that_are_stopped_or_crash_cause_alerts(lab: CommandLine) -> None:
    lab.on(1, f"{IMAGE}; {SERVER}; {CRASHING}; {STOP_SERVER}")
    alerts = (
        'ALERTS{alertname="ServiceDown",service="server"} or ALERTS{alertname="ServiceCrashes"}'
    )
    eventually(lambda: len(query(lab, alerts)) == 2, "both alerts", timeout=240, interval=5)
    assert [row["value"][1] for row in query(lab, "provision_overlay_peers")] == ["3"] * 3
    lab.on(1, "docker service rm server crashing")


def test_alerts_fire_and_resolve(lab: CommandLine) -> None:
    lab.on(2, "systemctl stop consul")
    lab.run("machine", "stop", lab.node(3))
    expected = {("ConsulDown", lab.node(2)), ("NodeLost", lab.node(3)), ("ConsulQuorumLost", "")}
    try:
        assert eventually(lambda: expected <= firing_alerts(lab), timeout=600, interval=3)
        alerts = status(lab, expect=2)["alerts"]
        assert expected <= {(alert["name"], alert["node"]) for alert in alerts}
        assert lab.run("monitoring", "status", expect=2).stdout.count("firing") >= 3
    finally:
        lab.run("machine", "start", lab.node(3))
        lab.on(2, "systemctl start consul")
    assert eventually(lambda: not expected & firing_alerts(lab), timeout=600, interval=3)


def test_prometheus_moves_to_another_node(lab: CommandLine) -> None:
    lab.run("monitoring", "install", "2", timeout=900)
    assert status(lab)["prometheus"] == lab.node(2)
    assert lab.on(1, "systemctl is-active prometheus", check=False).strip() == "inactive"
