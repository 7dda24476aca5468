"""The choice of the baked image for a node."""

import re
import shutil
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest
import yaml

from provision.cluster.cluster import Cluster
from provision.cluster.commands import bake as baking
from provision.cluster.commands.bake import (
    SOFTWARE_VARIABLES,
    Baked,
    software_variables,
    with_baked_images,
)
from provision.cluster.project.project_file import ProjectFile
from provision.cluster.steps.caller import Caller, calling
from provision.cluster.steps.playbooks import PlaybookFailed
from provision.cluster.survey.versions import CONSUL, DOCKER_SOURCE
from provision.machines.registry import get_driver
from provision.machines.store import ClusterStore
from provision.report.command_output import Lines
from provision.resources import resource
from tests.declarations import declared
from tests.unit.cluster.static_cluster import static_cluster

INSTALL_TASK_FILES = {
    "docker": ("source", "install", "repository", "supported"),
    "consul": ("source", "choose_version", "probe", "release", "file", "distribution", "supported"),
}


@pytest.mark.parametrize("role", INSTALL_TASK_FILES)
def test_every_setting_that_installation_tasks_read_affects_the_image(role: str) -> None:
    folder = resource("playbooks", "roles", role)
    tasks = "".join(
        (folder / "tasks" / f"{name}.yml").read_text() for name in INSTALL_TASK_FILES[role]
    )
    settings = yaml.safe_load((folder / "defaults" / "main.yml").read_text())
    used_settings = settings.keys() & set(re.findall(r"\w+", tasks))
    assert f"{role}_source" in used_settings
    used_settings -= {"consul_data_dir"}  # It selects no software.
    assert used_settings <= {*SOFTWARE_VARIABLES, "docker_start", CONSUL, DOCKER_SOURCE}


def test_variables_that_are_only_configuration_do_not_enter_an_image() -> None:
    variables = {
        "consul_version": "{{ release_of_consul }}",
        "release_of_consul": "{{ older | ternary('1.8.7', newest) }}",
        "newest": "1.21.5",
        "docker_source": "docker_environment",  # text, not an expression
        "docker_environment": {"HTTPS_PROXY": "http://me:secret@proxy"},
    }
    assert software_variables(variables) == {
        name: variables[name]
        for name in ("consul_version", "release_of_consul", "newest", "docker_source")
    }


def test_nodes_share_an_image_if_their_release_and_software_are_the_same(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    bake_calls: list[tuple[str, dict[str, Any]]] = []

    def bake(release: str, software: dict[str, Any], **options: Any) -> Baked:
        bake_calls.append((release, software))
        return Baked(f"image-{len(bake_calls)}", is_new=True)

    monkeypatch.setattr(baking, "bake", bake)
    driver: Any = get_driver("docker", {})
    store = ClusterStore(tmp_path, "c")
    cluster = Cluster(
        store, declared(nodes=4, releases={2: "trixie"}, cluster="c"), driver, {}, None, {}
    )
    with store.lock():
        cluster.save()
    store.write_file(
        store.directory / "group_vars" / "all" / "own.yml",
        "consul_version: 1.8.7\ndocker_log_max_size: 5m\n",
    )
    store.write_file(store.directory / "host_vars" / "c-node-3.yml", "docker_python_sdk: true\n")
    specs = cluster.declaration.specs()
    machines = with_baked_images(cluster, specs, {})
    assert [spec.image for spec in machines] == ["image-1", "image-2", "image-3", "image-1"]
    assert bake_calls == [
        ("bookworm", {"consul_version": "1.8.7"}),
        ("trixie", {"consul_version": "1.8.7"}),
        ("bookworm", {"consul_version": "1.8.7", "docker_python_sdk": True}),
    ]


def test_nodes_get_the_plain_image_if_only_a_copied_role_cannot_be_baked(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    def bake(*_: Any, **options: Any) -> Baked:
        raise PlaybookFailed("undefined variable", run=SimpleNamespace(exit_code=2))

    monkeypatch.setattr(baking, "bake", bake)
    cluster = static_cluster(tmp_path / "state", {})
    cluster.driver = get_driver("docker", {})
    cluster.use_settings(ProjectFile(folder=tmp_path), None)
    specs, lines = cluster.declaration.specs(), []

    def select() -> Any:
        with calling(Caller(output=Lines(lambda _, line: lines.append(line)))):
            return baking.with_baked_images(cluster, specs, {})

    with pytest.raises(PlaybookFailed):
        select()
    shutil.copytree(resource("playbooks", "roles", "docker"), tmp_path / "roles/docker")
    assert select() == list(specs)
    assert "installed on each node instead" in lines[-1]
