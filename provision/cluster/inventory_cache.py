"""Load a cluster's inventory once for the many questions about single nodes."""

from collections import deque
from collections.abc import Callable
from threading import Lock

from provision.cluster.cluster import Cluster
lazy from provision.inventory import Inventory

_loaded: deque[tuple[Cluster, object, Inventory]] = deque(maxlen=2)
"""The latest inventories. A plan compares a cluster before and after its changes."""

_lock = Lock()


def cached(cluster: Cluster, load: Callable[[Cluster], Inventory]) -> Inventory:
    """Return ``load(cluster)``, or its last result if the cluster and its files are unchanged.

    Callers share the result, so they must not change it.
    """
    folder = cluster.store.directory
    files = [*folder.glob("*_vars/**/*"), cluster.store.inventory]
    stats = [(file, file.stat()) for file in files if file.is_file()]
    versions = [(file, stat.st_ino, stat.st_mtime_ns, stat.st_size) for file, stat in stats]
    key = load, versions, cluster.declaration, dict(cluster.endpoints), cluster.project
    with _lock:
        for known_cluster, known_key, inventory in _loaded:
            if known_cluster is cluster and known_key == key:
                return inventory
        inventory = load(cluster)
        _loaded.append((cluster, key, inventory))
        return inventory
