"""A cluster follows an inventory from a script or a plugin. No test connects to a server."""

import os
import re
from pathlib import Path

import pytest

from provision.cluster.node_variables import declared_variables
from provision.cluster.servers import read_servers
from provision.errors import InventoryError
from provision.installed_ansible import InstalledAnsible
from tests.compat import ansible_venv
from tests.unit.cluster.inventories.project import Project

RECIPES = Path(__file__).parents[4] / "docs" / "recipes.md"
RECORDED = Path(__file__).with_name("tofu_output.json")
"""`tofu output -json` of OpenTofu 1.11.5 for the recipe's main.tf. Before `apply`, it is {}."""


@pytest.fixture
def output(project: Project, monkeypatch: pytest.MonkeyPatch) -> Path:
    """Write the files of the recipe for OpenTofu, and return the file that a fake `tofu` prints."""
    page = RECIPES.read_text(encoding="utf-8")
    section = page.split("\n## Use servers from Terraform or OpenTofu\n")[1].partition("\n## ")[0]
    for text, name in re.findall(r"(?s)```\w+\n((?:#![^\n]*\n)?# (\S+)\n.*?)```", section):
        project.write(name, text)
    project.write("bin/tofu", '#!/bin/sh\n[ "$*" = "output -json -no-color" ] && cat output.json')
    for program in ("bin/tofu", *re.findall(r"chmod \+x (\S+)", section)):
        Path(program).chmod(0o755)
    monkeypatch.setenv("PATH", str(project.folder / "bin"), prepend=os.pathsep)
    recorded = RECORDED.read_text().replace("192.0.2.", "127.0.0.")
    return Path(project.write("infra/output.json", recorded))


@pytest.mark.parametrize("path", ["production", "production/servers.py"])
def test_the_recipe_gives_servers_with_roles_groups_and_variables(
    project: Project, output: Path, path: str
) -> None:
    assert {server.name: server.options for server in read_servers([path])} == {
        name: {"address": f"127.0.0.{number}", "user": "deploy"}
        for number, name in enumerate(["alpha", "bravo", "charlie"], 11)
    }
    cluster = project.up(path)
    assert [node.name for node in cluster.declaration.managers] == ["alpha"]
    assert cluster.inventory().groups_map()["databases"] == ["charlie"]
    variables = declared_variables(cluster, "charlie")
    assert variables["consul_datacenter"] == "fra1"
    assert variables["swarm_node_labels"] == {"disk": "ssd"}


def test_a_later_command_runs_the_script_again_from_any_folder(
    project: Project, output: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    project.up("production")
    output.write_text(output.read_text().replace("databases", "caches"))
    monkeypatch.chdir(project.workspace)
    groups = project.open().inventory().groups_map()
    assert groups["caches"] == ["charlie"] and "databases" not in groups


def test_the_recipe_says_why_it_has_no_servers(output: Path) -> None:
    output.write_text("{}")
    with pytest.raises(InventoryError, match="run `tofu apply`"):
        read_servers(["production"])
    output.unlink()
    with pytest.raises(InventoryError, match=r"cat: output\.json"):
        read_servers(["production"])


def test_a_plugin_gives_addresses_roles_and_groups(
    project: Project, monkeypatch: pytest.MonkeyPatch
) -> None:
    core = next(ansible_venv.program("ansible").parents[1].glob("lib/*/site-packages/ansible"))
    ansible = InstalledAnsible(core, "2.19")
    monkeypatch.setattr("provision.inventory.plugins.installed_ansible", lambda: ansible)
    project.write("inv/1.ini", "a ip=127.0.0.11 role=workers\nb ip=127.0.0.12 role=managers\n")
    project.write(
        "inv/2.yml",
        """
        plugin: ansible.builtin.constructed
        compose: {ansible_host: ip}
        keyed_groups: [{key: role, prefix: swarm}]
        groups: {web: role == 'workers'}
        """,
    )
    project.write("inv/group_vars/web.yml", "swarm_node_labels: {ip: '{{ ip }}'}\n")
    cluster = project.up("inv")
    assert cluster.declaration.node("a").options == {"address": "127.0.0.11"}
    assert [node.name for node in cluster.declaration.managers] == ["b"]
    assert cluster.inventory().groups_map()["web"] == ["a"]
    assert declared_variables(cluster, "a")["swarm_node_labels"] == {"ip": "127.0.0.11"}
