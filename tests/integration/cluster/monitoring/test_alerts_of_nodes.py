"""A lost node and a stopped Consul cause alerts, which end after the repair."""

import pytest

from tests.integration.cluster.conftest import CommandLine
from tests.integration.cluster.monitoring.queries import query, status
from tests.waiting import eventually

pytestmark = [
    pytest.mark.cluster,
    pytest.mark.long,
    pytest.mark.usefixtures("prometheus"),
    pytest.mark.timeout(1200),
]


def firing_alerts(lab: CommandLine) -> set[tuple[str, str]]:
    """Return the name and node of each alert that fires, according to Prometheus."""
    labels = [series["metric"] for series in query(lab, 'ALERTS{alertstate="firing"}')]
    return {(alert["alertname"], alert.get("node", "")) for alert in labels}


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
