"""Create test clusters with the static driver, so that no real machines are needed."""

from collections.abc import Mapping
from pathlib import Path

from provision.cluster.cluster import Cluster
from provision.cluster.model.shape import Shape
from provision.machines.driver import Endpoint
from provision.machines.registry import get_driver
from provision.machines.store import ClusterStore


def static_cluster(
    folder: Path,
    endpoints: Mapping[str, Endpoint],
    shape: Shape | None = None,
    *,
    name: str = "lab",
    subnet: str | None = None,
) -> Cluster:
    """Create, save and return a cluster with the given endpoints."""
    cluster = Cluster(
        store=ClusterStore(folder, name),
        declaration=(shape or Shape(nodes=1, managers=1)).declaration(name),
        driver=get_driver("static", {}),
        driver_options={},
        subnet=subnet,
        endpoints=dict(endpoints),
    )
    with cluster.store.lock():
        cluster.save()
    return cluster
