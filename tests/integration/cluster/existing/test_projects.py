"""One project creates a cluster. Other folders use its name, and the project edits a role."""

import json
import os
import subprocess
import uuid
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

import pytest

from provision.resources import resource
from tests import forked
from tests.integration.cluster.existing.servers import PACKAGES, SMALL

pytestmark = [
    pytest.mark.cluster,
    pytest.mark.long,
    pytest.mark.scenario,
    pytest.mark.timeout(1500),
]

EDIT = """
- name: Leave the project's note
  ansible.builtin.copy: {content: edited, dest: /etc/project-note, mode: "0644"}
"""


@dataclass
class User:
    """A user with several folders, whose cluster was created in the folder ``a``."""

    home: Path
    name: str

    def folder(self, name: str, declaration: str | None = None) -> Path:
        (self.home / name).mkdir(parents=True, exist_ok=True)
        if declaration is not None:
            (self.home / name / "provision.yaml").write_text(declaration)
        return self.home / name

    def run(self, folder: str, *arguments: str, expect: int | None = 0, **variables: str) -> str:
        environment = {
            **os.environ,
            "XDG_STATE_HOME": str(self.home / "state"),
            "PROVISION_PASSPHRASE": "a passphrase for the test",
            **variables,
        }
        result = forked.run(
            arguments, cwd=self.folder(folder), env=environment, timeout=1200, merge_output=True
        )
        assert expect in (None, result.returncode), f"{arguments}: {result.stdout[-6000:]}"
        return result.stdout

    def cluster(self) -> tuple[list[str], bytes]:
        """Return the cluster's containers and stored settings."""
        command = ["docker", "ps", "--quiet", "--filter", f"name=^{self.name}-node-"]
        containers = subprocess.run(command, capture_output=True, text=True, check=True).stdout
        settings = self.home / f"state/provision/clusters/{self.name}/group_vars/all/project.yml"
        return sorted(containers.split()), settings.read_bytes()


@pytest.fixture(scope="module")
def user(tmp_path_factory: pytest.TempPathFactory) -> Iterator[User]:
    user = User(tmp_path_factory.mktemp("projects"), f"p{uuid.uuid4().hex[:6]}")
    user.folder("a", f"name: {user.name}\nconsul: {{log_level: warn}}\n")
    try:
        user.run("a", "up", *SMALL, "--nodes", "1")
        user.run("a", "bootstrap")
        user.run("a", "cluster", "grant", "ann")
        user.run("a", "cluster", "export", "--for", "ann", str(user.home / "ann.cluster"))
        user.run("a", "up", *PACKAGES, "--nodes", "2")
        user.run("a", "bootstrap")
        yield user
    finally:
        user.run("a", "down", "--yes", expect=None)


def test_an_outdated_import_is_told_to_ask_for_a_new_export(user: User) -> None:
    state = str(user.home / "ann-state")
    user.run("ann", "cluster", "import", str(user.home / "ann.cluster"), XDG_STATE_HOME=state)
    output = user.run("ann", "--cluster", user.name, "status", expect=2, XDG_STATE_HOME=state)
    command, purpose = output.partition("next:\n")[2].splitlines()
    assert command.endswith("cluster import FILE")
    assert "ask for a new export" in purpose


def test_a_folder_with_its_own_state_changes_no_other_cluster(user: User) -> None:
    before = user.cluster()
    (user.folder("own", f"name: {user.name}\nnodes: 1\n") / ".provision").mkdir(mode=0o700)
    for option in ((), ("--cluster", user.name)):
        for command in (("up", "--yes", *PACKAGES), ("down", "--yes")):
            assert str(user.folder("a")) in user.run("own", *option, *command, expect=2)
    assert user.cluster() == before
    assert "Ready" in user.run("own", "--cluster", user.name, "docker", "node", "ls")


def test_the_same_name_in_another_folder_shrinks_nothing_unnoticed(user: User) -> None:
    before, owner = user.cluster(), f"belongs to the project in {user.folder('a')}"
    shrink = ("up", "--nodes", "1", *PACKAGES)
    assert owner in user.run("b", *shrink, expect=2, PROVISION_CLUSTER=user.name)
    user.run("b", "use", user.name)
    user.folder("b", "nodes: 1\n")
    assert "provision.yaml is not applied" in user.run("b", "up", "--yes", *PACKAGES)
    for command in ((*shrink, "--yes"), ("down", "--yes"), ("machine", "rm", "-f", "2")):
        assert f"nothing was changed, because cluster '{user.name}' {owner}" in user.run(
            "b", *command, expect=2
        )
    assert user.cluster() == before


def test_commands_run_the_projects_copy_of_a_role(user: User) -> None:
    roles = user.folder("a/roles")
    subprocess.run(["cp", "-r", resource("playbooks", "roles", "docker"), roles], check=True)
    with (roles / "docker/tasks/main.yml").open("a") as tasks:
        tasks.write(EDIT)
    (roles / "consul/tasks").mkdir(parents=True)
    (roles / "consul/tasks/main.yml").write_text("- fail: {msg: an unrelated role}")
    note = f"using the project's copy of the role docker: {roles / 'docker'}"
    plan = user.run("a", "plan", *PACKAGES)
    assert note in plan
    assert "Leave the project's note" in plan
    assert user.run("a", "up", *PACKAGES).count(note) == 1
    assert user.run("a", "ssh", "2", "cat /etc/project-note; rm /etc/project-note") == "edited"
    assert note in user.run("elsewhere", "--cluster", user.name, "machine", "provision", "2")
    assert user.run("a", "ssh", "2", "cat /etc/project-note") == "edited"
    user.folder("a").joinpath("own.yml").write_text("- {hosts: all, become: true, roles: [docker]}")
    assert "changed: " not in user.run("a", "play", "own.yml", *PACKAGES)


def test_a_lost_worker_fails_status_but_not_commands_for_the_manager(user: User) -> None:
    user.run("a", "machine", "stop", "2")
    assert not json.loads(user.run("a", "status", "--json", expect=2))["healthy"]
    user.run("a", "machine", "rm", "-y", "2")
    assert "Leader" in user.run("a", "docker", "node", "ls")


def test_another_folder_of_the_project_removes_the_cluster(user: User) -> None:
    output = user.run("a/scripts", "--cluster", user.name, "down", "--yes")
    assert f"removed cluster {user.name}" in output
    assert "belongs to" not in output
