"""Find the servers that a cluster is about to adopt, and refuse those that it has already."""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import suppress

from provision.cluster.cluster import Cluster, NoSuchCluster
from provision.cluster.creation import on_each_machine
from provision.cluster.declaration import DeclaredNode
from provision.errors import DataError, ProvisionError, UsageError
from provision.machines.driver import ClusterSpec, Endpoint, Progress
from provision.machines.static import StaticDriver
from provision.machines.store import ClusterStore


def require_free(store: ClusterStore, machines: Sequence[DeclaredNode]) -> None:
    """Refuse servers of another cluster, because `up` would replace their Engines' certificates.

    Raises:
        UsageError: another cluster of this user has adopted one of the servers.
    """
    addresses = {_address(machine) for machine in machines if machine.driver == "static"}
    for name in ClusterStore.names(store.root) if addresses else ():
        if name == store.name:
            continue
        with suppress(DataError, NoSuchCluster):  # a damaged cluster must not block others
            for machine in Cluster.open(store.root, name).declaration.servers:
                if _address(machine) in addresses:
                    raise UsageError(
                        f"{machine.name} belongs to cluster '{name}'",
                        hint=f"leave this server out, or release it first with `provision "
                        f"--cluster {name} node remove {machine.name}`",
                    )


def _address(machine: DeclaredNode) -> tuple[str, str]:
    return machine.options.get("address", ""), machine.options.get("port") or "22"


def find_new(
    cluster: Cluster, spec: ClusterSpec, progress: Progress
) -> tuple[dict[str, Endpoint], dict[str, ProvisionError]]:
    """Return how to reach each server that is not adopted yet, and the errors of the others.

    This stores nothing.

    Raises:
        UsageError: a server's options are invalid, or two names stand for the same server.
    """
    specs = {node.name: node.spec() for node in cluster.declaration.servers}
    new_names = [name for name in specs if name not in cluster.endpoints]
    driver, endpoints = StaticDriver(), {}
    if new_names:
        driver.prepare(spec, list(specs.values()), progress)

    def find(name: str) -> None:
        endpoints[name] = driver.find(spec, specs[name], progress)

    failures = on_each_machine(new_names, find)
    return {name: endpoints[name] for name in new_names if name in endpoints}, failures
