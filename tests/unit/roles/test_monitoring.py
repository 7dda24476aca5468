"""The files that roles write for monitoring, and the settings that the monitoring role rejects."""

import json
import re
from pathlib import Path
from typing import Any

import pytest
import yaml

from provision.located import trust
from provision.templating.templar import Templar
from tests.unit.roles.test_consul import ROOT, rendered
from tests.unit.roles.test_consul import variables as consul_variables

ROLES = ROOT / "playbooks" / "roles"


def role_variables(name: str) -> dict[str, Any]:
    variables: dict[str, Any] = {}
    for part in ("defaults", "vars"):
        variables |= yaml.safe_load((ROLES / name / part / "main.yml").read_text())
    return variables


def render(template: str, **variables: Any) -> str:
    templar = Templar()
    text = (ROOT / "templates" / template).read_text()
    return templar.render_text(trust(text), templar.scope(trust(variables)), name=template)


def monitoring_variables(**more: Any) -> dict[str, Any]:
    node = {"role_path": str(ROLES / "monitoring"), "monitoring": True}
    return role_variables("monitoring") | consul_variables(consul_secure=True) | node | more


@pytest.mark.parametrize(
    ("version", "experimental"), [("19.03.15", True), ("20.10.24", None), ("26.1.5", None)]
)
def test_docker_serves_metrics_on_the_loopback_interface(
    version: str, experimental: object
) -> None:
    variables = role_variables("docker") | {"docker_installed_version": version}
    text = render("daemon.json.j2", **variables, monitoring=True)
    assert json.loads(text)["metrics-addr"] == "127.0.0.1:9323"
    assert json.loads(text).get("experimental") is experimental
    assert "metrics-addr" not in render("daemon.json.j2", **variables)


@pytest.mark.parametrize(
    ("version", "known"), [("1.8.7", False), ("1.9.0", True), ("1.12.9", True), ("1.13.0", False)]
)
def test_consul_disables_duplicate_metrics_in_versions_with_this_option(
    version: str, known: bool
) -> None:
    assert ("disable_compat_1.9" in rendered(version, 3)) == known


def test_consul_sends_metrics_to_statsd_only_if_an_address_is_set() -> None:
    variables = consul_variables(consul_stage=3)
    assert "statsd" not in render("consul.hcl.j2", **variables)
    text = render("consul.hcl.j2", **variables | {"consul_statsd_address": "10.0.0.9:8125"})
    assert 'statsd_address            = "10.0.0.9:8125"' in text


def test_prometheus_targets_come_from_the_inventory_and_from_consul() -> None:
    configuration = yaml.safe_load(render("prometheus.yml.j2", **monitoring_variables()))
    assert "alerting" not in configuration
    jobs = {job["job_name"]: job for job in configuration["scrape_configs"]}
    assert set(jobs) == {"prometheus", "node", "docker", "consul"}
    assert jobs["consul"]["http_sd_configs"][0]["url"] == "http://10.0.0.1:9990/targets"
    assert jobs["consul"]["static_configs"][3] == {
        "targets": ["10.0.0.4:9990"],
        "labels": {"node": "n4"},
    }
    variables = monitoring_variables(monitoring_alertmanagers=["10.0.0.9:9093"])
    configuration = yaml.safe_load(render("prometheus.yml.j2", **variables))
    managers = configuration["alerting"]["alertmanagers"]
    assert managers == [{"static_configs": [{"targets": ["10.0.0.9:9093"]}]}]


def test_without_consul_all_nodes_of_the_inventory_are_the_only_targets() -> None:
    groups = {"all": ["n1", "n2"], "consul_servers": [], "consul_clients": []}
    variables = monitoring_variables(consul_enabled=False, groups=groups, monitoring_host="n1")
    _, *jobs = yaml.safe_load(render("prometheus.yml.j2", **variables))["scrape_configs"]
    assert [job["job_name"] for job in jobs] == ["node", "docker"]
    for job in jobs:
        assert "http_sd_configs" not in job
        assert [target["labels"]["node"] for target in job["static_configs"]] == ["n1", "n2"]


