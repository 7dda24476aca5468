"""Commands run a project's copies of the shipped roles, and no other role of the same name."""

import os
import re
import shutil
import subprocess
from pathlib import Path
from typing import Any

import pytest

from provision.cluster.cluster import Cluster
from provision.cluster.project.project_file import ProjectFile
from provision.cluster.project.project_folders import record
from provision.cluster.project.project_roles import MARKER, copies_for, copies_in
from provision.cluster.steps import playbooks
from provision.errors import UsageError
from provision.machines.driver import Endpoint
from provision.report.command_output import CommandOutput
from provision.resources import resource
from provision.runner.events import Event, HostFinished
from tests.unit.cluster.static_cluster import static_cluster

ROLES = resource("playbooks", "roles")


def copy_role(name: str, folder: Path) -> Path:
    folder.mkdir(parents=True, exist_ok=True)
    subprocess.run(["cp", "-r", ROLES / name, folder], check=True)
    return folder / name


@pytest.fixture
def project(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    (tmp_path / "project").mkdir()
    monkeypatch.chdir(tmp_path / "project")
    return Path.cwd()


@pytest.fixture
def cluster(tmp_path: Path, project: Path) -> Cluster:
    cluster = static_cluster(tmp_path / "state", {"lab-node-1": Endpoint("127.0.0.1", "root")})
    record(cluster.store)
    return cluster


@pytest.mark.parametrize("role", sorted(path.name for path in ROLES.iterdir()))
def test_a_role_needs_nothing_outside_of_its_folder(role: str, project: Path) -> None:
    copy = copy_role(role, project / "roles")
    assert copies_in([project]) == {role: copy}
    assert not [path for path in copy.rglob("*") if path.is_symlink()]
    text = "".join(file.read_text() for file in copy.rglob("*.yml"))
    assert not re.findall(r"role_path[ }~']*/\.\..*|playbook_dir.*", text)
    for name in re.findall(r"/([\w.-]+\.j2)", text):
        assert name.startswith(".") or (copy / "templates" / name).is_file(), name


def test_the_folder_templates_has_the_templates_of_all_roles() -> None:
    originals = {file.name: file.resolve() for file in ROLES.glob("*/templates/*")}
    links = {file.name: file.resolve() for file in resource("templates").glob("*.j2")}
    assert links == originals


def test_another_role_of_the_same_name_replaces_nothing(project: Path) -> None:
    (copy_role("docker", project / "roles") / MARKER).unlink()
    assert copies_in([project]) == {}
    copy = copy_role("docker", project / "playbooks/roles")
    assert copies_in([project]) == {"docker": copy}


def test_the_shipped_roles_are_no_copies_of_themselves() -> None:
    assert copies_in([ROLES.parent]) == {}


def test_copies_are_found_up_to_the_top_of_the_project(project: Path) -> None:
    copy_role("consul", project.parent / "roles")
    copy = copy_role("docker", project / "roles")
    (project / "scripts").mkdir()
    (project / "provision.yaml").touch()
    assert copies_in([project / "scripts"]) == {"docker": copy}


def test_a_copy_for_another_release_is_refused(project: Path) -> None:
    (copy_role("docker", project / "roles") / MARKER).write_text("{role: docker, interface: 0}")
    with pytest.raises(UsageError, match="not a copy of this release's role docker"):
        copies_in([project])


def test_a_copy_of_another_user_is_refused(project: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    copy_role("docker", project / "roles")
    foreign = os.stat_result((0o40755, 1, 1, 2, 12345, 12345, 0, 0, 0, 0))
    monkeypatch.setattr(Path, "lstat", lambda path: foreign)
    with pytest.raises(UsageError, match="is not trusted"):
        copies_in([project])


def test_other_commands_take_roles_only_from_the_clusters_project(
    cluster: Cluster, project: Path, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    own = copy_role("docker", project / "roles")
    foreign = copy_role("probe", tmp_path / "cloned/roles")
    monkeypatch.chdir(tmp_path / "cloned")
    assert copies_for(cluster.store) == {"docker": own}
    assert copies_for(cluster.store, Path.cwd()) == {"docker": own, "probe": foreign}


def test_every_way_to_use_a_role_runs_the_copy_and_says_so_once(
    cluster: Cluster, project: Path, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    copy = copy_role("probe", project / "roles")
    (copy / "tasks/main.yml").write_text("- debug: {msg: '{{ role_path }}'}")
    shipped = tmp_path / "shipped"
    shutil.copytree(ROLES / "probe", shipped / "roles/probe")
    (shipped / "more.yml").write_text("- import_role: {name: probe}")
    (shipped / "show.yml").write_text(
        """
        - hosts: all
          gather_facts: false
          connection: local
          roles: [probe]
          tasks:
            - import_role: {name: probe}
            - include_role: {name: probe}
            - include_tasks: more.yml
        """
    )
    monkeypatch.setattr(playbooks, "resource", lambda _, name: shipped / name)
    events: list[Event] = []
    notes: list[str] = []
    output: Any = CommandOutput()
    output.progress = lambda machine, line: notes.append(line)
    cluster.use_settings(ProjectFile(), None)
    playbooks.run_playbooks(cluster, ["show"], subscribers=[output, events.append])
    results = [event.result.get("msg") for event in events if isinstance(event, HostFinished)]
    assert results.count(str(copy)) == 4
    assert notes == [f"note: using the project's copy of the role probe: {copy}"]
