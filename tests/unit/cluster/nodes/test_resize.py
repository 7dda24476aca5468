from pathlib import Path
from types import SimpleNamespace

import pytest

from provision.cluster.model.request import ClusterRequest, apply
from provision.cluster.nodes import resize
from provision.errors import UsageError
from provision.machines.composite import CompositeDriver
from provision.machines.docker.driver import DockerDriver
from provision.machines.docker.limits import require_room, used_memory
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


def node_without_statistics(status, output):
    return SimpleNamespace(
        attrs={"HostConfig": {"Memory": 1024 * MIB}},
        status=status,
        stats=lambda **options: {"memory_stats": {}},
        exec_run=lambda command: SimpleNamespace(output=output.encode()),
    )


def test_the_node_is_asked_if_the_engine_does_not_know_its_used_memory():
    node = node_without_statistics("running", f"{900 * MIB}\nactive_file {300 * MIB}\n")
    require_room(node, SimpleNamespace(name="one", memory=768))
    with pytest.raises(UsageError, match="needs 600 MiB"):
        require_room(node, SimpleNamespace(name="one", memory=512))


@pytest.mark.parametrize(
    ("status", "output"), [("paused", "1"), ("running", ""), ("running", "cat: no such file")]
)
def test_memory_is_not_lowered_while_its_use_is_unknown(status, output):
    node = node_without_statistics(status, output)
    require_room(node, SimpleNamespace(name="one", memory=2048))
    with pytest.raises(UsageError, match="how much memory it uses"):
        require_room(node, SimpleNamespace(name="one", memory=512))
