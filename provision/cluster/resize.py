"""Change the CPUs and the memory of existing numbered nodes, if their driver can."""

from __future__ import annotations

import math
from collections.abc import Collection, Sequence

from provision.cluster.cluster import Cluster
from provision.cluster.request import ClusterRequest
from provision.cluster.survey.changes import Change
from provision.machines.composite import CompositeDriver
from provision.machines.driver import Machine, Progress, ResizingDriver


def resizing_driver(cluster: Cluster) -> ResizingDriver | None:
    """Return the driver of the numbered nodes, or None if it cannot resize them."""
    driver: object = cluster.driver
    if isinstance(driver, CompositeDriver):
        driver = driver.main
    return driver if isinstance(driver, ResizingDriver) else None


def changes(cluster: Cluster, machines: Sequence[Machine], request: ClusterRequest) -> list[Change]:
    """Return a change for each machine that does not have the requested size.

    The machines are compared, and not the stored declaration, so that an interrupted command can
    be run again. Without a requested size, limits that somebody has set by hand stay.

    Raises:
        UsageError: the machines would not fit on their host, or one uses too much memory.
    """
    driver = resizing_driver(cluster)
    if driver is None or (request.cpus is None and request.memory is None):
        return []
    declared = {node.name: node for node in cluster.declaration.numbered if not node.is_server}
    result = []
    for machine in machines:
        if (node := declared.get(machine.name)) is None:
            continue
        texts = []
        if machine.cpus and not math.isclose(machine.cpus, node.cpus, abs_tol=1e-6):
            texts.append(f"CPUs {machine.cpus:g} -> {node.cpus:g}")
        if machine.memory and machine.memory != node.memory:
            texts.append(f"memory {machine.memory} -> {node.memory} MiB")
        if texts:
            result.append(Change("resize", node.name, ", ".join(texts)))
    if result:
        driver.check_resize(cluster.spec, [node.spec() for node in declared.values()])
    return result


def apply(cluster: Cluster, names: Collection[str], progress: Progress) -> None:
    """Give machines their declared size, one at a time."""
    if driver := resizing_driver(cluster):
        for name in names:
            driver.resize(cluster.spec, cluster.declaration.node(name).spec())
            progress(name, "resized")
