"""Settings, handlers and collections that decide what a playbook does under Ansible count here."""

import json
import os

import pytest

from provision import installed_ansible
from provision.playbook.collections import Collections
from provision.templating import crypt
from tests import forked

SHELL = {"shell": "echo $0 > shell"}


@pytest.fixture
def play(tmp_path):
    def run(*tasks, hosts="one", **environment):
        playbook = [{"hosts": "all", "gather_facts": False, "tasks": tasks}]
        (tmp_path / "site.yml").write_text(json.dumps(playbook))
        (tmp_path / "hosts").write_text(hosts)
        words = ["play", "-i", "hosts", "-c", "local", "site.yml"]
        return forked.run(
            words, cwd=tmp_path, env=os.environ | environment, timeout=100, merge_output=True
        )

    return run


@pytest.mark.parametrize(
    ("task", "options", "shell"),
    [
        (SHELL, {}, "/bin/sh"),
        (SHELL, {"ANSIBLE_EXECUTABLE": "/bin/bash"}, "/bin/bash"),
        (SHELL, {"hosts": "one ansible_shell_executable=/bin/bash"}, "/bin/bash"),
        (
            SHELL | {"args": {"executable": "/bin/sh"}},
            {"ANSIBLE_EXECUTABLE": "/bin/bash"},
            "/bin/sh",
        ),
    ],
)
def test_shell_uses_the_configured_shell(play, tmp_path, task, options, shell):
    assert play(task, **options).returncode == 0
    assert (tmp_path / "shell").read_text().strip() == shell


@pytest.mark.parametrize(
    "name", ["ANSIBLE_PRECEDENCE", "ANSIBLE_SUDO_USER", "ANSIBLE_LOOKUP_URL_AGENT"]
)
def test_a_setting_that_would_change_results_is_refused(play, tmp_path, name):
    result = play(SHELL, **{name: "other"})
    assert result.returncode and f"cannot follow ${name}" in result.stdout
    assert not (tmp_path / "shell").exists()


@pytest.mark.parametrize(
    "include",
    [
        {"include_role": {"name": "app"}, "loop_control": {"loop_var": "instance"}},
        {"include_role": {"name": "app"}, "vars": {"instance": "{{ item }}"}},
        {"include_tasks": "inner.yml", "loop_control": {"loop_var": "instance"}},
    ],
)
def test_a_handler_of_a_role_in_a_loop_sees_its_hosts_item(play, tmp_path, include):
    files = {
        "inner.yml": [{"include_role": {"name": "app"}}],
        "roles/app/defaults/main.yml": {"instance": "default"},
        "roles/app/tasks/main.yml": [{"command": "true", "notify": "restart"}],
        "roles/app/handlers/main.yml": [{"name": "restart", "debug": {"msg": "<{{ instance }}>"}}],
    }
    for name, content in files.items():
        (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / name).write_text(json.dumps(content))
    output = play(include | {"loop": ["of {{ inventory_hostname }}"]}, hosts="one\ntwo").stdout
    assert "<of one>" in output and "<of two>" in output


def test_the_collections_of_each_ansible_on_the_path_are_found(tmp_path, monkeypatch):
    sites = [tmp_path / name / "lib/python3.13/site-packages" for name in ("own", "other")]
    (tools := sites[1] / "ansible_collections/example/tools").mkdir(parents=True)
    (sites[1] / "ansible").mkdir()
    (program := tmp_path / "other/bin/ansible-playbook").parent.mkdir()
    program.touch(0o755)
    first = installed_ansible.InstalledAnsible(sites[0] / "ansible", "2.22.1")
    monkeypatch.setattr(installed_ansible, "installed_ansible", lambda: first)
    monkeypatch.setenv("PATH", str(program.parent))
    assert Collections([]).find("example.tools") == tools


def test_hosts_share_a_hash_only_if_they_share_its_salt():
    same = [crypt.hash_password("a", salt="fixed", rounds=1000) for _ in range(2)]
    assert same[0] is same[1]
    assert crypt.hash_password("a", rounds=1000) != crypt.hash_password("a", rounds=1000)


def test_the_section_of_a_become_plugin_is_refused(play, tmp_path):
    (tmp_path / "ansible.cfg").write_text("[sudo_become_plugin]\nuser = other")
    result = play(SHELL)
    assert result.returncode != 0 and "user in [sudo_become_plugin]" in result.stdout
    assert not (tmp_path / "shell").exists()
