"""Settings and version checks that Ansible's projects have work with `play` and `inventory`."""

import json
from types import SimpleNamespace

import pytest

from provision.cli import app
from provision.invocation.ansible_cfg import read_settings
from tests.unit.verify.test_project import write


@pytest.fixture(autouse=True)
def project(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("PROVISION_DIR", str(tmp_path / "state"))
    monkeypatch.setenv("ANSIBLE_CONFIG", str(tmp_path / "ansible.cfg"))
    write({"ansible.cfg": ""})


@pytest.mark.parametrize(
    ("settings", "hosts"),
    [
        ("[defaults]\ninventory_ignore_extensions = .bak", ["web", "db"]),
        ("[inventory]\nignore_patterns = *.bak", ["web"]),
    ],
)
def test_settings_for_ignored_files_fail_no_valid_inventory(settings, hosts, capfd):
    write({"ansible.cfg": settings, "inventory/hosts": "web", "inventory/more.txt": "db"})
    write({"site.yml": "- hosts: all"})
    write({"inventory/README.md": "Servers\n\nThis folder lists our servers."})
    assert app.run(["inventory", "-i", "inventory", "--list"]) == 0
    output = capfd.readouterr().out
    assert json.loads(output)["ungrouped"]["hosts"] == hosts
    assert app.run(["play", "-i", "inventory", "--list-hosts", "site.yml"]) == 0
    assert "ignoring" in capfd.readouterr().err


@pytest.mark.parametrize(
    ("text", "value"),
    [
        ('"-oProxyCommand=nc %h %p" "-C"', '"-oProxyCommand=nc %h %p" "-C"'),
        ('"-o ProxyCommand="nc %h %p""', '-o ProxyCommand="nc %h %p"'),
    ],
)
def test_options_of_ssh_may_be_quoted_one_by_one_or_together(text, value):
    write({"ansible.cfg": f"[ssh_connection]\nssh_args = {text}"})
    assert read_settings({"ANSIBLE_CONFIG": "ansible.cfg"}).get("ssh_args") == value


@pytest.mark.parametrize("module", ["assert", "fail"])
@pytest.mark.parametrize(
    ("installed", "accepted", "code"),
    [(None, "== 19", 2), (None, "== 22", 0), ((2, 23), "== 22", 0)],
)
def test_a_project_may_ask_for_the_release_of_ansible_that_was_reported(
    monkeypatch, module, installed, accepted, code
):
    found = installed and SimpleNamespace(release=installed, version="2.23.0")
    monkeypatch.setattr("provision.installed_ansible.installed_ansible", lambda: found)
    condition = f"ansible_version.minor {accepted}"
    tasks = {
        "assert": {"assert": {"that": condition}},
        "fail": {"fail": {}, "when": f"not {condition}"},
    }
    play = {"hosts": "localhost", "gather_facts": False, "tasks": [tasks[module]]}
    write({"site.yml": json.dumps([play])})
    assert app.run(["play", "site.yml"]) == code
