"""The variables of an inventory apply to a cluster, which stores only the inventory's path."""

import json
from types import SimpleNamespace
from typing import Any

import pytest

from provision.cli.app import run
from provision.cluster.commands.sharing.exporting import export
from provision.cluster.commands.sharing.importing import import_cluster
from provision.cluster.commands.up import inventory_plan
from provision.cluster.commands.up.dry_run import changed_variables
from provision.cluster.credentials import consul_tls
from provision.cluster.inventories.passwords import Passwords, using
from provision.cluster.inventories.source import LostInventory
from provision.cluster.model.declaration import DeclaredNode
from provision.cluster.node_variables import declared_variables, setting
from provision.cluster.project.project_file import ProjectFile, read_project_file
from provision.cluster.survey.model import Survey
from provision.errors import InventoryError, TemplateError, UsageError
from provision.inventory import Vault
from tests.unit.cluster.inventories.project import Project
from tests.unit.unseen import denied

HOSTS = "[swarm_managers]\na\n[swarm_workers]\nb\n[web]\nb\n"
VAULT = Vault({"default": "open"})


def server(name: str) -> DeclaredNode:
    return DeclaredNode(name, 0, "static", options={"address": "127.0.0.1"})


@pytest.fixture
def project(project: Project) -> Project:
    project.write("inv/hosts.ini", HOSTS)
    project.write("inv/group_vars/all.yml", "docker_log_max_size: 1m\nsite: fra1\n")
    return project


def test_the_precedence_is_inventory_then_project_then_command(project: Project) -> None:
    project.write("inv/group_vars/web.yml", "docker_log_max_size: 2m\n")
    cluster = project.up("inv")
    assert [setting(cluster, name, "docker_log_max_size") for name in "ab"] == ["1m", "2m"]
    project.write("inv/host_vars/b.yml", "docker_log_max_size: 3m\n")
    assert setting(project.open(), "b", "docker_log_max_size") == "3m"
    ProjectFile(variables={"docker_log_max_size": "4m"}).store_variables(cluster.store)
    cluster = project.open()
    assert setting(cluster, "b", "docker_log_max_size") == "4m"
    assert "ignoring docker_log_max_size" in project.warnings()[0]
    cluster.use_settings(None, {"docker_log_max_size": "5m"})
    assert setting(cluster, "b", "docker_log_max_size") == "5m"


def test_the_inventory_overrides_what_provision_has_chosen(project: Project) -> None:
    project.write("inv/group_vars/all.yml", "cluster_no_proxy: own\nconsul_gossip_key: own\n")
    variables = declared_variables(project.up("inv"), "a")
    assert variables["cluster_no_proxy"] == "own"
    assert variables["consul_gossip_key"] != "own"


def test_templates_are_rendered_before_the_cluster_is_saved(project: Project) -> None:
    project.write(
        "inv/group_vars/web.yml",
        """
        swarm_listen_address: "{{ cluster_address }}:2377"
        docker_labels: ["{{ site }}", "{{ hostvars[groups.swarm_managers[0]].cluster_address }}"]
        docker_data_root: "/{{ ansible_facts.hostname }}"
        """,
    )
    cluster = project.propose("inv")
    variables = declared_variables(cluster, "b")
    assert variables["swarm_listen_address"] == "127.0.0.102:2377"
    assert variables["docker_labels"] == ["fra1", "127.0.0.101"]
    assert "{{" in variables["docker_data_root"]
    with pytest.raises(TemplateError, match="docker_data_root cannot be rendered"):
        setting(cluster, "b", "docker_data_root")


def test_certificates_name_a_templated_datacenter(project: Project) -> None:
    project.write("inv/group_vars/all.yml", "consul_datacenter: '{{ site }}'\nsite: fra1\n")
    cluster = project.up("inv")
    consul_tls.ensure(cluster)
    files = consul_tls.files_of(cluster.store)
    assert "server.fra1.consul" in files.read(files.server("a")).names


def test_a_running_consul_keeps_its_datacenter(project: Project) -> None:
    present = project.up(named=[server("a")])
    project.write("inv/group_vars/all.yml", "consul_datacenter: fra1\n")
    consul = {"origin": "own", "running": True, "datacenter": "dc1"}
    node: Any = SimpleNamespace(consul=consul)
    with pytest.raises(
        UsageError, match="consul_datacenter is fra1, but Consul on a runs with dc1"
    ):
        inventory_plan.refuse(present, project.propose("inv"), Survey({"a": node}))
    project.write("inv/host_vars/b.yml", "consul_datacenter: ams1\n")
    with pytest.raises(UsageError, match="only one datacenter"):
        inventory_plan.refuse(None, project.propose("inv"), Survey())


def test_other_nodes_get_the_settings_for_all_but_no_passwords(project: Project) -> None:
    project.write("inv/group_vars/swarm_workers.yml", "docker_mtu: 1400\nansible_password: x\n")
    variables = declared_variables(project.up("inv", named=[server("c")]), "c")
    assert (variables["docker_log_max_size"], variables["docker_mtu"]) == ("1m", 1400)
    assert "ansible_password" not in variables


