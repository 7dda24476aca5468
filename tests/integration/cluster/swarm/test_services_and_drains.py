"""Deploy services on a swarm, and drain the nodes that run them.

The tests share one cluster and depend on their order.
"""

import json
import re
import subprocess
import sys
from pathlib import Path

import pytest
import yaml

from provision.agent.system import kernel
from tests.integration.cluster.conftest import CommandLine
from tests.integration.cluster.swarm.queries import (
    OPTIONS,
    nodes,
    nodes_of_service,
    start_web,
)
from tests.waiting import eventually

pytestmark = [
    pytest.mark.cluster,
    pytest.mark.long,
    pytest.mark.scenario,
    pytest.mark.timeout(1200),
]


def test_deploy_finds_a_taken_port_and_a_missing_routing_mesh_before_it_creates_anything(
    lab: CommandLine, tmp_path: Path
) -> None:
    file = tmp_path / "idle.yml"
    web = "{image: none, ports: ['9001:80'], deploy: {replicas: 0, endpoint_mode: vip}}"
    file.write_text(f"services:\n  web: {web}")
    deploy = ("deploy", "stack", "--detach", "-c", str(file))
    output = lab.run(*deploy, "first").stdout
    lacks_ipvs = "IPVS" in kernel.survey().lacking
    assert ("published: 9001, mode: host}" in output.partition("Created")[0]) == lacks_ipvs
    error = lab.run(*deploy, "second", expect=4).stderr
    assert "idle.yml:2" in error
    assert "first_web already publishes" in error
    assert "second" not in lab.on(1, "docker network ls; docker service ls")
    lab.on(1, "docker stack rm first")


def test_the_documented_container_can_write_only_its_own_keys_in_consul(
    lab: CommandLine, tmp_path: Path
) -> None:
    page = (Path(__file__).parents[4] / "docs" / "consul.md").read_text()
    section = page.partition("## Use Consul in a container")[2]
    commands, compose = re.findall(r"```\w+\n(.*?)```", section, re.DOTALL)[:2]
    # The guide describes both variations in its text: a token that writes, and the network `host`.
    commands = commands.replace('"shop/" { policy = "read" }', '"shop/" { policy = "write" }')
    function = f'provision() {{ "$0" -m provision --cluster {lab.cluster} "$@"; }}'
    script = ["bash", "-eo", "pipefail", "-c", f"{function}\n{commands}", sys.executable]
    subprocess.run(script, cwd=lab.folder, stdin=subprocess.DEVNULL, check=True, timeout=120)
    # There is no registry, so the node's own program stands in for HashiCorp's image.
    lab.on(
        1,
        "program=$(command -v consul); tar -ch $program $(ldd $program | grep -o '/[^ ]*') "
        "| docker import - consul-client:1",
    )
    document = yaml.safe_load(compose)
    document["networks"] = {"host": {"external": True}}
    greeter = document["services"]["greeter"] = document["services"].pop("watcher")
    greeter["image"] = "consul-client:1"
    greeter["entrypoint"] = ["consul", "kv", "put", "shop/greeting", "changed"]
    greeter["environment"]["CONSUL_HTTP_ADDR"] = "127.0.0.1:8500"
    greeter["networks"] = ["host"]
    placement = {"constraints": [f"node.hostname == {lab.node(1)}"]}
    greeter["deploy"] = {"mode": "replicated-job", "placement": placement}
    document["services"]["other"] = {
        **greeter,
        "entrypoint": ["consul", "kv", "put", "other/greeting", "hello"],
    }
    file = tmp_path / "compose.yaml"
    file.write_text(yaml.safe_dump(document))
    lab.run("deploy", "stack", "--detach", "-c", str(file), "shop")
    logs = "for s in greeter other; do docker service logs shop_$s 2>&1; done"
    eventually(
        lambda: all(word in lab.on(1, logs, check=False) for word in ("Success", "denied")),
        "Consul accepts one key and refuses the other",
    )
    assert lab.run("consul", "kv", "get", "-recurse", "shop/").stdout == "shop/greeting:changed\n"
    lab.run("consul", "kv", "get", "other/greeting", expect=1)
    lab.on(1, "docker stack rm shop && docker secret rm shop_consul_token")


def test_a_drained_node_has_no_tasks_and_stays_drained(lab: CommandLine) -> None:
    start_web(lab)
    assert 4 in nodes_of_service(lab, "web")
    lab.run("node", "drain", "4")
    assert 4 not in nodes_of_service(lab, "web")
    assert len(nodes_of_service(lab, "web")) == 4
    assert nodes(lab)[4]["tasks"] == 0
    lab.run("bootstrap", "swarm")
    assert nodes(lab)[4]["availability"] == "drain"
    checks = json.loads(lab.run("status", "--json", expect=None).stdout)["checks"]
    assert [check["findings"] for check in checks if check["name"] == "swarm.nodes"] == [[]]
    lab.run("node", "activate", "4")
    assert nodes(lab)[4]["availability"] == "active"


def test_drain_names_services_that_cannot_run_elsewhere(lab: CommandLine) -> None:
    lab.run("node", "label", "4", "disk=ssd", "zone=b")
    lab.run("node", "label", "4", "--remove", "zone")
    assert nodes(lab)[4]["labels"] == {"disk": "ssd"}
    pinned = "--constraint node.labels.disk==ssd"
    lab.on(
        1,
        f"docker service create -q --name pinned {pinned} {OPTIONS} provision/probe:1 sleep 1d",
    )
    # Within this time, even a busy leader notices that no node is suitable.
    refused = lab.run("node", "drain", "4", "--timeout", "12", expect=1)
    assert "0 of 1 replicas of pinned run elsewhere (no suitable node" in refused.stderr
    lab.run("node", "activate", "4")
    lab.on(1, "docker service rm pinned")


def test_bootstrap_drains_managers_and_sets_the_validity_of_certificates(lab: CommandLine) -> None:
    lab.run("bootstrap", "swarm", "--drain-managers", "-e", "swarm_certificate_hours=720")
    assert [row["availability"] for row in nodes(lab).values()] == ["drain"] * 3 + ["active"]
    eventually(lambda: set(nodes_of_service(lab, "web")) == {4}, "all replicas run on the worker")
    validity = lab.on(1, "docker info --format '{{.Swarm.Cluster.Spec.CAConfig.NodeCertExpiry}}'")
    assert validity.strip() == "720h0m0s"
    lab.run("node", "activate", "1")
    assert json.loads(lab.run("inventory", "--host", lab.node(1)).stdout)["swarm_availability"] == (
        "active"
    )
    lab.run("bootstrap", "swarm", "--no-drain-managers")
    assert {row["availability"] for row in nodes(lab).values()} == {"active"}


def test_every_check_passes_after_all_operations(lab: CommandLine) -> None:
    assert not any(lab.verify().values())