def test_the_address_of_a_node_cannot_inject_settings_on_other_nodes() -> None:
    """A node reports its own address unless the inventory sets ``cluster_address``."""
    hostile_address = '10.0.0.2"]\nenable_script_checks = true\nx = ["'
    hostvars = {name: {"cluster_address": hostile_address} for name in ("n1", "n2", "n3", "n4")}
    text = render("consul.hcl.j2", **consul_variables(consul_stage=3, hostvars=hostvars))
    assert "\nenable_script_checks" not in text
    configuration = yaml.safe_load(
        render("prometheus.yml.j2", **monitoring_variables(hostvars=hostvars))
    )
    assert configuration["scrape_configs"][1]["static_configs"][1]["targets"] == [
        f"{hostile_address}:9990"
    ]
    node_variables = monitoring_variables(
        hostvars=hostvars, inventory_hostname="n2", cluster_address="10.0.0.2"
    )
    assert "\nenable_script_checks" not in render("metrics-gate.service.j2", **node_variables)


def test_prometheus_the_node_itself_and_allowed_addresses_can_read_metrics() -> None:
    node = monitoring_variables(
        inventory_hostname="n2", cluster_address="10.0.0.2", monitoring_allow=["192.0.2.7"]
    )
    unit = render("metrics-gate.service.j2", **node)
    assert '--listen 10.0.0.2:9990 --allow "10.0.0.2,10.0.0.1,192.0.2.7" ' in unit


@pytest.mark.parametrize(
    ("settings", "error"),
    [
        ({}, ""),
        ({"monitoring": False}, "set `monitoring: true` in group_vars/all"),
        ({"consul_services": False}, "Remove consul_services: false"),
        (
            {"monitoring_host": "n9"},
            "n9, which is not in the cluster. Nothing was changed. Use one of n1, n2, n3, n4.",
        ),
    ],
)
def test_invalid_settings_are_rejected(settings: dict[str, Any], error: str) -> None:
    templar = Templar()
    scope = templar.scope(trust(monitoring_variables(**{"consul_services": True, **settings})))
    tasks = yaml.safe_load((ROLES / "monitoring/tasks/preconditions.yml").read_text())
    checks = [task["ansible.builtin.assert"] for task in tasks]
    messages = [
        templar.render(trust(check["fail_msg"]), scope)
        for check in checks
        if not templar.condition(trust(check["that"]), scope)
    ]
    assert len(messages) == bool(error)
    assert error in "".join(messages)


def test_role_consul_creates_the_token_that_role_monitoring_uses() -> None:
    templar = Templar()
    scope = templar.scope(trust(monitoring_variables()))
    created_token = trust("{{ (consul_acl_seed ~ ' monitoring') | hash('sha256') | to_uuid }}")
    assert templar.render(trust("{{ monitoring_token }}"), scope) == templar.render(
        created_token, scope
    )
    policies = consul_variables()["consul_policies"]["monitoring"]
    assert "write" not in policies


def test_each_alert_has_a_summary_a_severity_and_a_test() -> None:
    groups = yaml.safe_load(render("alerts.yml.j2", **monitoring_variables()))["groups"]
    rules = [rule for group in groups for rule in group["rules"]]
    assert len(rules) == 15
    assert all(rule["annotations"]["summary"] and rule["labels"]["severity"] for rule in rules)
    alert_tests = "".join(
        file.read_text()
        for file in Path(ROOT, "tests/integration/cluster/monitoring").glob("*_test.yml")
    )
    tested = re.findall(r"alertname(?:: |=\W)(\w+)", alert_tests)
    assert [r["alert"] for r in rules if r["alert"] not in tested] == []


@pytest.mark.parametrize(("hours", "limits"), [(180, ["180"]), (0, []), ("0", [])])
def test_the_alert_for_backups_has_a_limit_or_is_off(hours: object, limits: list[str]) -> None:
    text = render("alerts.yml.j2", **monitoring_variables(monitoring_backup_hours=hours))
    assert re.findall(r"last_backup_seconds\) > (\d+)", str(yaml.safe_load(text))) == limits
