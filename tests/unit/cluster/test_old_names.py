"""Programs for earlier releases work with shapes."""

from provision.cluster.shape import Shape

from provision.cluster.cluster import Cluster
from provision.machines.registry import get_driver
from provision.machines.store import ClusterStore


def test_a_shape_is_declared_planned_and_opened(tmp_path, capsys):
    from provision.cluster.plan import plan_of
    from provision.cluster.releases import declare, with_release

    from provision.cluster.cluster import declared_shape

    store = ClusterStore(tmp_path, "lab")
    shape = declare({"nodes": 4}, declared_shape(None, {"nodes": 3}, "lab"), "lab")
    assert shape == Shape(nodes=4)
    assert with_release(shape, "lab", "lab-node-2", "trixie").releases == {2: "trixie"}
    assert plan_of(store, None, shape).nodes("create") == [f"lab-node-{n}" for n in (1, 2, 3, 4)]
    driver = get_driver("static", {})
    cluster = Cluster(
        store=store, shape=shape, driver=driver, driver_options={}, subnet=None, endpoints={}
    )
    assert cluster.shape == shape
    assert "Cluster(declaration=)" in capsys.readouterr().err
