"""Playbooks and containers use a secured Consul, with the examples of docs/consul.md."""

import base64
import json
import os
import re
import subprocess
import sys
import uuid
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.integration.cluster.conftest import CommandLine, eventually
from tests.integration.cluster.consul.conftest import open_cluster

pytestmark = [pytest.mark.cluster, pytest.mark.long, pytest.mark.timeout(900)]

GUIDE = (Path(__file__).parents[4] / "docs" / "consul.md").read_text()
PROXY = "http://172.17.0.1:8500/v1"
PIDS = "systemctl show --property MainPID consul docker"


@pytest.fixture(scope="module")
def pair(tmp_path_factory: pytest.TempPathFactory) -> Iterator[CommandLine]:
    """Create a server and a client whose containers reach Consul."""
    pair = CommandLine(tmp_path_factory.mktemp("workspace"), f"u{uuid.uuid4().hex[:6]}")
    settings = f"name: {pair.cluster}\nconsul: {{containers: true}}\n"
    (pair.folder / "provision.yaml").write_text(settings)
    try:
        pair.run("up", "--nodes", "2", "--cpus", "1", "--memory", "1024", "--driver", "docker")
        pair.run("bootstrap")
        yield pair
    finally:
        if pair.state.exists():
            pair.run("down", "--yes", expect=None)


def example(text: str) -> str:
    (block,) = (block for block in re.findall(r"(?s)```\w+\n(.*?)```", GUIDE) if text in block)
    return block


def play(pair: CommandLine, playbook: str, expect: int = 0) -> str:
    (pair.folder / "site.yml").write_text(playbook)
    result = pair.run("play", "site.yml", "-vvv", "--diff", expect=expect)
    return result.stdout + result.stderr


def on_client(task: str) -> str:
    return f"- {{hosts: consul_clients, gather_facts: false, become: true, tasks: [{task}]}}"


def wait_for(pair: CommandLine, path: str, text: str) -> None:
    url = f"http://127.0.0.1:8500/v1/{path}/{pair.node(2)}"
    eventually(lambda: text in pair.on(1, f"curl -s {url}"), f"{path} has {text}", timeout=120)


def test_playbooks_use_consul_and_leave_no_operator_token(pair: CommandLine) -> None:
    playbook = example("Store a setting") + example("Read the setting")
    output = play(pair, playbook + on_client("consul_kv: {key: app/size, value: large}"))
    assert pair.run("consul", "kv", "get", "app/color").stdout.strip() == "blue"
    wait_for(pair, "catalog/node", '"ssh"')
    assert play(pair, playbook).count("changed=0") == 2
    stored = pair.on(2, "grep -rah '' /etc/consul.d /var/lib/consul; journalctl")
    tokens = open_cluster(pair).consul
    assert tokens.operator not in output + stored
    assert tokens.registration(pair.node(2)) not in output
    assert "may manage ACLs" in play(pair, on_client("consul_policy: {name: p}"), expect=2)
    anonymous = on_client("consul_kv: {key: k, value: v, token: ''}")
    assert "cluster_consul_token" in play(pair, anonymous, expect=2)


def test_a_definition_in_a_file_reaches_the_catalog_or_is_named(pair: CommandLine) -> None:
    playbook = example("Define a service")
    without_token = re.sub(r" +token = .*\n", "", playbook)
    if pair.on(2, "find /etc/consul.d -name 00-provision-token.hcl"):
        play(pair, without_token.replace('"login"', '"plain"'))
        wait_for(pair, "catalog/node", '"plain"')
        play(pair, re.sub("{{.*}}", str(uuid.uuid4()), playbook))
    else:
        play(pair, without_token)
    eventually(lambda: "'login'" in pair.run("status", expect=None).stdout, "status names it")
    messages = str(pair.verify("-k", "catalog", expect=None))
    assert "login" in messages and "cluster_consul_registration_token" in messages
    play(pair, playbook)
    wait_for(pair, "catalog/node", '"login"')
    pair.wait_until_healthy()


