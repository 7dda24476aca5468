"""Scripts for 0.5.0 that test, verify and operate a cluster still work."""

import json
import secrets
import subprocess
from pathlib import Path

import pytest

from provision.cluster.cluster import Cluster
from provision.cluster.credentials import consul_tls, docker_tls
from provision.cluster.credentials.grants import Grants
from provision.testing.discovery import find_tests
from provision.testing.molecule import config, platforms
from provision.verify.checks import consul, monitoring
from tests import platform_images
from tests.differential.scenarios import on_platforms, platform
from tests.integration.ci.test_throwaway import provision
from tests.simulator.fixtures import lab, tools, unformed  # noqa: F401 - fixtures

# ruff: noqa: F811 - the tests' arguments name these fixtures

SCENARIO = Path("molecule/default")


def write(files):
    for name, text in files.items():
        Path(name).parent.mkdir(parents=True, exist_ok=True)
        Path(name).write_text(text)


@pytest.fixture
def project(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("PROVISION_DIR", str(tmp_path / "state"))


@pytest.mark.cluster
@pytest.mark.parametrize("has_node", [False, pytest.param(True, marks=pytest.mark.long)])
def test_the_hosts_of_a_kept_scenario_are_verified(project, has_node):
    platform_images.build()
    name = f"kept-{secrets.token_hex(3)}"
    entries = [platform("web"), *([platform("db", "debian")] if has_node else [])]
    converge = {"copy": {"content": "converged", "dest": "/root/result"}}
    on_platforms(0, entries, converge).write(Path())
    write(
        {
            "checks/test_result.py": "testinfra_hosts = ['ansible://all']\n"
            "def test_result(host):\n"
            "    assert host.file('/root/result').content_string == 'converged'\n"
            "    assert host.ansible.get_variables()['inventory_hostname']\n",
            "broken": "broken",
        }
    )
    on_kept = ("--cluster", name)
    verify = (*on_kept, "verify", "--no-builtin", "checks/", "--json", "report.json")
    first = "web" if has_node else f"{name}-node-1"
    try:
        provision("test", str(SCENARIO), "--on", name, "--no-tests")
        provision(*verify)
        assert json.loads(Path("report.json").read_text())["passed"] == len(entries)

        provision(*on_kept, "ssh", first, "test -f /root/result")
        provision(*on_kept, "scp", f"{first}:result", ".")
        assert Path("result").read_text() == "converged"
        provision(*on_kept, "scp", "broken", f"{first}:/root/result")
        assert "web" in provision(*verify, expect=2)
        assert json.loads(Path("report.json").read_text())["failed"] == 1

        subprocess.run(["docker", "kill", f"{name}_web"], check=True)
        assert "cannot run commands on platform web" in provision(*verify, expect=1)
    finally:
        provision(*on_kept, "down", "--yes")


@pytest.mark.parametrize("image", ["acme/server:12", "geerlingguy/docker-ubuntu2204-ansible"])
def test_a_role_may_use_the_cron_of_an_image_that_provision_does_not_know(image, tmp_path):
    data = {"platforms": [{"name": "one", "image": image, "pre_build_image": True}]}
    settings = config.Config(tmp_path / config.FILE, data)
    (only,) = platforms.select(settings, (), [])
    assert platforms.missing_packages(settings, only) == []
    assert "cron" in platforms.doubtful_packages(settings, only)


@pytest.mark.parametrize(
    ("verifier", "options", "code"),
    [
        ("{name: behave}", ["--no-tests"], 0),
        ("{name: behave, enabled: false}", [], 0),
        ("{name: behave}", [], 4),
    ],
)
def test_a_verifier_that_is_not_used_may_have_any_name(project, verifier, options, code):
    write(
        {
            SCENARIO / "molecule.yml": f"verifier: {verifier}",
            SCENARIO / "converge.yml": "- {hosts: localhost, gather_facts: false, tasks: [ping: ]}",
        }
    )
    provision("test", str(SCENARIO), *options, expect=code)


def test_a_test_of_the_application_that_crashes_on_import_is_skipped(project):
    write(
        {
            "tests/test_shop.py": "import os\nos._exit(1)\ndef test_cart(): ...",
            "tests/test_web.py": "def test_page(host): ...",
        }
    )
    assert find_tests(Path("site.yml"), ()) == [Path("tests/test_web.py")]


def test_a_person_is_locked_out_although_consul_cannot_rotate_its_secrets(unformed, monkeypatch):
    lab = unformed
    lab.form(consul=True)
    with Cluster.open_for_change(lab.store.root, "lab") as cluster:
        assert cluster.spec
        consul_tls.ensure(cluster)
        docker_tls.ensure(cluster)
    monkeypatch.setattr(
        "provision.cluster.commands.sharing.access._check_nodes", lambda *_, **__: []
    )
    lab.run("cluster grant ann")
    lab.failing_checks.append(consul.leader.name)
    lab.events.clear()

    assert "warning: ann loses SSH" in lab.run("cluster revoke ann --rotate --check")
    assert "still knows Consul's secrets" in lab.run("cluster revoke ann --rotate", 1)
    assert lab.seen("^play access")
    assert Grants(lab.store).find("ann").revoked


@pytest.mark.parametrize("alert", ["BackupsStopped", "NodeDown"])
def test_each_firing_alert_fails_the_status_of_the_monitoring(lab, monkeypatch, alert):
    def health(view, *_):
        return {node.name: dict.fromkeys(monitoring.JOBS, "") for node in view.nodes}

    first = Cluster.open(lab.store.root, "lab").nodes[0]
    firing = monitoring.Alert(alert, "firing", "critical", "", "a summary", "")
    monkeypatch.setattr("provision.cluster.commands.monitoring.prometheus_of", lambda _: first)
    monkeypatch.setattr(monitoring, "collected_health", health)
    monkeypatch.setattr(monitoring, "alerts", lambda *_: [firing])
    assert alert in lab.run("monitoring status", 2)
