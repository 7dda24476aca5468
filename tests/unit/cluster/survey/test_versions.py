"""The cluster's record of its versions follows the nodes, and guards installations."""

import dataclasses
from pathlib import Path
from typing import Any, cast

import pytest
import yaml

from provision.cli.app import run
from provision.cluster.cluster import Cluster
from provision.cluster.commands import bake
from provision.cluster.commands.machine import create
from provision.cluster.commands.up import steps
from provision.cluster.model.declaration import DeclaredNode
from provision.cluster.project.project_file import variables_file
from provision.cluster.survey import versions
from provision.errors import DataError, UsageError
from provision.machines.driver import Endpoint, MachineSpec
from provision.resources import resource
from provision.transport.session import Sessions
from provision.verify.checks.base import UNREACHABLE, Answer, ClusterView
from tests.declarations import declared
from tests.unit.cluster.static_cluster import static_cluster
from tests.unit.fake_nodes import FakeNodes

SESSIONS = cast(Sessions, None)
DEBIAN = """consul=Consul v1.8.7
consul_path=/usr/bin/consul
docker=Docker version 20.10.24+dfsg1, build 297e128
docker.io=installed
"""
FALLBACK = f"{DEBIAN}consul_fallback=URL answers with HTTP 503\ndocker_fallback=Docker may be old\n"


def release(version: str) -> str:
    return f"consul=Consul v{version}\ndocker=Docker version 28.5.2, build 1\ndocker-ce=installed\n"


class Lab(FakeNodes):
    """Three servers. ``surveys`` holds their answers; None for a node that cannot be reached."""

    def __init__(self, cluster: Cluster) -> None:
        super().__init__()
        self.cluster = cluster
        self.surveys: list[str | None] = ["", "", ""]
        self.unused: set[str] = set()

    def run(self, node: str, command: str, stdin: str = "") -> Answer:
        output = self.surveys[int(node[-1]) - 1]
        if output is not None and "echo unused" in command:
            output = "unused" if node in self.unused else ""
        return Answer(UNREACHABLE, "", "down") if output is None else Answer(0, output, "")

    def up(self, *surveys: str | None, **variables: Any) -> list[str]:
        """Do what `up` does before and after the installation, and return its warnings."""
        self.surveys = list(surveys) or self.surveys
        self.cluster.use_settings(None, variables)
        versions.prepare(self.cluster, SESSIONS)
        return versions.finish(self.cluster, SESSIONS)

    @property
    def variables(self) -> Any:
        inventory = self.cluster.inventory()
        return inventory.variables(inventory.hosts["lab-node-3"])


