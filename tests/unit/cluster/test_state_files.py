"""The files of a cluster: its inventory, its secrets, and errors for damaged files."""

import base64
import json
import os
import shlex
import shutil
import subprocess
import tempfile
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
import yaml
from hypothesis import given
from hypothesis import strategies as st

from provision.cluster.cluster import GOSSIP_KEY, Cluster, with_new_secrets
from provision.cluster.commands.sharing import origin
from provision.cluster.model.declaration import DeclaredNode
from provision.cluster.model.inventory_file import inventory_text
from provision.errors import ProvisionError
from provision.machines.driver import Endpoint
from provision.machines.static import StaticDriver
from provision.runner.connections.ssh_arguments import parse
from tests.declarations import declared
from tests.examples import examples
from tests.unit.cluster.static_cluster import static_cluster

KEY = "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIPCTIbMbmwZFIdOOAJCxA4QtVW+MgdtR6QLtAuFafRFr"
VALUES: st.SearchStrategy[Any] = st.sampled_from(
    [
        *(None, True, -1, 0, 3, 1e300, 10**30, "", "3", "x\ny", "-x", "static", "é", "{{ x }}"),
        *([], [1], ["a"], [[]], [{}], {}, {"a": 1}, {"1": "a"}, {"a": {}}),
    ]
)


@pytest.fixture(scope="module")
def saved(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Path]:
    """Return a workspace with a cluster of two adopted servers."""
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(os, "fsync", lambda descriptor: None)  # thousands of calls take minutes
        yield _create_workspace(tmp_path_factory.mktemp("workspace"))


def _create_workspace(folder: Path) -> Path:
    endpoints = {
        name: Endpoint(f"192.0.2.{n}", "root", cluster_address=f"10.0.0.{n}", host_keys=(KEY,))
        for n, name in enumerate(("db-1", "db-2"), 1)
    }
    named = [
        DeclaredNode(
            name, 100 + n, "static", options={"address": endpoint.address}, tls_sans=("db",)
        )
        for n, (name, endpoint) in enumerate(endpoints.items(), 1)
    ]
    declaration = declared(nodes=0, managers=1, named=named, labels={"db-1": {"disk": "ssd"}})
    cluster = static_cluster(folder, endpoints, declaration)
    with cluster.store.lock(imported=True):
        cluster.save()
    for n, (name, endpoint) in enumerate(endpoints.items(), 1):
        StaticDriver().remember(cluster.spec, name, 100 + n, endpoint)
    origin.write(cluster.store, origin.Origin.of_workspace(cluster.store))
    return folder


def places(value: Any) -> Iterator[tuple[Any, Any]]:
    """Yield a (container, key) pair for every item of a document's mappings and lists."""
    if isinstance(value, dict | list):
        for key in list(value) if isinstance(value, dict) else range(len(value)):
            yield value, key
            yield from places(value[key])


def copy_workspace(saved: Path, workspace: Path, name: str) -> Path:
    """Copy the workspace, and return the path of the file that the test changes."""
    shutil.copytree(saved, workspace)
    folder = workspace / "clusters" / "lab"
    if name != "imported.json":  # an imported cluster cannot be changed
        (folder / "imported.json").unlink()
    return folder / name


def use(workspace: Path) -> None:
    """Open the cluster and read its files, as every command does."""
    cluster = Cluster.open(workspace, "lab")
    assert cluster.nodes is not None
    assert cluster.targets() is not None
    assert cluster.consul is not None or cluster.shape.insecure_consul
    for name in cluster.endpoints:
        cluster.driver.endpoint(cluster.spec, name)
    if origin.read(cluster.store) is None:
        with Cluster.open_for_change(workspace, "lab") as locked_cluster:
            locked_cluster.save()


@examples(200)
@given(st.sampled_from(["state.json", "servers.json", "imported.json"]), st.data())
def test_a_changed_file_is_read_or_refused(saved: Path, name: str, data: st.DataObject) -> None:
    with tempfile.TemporaryDirectory() as folder:
        workspace = Path(folder) / "w"
        file = copy_workspace(saved, workspace, name)
        document = json.loads(file.read_text())
        container, key = data.draw(st.sampled_from(list(places(document))))
        if data.draw(st.booleans()):
            container[key] = data.draw(VALUES)
        else:
            del container[key]
        file.write_text(json.dumps(document))
        try:
            use(workspace)
        except ProvisionError as error:
            assert error.render()


