"""Read metrics targets and alerts from the cluster's Prometheus."""

from typing import Any

from provision.verify.checks import monitoring
from provision.verify.checks.base import (
    CONNECTION_REFUSED,
    ClusterView,
    HttpRequest,
    HttpResponse,
    Node,
)
from tests.unit.fake_nodes import FakeNodes, response

NODES = [Node(f"n{n}", f"10.0.0.{n}", "manager", "server") for n in (1, 2)]


def target(node: str, job: str, error: str = "") -> dict[str, Any]:
    health = "down" if error else "up"
    return {"labels": {"node": node, "job": job}, "health": health, "lastError": error}


def alert(name: str, state: str, **labels: str) -> dict[str, Any]:
    return {
        "labels": {"alertname": name, **labels},
        "annotations": {"summary": f"{name} it is"},
        "state": state,
        "activeAt": "2026-01-01T00:00:00Z",
    }


TARGETS = [
    *(target("n1", job) for job in monitoring.JOBS),
    target("n2", "node"),
    target("n2", "docker", "HTTP status 502"),
    {"labels": {"job": "prometheus"}, "health": "up", "lastError": ""},
    target("left", "node", "no route to host"),
]
ALERTS = [
    alert("NodeLost", "pending", node="n2", severity="critical"),
    alert("SwarmQuorumLost", "firing", severity="critical"),
    alert("DockerDown", "firing", node="n2", severity="critical"),
]
PROMETHEUS = {
    "n1/api/v1/targets": {"data": {"activeTargets": TARGETS}},
    "n1/api/v1/alerts": {"data": {"alerts": ALERTS}},
}
VIEW = ClusterView(NODES, FakeNodes(PROMETHEUS))


def test_each_node_must_provide_all_its_metrics() -> None:
    findings = monitoring.targets(NODES[0]).findings(VIEW)
    assert [f"{f.node} {f.problem}: {f.reason}" for f in findings] == [
        "n2 sends no metrics of docker to Prometheus: HTTP status 502",
        "n2 sends no metrics of consul to Prometheus: it is missing in Consul's catalog",
    ]
    assert set(monitoring.health(VIEW, NODES[0])) == {"n1", "n2"}


def test_a_prometheus_that_does_not_answer_is_a_finding() -> None:
    findings = monitoring.targets(NODES[1]).findings(VIEW)
    assert [finding.node for finding in findings] == ["n2"]
    assert findings[0].reason == CONNECTION_REFUSED


def test_alerts_that_fire_come_first() -> None:
    alerts = monitoring.alerts(VIEW, NODES[0])
    assert [(alert.name, alert.node, alert.state) for alert in alerts] == [
        ("DockerDown", "n2", "firing"),
        ("SwarmQuorumLost", "", "firing"),
        ("NodeLost", "n2", "pending"),
    ]
    assert alerts[1].summary == "SwarmQuorumLost it is"


def test_the_status_waits_for_the_first_metrics_of_a_new_target() -> None:
    class NewTarget(FakeNodes):
        def request(self, node: str, request: HttpRequest) -> HttpResponse:
            super().request(node, request)
            health = "up" if len(self.requests) > 2 else "unknown"
            new_target = {**target("n1", "node"), "health": health}
            return response({"data": {"activeTargets": [new_target]}})

    view = ClusterView(NODES, NewTarget())
    assert monitoring.collected_health(view, NODES[0], 10, 0)["n1"] == {"node": ""}
    errors = monitoring.collected_health(ClusterView(NODES, NewTarget()), NODES[0], -1)
    assert errors["n1"] == {"node": monitoring.NOT_COLLECTED}


def test_a_target_is_not_back_while_its_alert_still_fires():
    alerts = {"n1/api/v1/alerts": {"data": {"alerts": [alert("DockerDown", "firing", node="n1")]}}}
    view = ClusterView(NODES[:1], FakeNodes(PROMETHEUS | alerts))
    (finding,) = monitoring.targets(NODES[0]).findings(view)
    assert finding.reason == "DockerDown still fires"