def test_a_check_of_a_module_is_updated_after_a_rotation(pair: CommandLine) -> None:
    play(pair, on_client("consul_agent_check: {name: job, id: job, ttl: 1h}"))
    pair.run("consul", "rotate", "tokens", "--yes")
    url = "http://127.0.0.1:8500/v1/agent/check/warn/job"
    request = {"url": url, "method": "PUT"}
    headers = {"X-Consul-Token": "{{ cluster_consul_registration_token }}"}
    play(pair, on_client(f"uri: {json.dumps(request | {'headers': headers})}"))
    wait_for(pair, "health/node", '"warning"')
    play(pair, on_client("consul_agent_check: {id: job, state: absent}"))


def test_the_stack_of_the_guide_watches_a_key_from_an_overlay(pair: CommandLine) -> None:
    image = "127.0.0.1:9/consul:1"  # The nodes' own programs replace the image from Docker Hub.
    programs = "/bin/sh /bin/cat $(command -v consul)"
    libraries = f"$(ldd {programs} | grep -o '/lib[^ ]*' | sort -u)"
    for number in (1, 2):
        pair.on(number, f"tar ch {programs} {libraries} | docker import - {image}")
    path = f"{Path(sys.executable).parent}:{os.environ['PATH']}"
    script = ["bash", "-eo", "pipefail", "-c", example("secret create")]
    environment = os.environ | {"PATH": path, "PROVISION_CLUSTER": pair.cluster}
    subprocess.run(script, cwd=pair.folder, env=environment, input=b"", check=True, timeout=300)
    compose = re.sub(r"hashicorp/consul:\S+", image, example("watcher:"))
    (pair.folder / "compose.yaml").write_text(compose)
    pair.run("deploy", "stack", "shop")
    pair.run("consul", "kv", "put", "shop/greeting", "changed")
    value, logs = base64.b64encode(b"changed").decode(), "docker service logs shop_watcher"
    eventually(lambda: pair.on(1, logs).count(value) == 2, "both tasks see the change")


@pytest.mark.parametrize("network", ["bridge", "own", "host"])
def test_acls_apply_to_containers(pair: CommandLine, network: str) -> None:
    pair.on(2, f"docker network inspect {network} || docker network create {network}")
    get = f"docker run --rm --network {network} provision/probe:1 busybox wget -qO- {PROXY}"
    assert '"consul"' in pair.on(2, f"{get}/catalog/services")
    assert "403" in pair.on(2, f"{get}/kv/app/color 2>&1", check=False)


def test_another_node_gets_no_answer_from_the_proxy(pair: CommandLine) -> None:
    server, client = (node.address for node in open_cluster(pair).nodes)
    get = f"curl -s --noproxy '*' -m 20 --interface {client}"
    assert pair.on(2, f"{get} http://{server}:8500/v1/status/leader; echo $?") == "7\n"
    try:
        pair.on(2, f"ip route add 172.17.0.1 via {server} && ip addr del 172.17.0.1/16 dev docker0")
        # These codes mean that the connection was closed without an answer.
        assert pair.on(2, f"{get} {PROXY}/status/leader; echo $?") in ("52\n", "55\n", "56\n")
    finally:
        pair.on(2, "ip addr add 172.17.0.1/16 dev docker0; ip route del 172.17.0.1")


def test_the_proxy_is_repaired_and_removed_without_other_restarts(pair: CommandLine) -> None:
    pair.run("bootstrap", "consul", "--yes")  # Other tests may have changed files in consul.d.
    pids = pair.on(2, PIDS)
    pair.on(2, "systemctl stop provision-consul-proxy; rm -f /etc/consul.d/00-provision-token.hcl")
    assert "to its containers" in str(pair.verify("-k", "loopback", expect=None))
    assert "proxy for containers" in pair.run("plan", expect=None).stdout
    pair.run("bootstrap", "consul")
    pair.verify("-k", "loopback or secrets")
    assert "proxy" not in pair.run("plan", expect=None).stdout
    wrong = pair.run(
        "bootstrap", "consul", "-e", "consul_dns_container_address=127.0.0.2", expect=None
    )
    assert "No bridge of Docker" in wrong.stdout + wrong.stderr
    pair.run("bootstrap", "consul", "-e", "consul_containers=false")
    assert pair.on(2, "ss -Hltn sport = :8500").count("LISTEN") == 1
    assert "proxy for containers" in pair.run("plan", expect=None).stdout
    pair.run("bootstrap", "consul")
    assert pair.on(2, PIDS) == pids
