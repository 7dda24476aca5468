"""A cluster that is declared without Consul stays that way, and commands leave Consul alone."""

import json
from pathlib import Path

import pytest

from provision.cluster.cluster import Cluster, requested_declaration
from provision.cluster.commands.bootstrap.command import bootstrap
from provision.cluster.commands.drills.run import DRILLS, run_drills
from provision.cluster.commands.sharing import sealed
from provision.cluster.commands.sharing.exporting import export
from provision.cluster.commands.sharing.importing import import_cluster
from provision.cluster.commands.up.without_consul import refuse_dependent_settings
from provision.cluster.credentials import consul_tls, docker_tls
from provision.cluster.credentials.grants import Grants
from provision.cluster.model.request import ClusterRequest
from provision.cluster.nodes.former_servers import leaving_parts
from provision.cluster.project.project_file import FILE, read_project_file
from provision.errors import DataError, UsageError
from provision.machines.driver import Endpoint
from provision.stacks import examples
from provision.verify.checks.base import ClusterView
from tests import forked
from tests.declarations import declared
from tests.unit.cluster.static_cluster import static_cluster
from tests.unit.fake_nodes import FakeNodes

PASSPHRASE = "correct horse battery"


def make_cluster(workspace: Path, *, has_consul: bool) -> Cluster:
    endpoint = Endpoint("127.0.0.1", "root", port=1, cluster_address="127.0.0.1")
    declaration = declared(nodes=1, managers=1, has_consul=has_consul)
    cluster = static_cluster(workspace, {"lab-node-1": endpoint}, declaration)
    docker_tls.ensure(cluster)
    consul_tls.ensure(cluster)
    return cluster


@pytest.fixture
def cluster(tmp_path: Path) -> Cluster:
    return make_cluster(tmp_path / "home", has_consul=False)


def test_the_file_declares_it(tmp_path: Path) -> None:
    (tmp_path / FILE).write_text("consul: {enabled: false}")
    project = read_project_file(tmp_path)
    assert (project.shape, project.variables) == ({"has_consul": False}, {})


@pytest.mark.parametrize("text", ["consul: false", "variables: {consul_enabled: false}"])
def test_other_spellings_are_corrected(tmp_path: Path, text: str) -> None:
    (tmp_path / FILE).write_text(text)
    with pytest.raises(DataError) as caught:
        read_project_file(tmp_path)
    assert "consul: {enabled: false}" in str(caught.value.hint)


def test_the_state_has_the_same_layout_as_with_consul(cluster: Cluster, tmp_path: Path) -> None:
    other = make_cluster(tmp_path / "other", has_consul=True)
    assert cluster.store.state_file.read_text() == other.store.state_file.read_text()
    assert "has_consul" not in json.loads(cluster.store.state_file.read_text())["declaration"]


def test_the_declaration_stays_until_an_option_changes_it(cluster: Cluster) -> None:
    store = Cluster.open(cluster.store.root, "lab").store
    for value, expected in ((None, False), (True, True)):
        request = ClusterRequest(nodes=3, has_consul=value)
        assert requested_declaration(store, store.read(), request).has_consul is expected


def test_the_inventory_has_no_consul_agents_and_no_certificates_are_issued(
    cluster: Cluster,
) -> None:
    inventory = cluster.inventory()
    assert inventory.variables(inventory.hosts["lab-node-1"])["consul_enabled"] is False
    assert not inventory.match("consul_servers:consul_clients")
    assert not list(cluster.store.directory.glob("consul/**/*.pem"))


@pytest.mark.parametrize(("person", "take_over"), [(None, False), (None, True), ("ann", False)])
def test_an_export_keeps_the_declaration(
    cluster: Cluster,
    tmp_path: Path,
    monkeypatch: pytest.MonkeyPatch,
    person: str | None,
    take_over: bool,
) -> None:
    monkeypatch.setattr(sealed, "_COST", {"n": 1 << 10, "r": 8, "p": 1})
    if person:
        Grants(cluster.store).add(person)
    text = export(cluster.store.root, "lab", PASSPHRASE, person).text
    import_cluster(tmp_path / "there", text, PASSPHRASE, take_over=take_over)
    assert [node.roles for node in Cluster.open(tmp_path / "there", "lab").nodes] == ["manager"]


def test_down_leaves_another_consul_on_an_existing_server_alone(cluster: Cluster) -> None:
    nodes = FakeNodes({"/v1/agent/members": [{"Name": "lab-node-1"}]})
    view = ClusterView(cluster.nodes, nodes)
    formed = {"swarm": ["lab-node-1"], "consul": ["lab-node-1"]}
    assert leaving_parts(view, {"lab-node-1"}, formed) == {"lab-node-1": []}


@pytest.mark.parametrize(
    "variables",
    [{"consul_dns": True}, {"consul_services": "yes"}, {"docker_cluster_store": "consul://x"}],
)
def test_settings_that_need_consul_are_refused(
    cluster: Cluster, variables: dict[str, object]
) -> None:
    cluster.use_settings(None, variables)
    with pytest.raises(UsageError, match=f"{min(variables)} needs Consul"):
        refuse_dependent_settings(cluster)


def test_operations_that_need_consul_are_refused(cluster: Cluster) -> None:
    for operation in (
        lambda: bootstrap(cluster.store.root, "lab", ["consul"]),
        lambda: run_drills(cluster.store.root, "lab", [DRILLS["consul-leader"]]),
        lambda: examples.require(cluster, examples.EXAMPLES["traefik"]),
    ):
        with pytest.raises(UsageError, match="declared without Consul"):
            operation()  # type: ignore[no-untyped-call]


@pytest.mark.parametrize(
    "command",
    [
        "consul members",
        "consul env",
        "consul ui",
        "consul backup file",
        "consul restore file",
        "consul rotate gossip",
        "consul upgrade --version 2.0.4",
        "recover consul",
    ],
)
def test_consuls_commands_say_how_to_add_it(cluster: Cluster, tmp_path: Path, command: str) -> None:
    environment = {"PROVISION_DIR": str(cluster.store.root), "PROVISION_CLUSTER": "lab"}
    result = forked.run(command.split(), cwd=tmp_path, env=environment, timeout=60)
    assert result.returncode == 2
    assert "cluster 'lab' is declared without Consul" in result.stderr
    assert "up --consul" in result.stderr


def test_init_writes_the_declaration(cluster: Cluster, tmp_path: Path) -> None:
    environment = {"PROVISION_DIR": str(cluster.store.root)}
    assert forked.run(["init", "lab"], cwd=tmp_path, env=environment, timeout=60).returncode == 0
    assert read_project_file(tmp_path).shape["has_consul"] is False
