"""Connect two Docker Engines on Debian 11 through Docker's legacy cluster store on Consul.

The tests share one cluster and depend on their order.
"""

import re
import shlex
import uuid
from collections.abc import Iterator

import pytest

from provision.resources import resource
from tests.integration.cluster.conftest import CommandLine
from tests.integration.command_line import changes

pytestmark = [
    pytest.mark.cluster,
    pytest.mark.long,
    pytest.mark.scenario,
    pytest.mark.timeout(1200),
]

PLAYBOOK = str(resource("playbooks", "cluster-store.yml"))
CLUSTER_STORE_SETTING = "docker_cluster_store: consul://127.0.0.1:8500\n"


@pytest.fixture(scope="module")
def lab(tmp_path_factory: pytest.TempPathFactory) -> Iterator[CommandLine]:
    """Create two Debian 11 nodes with Consul but without a swarm. Remove them afterwards."""
    lab = CommandLine(tmp_path_factory.mktemp("workspace"), f"s{uuid.uuid4().hex[:6]}")
    size = ("--nodes", "2", "--cpus", "1", "--memory", "1024", "--driver", "docker")
    try:
        lab.run("up", *size, "--image", "bullseye", "-e", "docker_source=distribution")
        lab.run("bootstrap", "consul")
        yield lab
    finally:
        if lab.state.exists():
            lab.run("down", "--yes", expect=None)


def test_the_playbook_refuses_a_cluster_without_the_setting(lab: CommandLine) -> None:
    refused = lab.run("play", PLAYBOOK, expect=2)
    assert "docker_cluster_store is not set" in refused.stdout


def test_containers_on_two_nodes_connect_without_a_swarm(lab: CommandLine) -> None:
    (lab.state / "group_vars" / "all" / "own.yml").write_text(CLUSTER_STORE_SETTING)
    lab.run("play", PLAYBOOK)
    output = lab.run("play", PLAYBOOK).stdout
    assert set(re.findall(r"changed=(\d+)", output)) == {"0"}
    assert changes(lab.run("up").stdout) == 0
    lab.run("play", str(resource("playbooks", "verify.yml")))  # this builds the probe image
    lab.on(1, "docker network create -d overlay --subnet 10.77.0.0/24 store")
    assert "overlay" in lab.on(2, "docker network ls --filter name=store")
    start_server = "echo here > /tmp/index.html; exec busybox httpd -f -p 8080 -h /tmp"
    lab.on(1, f"docker run -d --name far --network store provision/probe:1 sh -c '{start_server}'")
    # wget in this image cannot resolve names, so nslookup does. It retries because a new
    # container's name takes a moment to appear in DNS.
    request_page = """
        for n in $(seq 60); do
          address=$(nslookup far 127.0.0.11 | awk '/^Name:/ {on=1} on && /^Address/ {print $NF}')
          [ -z "$address" ] || break
          sleep 1
        done
        timeout 20 wget -qO- "http://$address:8080/"
    """
    run_client = "docker run --rm --network store provision/probe:1 sh -c " + shlex.quote(
        request_page
    )
    assert lab.on(2, run_client).strip() == "here"
    assert lab.on(2, "docker info --format '{{.Swarm.LocalNodeState}}'").strip() == "inactive"
    keys = lab.run("consul", "kv", "get", "-keys", "docker/network/v1.0/").stdout
    assert "docker/network/v1.0/network/" in keys


def test_only_root_can_read_the_consul_token(lab: CommandLine) -> None:
    environment = lab.on(1, "cat /etc/docker/environment")
    token = re.search(r'CONSUL_HTTP_TOKEN="([0-9a-f-]{36})"', environment)
    assert token is not None
    assert lab.on(1, "stat -c %a /etc/docker/environment").strip() == "600"
    assert token[1] in lab.on(1, "cat /proc/$(pidof dockerd)/environ")
    readable_by_others = lab.on(
        1, "ps -eo args; cat /etc/docker/daemon.json; systemctl show docker docker.socket"
    )
    assert token[1] not in readable_by_others
    assert token[1] not in lab.run("play", PLAYBOOK, "-vvv", "--diff").stdout


def test_a_swarm_and_a_cluster_store_exclude_each_other(lab: CommandLine) -> None:
    refused = lab.run("bootstrap", "swarm", expect=2)
    assert "docker_cluster_store excludes swarm mode" in refused.stdout
    variables = lab.state / "group_vars" / "all" / "own.yml"
    lab.on(1, "docker rm -f far; docker network rm store")
    variables.unlink()
    lab.run("up")
    lab.run("bootstrap", "swarm")
    variables.write_text(CLUSTER_STORE_SETTING)
    for command in (("play", PLAYBOOK), ("up", "-v")):
        refused = lab.run(*command, expect=2)
        assert "docker_cluster_store excludes swarm mode" in refused.stdout
        assert set(re.findall(r"changed=(\d+)", refused.stdout)) == {"0"}
