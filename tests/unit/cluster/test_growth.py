"""Commands do not read or write the whole cluster once per node."""

from pathlib import Path
from unittest.mock import Mock, patch

from provision.cluster.cluster import Cluster
from provision.cluster.node_variables import declared_variables
from provision.cluster.nodes.creation import create_missing
from provision.machines.driver import Endpoint
from tests.declarations import declared
from tests.unit.cluster.static_cluster import static_cluster


def large_cluster(folder: Path) -> Cluster:
    declaration = declared(nodes=30, managers=3)
    endpoints = {
        name: Endpoint(f"127.0.0.{number}", "root", cluster_address=f"127.0.0.{number}")
        for number, name in enumerate(declaration.names, 1)
    }
    return static_cluster(folder, endpoints, declaration)


def test_the_inventory_is_loaded_again_only_after_a_change(tmp_path: Path) -> None:
    cluster = large_cluster(tmp_path)
    file = cluster.store.directory / "group_vars" / "all" / "own.yml"
    with patch.object(Cluster, "inventory", autospec=True, side_effect=Cluster.inventory) as load:
        for value in (1, 2):
            cluster.store.write_file(file, f"own: {value}")
            values = {declared_variables(cluster, name)["own"] for name in cluster.endpoints}
            assert values == {value}
    assert load.call_count == 2


def test_unchanged_machines_are_saved_once(tmp_path: Path) -> None:
    cluster = large_cluster(tmp_path)
    cluster.driver = Mock(
        machines=lambda _: [], create=lambda _, spec, progress: cluster.endpoints[spec.name]
    )
    with patch.object(Cluster, "save") as save:
        create_missing(cluster, cluster.declaration.specs())
    assert save.call_count == 1
