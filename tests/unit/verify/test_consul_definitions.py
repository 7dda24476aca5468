"""The check of the catalog names the services and checks that ACLs block."""

from typing import Any

import pytest

from provision.access.view import ClusterView
from provision.verify.checks.consul_catalog import catalog
from tests.unit.verify.test_checks import NODES, TOKENS, healthy

LOG = 'blocked by ACLs: service=web accessorID=1\nblocked by ACLs: check="my disk" accessorID=1'
WEB = {"Service": "web", "Port": 80}


def blocked(log: str, listed: Any = None, status: str = "passing", level: str = "") -> list[str]:
    api = healthy()
    api.bodies["snapshot"] = log  # The output of every command
    bodies = {
        "agent/services": {"web": WEB, "provision-probe-1": {}},
        "agent/checks": {"my disk": {"ServiceID": "", "Status": status}},
        "agent/self": {"DebugConfig": {"Logging": {"LogLevel": level}}},
        "catalog/node/n4": {"Services": listed},
        "health/node/n4": [{"CheckID": "my disk", "Status": "passing"}],
    }
    api.overrides = {("n4", f"/v1/{path}"): body for path, body in bodies.items()}
    findings = catalog.findings(ClusterView(NODES, api, TOKENS))
    assert all("cluster_consul_registration_token" in str(finding) for finding in findings)
    return [finding.problem.split("'")[1] for finding in findings]


@pytest.mark.parametrize("log", [LOG, '{"service":"web"}'])
def test_a_missing_service_is_named(log: str) -> None:
    assert blocked(log) == ["web"]


def test_outdated_entries_are_named() -> None:
    assert blocked(LOG, {"web": WEB | {"Port": 81}}, "critical") == ["web", "my disk"]


def test_a_refusal_that_is_over_is_no_finding() -> None:
    assert blocked(LOG, {"web": WEB}) == []


def test_a_service_that_is_only_late_is_no_finding() -> None:
    assert blocked("blocked by ACLs: service=web-2") == []


def test_the_difference_is_enough_if_the_agent_logs_no_refusals() -> None:
    assert blocked("", level="err") == ["web"]
