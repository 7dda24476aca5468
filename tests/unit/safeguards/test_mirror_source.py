"""Consul's source ``mirror`` opens as ``release`` if a cluster has stored it, and only then."""

import json
from pathlib import Path

import pytest

from provision.cli.app import run
from provision.cluster.cluster import Cluster
from provision.cluster.project.project_file import stored_variables, variables_file
from tests.stored.recordings import CLUSTER, unpack

URL = "https://mirror.example/consul"
MIRROR = {"consul_source": "mirror", "consul_mirror_url": URL}
RELEASE = {"consul_source": "release", "consul_release_url": URL}


@pytest.fixture
def cluster(tmp_path, monkeypatch):
    """Return a cluster of format 6 whose provision.yaml had the source ``mirror``."""
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("PROVISION_DIR", str(tmp_path / "state"))
    monkeypatch.setenv("PROVISION_CLUSTER", CLUSTER)
    folder = unpack("0.8.0", "docker", tmp_path / "state")
    (folder / "group_vars/all/project.yml").write_text(json.dumps(MIRROR | {"team": "blue"}))
    return Cluster.open(tmp_path / "state", CLUSTER)


def test_stored_variables_have_the_new_names_and_their_file_stays(cluster):
    file = variables_file(cluster.store)
    before = file.read_text()
    assert stored_variables(cluster.store) == RELEASE | {"team": "blue"}
    inventory = cluster.inventory()
    variables = inventory.variables(inventory.hosts[f"{CLUSTER}-node-1"])
    assert RELEASE.items() <= variables.items()
    assert "consul_mirror_url" not in variables
    assert file.read_text() == before


def test_a_play_gets_the_new_names(cluster):
    conditions = [f"{name} == '{value}'" for name, value in RELEASE.items()]
    tasks = [{"assert": {"that": [*conditions, "consul_mirror_url is undefined"]}}]
    Path("site.yml").write_text(
        json.dumps([{"hosts": "all", "gather_facts": False, "tasks": tasks}])
    )
    assert run(["play", "site.yml", "-e", "ansible_connection=local"]) == 0


@pytest.mark.parametrize(
    ("stored", "expected"),
    [
        ({"consul_source": "mirror"}, {"consul_source": "release"}),
        (MIRROR | {"consul_release_url": "https://unused.example"}, RELEASE),
        (RELEASE | {"consul_source": "mirror", "consul_mirror_url": ""}, RELEASE),
    ],
)
def test_the_url_is_the_one_that_the_source_has_read(cluster, stored, expected):
    variables_file(cluster.store).write_text(json.dumps(stored))
    assert stored_variables(cluster.store) == expected


def test_the_url_of_a_mirror_has_no_effect_on_another_source(cluster):
    variables_file(cluster.store).write_text(json.dumps(MIRROR | {"consul_source": "release"}))
    assert "consul_release_url" not in stored_variables(cluster.store)


@pytest.mark.parametrize("place", ["provision.yaml", "-e"])
def test_a_source_that_the_user_writes_is_refused_before_any_change(unformed, place):
    unformed.form(nodes=1, consul=True)
    if place == "provision.yaml":
        Path(place).write_text(json.dumps({"name": "lab", "variables": MIRROR}))
    options = f"-e '{json.dumps(MIRROR)}'" if place == "-e" else ""
    unformed.refuse(f"up --nodes 2 {options}", "needs consul_source as one of")