@pytest.fixture
def lab(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Lab:
    endpoints = {f"lab-node-{n}": Endpoint(f"192.0.2.{n}", "root") for n in (1, 2, 3)}
    lab = Lab(static_cluster(tmp_path, endpoints, declared(nodes=3, managers=3)))
    monkeypatch.setattr(Cluster, "view", lambda cluster, sessions: ClusterView(cluster.nodes, lab))
    return lab


def test_a_cluster_without_a_record_keeps_what_it_runs(lab: Lab) -> None:
    assert lab.up(release("1.21.5"), release("1.21.5"), "") == []
    assert lab.variables["consul_remembered"] == {"version": "1.21.5", "source": "release"}
    assert lab.variables["docker_cluster_source"] == "docker-ce"


def test_the_major_version_of_dockers_own_packages_is_remembered(lab: Lab) -> None:
    lab.up(DEBIAN, DEBIAN, DEBIAN)
    assert "docker_cluster_version" not in lab.variables
    old = release("1.21.5")
    assert lab.up(old, old, "", docker_version="5:28.5.2") == []
    assert lab.variables["docker_cluster_version"] == "28"
    for first in (old.replace("28.5.2", "29.1.0"), None):
        lab.up(first, old, old)
        assert lab.variables["docker_cluster_version"] == "29"


def test_the_newest_version_is_remembered_while_its_node_is_down(lab: Lab) -> None:
    lab.up(release("1.10.12"), release("1.9.17"), release("1.9.17"))
    for surveys in ((None, release("1.9.17"), release("1.9.17")), (None, None, None), ("",) * 3):
        lab.up(*surveys)
        assert lab.variables["consul_remembered"]["version"] == "1.10.12"


def test_a_fallback_is_reported_until_it_is_replaced_or_accepted(lab: Lab) -> None:
    consul, docker = lab.up(FALLBACK, FALLBACK, FALLBACK)
    assert "Consul 1.8.7 is Debian's old package; `provision status`" in consul
    assert all(len(f"warning: {line}") < 80 for line in (consul, docker))
    assert lab.up(DEBIAN, DEBIAN, DEBIAN) == [consul, docker]
    of_consul, of_docker = versions.warnings(lab.cluster)
    assert "answers with HTTP 503" in of_consul and "Docker may be old" in of_docker
    assert lab.up(docker_source="distribution") == lab.up() == [consul]
    assert lab.up(*[release("1.10.12")] * 3) == []


def test_a_cluster_without_consul_gets_no_warning_about_it(lab: Lab) -> None:
    _, docker = lab.up(FALLBACK, FALLBACK, FALLBACK)
    lab.cluster.declaration = dataclasses.replace(lab.cluster.declaration, has_consul=False)
    assert lab.up(consul_version="2.0.4") == [docker]


def test_text_from_a_node_cannot_become_a_template(lab: Lab) -> None:
    lab.up(f"{DEBIAN}consul_fallback={{{{ 6 * 7 }}}}", "consul=Consul v{{ 1 }}", "")
    assert "{" not in lab.variables["consul_remembered"]["fallback"]


@pytest.mark.parametrize(
    ("variables", "hint"),
    [
        ({"consul_version": "1.22.7"}, "provision consul upgrade --version 1.22.7"),
        ({"consul_version": "1.20.6", "consul_source": "release"}, "cannot be downgraded"),
        (
            {"consul_version": "2.1.0", "consul_source": "release"},
            "2.0.4`, then the same for 2.1.0",
        ),
        ({"consul_version": 1.22}, "such as 1.22.7"),
    ],
)
def test_a_version_that_would_not_be_installed_is_refused(
    lab: Lab, variables: dict[str, Any], hint: str
) -> None:
    with pytest.raises(UsageError) as refusal:
        lab.up(*[release("1.21.5")] * 3, **variables)
    assert hint in str(refusal.value.hint)


def test_an_upgrade_supersedes_an_older_declaration(lab: Lab, tmp_path: Path) -> None:
    lab.up(*[release("1.21.5")] * 3)
    file = tmp_path / "download.zip"
    file.write_text("release")
    versions.note_upgrade(lab.cluster, "2.0.4", file=str(file))
    file.unlink()
    (warning,) = lab.up(*[release("2.0.4")] * 3, consul_version="1.21.5", consul_source="release")
    assert warning.startswith("Consul 1.21.5 is declared, but 2.0.4 is installed")
    remembered = lab.variables["consul_remembered"]
    assert (remembered["version"], remembered["source"]) == ("2.0.4", "file")
    assert Path(remembered["file"]).read_text() == "release"


def test_the_mirror_of_one_command_is_remembered(lab: Lab) -> None:
    lab.up(*[release("2.0.4")] * 3, consul_release_url="https://mirror.example/consul")
    lab.up()
    assert lab.variables["consul_remembered"]["release_url"] == "https://mirror.example/consul"


def test_the_stored_source_mirror_is_remembered_as_a_release(lab: Lab) -> None:
    stored = "{consul_source: mirror, consul_mirror_url: 'https://m'}"
    lab.cluster.store.write_file(variables_file(lab.cluster.store), stored)
    lab.up(*[release("1.21.5")] * 3)
    assert lab.variables["consul_remembered"]["release_url"] == "https://m"
    assert lab.variables["consul_remembered"]["source"] == "release"


def test_a_stored_declaration_does_not_block_a_repair(lab: Lab) -> None:
    lab.cluster.store.write_file(variables_file(lab.cluster.store), "consul_version: 1.21.5")
    (warning,) = lab.up(DEBIAN, DEBIAN, "")
    assert "--version 1.10.12`, then the same for 1.12.9" in warning


def test_a_plan_lists_declared_versions_that_are_not_installed(lab: Lab) -> None:
    lab.surveys = [release("1.21.5"), release("2.0.4"), DEBIAN]
    lab.cluster.use_settings(None, {"consul_version": "2.0.4", "docker_version": "28.5"})
    software = versions.installed(lab.cluster, [node.name for node in lab.cluster.nodes])
    differences = versions.differences(lab.cluster, software)
    assert [(node, text.partition(";")[0]) for node, text in differences] == [
        ("lab-node-1", "Consul 2.0.4 is declared, but 1.21.5 is installed"),
        ("lab-node-3", "Consul 2.0.4 is declared, but 1.8.7 is installed"),
        ("lab-node-3", "Docker 28.5 is declared, but 20.10.24 is installed"),
    ]
    assert versions.read(lab.cluster.store) == {}


@pytest.mark.parametrize("text", ["[1]", "consul_remembered: {version: 2}", "a: ["])
def test_a_damaged_record_is_reported(lab: Lab, text: str) -> None:
    lab.cluster.store.write_file(lab.cluster.store.secrets.with_name("versions.yml"), text)
    with pytest.raises(DataError, match="versions is damaged"):
        versions.warnings(lab.cluster)


def test_an_accepted_fallback_does_not_return_with_a_new_node(lab: Lab) -> None:
    assert len(lab.up(FALLBACK, FALLBACK, "")) == 2
    lab.up(DEBIAN, DEBIAN, "", consul_source="distribution", docker_source="distribution")
    assert lab.up(DEBIAN, DEBIAN, FALLBACK) == []


def test_dockers_mirror_is_remembered(lab: Lab) -> None:
    lab.up(*[release("2.0.4")] * 3, docker_repository_url="https://mirror.example/linux")
    lab.up()
    assert lab.variables["docker_cluster_repository_url"] == "https://mirror.example/linux"


def test_the_mirror_of_an_upgrade_can_be_replaced(lab: Lab) -> None:
    lab.up(*[release("2.0.4")] * 3)
    versions.note_upgrade(lab.cluster, "2.0.4", url="https://old.example")
    lab.up(consul_release_url="https://new.example")
    assert lab.variables["consul_remembered"]["release_url"] == "https://new.example"


@pytest.mark.parametrize("source", ["auto", "release"])
def test_any_newer_version_replaces_a_consul_that_never_ran(lab: Lab, source: str) -> None:
    lab.unused = {"lab-node-1", "lab-node-2"}
    for third in (DEBIAN, None):
        with pytest.raises(UsageError):
            lab.up(DEBIAN, DEBIAN, third, consul_version="2.0.4", consul_source=source)
    lab.unused.add("lab-node-3")
    lab.up(DEBIAN, DEBIAN, DEBIAN, consul_version="2.0.4", consul_source=source)
    assert lab.cluster.variables["consul_remembered"] == {"version": "2.0.4", "source": "release"}
    # The record changes only when the nodes have the new version.
    assert lab.variables["consul_remembered"]["version"] == "1.8.7"


def test_no_image_is_baked_while_the_clusters_consul_is_unknown(lab: Lab) -> None:
    lab.up(*["docker=Docker version 28.5.2\ndocker-ce=installed"] * 3)
    lab.cluster.declaration = lab.cluster.declaration.with_node(DeclaredNode("m", 101, "docker"))
    specs = [MachineSpec("m", 101)]
    assert bake.with_baked_images(lab.cluster, specs, {}) == specs


def test_a_new_machine_learns_what_an_old_cluster_runs(
    lab: Lab, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    def stop(*_: Any, **__: Any) -> None:
        raise InterruptedError

    lab.surveys = [DEBIAN] * 3
    monkeypatch.setattr(create, "_cluster_with", lambda *_: lab.cluster)
    monkeypatch.setattr(create, "check_prepare", lambda *_: None)
    monkeypatch.setattr(steps, "prepare", lambda *_: None)
    monkeypatch.setattr(steps, "with_baked_images", stop)
    machine = create.MachineOptions(lab.cluster.declaration.names[-1])
    with pytest.raises(InterruptedError):
        create.create(tmp_path, "lab", machine)
    assert lab.variables["consul_remembered"]["version"] == "1.8.7"


@pytest.mark.parametrize("role", ["docker", "consul"])
@pytest.mark.parametrize(
    ("source", "is_reported"), [("auto", True), ("auto", False), ("distribution", True)]
)
def test_roles_omit_only_a_fallback_that_the_command_reports(
    tmp_path, capfd, role, source, is_reported
):
    tasks = yaml.safe_load(resource("playbooks", "roles", role, "tasks", "source.yml").read_text())
    note = f"{role.title()} from"
    variables = {
        f"{role}_source": source,
        f"{role}_chosen_source": "distribution",
        "docker_is_fallback": source == "auto",
        "consul_needs_program": True,
        **dict.fromkeys(
            ("docker_shown_url", "consul_probe_failure", "consul_installed_version"), ""
        ),
        **dict.fromkeys(("consul_cluster", "consul_follows_cluster"), False),
        "docker_fallback_warning": "Docker from the distribution",
        **({versions.REPORTS_FALLBACKS: True} if is_reported else {}),
    }
    shown = [task for task in tasks if note in str(task.get("ansible.builtin.debug"))]
    play = {"hosts": "all", "gather_facts": False, "vars": variables, "tasks": shown}
    (tmp_path / "site.yml").write_text(yaml.safe_dump([play]))
    assert run(["play", str(tmp_path / "site.yml"), "-i", "a,", "-c", "local"]) == 0
    assert (note not in capfd.readouterr().out) == (is_reported and source == "auto")
