"""Install and move Prometheus, and check its targets, its rules and who can read the metrics.

The tests share one cluster and depend on their order.
"""

import json
import re
import urllib.error
import urllib.request
from pathlib import Path

import pytest

from provision.agent.system import kernel
from provision.resources import resource
from tests.contract.outputs import MONITORING, assert_outputs_kept
from tests.integration.cluster.conftest import CommandLine
from tests.integration.cluster.monitoring.queries import query, status
from tests.integration.command_line import changes
from tests.waiting import eventually

pytestmark = [
    pytest.mark.cluster,
    pytest.mark.long,
    pytest.mark.scenario,
    pytest.mark.timeout(1200),
]

RULE_TESTS_FOLDER = Path(__file__).parent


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


def test_prometheus_moves_to_another_node(lab: CommandLine) -> None:
    lab.run("monitoring", "install", "2", timeout=900)
    assert status(lab)["prometheus"] == lab.node(2)
    assert lab.on(1, "systemctl is-active prometheus", check=False).strip() == "inactive"
