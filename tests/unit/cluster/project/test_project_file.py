"""provision.yaml: what it declares, and how mistakes in it are reported."""

import json
from pathlib import Path
from typing import Any

import pytest
import yaml

from provision.cluster.commands.plan import plan
from provision.cluster.commands.up.request import UpRequest
from provision.cluster.model.declaration import MAX_NODES
from provision.cluster.model.request import ClusterRequest
from provision.cluster.project.project_file import FILE, SCHEMA, read_project_file, stored_variables
from provision.errors import DataError, UsageError
from provision.machines.store import ClusterStore
from provision.resources import resource

SECTIONS = ("docker", "consul", "swarm")


def read(folder: Path, text: str) -> Any:
    (folder / FILE).write_text(text)
    return read_project_file(folder)


def test_settings_become_options_and_variables_of_roles(tmp_path: Path) -> None:
    project = read(
        tmp_path,
        """
name: staging
nodes: 3
memory: 2048
servers: [root@192.0.2.1]
networks: [{name: services, subnet: 10.10.1.0/24}]
docker: {source: distribution}
consul: {version: 1.21.5, dns: true, secure: false}
swarm: {autolock: true}
variables: {proxy_environment: {http_proxy: "http://proxy"}}
""",
    )
    assert (project.name, project.servers) == ("staging", ("root@192.0.2.1",))
    assert project.shape == {
        "nodes": 3,
        "memory": 2048,
        "insecure_consul": True,
        "autolock": True,
    }
    assert project.variables == {
        "proxy_environment": {"http_proxy": "http://proxy"},
        "docker_source": "distribution",
        "consul_version": "1.21.5",
        "consul_dns": True,
        "swarm_networks": [{"name": "services", "subnet": "10.10.1.0/24", "attachable": True}],
    }


def test_names_can_be_written_to_the_state_of_a_cluster(tmp_path: Path) -> None:
    (tmp_path / "provision.yaml").write_text(
        "{name: lab, release: trixie, driver: docker, servers: [root@192.0.2.1]}"
    )
    project = read_project_file(tmp_path)
    names = [project.name, project.driver, *project.servers, *project.shape.values()]
    assert yaml.safe_load(yaml.safe_dump(names)) == [
        "lab",
        "docker",
        "root@192.0.2.1",
        "trixie",
    ]


def test_variables_are_stored_until_a_file_removes_them(tmp_path: Path) -> None:
    store = ClusterStore(tmp_path / "state", "lab")
    project = read(tmp_path, "{docker: {version: '28'}, networks: [{name: extra}]}")
    project.store_variables(store)
    read_project_file(tmp_path / "elsewhere").store_variables(store)
    assert stored_variables(store) == {
        "docker_version": "28",
        "swarm_networks": [{"name": "extra"}, {"name": "services", "attachable": True}],
    }
    read(tmp_path, "nodes: 3").store_variables(store)
    assert stored_variables(store) == {}


def test_numbers_mean_what_the_user_wrote(tmp_path: Path) -> None:
    project = read(
        tmp_path,
        """
nodes: 010
memory: 01024
driver_options: {tag: 1.20}
docker: {environment: {LEVEL: 0.50, COUNT: 3}}
variables: {consul_version: 1.20, file_mode: 0644, ratio: 1.5, app: {version: 2.10}}
""",
    )
    assert project.shape == {"nodes": 10, "memory": 1024}
    assert project.driver_options == {"tag": "1.20"}
    assert project.variables == {
        "docker_environment": {"LEVEL": "0.50", "COUNT": 3},
        "consul_version": "1.20",
        "file_mode": 0o644,
        "ratio": 1.5,
        "app": {"version": 2.1},
    }
    (warning,) = project.warnings
    assert "variables.app.version as the number 2.1;" in warning
    assert warning.endswith('"2.10"')


