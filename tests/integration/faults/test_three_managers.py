"""Faults and deadlines of a cluster that can lose a manager."""

import subprocess

import pytest

from tests.integration.faults import aging, matrix
from tests.integration.faults.patient import patient

pytestmark = [pytest.mark.cluster, pytest.mark.scenario, pytest.mark.long, pytest.mark.timeout(900)]


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    with patient(tmp_path_factory.mktemp("workspace"), nodes=3) as cluster:
        yield cluster


@pytest.mark.parametrize("name", matrix.THREE_MANAGERS)
def test_hints_repair_a_fault_or_name_the_choices(cluster, name):
    cluster.go_through(matrix.THREE_MANAGERS[name])


@pytest.mark.parametrize("autolock", ["off", "on"])
def test_start_brings_back_a_cluster_that_was_off_for_years(cluster, autolock, tmp_path):
    cluster(f"swarm autolock {autolock}")
    members = cluster.sh(1, "docker node ls -q")
    aging.age_swarm(cluster, [1, 2, 3])
    if autolock == "off":
        aging.age_files(cluster, "consul", [1, 2, 3], -20)
    cluster("stop --yes")
    metadata = tmp_path / "server_metadata.json"  # for server_rejoin_age_max, since Consul 1.15
    metadata.write_text('{"last_seen_unix": 1}')
    metadata.chmod(0o666)
    for node in cluster.nodes:
        subprocess.run(["docker", "cp", metadata, f"{node}:/var/lib/consul/"], check=True)
    assert "renewed its expired swarm certificate" in cluster("start")
    assert cluster.sh(1, "docker node ls -q") == members
    cluster.assert_data()
    cluster.wait_until_healthy()
