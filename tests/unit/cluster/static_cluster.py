"""Create test clusters with the static driver, so that no real machines are needed."""

from collections.abc import Mapping
from pathlib import Path

from provision.cluster.cluster import Cluster
from provision.cluster.model.declaration import Declaration
from provision.machines.driver import Endpoint
from provision.machines.registry import get_driver
from provision.machines.store import ClusterStore
from tests.declarations import declared


def static_cluster(
    folder: Path,
    endpoints: Mapping[str, Endpoint],
    declaration: Declaration | None = None,
    *,
    name: str = "lab",
    subnet: str | None = None,
) -> Cluster:
    """Create, save and return a cluster with the given endpoints."""
    cluster = Cluster(
        store=ClusterStore(folder, name),
        declaration=declaration or declared(1, 1, cluster=name),
        driver=get_driver("static", {}),
        driver_options={},
        subnet=subnet,
        endpoints=dict(endpoints),
    )
    with cluster.store.lock():
        cluster.save()
    return cluster