@pytest.mark.parametrize(
    ("options", "message", "hint"),
    [
        ({"nodes": 100_000}, f"the limit is {MAX_NODES}", "fewer nodes"),
        ({"nodes": 245}, "has addresses for 244", "/23"),
        ({"nodes": 300, "subnet": "10.9.0.0/24"}, "is too small", "/23"),
        ({"subnet": "10.0.0.0/33"}, "is not an IPv4 network", ""),
    ],
)
def test_plan_refuses_nodes_that_cannot_have_an_address(
    tmp_path: Path, options: dict[str, Any], message: str, hint: str
) -> None:
    with pytest.raises(UsageError, match=message) as caught:
        plan(tmp_path, "lab", UpRequest(ClusterRequest(**options), driver="docker"))
    assert hint in caught.value.hint


def test_a_folder_without_the_file_declares_nothing(tmp_path: Path) -> None:
    assert read_project_file(tmp_path).shape == {}
    assert read(tmp_path, "# nothing yet\n").name is None


@pytest.mark.parametrize(
    ("text", "message", "hint"),
    [
        ("node: 3", "there is no setting 'node'", "did you mean 'nodes'?"),
        ("consul:\n  verson: 1.8.7", "there is no setting 'consul.verson'", "'version'"),
        ("consul: {wait: 5}", "no setting 'consul.wait'", "`variables: {consul_wait: VALUE}`"),
        ("consul_dns: true", "no setting 'consul_dns'", "`consul: {dns: VALUE}`"),
        ("monitoring_port: 1", "no setting", "`variables: {monitoring_port: VALUE}`"),
        ("consul: {version: 1.21}", "consul.version must be text", 'version: "1.21"'),
        ("docker: {version: 28.10}", "docker.version must be text", 'version: "28.10"'),
        ("consul: {datacenter: no}", "consul.datacenter must be text", 'datacenter: "no"'),
        ("servers: [1.20]", "servers 1 must be text", '"1.20" with quotes'),
        ("subnet: 10.0.0.0/33", "not a network", "10.20.0.0/24"),
        ("networks: [{name: a, subnet: 10.0.0.0/33}]", "networks 1.subnet cannot be", ""),
        ("networks: [{name: a}, {name: a}]", "two networks with the name 'a'", ""),
        ("swarm: {default_addr_pool: [banana]}", "'banana'", ""),
        ("swarm: {subnet_size: 99}", "swarm.subnet_size cannot be 99", "at most 29"),
        ("swarm: {certificate_hours: -1}", "cannot be -1", "at least 0"),
        ("variables: {a: !vault '$ANSIBLE_VAULT;1.1;AES256'}", "variables.a cannot have", "-e @"),
        ("variables: {a: !!set {b}}", "variables.a cannot have a YAML tag", ""),
        ("cpus: .nan", "not a number of CPUs", ""),
        ("nodes: 1:30", "nodes must be a number", "digits"),
        ("nodes: 100000", "nodes cannot be 100000", f"at most {MAX_NODES}"),
        ("nodes: three", "nodes must be a number", ""),
        ("nodes: true", "nodes must be a number", ""),
        ("networks: [{subnet: 10.0.0.0/8}]", "networks 1 needs 'name'", ""),
        ("docker: {source: snap}", "docker.source cannot be 'snap'", "distribution"),
        ("name: My Cluster", "name cannot be 'My Cluster'", "lower-case"),
        ("- nodes: 3", "the file must be a mapping", ""),
    ],
)
def test_mistakes_are_reported_with_their_location(
    tmp_path: Path, text: str, message: str, hint: str
) -> None:
    with pytest.raises(DataError) as caught:
        read(tmp_path, text)
    assert message in caught.value.message
    assert hint in (caught.value.hint or "")
    assert str(caught.value.at).startswith(FILE)


def test_settings_of_sections_are_variables_of_the_shipped_roles() -> None:
    properties = json.loads(SCHEMA.read_text())["properties"]
    for role in SECTIONS:
        specification = yaml.safe_load(
            resource("playbooks", "roles", role, "meta", "argument_specs.yml").read_text()
        )
        options = specification["argument_specs"]["main"]["options"]
        for setting in properties[role]["properties"]:
            name = f"{role}_{setting}"
            if name == "consul_enabled":  # Playbooks read it, to skip the whole role.
                continue
            assert name in options, name
            assert not options[name].get("no_log"), f"{name} is a secret"