def test_switches_apply_unless_an_option_sets_them(project: Project) -> None:
    project.write("inv/group_vars/all.yml", "consul_secure: false\nswarm_autolock: true\n")
    project.write("inv/host_vars/a.yml", "swarm_availability: drain\n")
    declaration = project.propose("inv", autolock=False).declaration
    assert (declaration.insecure_consul, declaration.autolock) == (True, False)
    assert declaration.node("a").availability == "drain"
    assert "ignoring swarm_autolock" in project.warnings("inv", autolock=False)[0]


def test_playbooks_see_the_groups_and_variables(
    project: Project, capsys: pytest.CaptureFixture[str]
) -> None:
    project.up("inv")
    assert run(["inventory", "--list"]) == 0
    assert json.loads(capsys.readouterr().out)["web"]["hosts"] == ["b"]
    project.write(
        "site.yml",
        """
        - hosts: web
          gather_facts: false
          tasks: [{debug: {msg: "{{ inventory_hostname }} {{ site }} {{ inventory_dir }}"}}]
        """,
    )
    assert run(["play", "site.yml"]) == 0
    assert f"b fra1 {project.folder / 'inv'}" in capsys.readouterr().out


def test_running_nodes_begin_and_cease_to_follow_only_with_approval(project: Project) -> None:
    project.up(named=[server("b"), server("a")])
    assert project.questions("inv") == {
        "a": "new from the inventory: docker_log_max_size, its group swarm_managers",
        "b": "new from the inventory: docker_log_max_size, its group swarm_workers",
    }
    project.write("inv/host_vars/b.yml", "docker_data_root: /srv\n")
    project.up("inv")
    project.write("inv/group_vars/all.yml", "docker_mtu: 1400\n")
    assert project.questions() == {}
    project.up()
    project.write("inv/hosts.ini", "[swarm_managers]\na\n")
    assert project.questions() == {"b": "no longer from an inventory: docker_data_root"}


def test_an_inventory_without_settings_needs_no_approval_and_may_vanish(project: Project) -> None:
    project.up(named=[server("a")])
    project.write("plain.ini", "a ansible_host=127.0.0.1\n")
    assert project.questions("plain.ini") == {}
    project.up("plain.ini")
    (project.folder / "plain.ini").unlink()
    assert list(project.open().inventory().hosts) == ["a"]
    assert "does not exist" in project.warnings()[0]


def test_an_inventory_that_cannot_be_seen_has_not_vanished(project: Project) -> None:
    project.write("private/plain.ini", "a ansible_host=127.0.0.1\n")
    project.up("private/plain.ini")
    with denied(project.folder / "private"), pytest.raises(InventoryError, match="denied"):
        project.open().inventory()


def test_a_moved_inventory_is_refused_until_up_names_it(project: Project) -> None:
    project.up("inv")
    (project.folder / "inv").rename(project.folder / "moved")
    for command in (project.open().inventory, project.propose):
        with pytest.raises(LostInventory, match="does not exist"):
            command()
    assert project.open().target("a").address == "127.0.0.101"
    assert set(project.questions(named=[server("a"), server("b")])) == {"a", "b"}
    assert project.questions("moved") == {}
    assert setting(project.up("moved"), "a", "docker_log_max_size") == "1m"


def test_a_take_over_needs_a_copy_of_the_inventory(project: Project) -> None:
    project.write("inv/group_vars/all.yml", "docker_log_max_size: 1m\nconsul_datacenter: fra1\n")
    consul_tls.ensure(project.up("inv"))
    passphrase = "a long passphrase"
    text = export(project.workspace, "lab", passphrase).text
    guest = import_cluster(project.folder / "guest", text, passphrase).cluster
    assert "consul_datacenter" not in declared_variables(guest, "a")
    other = Project(project.folder / "other")
    store = import_cluster(other.workspace, text, passphrase, take_over=True).cluster.store
    files = consul_tls.files_of(store)
    assert "server.fra1.consul" in files.read(files.server("a")).names
    with pytest.raises(LostInventory, match="does not know"):
        other.open().inventory()
    assert set(other.questions()) == {"a", "b"}
    assert other.questions("../inv") == {}
    assert setting(other.up("../inv"), "a", "docker_log_max_size") == "1m"


def test_a_plan_hides_the_values_of_a_vault(project: Project) -> None:
    present = project.up(named=[server("a")])
    project.write("inv/host_vars/a.yml", VAULT.encrypt("consul_log_level: debug\n"))
    with using(Passwords(vault=VAULT)):
        changes = changed_variables(present, project.propose("inv"))
    assert changes["consul_log_level"] == (None, "(hidden)")
    assert changes["docker_log_max_size"] == (None, "1m")


def test_init_declares_the_inventory_and_not_its_hosts(project: Project) -> None:
    project.up("inv")
    assert run(["init"]) == 0
    assert read_project_file(project.folder).servers == ("./inv",)
