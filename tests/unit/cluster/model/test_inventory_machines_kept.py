"""The machines of an inventory stay such in shapes, rebuilds and reclaimed clusters."""

from dataclasses import asdict, replace
from types import SimpleNamespace as Fake

from provision.cluster.commands.sharing import reclaim
from provision.cluster.model.declaration import Declaration, DeclaredNode, NodeDefaults
from provision.cluster.model.request import apply
from provision.cluster.model.shape import Shape
from provision.cluster.project.project_file import ProjectFile
from provision.data import drill_cluster
from provision.data.saved_cluster import request_for
from provision.machines import discovery
from provision.machines.store import ClusterStore
from tests.declarations import declared

DB = DeclaredNode("db1", 101, role="manager", inventory="/production", is_inventory_machine=True)
WEB = replace(DB, name="Web_1", index=102, role="worker", memory=768, host_name="web-1")
DECLARATION = Declaration((DB, WEB), NodeDefaults(cpus=1), "10.9.8.0/24")


def test_a_shape_lists_them_as_named_machines():
    shape = Shape.of(DECLARATION)
    assert shape.nodes == 0
    assert [(node.name, node.is_inventory_machine) for node in shape.named] == [
        ("db1", True),
        ("Web_1", True),
    ]
    assert declared(**asdict(shape) | {"named": shape.named}) == DECLARATION


def test_a_rebuild_keeps_their_names_sizes_subnet_and_limit():
    old = replace(DECLARATION, limit="!web2", machine_overrides={"machine_cpus": "2"})
    assert apply(request_for(old, "copy", ()), "copy", None) == old


def test_a_restore_drill_has_numbered_nodes_without_the_inventory():
    saved = Fake(declaration=DECLARATION, backup=Fake(manifest={}))
    engine = {"Architecture": "x86_64", "MemTotal": 8 << 30, "NCPU": 2}
    drill = apply(drill_cluster.request(saved, "drill", engine), "drill", None)
    assert drill.names == ["drill-node-1", "drill-node-2"]
    assert not any(node.inventory or node.is_inventory_machine for node in drill.nodes)


def test_reclaim_takes_the_machines_and_none_of_the_real_hosts(tmp_path, monkeypatch):
    created = discovery.Discovered("docker", DECLARATION.specs(), DECLARATION.shared_names)
    monkeypatch.setattr(discovery, "discover", lambda *_: created)
    hosts = [
        DeclaredNode(name, 0, "static", inventory="/production")
        for name in ("db1", "Web_1", "web2")
    ]
    cluster, _ = reclaim._find(ClusterStore(tmp_path, "lab"), hosts, {}, ProjectFile())
    assert cluster.declaration.nodes == (DB, WEB)
