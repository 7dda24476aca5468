"""Versions 2 and 3 of the registry use the same data, and listen only on the registry's port."""

from pathlib import Path

import pytest
import yaml

from provision.resources import resource
from tests.unit.roles.selection import named_tasks, run_in_role

(TASK,) = named_tasks("registry", "main.yml", "Run the registry")
SERVICE = TASK["community.docker.docker_swarm_service"]


def test_the_roles_configuration_replaces_that_of_the_image() -> None:
    template = resource("playbooks", "roles", "registry", "templates", "registry.yml.j2")
    configuration = yaml.safe_load(template.read_text())
    assert SERVICE["args"] == ["serve", SERVICE["configs"][-1]["filename"]]
    assert "debug" not in configuration["http"]
    (volume,) = SERVICE["mounts"]
    assert configuration["storage"]["filesystem"]["rootdirectory"] == volume["target"]


@pytest.mark.parametrize(
    ("image", "has_traces"),
    [
        ("registry:3.0.0", True),
        ("hub:2000/registry", True),
        ("registry:2.8.3", False),
        ("provision-registry:2", False),
    ],
)
def test_traces_are_turned_off_without_a_restart_of_version_2(
    tmp_path: Path, image: str, has_traces: bool
) -> None:
    tasks = [{"debug": {"msg": SERVICE["env"]}}]
    run = run_in_role(tmp_path, "registry", tasks, extra_vars={"registry_image": image})
    assert (run.results("a")[-1]["msg"] == {"OTEL_TRACES_EXPORTER": "none"}) is has_traces


@pytest.mark.parametrize(("state", "fails"), [("running", False), ("rejected", True)])
def test_a_registry_whose_new_task_does_not_run_fails_the_role(
    tmp_path: Path, state: str, fails: bool
) -> None:
    tasks = named_tasks("registry", "main.yml", "Check that the registry has started")
    variables = {"registry_node": "a", "registry_tasks": {"json": [{"Status": {"State": state}}]}}
    run = run_in_role(tmp_path, "registry", tasks, extra_vars=variables)
    assert ("did not start" in run.results("a")[-1]["msg"]) is fails
