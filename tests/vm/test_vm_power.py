"""Resize, stop and start VMs that hold data."""

import pytest

from .conftest import IMAGE, Cluster

pytestmark = [pytest.mark.vm, pytest.mark.scenario, pytest.mark.timeout(7200)]

PATIENT = ("--timeout", "900")


@pytest.fixture(scope="module")
def starts(cluster: Cluster):
    """Run a service that logs each start in a volume, and return a function that counts them."""
    manager = cluster.nodes[0]
    cluster.ssh(
        manager,
        "docker service create -q --name db --mount src=db,dst=/data --no-resolve-image "
        f"--stop-grace-period 1s {IMAGE} sh -c 'echo started >> /data/log; exec sleep 99999'",
    )
    home = cluster.ssh(manager, "docker service ps db --format '{{.Node}}'").split()[0]
    read_log = "docker exec $(docker ps -qf name=db) cat /data/log"
    yield lambda: len(cluster.ssh(home, read_log).split())
    cluster.ssh(manager, "docker service rm db")


def test_up_restarts_each_vm_with_its_new_size_and_its_data(cluster: Cluster, starts) -> None:
    before, size = starts(), ("--cpus", "2", "--memory", "1280", "--no-install")
    cluster.provision("up", *size, *PATIENT)
    for node in cluster.nodes:
        cpus, _, kib, _ = cluster.ssh(node, "nproc; head -n1 /proc/meminfo").split()
        assert cpus == "2"
        assert 1024 < int(kib) >> 10 <= 1280
    assert starts() > before
    cluster.provision("plan", "--exit-on-change", *size)


def test_the_cluster_stops_and_starts_with_its_data(cluster: Cluster, starts) -> None:
    before = starts()
    cluster.provision("stop")
    cluster.provision("start", *PATIENT)
    assert starts() > before
