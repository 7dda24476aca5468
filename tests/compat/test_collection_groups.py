"""The collection's playbooks give each host the roles that `up` gives it, under every runner.

The playbooks and the roles' variables are the real ones. Each file of tasks is replaced with a task
that prints what the role would make of the host, so no node is needed.
"""

import os
import re
import shutil
import subprocess
from pathlib import Path

import pytest

from provision.cli.app import run
from provision.cluster.inventories import roles
from provision.inventory import load_inventory
from provision.playbook.collections import SHIPPED, Collections
from provision.resources import resource
from tests.compat import ansible_venv
from tests.unit.cluster.inventories.conftest import project  # noqa: F401 - a fixture

# ruff: noqa: F811 - the tests' arguments name this fixture

SWARM = "[swarm_workers]\nw1\nw2\n[swarm_managers]\nm1\n"
CONSUL = "[consul_clients:children]\nswarm_workers\n[consul_servers]\nm1\n"
OTHERS = "jump\n[databases]\ndb\nw1\n"
NO_CONSUL = "[all:vars]\nconsul_enabled=false\n"
NESTED = "[web]\nc\nb\na\n[db]\nd\n[production:children]\nweb\n"
"""Ansible's group ``all`` begins with d, which is written last."""

INVENTORIES = {
    "`swarm_managers`, `consul_servers`": ["[swarm_managers]\nm[1:3]\n[consul_servers]\nm[1:3]"],
    "`swarm_workers`, `consul_clients`": [SWARM + CONSUL],
    "one of the swarm's groups, if both Consul groups are empty": [
        SWARM + "[consul_servers]\n",
        OTHERS + SWARM + NO_CONSUL,
    ],
    "none of the four": [OTHERS + SWARM + CONSUL, OTHERS + SWARM],
    "none of the four, if all four are empty": ["b\na\n[swarm_managers]\n", NESTED],
}

PROBES = {
    "docker": "docker",
    "consul/tasks/install.yml": "consul",
    "consul/tasks/cluster.yml": "{{ 'server' if consul_is_server else 'client' }}",
    "swarm": "{{ 'manager' if inventory_hostname in swarm_provision_managers else 'worker' }}",
}


def accepted_rows() -> list[str]:
    page = Path(__file__).parents[2] / "docs" / "reference" / "inventories.md"
    table = page.read_text().partition("| groups of a host |")[2].partition("\n\n")[0]
    rows = re.findall(r"(?m)^\| (.+?) \| (.+) \|$", table)[1:]
    return [groups for groups, result in rows if not result.startswith("refused")]


CASES = [
    pytest.param(text, id=f"{row}-{number}")
    for row in accepted_rows()
    for number, text in enumerate(INVENTORIES[row])
]


@pytest.fixture(scope="module")
def probes(tmp_path_factory) -> Path:
    folder = shutil.copytree(resource("playbooks"), tmp_path_factory.mktemp("probes") / "copy")
    for file in [*folder.glob("roles/*/meta/*"), *folder.glob("roles/*/handlers/*")]:
        file.unlink()
    for file in folder.glob("roles/*/tasks/*.yml"):
        name = str(file.relative_to(folder / "roles")).removesuffix("/tasks/main.yml")
        probe = f'- debug: {{msg: "probe {{{{ inventory_hostname }}}} {PROBES.get(name)}"}}'
        file.write_text(probe if name in PROBES else "[]")
    return folder


@pytest.fixture
def play(request, probes, capsys, monkeypatch, tmp_path):
    """Return a function that runs a playbook, and returns the parts that each host gets."""
    monkeypatch.setenv("ANSIBLE_GATHERING", "explicit")

    def play(playbook: str, *arguments: str) -> dict[str, set[str]]:
        arguments = (str(probes / playbook), *arguments)
        if find_program := getattr(request, "param", None):
            environment = dict(os.environ, ANSIBLE_HOME=str(tmp_path / "home"), LC_ALL="C.UTF-8")
            command = [find_program("ansible-playbook"), *arguments]
            result = subprocess.run(command, env=environment, capture_output=True, text=True)
            status, output = result.returncode, result.stdout + result.stderr
        else:
            status, output = run(["play", *arguments]), "".join(capsys.readouterr())
        assert status == 0, output
        parts: dict[str, set[str]] = {}
        for host, part in re.findall(r'"probe (\w+) (\w+)"', output):
            parts.setdefault(host, set()).add(part)
        return parts

    return play


