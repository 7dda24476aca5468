"""A removed network is created again, although its manager lists it while containers stop."""

import json

import pytest

from tests.data_keepers import IMAGE
from tests.integration.cluster.existing.servers import PACKAGES, command_line
from tests.integration.cluster.networks.lab import network_lab

pytestmark = [pytest.mark.node, pytest.mark.cluster, pytest.mark.long, pytest.mark.timeout(900)]

# As process 1, sleep ignores the request to stop.
SLEEPER = {
    "image": IMAGE,
    "entrypoint": ["/bin/busybox", "sleep", "3600"],
    "deploy": {"endpoint_mode": "dnsrr"},
}


@pytest.fixture(scope="module")
def swarm(tmp_path_factory):
    with network_lab(tmp_path_factory.mktemp("lab"), 1) as lab:
        cli = command_line(tmp_path_factory.mktemp("workspace"))
        cli.run("up", *lab.destinations, *PACKAGES, "--no-consul", "--yes")
        cli.run("bootstrap", "swarm")
        yield cli, lab.servers[0]


def deploy(cli, stack, network, grace="20s"):
    app = SLEEPER | {"stop_grace_period": grace}
    file = cli.folder / f"{stack}.yml"
    file.write_text(json.dumps({"services": {"app": app}, "networks": {"default": network}}))
    cli.run("deploy", "stack", stack, "-c", str(file))


def identity(manager, network):
    return json.loads(manager.run(f"docker network inspect {network}"))[0]["Id"]


def remove(manager, service, network):
    old = identity(manager, network)
    manager.run(f"""docker service rm {service}
        for n in 1 2 3 4 5; do docker network rm {network} && exit; sleep 1; done; false""")
    return old


def test_a_deployment_creates_its_removed_network(swarm):
    cli, manager = swarm
    deploy(cli, "own", {})
    old = remove(manager, "own_app", "own_default")
    deploy(cli, "own", {})
    assert identity(manager, "own_default") != old


def test_bootstrap_creates_its_removed_network(swarm):
    cli, manager = swarm
    deploy(cli, "guest", {"external": True, "name": "services"}, "10m")
    old = remove(manager, "guest_app", "services")
    hasty = cli.run("bootstrap", "swarm", "-e", "swarm_wait=2", expect=2)
    assert "services cannot be created again" in hasty.stdout + hasty.stderr
    manager.run("systemd-run sh -c 'sleep 15; docker ps -qf name=guest_app | xargs docker kill'")
    cli.run("bootstrap", "swarm")
    assert identity(manager, "services") != old
