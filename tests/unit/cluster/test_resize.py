from __future__ import annotations

from pathlib import Path

import pytest

from provision.cluster.model.request import ClusterRequest, apply
from provision.cluster.nodes import resize
from provision.errors import UsageError
from provision.machines.composite import CompositeDriver
from provision.machines.docker.driver import DockerDriver
from provision.machines.docker.limits import used_memory
from tests.unit.cluster.static_cluster import static_cluster

MIB = 1 << 20


def test_only_cpus_and_memory_can_be_resized() -> None:
    present = apply(ClusterRequest(nodes=2, disk=10), "lab")
    resized = apply(ClusterRequest(cpus=1, memory=768, can_resize=True), "lab", present)
    assert {(node.cpus, node.memory) for node in resized.nodes} == {(1, 768)}
    with pytest.raises(UsageError, match="existing nodes have disk 10"):
        apply(ClusterRequest(disk=20, can_resize=True), "lab", present)


def test_the_driver_of_the_numbered_nodes_decides_whether_they_can_be_resized(
    tmp_path: Path,
) -> None:
    cluster = static_cluster(tmp_path, {})
    assert resize.resizing_driver(cluster) is None
    containers = DockerDriver()
    cluster.driver = CompositeDriver(containers, {"db": cluster.driver})
    assert resize.resizing_driver(cluster) is containers


@pytest.mark.parametrize(
    "counters",
    [
        {"active_file": 100 * MIB, "inactive_file": 200 * MIB},
        {"active_file": 0, "total_active_file": 100 * MIB, "total_inactive_file": 200 * MIB},
    ],
)
def test_the_page_cache_does_not_count_as_used_memory(counters: dict[str, int]) -> None:
    assert used_memory({"usage": 900 * MIB, "stats": counters}) == 600
