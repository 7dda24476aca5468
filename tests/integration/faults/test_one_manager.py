"""Faults and deadlines of a cluster in which no other node has a copy of the state."""

import json
import subprocess

import pytest

from tests.integration.faults import aging, matrix, scripts
from tests.integration.faults.patient import patient

pytestmark = [pytest.mark.cluster, pytest.mark.scenario, pytest.mark.long, pytest.mark.timeout(900)]


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    with patient(tmp_path_factory.mktemp("workspace"), nodes=2) as cluster:
        yield cluster


@pytest.mark.parametrize("name", matrix.ONE_MANAGER)
def test_hints_repair_a_fault_or_name_the_choices(cluster, name):
    cluster.go_through(matrix.ONE_MANAGER[name])


def test_a_reboot_restarts_servers_but_no_finished_task(cluster):
    finished = cluster.sh(1, "docker service ps -q finished")
    subprocess.run(["docker", "restart", "-t", "60", cluster.node(1)], check=True)
    cluster("start")
    cluster.assert_data()
    assert cluster.sh(1, "docker service ps -q finished") == finished


def test_a_deployment_starts_a_stopped_service(cluster):
    deploy = {
        "endpoint_mode": "dnsrr",
        "restart_policy": {"condition": "on-failure"},
        "placement": {"constraints": ["node.role==manager"]},
    }
    server = {
        "image": "127.0.0.1:9/box",
        "command": ["/busybox", "sh", "-c", scripts.SERVE],
        "deploy": deploy,
    }
    (cluster.folder / "stack.yml").write_text(json.dumps({"services": {"server": server}}))
    cluster("deploy stack -c stack.yml calm")
    cluster.sh(1, f"{scripts.STOP_SERVER}; sleep 2")
    cluster("deploy stack -c stack.yml calm")
    assert cluster.sh(1, "docker ps -qf name=calm_server")


def test_lifetimes_are_those_of_the_manual(cluster):
    days = {
        aging.SWARM_CERTIFICATE: 90,
        "/var/lib/docker/swarm/certificates/swarm-root-ca.crt": 7300,
        **{f"/etc/{folder}/tls/cert.pem": 3650 for folder in ("docker", "consul.d")},
        **{f"/etc/{folder}/tls/ca.pem": 7300 for folder in ("docker", "consul.d")},
    }
    assert {path: aging.lifetime(cluster.sh(1, f"cat {path}")).days for path in days} == days
    assert json.loads(cluster("consul --management connect ca get-config"))["Config"][
        "LeafCertTTL"
    ].startswith("72h")
    roots = json.loads(cluster.sh(1, "curl -s localhost:8500/v1/connect/ca/roots"))["Roots"]
    assert aging.lifetime(roots[0]["RootCert"]).days // 365 == 10


def test_a_client_that_consul_has_forgotten_returns_with_a_new_certificate(cluster):
    assert not cluster.sh(2, "systemctl stop consul; grep -rl CERTIFICATE /var/lib/consul || true")
    cluster(f"consul --management force-leave -prune {cluster.node(2)}")
    cluster("start")
    cluster.wait_until_healthy()
