"""`plan` and `up` look at servers before they store or change anything."""

import json
from collections.abc import Iterator
from dataclasses import dataclass

import pytest

from tests import data_keepers
from tests.integration.cluster.conftest import CommandLine
from tests.integration.cluster.existing.servers import (
    PACKAGES,
    Server,
    command_line,
    existing_servers,
)

pytestmark = [pytest.mark.cluster, pytest.mark.long, pytest.mark.scenario, pytest.mark.timeout(900)]


@dataclass(frozen=True)
class Project:
    lab: CommandLine
    first: Server
    second: Server

    def declare(self, *servers: Server, settings: str = "") -> None:
        files = [server.inventory(self.lab.folder / f"{server.name}.ini") for server in servers]
        text = f"name: {self.lab.cluster}\nservers: {json.dumps(files)}\n{settings}"
        (self.lab.folder / "provision.yaml").write_text(text + "consul: {enabled: false}\n")


@pytest.fixture(scope="module")
def project(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Project]:
    with existing_servers(tmp_path_factory.mktemp("servers"), 2) as (first, second):
        data_keepers.run_writer(second.run, "shop")
        yield Project(command_line(tmp_path_factory.mktemp("project")), first, second)


def test_a_plan_says_what_new_servers_hold_and_stores_nothing(project: Project) -> None:
    project.declare(project.first, project.second)
    plan = json.loads(project.lab.run("plan", *PACKAGES, "--json").stdout)
    assert {(c["node"], c["what"]) for c in plan["changes"] if c["change"] == "adopt"} >= {
        (project.first.name, "manager"),
        (project.second.name, "worker; keeps its 1 container and 1 volume"),
    }
    assert ("container", "shop") in {(effect["kind"], effect["name"]) for effect in plan["effects"]}
    assert not project.lab.state.exists()


def test_one_server_that_cannot_be_surveyed_stops_the_adoption_of_all(project: Project) -> None:
    inventory = project.first.inventory(project.lab.folder / "first.ini")
    result = project.lab.run("up", *PACKAGES, inventory, "off=root@127.0.0.1:1", expect=1)
    assert "no SSH server at 127.0.0.1:1" in result.stderr
    assert not project.lab.state.exists()
    assert not project.first.run("ls /etc/docker/daemon.json", check=False)


def test_a_plan_shows_old_and_new_values_but_no_secrets(project: Project) -> None:
    project.declare(project.first, project.second, settings="docker: {log_max_size: 15m}\n")
    project.lab.run("up", *PACKAGES)
    project.lab.run("bootstrap")
    project.declare(project.first, project.second, settings="docker: {log_max_size: 20m}\n")
    text = project.lab.run("plan", "-e", "shop_password=hunter2").stdout
    assert "docker_log_max_size: 15m -> 20m" in text
    assert "shop_password: (not set) -> (hidden)" in text
    assert "hunter2" not in text
    assert f"container shop on {project.second.name}" in text


def test_a_restart_that_deletes_an_anonymous_volume_is_refused(project: Project) -> None:
    start = f"docker run --detach --rm --name cache --volume /d {data_keepers.IMAGE} sleep 9999"
    project.first.run(f"{start} && docker exec cache touch /d/precious")
    result = project.lab.run("up", "--yes", expect=2)
    assert "used by container cache" in result.stderr
    assert "--delete-volumes" in result.stderr
    project.first.run("docker exec cache ls /d/precious && docker rm --force cache")


def test_up_counts_all_nodes_after_it_has_restarted_them_one_by_one(project: Project) -> None:
    assert "2 nodes, " in project.lab.run("up").stdout


def test_a_server_that_was_removed_from_the_file_is_reported(project: Project) -> None:
    lab, name = project.lab, project.second.name
    project.declare(project.first, settings="docker: {log_max_size: 20m}\n")
    plan = lab.run("plan", "--exit-on-change", expect=3).stdout
    assert f"node remove {name}" in plan
    result = lab.run("up", "--yes", "--no-install")
    assert f"{name} is no longer in provision.yaml" in result.stdout + result.stderr
    assert name in lab.nodes
    lab.run("node", "remove", name, "--yes")
    assert data_keepers.lines_written(project.second.run, "shop")
    assert "undeclared" not in lab.run("plan", "--no-install").stdout