@examples(100)
@given(
    st.sampled_from(
        [
            *("state.json", "servers.json", "imported.json", "id", "id_ed25519", "id_ed25519.pub"),
            "group_vars/all/secrets.yml",
        ]
    ),
    st.binary(max_size=12),
    st.data(),
)
def test_a_damaged_file_is_read_or_refused(
    saved: Path, name: str, damage: bytes, data: st.DataObject
) -> None:
    with tempfile.TemporaryDirectory() as folder:
        workspace = Path(folder) / "w"
        file = copy_workspace(saved, workspace, name)
        content = file.read_bytes()
        offset = data.draw(st.integers(0, len(content)))
        file.write_bytes(
            content[:offset] + damage + content[offset + data.draw(st.integers(0, 9)) :]
        )
        try:
            use(workspace)
        except ProvisionError as error:
            assert error.render()


def test_inventory_groups_by_role_and_pins_host_keys() -> None:
    declaration = declared(nodes=4)
    specs = declaration.specs()
    endpoints = {
        spec.name: Endpoint(f"10.9.0.{spec.index}", "root", key_file=Path("/k/id"))
        for spec in specs
    }
    nodes = [declaration.resolve(node, endpoints[node.name].address) for node in declaration.nodes]
    inventory = yaml.safe_load(
        inventory_text("lab", "10.9.0.0/24", nodes, endpoints, Path("/k/known_hosts"))
    )["all"]
    assert inventory["vars"] == {
        "cluster_name": "lab",
        "cluster_subnet": "10.9.0.0/24",
        "cluster_no_proxy": "localhost,127.0.0.1,::1,10.9.0.0/24",
    }
    children = {name: list(group["hosts"]) for name, group in inventory["children"].items()}
    assert children["swarm_managers"] == children["consul_servers"] == [n.name for n in nodes[:3]]
    assert children["swarm_workers"] == children["consul_clients"] == ["lab-node-4"]
    host = inventory["hosts"]["lab-node-1"]
    assert host["ansible_host"] == host["cluster_address"] == "10.9.0.1"
    assert host["ansible_ssh_private_key_file"] == "/k/id"
    assert 'UserKnownHostsFile="/k/known_hosts"' in host["ansible_ssh_common_args"]
    assert "StrictHostKeyChecking=yes" in host["ansible_ssh_common_args"]


def test_servers_outside_the_subnet_are_reached_without_a_proxy() -> None:
    declaration = declared(nodes=3)
    addresses = ["10.9.0.1", "192.0.2.7", "db.example.com"]
    nodes = [declaration.resolve(n, a) for n, a in zip(declaration.nodes, addresses, strict=True)]
    endpoints = {node.name: Endpoint(node.address, "root") for node in nodes}
    text = inventory_text("lab", "10.9.0.0/24", nodes, endpoints, Path("/k/known_hosts"))
    no_proxy = yaml.safe_load(text)["all"]["vars"]["cluster_no_proxy"]
    assert no_proxy == "localhost,127.0.0.1,::1,10.9.0.0/24,192.0.2.7,db.example.com"


def test_the_gossip_key_is_created_once() -> None:
    secrets = with_new_secrets({})
    assert len(base64.b64decode(secrets[GOSSIP_KEY])) == 32
    assert with_new_secrets(secrets) == secrets
    assert with_new_secrets({}) != secrets


def test_a_workspace_path_can_contain_a_space() -> None:
    known_hosts = Path("/my projects/known_hosts")
    declaration = declared(1, 1)
    (node,) = declaration.nodes
    endpoint = Endpoint("10.9.0.1", "root")
    text = inventory_text(
        "lab", None, [declaration.resolve(node, "10.9.0.1")], {node.name: endpoint}, known_hosts
    )
    arguments = yaml.safe_load(text)["all"]["hosts"]["lab-node-1"]["ansible_ssh_common_args"]
    assert parse(arguments, "ansible_ssh_common_args").known_hosts == str(known_hosts)
    options = [*shlex.split(arguments), "-G", "anything"]
    completed = subprocess.run(["ssh", *options], capture_output=True, text=True, check=True)
    assert f"userknownhostsfile {known_hosts}" in completed.stdout.splitlines()


def test_a_machine_that_up_is_about_to_remove_can_be_reached(tmp_path: Path) -> None:
    endpoints = {f"lab-node-{n}": Endpoint("127.0.0.1", "root", port=n) for n in (1, 2)}
    cluster = static_cluster(tmp_path, endpoints, declared(nodes=2, managers=1))
    targets = cluster.targets()
    cluster.declaration = cluster.declaration.without("lab-node-2")
    assert cluster.targets() == targets
    assert cluster.become("lab-node-2") == cluster.become("lab-node-1")
