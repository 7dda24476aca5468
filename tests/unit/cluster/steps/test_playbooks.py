"""The shipped playbooks: the controller's files that they may copy, and their errors."""

from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest

from provision.cluster.project.project_file import ProjectFile
from provision.cluster.steps import playbooks
from provision.errors import MachineError
from provision.inventory import load_inventory
from provision.machines.store import ClusterStore
from provision.transport.pool import SessionPool
from tests.unit.runner.harness import Project
from tests.unit.runner.local_sessions import LocalSessions

PLAY = """
- name: Work
  hosts: all
  gather_facts: false
  tasks:
    - name: Succeed
      ansible.builtin.command: "true"
    - name: Look for what is missing
      ansible.builtin.fail:
        msg: "no package found on {{ inventory_hostname }}"
      when: inventory_hostname == 'one'
"""


@pytest.fixture
def cluster(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Any:
    """Return a cluster of two local hosts that reads its playbooks from the test's folder."""
    inventory = tmp_path / "hosts.yml"
    inventory.write_text("all: {hosts: {one: {}, two: {}}, vars: {ansible_connection: local}}\n")
    monkeypatch.setattr(playbooks, "resource", lambda _, name: tmp_path / name)
    return cluster_of(inventory)


def cluster_of(inventory: Path) -> Any:
    store = ClusterStore(inventory.parent, "lab")
    store.inventory, store.pending_handlers = inventory, inventory.with_name("owed")
    return SimpleNamespace(
        store=store,
        project=ProjectFile(),
        variables={},
        declaration=SimpleNamespace(servers=[], machines=[], is_rehearsal=False),
        endpoints={},
        inventory=lambda: load_inventory([str(inventory)]),
    )


def test_the_error_names_the_failed_task_and_its_message(tmp_path: Path, cluster: Any) -> None:
    (tmp_path / "work.yml").write_text(PLAY)
    with SessionPool() as sessions, pytest.raises(MachineError) as raised:
        playbooks.run_playbooks(cluster, ["work"], sessions=sessions, hint="install it")
    assert str(raised.value).splitlines()[:2] == [
        "the playbook work failed",
        "  one: Look for what is missing: no package found on one",
    ]
    assert "two:" not in str(raised.value)
    assert "install it" in (raised.value.hint or "")


def test_shipped_playbooks_give_every_task_a_timeout(
    tmp_path: Path, cluster: Any, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(playbooks, "TASK_TIMEOUT", 0.5)
    (tmp_path / "work.yml").write_text(
        "- hosts: one\n  gather_facts: false\n  tasks: [{command: sleep 60}]\n"
    )
    with (
        SessionPool() as sessions,
        pytest.raises(MachineError, match=r"Timed out after 0\.5 second"),
    ):
        playbooks.run_playbooks(cluster, ["work"], sessions=sessions)


OVERRIDING_PLAY = """
- hosts: all
  gather_facts: false
  tasks:
    - ansible.builtin.set_fact: {docker_tls_files: /etc, docker_tls_clients: shadow}
    - ansible.builtin.assert:
        that: docker_tls_files == '/cluster/tls' and docker_tls_clients == 'clients.pem'
"""


def test_nothing_replaces_the_variables_that_name_files_of_the_controller(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    (tmp_path / "work.yml").write_text(OVERRIDING_PLAY)
    (tmp_path / "group_vars").mkdir()
    (tmp_path / "group_vars" / "all.yml").write_text(
        "{docker_tls_files: /cluster/tls, docker_tls_clients: clients.pem}"
    )
    inventory = tmp_path / "hosts.yml"
    inventory.write_text("all: {hosts: {one: {}}, vars: {ansible_connection: local}}\n")
    monkeypatch.setattr(playbooks, "resource", lambda _, name: tmp_path / name)
    cluster = cluster_of(inventory)
    with SessionPool() as sessions:
        assert playbooks.run_playbooks(cluster, ["work"], sessions=sessions).exit_code == 0


@pytest.mark.parametrize("name", ["clients.pem", "../secret", "..", ".", "/etc/shadow", ""])
def test_the_docker_role_copies_ca_certificates_only_from_its_tls_folder(
    tmp_path: Path, name: str
) -> None:
    project = Project(tmp_path)
    for file in ("tls/clients.pem", "tls/servers/a.pem", "tls/servers/a-key.pem", "secret"):
        project.write(file, f"text of {file}")
    role = Path(__file__).parents[4] / "playbooks" / "roles" / "docker"
    sessions = LocalSessions(lambda target, request: {"rc": 1, "stderr": "stop here"})
    project.tasks(
        f"- include_role: {{name: {role}, tasks_from: configure.yml}}",
        hosts="a",
        sessions=sessions,
        extra_vars={
            "docker_tls": True,
            "docker_tls_files": f"{tmp_path}/tls",
            "docker_tls_clients": name,
            "docker_installed_version": "26.1.5",
            "docker_address": "192.0.2.1",
        },
    )
    if name == "clients.pem":
        assert "text of tls/clients.pem" in str(sessions.calls)
    else:
        assert sessions.calls == []