def parts_of(cluster) -> dict[str, set[str]]:
    return {
        node.name: {"docker", node.swarm, *(("consul", node.consul) if node.consul else ())}
        for node in map(cluster.declaration.resolve, cluster.declaration.nodes)
    }


def test_every_inventory_belongs_to_a_row_of_the_manual():
    assert accepted_rows() == list(INVENTORIES)


@pytest.mark.parametrize("text", CASES)
@pytest.mark.parametrize(
    "play",
    [
        pytest.param(None, id="provision"),
        pytest.param(ansible_venv.program, id="ansible"),
        pytest.param(ansible_venv.oldest_for_collection, id="oldest", marks=pytest.mark.long),
    ],
    indirect=True,
)
def test_site_forms_the_cluster_of_up_and_bootstrap(project, play, text):
    hosts = project.write("hosts.ini", text)
    assert play("site.yml", "-i", hosts) == parts_of(project.propose(hosts))


@pytest.mark.parametrize("text", CASES)
def test_certificates_are_issued_for_the_managers(project, text):
    hosts = project.write("hosts.ini", text)
    servers = {host.name for host in roles.consul_servers(load_inventory([hosts]))}
    assert servers == {node.name for node in project.propose(hosts).declaration.managers}


@pytest.mark.parametrize("play", [ansible_venv.program], indirect=True)
def test_consul_is_not_formed_through_a_client(project, play):
    with pytest.raises(AssertionError, match="Ansible begins with d"):
        play("consul.yml", "-i", project.write("hosts.ini", NESTED))


def test_a_limit_changes_no_role(project, play):
    hosts = project.write("hosts.ini", NESTED)
    assert play("site.yml", "-i", hosts, "--limit", "d") == {
        "d": parts_of(project.propose(hosts))["d"]
    }


def test_the_number_of_managers_can_be_chosen(project, play):
    hosts = project.write("hosts.ini", NESTED)
    parts = play("site.yml", "-i", hosts, "-e", "provision_managers=1")
    assert parts == parts_of(project.propose(hosts, managers=1))


def test_combinations_that_up_refuses_keep_their_meaning(project, play):
    hosts = project.write("hosts.ini", "jump\n[swarm_managers]\na\n[consul_servers]\nb")
    assert play("site.yml", "-i", hosts) == {
        "a": {"docker", "consul", "manager"},
        "b": {"docker", "consul", "server"},
    }


def test_consuls_playbook_leaves_out_a_swarm_without_consul(project, play):
    assert play("consul.yml", "-i", project.write("hosts.ini", SWARM + NO_CONSUL)) == {}


@pytest.mark.parametrize(
    ("text", "options"), [("a\n[web]\nb", ()), ("a\n[swarm_managers]\nb", ("provision_nodes=all",))]
)
def test_docker_alone_can_be_installed_on_all_hosts(project, play, text, options):
    arguments = (word for option in options for word in ("-e", option))
    parts = play("docker.yml", "-i", project.write("hosts.ini", text), *arguments)
    assert parts == {"a": {"docker"}, "b": {"docker"}}


def test_no_playbook_selects_a_host_that_is_no_node(project, capsys):
    playbooks = [f"{SHIPPED}.{name}" for name in Collections().playbook_names(SHIPPED)]
    hosts = project.write("hosts.ini", OTHERS + SWARM)
    assert run(["play", *playbooks, "-i", hosts, "--list-hosts"]) == 0
    output = capsys.readouterr().out
    assert set(re.findall(r"(?m)^ {6}(\w+)$", output)) == {"m1", "w1", "w2"}
    assert "hosts (0)" not in output
