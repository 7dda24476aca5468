"""Operate a swarm, and add, replace and remove its nodes.

The tests share one cluster and depend on their order.
"""

from __future__ import annotations

import json
import os
import random
import re
import signal
import subprocess
import sys
import threading
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import Any

import pytest
import yaml

from provision.agent.system import kernel
from tests.integration.cluster.conftest import CommandLine
from tests.waiting import eventually

pytestmark = [
    pytest.mark.cluster,
    pytest.mark.long,
    pytest.mark.scenario,
    pytest.mark.timeout(1200),
]

OPTIONS = "--endpoint-mode dnsrr --no-resolve-image --stop-grace-period=1s --network services"
"""Options that let a service run without IPVS in the kernel and without a registry."""


def nodes(lab: CommandLine) -> dict[int, dict[str, Any]]:
    """Return the rows of `node ls` by node number."""
    rows = json.loads(lab.run("node", "ls", "--json").stdout)
    return {int(row["name"].rpartition("-")[2]): row for row in rows}


def tokens(lab: CommandLine, *options: str) -> dict[str, str]:
    tokens: dict[str, str] = json.loads(
        lab.run("swarm", "tokens", "--json", *options, timeout=120).stdout
    )["tokens"]
    return tokens


def nodes_of_service(lab: CommandLine, service: str) -> list[int]:
    """Return the numbers of the nodes that run a service, once per replica."""
    names = lab.on(
        1, f"docker service ps --filter desired-state=running --format '{{{{.Node}}}}' {service}"
    )
    return sorted(int(name.rpartition("-")[2]) for name in names.split())


def raft_peers(lab: CommandLine) -> list[int]:
    lines = lab.run("consul", "operator", "raft", "list-peers").stdout.splitlines()[1:]
    return sorted(int(line.split()[0].rpartition("-")[2]) for line in lines)


def consul_members(lab: CommandLine) -> list[int]:
    """Return the numbers of all nodes that Consul lists, in any state."""
    lines = lab.run("consul", "members").stdout.splitlines()[1:]
    return sorted(int(line.split()[0].rpartition("-")[2]) for line in lines)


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
    page = (Path(__file__).parents[4] / "docs" / "stacks.md").read_text()
    section = page.partition("## Use Consul from a container")[2]
    commands, compose = re.findall(r"```\w+\n(.*?)```", section, re.DOTALL)[:2]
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
    greeter = document["services"]["greeter"]
    greeter["image"] = "consul-client:1"
    greeter["deploy"]["placement"] = {"constraints": [f"node.hostname == {lab.node(1)}"]}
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
    assert lab.run("consul", "kv", "get", "-recurse", "shop/").stdout == "shop/greeting:hello\n"
    lab.run("consul", "kv", "get", "other/greeting", expect=1)
    lab.on(1, "docker stack rm shop && docker secret rm shop_consul_token")


def test_tokens_are_masked_by_default_and_rotated_separately(lab: CommandLine) -> None:
    old_tokens = tokens(lab, "--show")
    assert lab.on(1, "docker swarm join-token -q worker").strip() == old_tokens["worker"]
    masked_output = lab.run("swarm", "tokens").stdout
    assert not any(token in masked_output for token in old_tokens.values())
    output = lab.run("swarm", "rotate-tokens", "worker").stdout
    new_tokens = tokens(lab, "--show")
    assert new_tokens["worker"] != old_tokens["worker"]
    assert new_tokens["manager"] == old_tokens["manager"]
    assert new_tokens["worker"] not in output


def test_rotate_ca_replaces_the_certificates_of_all_nodes(lab: CommandLine) -> None:
    old_tokens = tokens(lab, "--show")
    output = lab.run("swarm", "rotate-ca").stdout
    assert "4 of 4 nodes have a certificate of the new CA" in output
    new_tokens = tokens(lab, "--show")
    digests = {token.split("-")[2] for token in (*old_tokens.values(), *new_tokens.values())}
    assert len(digests) == 2
    details = lab.on(1, "docker node inspect $(docker node ls -q)")
    assert len({node["Description"]["TLSInfo"]["TrustRoot"] for node in json.loads(details)}) == 1


def test_a_drained_node_has_no_tasks_and_stays_drained(lab: CommandLine) -> None:
    lab.on(
        1,
        f"docker service create -q --name web --replicas 4 {OPTIONS} provision/probe:1 sleep 1d",
    )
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


def test_a_promoted_node_is_a_manager_and_consul_server_until_demoted(lab: CommandLine) -> None:
    lab.run("node", "promote", "4")
    assert nodes(lab)[4]["swarm"] == "manager"
    assert raft_peers(lab) == [1, 2, 3, 4]
    leader = next(number for number, row in nodes(lab).items() if row["swarm"] == "leader")
    output = lab.run("node", "demote", str(leader)).stdout
    assert "3 of 4 managers would remain: 1 failure tolerated" in output
    assert nodes(lab)[leader]["swarm"] == "worker"
    assert nodes(lab)[leader]["consul"] == "client, alive"
    assert len(raft_peers(lab)) == 3
    lab.run("node", "promote", str(leader))
    lab.run("node", "demote", "4")
    assert raft_peers(lab) == [1, 2, 3]


def test_commands_refuse_to_break_a_quorum(lab: CommandLine) -> None:
    refused = lab.run("node", "demote", "3", expect=2).stderr
    assert "2 of 3 managers would remain: no further failure tolerated" in refused
    assert nodes(lab)[3]["swarm"] != "worker"
    unconfirmed = lab.run("up", "--nodes", "3", expect=2)
    assert "--yes" in unconfirmed.stderr
    assert set(nodes(lab)) == {1, 2, 3, 4}


def test_unlock_unlocks_restarted_managers(lab: CommandLine) -> None:
    lab.run("swarm", "autolock", "on")
    secrets = lab.state / "group_vars" / "all" / "secrets.yml"
    assert "swarm_unlock_key: SWMKEY-1-" in secrets.read_text()
    assert secrets.stat().st_mode & 0o777 == 0o600
    for number in (2, 3):  # With two of three managers locked, no manager can return the key.
        lab.on(number, "systemctl restart docker")
    read_state = "docker info --format '{{.Swarm.LocalNodeState}}'"
    assert lab.on(2, read_state).strip() == "locked"
    output = lab.run("swarm", "unlock").stdout
    assert "SWMKEY" not in output
    assert {row["state"] for row in nodes(lab).values()} == {"ready"}
    assert lab.run("swarm", "unlock").stdout.strip() == "no manager is locked"
    old_key = lab.run("swarm", "unlock-key", "--show").stdout
    assert lab.run("swarm", "unlock-key", "--rotate", "--show").stdout != old_key
    lab.run("swarm", "autolock", "off")
    assert "swarm_unlock_key" not in secrets.read_text()


WRONG_KEYS = """
curl -s --unix-socket /run/docker.sock -H 'Content-Type: application/json' \\
    -d '{"UnlockKey": "SWMKEY-1-AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA"}' \\
    'http://docker/swarm/unlock?[1-40]'
"""
"""Each attempt runs the race that `has_lost_networks` describes, and one loss is enough."""


def test_unlock_repairs_a_manager_that_has_lost_its_overlay_networks(lab: CommandLine) -> None:
    lab.run("swarm", "autolock", "on")
    for _ in range(20):
        lab.on(3, f"systemctl reset-failed docker; systemctl restart docker; {WRONG_KEYS}")
        if "regain overlay networks" in lab.run("swarm", "unlock").stdout:
            break
    else:
        pytest.fail("Docker has not lost the race")
    on_it = f"--constraint node.hostname=={lab.node(3)} {OPTIONS}"
    lab.on(1, f"docker service create -q --name back {on_it} provision/probe:1 sleep 1d")
    assert nodes_of_service(lab, "back") == [3]
    lab.on(1, "docker service rm back")
    lab.run("swarm", "autolock", "off")


def test_a_plan_changes_nothing(lab: CommandLine) -> None:
    state = (lab.state / "state.json").read_bytes()
    plan = json.loads(lab.run("plan", "--nodes", "3", "--json").stdout)
    assert [(change["change"], change["node"]) for change in plan["changes"]] == [
        ("remove", lab.node(4))
    ]
    lab.run("plan", "--nodes", "5", "--managers", "5", "--exit-on-change", expect=3)
    assert (lab.state / "state.json").read_bytes() == state
    assert "nothing would change" in lab.run("plan").stdout


def test_a_rolling_restart_of_engines_keeps_services_running(lab: CommandLine) -> None:
    service = f"docker service create -q --name steady --replicas 2 {OPTIONS}"
    command = f"sleep {random.randrange(10**8, 10**9)}"  # no other process has this command
    lab.on(1, f"{service} provision/probe:1 {command}")
    variables = lab.state / "group_vars" / "all" / "own.yml"
    variables.write_text("docker_log_max_file: 2\n")
    changes = json.loads(lab.run("plan", "--json").stdout)["changes"]
    names = {lab.node(number) for number in nodes(lab)}
    assert {change["node"] for change in changes if change["change"] == "restart"} == names
    assert {change["what"] for change in changes if change["change"] == "configure"} == {
        "Configure Docker",
        "log-opts.max-file: 3 -> 2",
    }
    start_times = {name: _engine_start_time(name) for name in names}
    with _watch_process(command) as samples:
        lab.run("up")
    assert all(_engine_start_time(name) != start_times[name] for name in names)
    assert samples
    assert all(samples)
    assert {node["availability"] for node in nodes(lab).values()} == {"active"}
    assert "nothing would change" in lab.run("plan").stdout
    lab.on(1, "docker service rm steady")


def _engine_start_time(name: str) -> str:
    """Return when a node's Docker Engine started."""
    command = ["docker", "exec", name, "stat", "-c", "%y", "/var/run/docker.pid"]
    return subprocess.run(command, capture_output=True, text=True, check=True).stdout


@contextmanager
def _watch_process(command: str) -> Iterator[list[bool]]:
    """Check repeatedly whether a command runs on any node, until the block ends.

    The processes of container nodes are visible on this machine.
    """
    samples: list[bool] = []
    stopped = threading.Event()

    def sample() -> None:
        while not stopped.wait(0.5):
            samples.append(command in _command_lines())

    thread = threading.Thread(target=sample)
    thread.start()
    try:
        yield samples
    finally:
        stopped.set()
        thread.join()


def _command_lines() -> Iterator[str]:
    for process in Path("/proc").glob("[0-9]*"):
        with suppress(OSError):  # the process has ended
            yield (process / "cmdline").read_text(errors="replace").replace("\0", " ").strip()


def test_up_completes_a_killed_removal_of_a_node(lab: CommandLine) -> None:
    command = [sys.executable, "-m", "provision", "--cluster", lab.cluster]
    process = subprocess.Popen(
        [*command, "up", "-v", "--nodes", "3", "--yes"],
        cwd=lab.folder,
        stdout=subprocess.PIPE,
        text=True,
        env=dict(os.environ, NO_COLOR="1", PYTHONUNBUFFERED="1"),
    )
    assert process.stdout is not None
    for line in process.stdout:
        if f"{lab.node(4)}: left the swarm" in line:
            process.send_signal(signal.SIGKILL)
            break
    process.wait()
    assert lab.node(4) in lab.nodes
    lab.run("up", "--nodes", "3", "--yes")
    assert set(nodes(lab)) == {1, 2, 3}
    assert consul_members(lab) == raft_peers(lab) == [1, 2, 3]
    catalog = lab.run("consul", "catalog", "nodes").stdout
    assert lab.node(4) not in catalog
    containers = subprocess.run(
        ["docker", "ps", "-aq", "--filter", f"name=^{lab.node(4)}$"], capture_output=True, text=True
    )
    assert containers.stdout == ""
    eventually(
        lambda: len(nodes_of_service(lab, "web")) == 4, "all replicas run on the remaining nodes"
    )


def test_a_replaced_manager_keeps_its_name_role_and_labels(
    lab: CommandLine,
) -> None:
    lab.run("node", "label", "3", "rack=7")
    read_id = "docker node inspect --format '{{.ID}}' " + lab.node(3)
    old_id = lab.on(1, read_id)
    variables = lab.state / "host_vars" / f"{lab.node(3)}.yml"
    variables.parent.mkdir(exist_ok=True)
    variables.write_text("owner: ann\n")
    lab.run("node", "replace", "3", "--yes")
    assert variables.exists()
    assert lab.on(1, read_id) != old_id
    node = nodes(lab)[3]
    assert (node["swarm"], node["state"], node["labels"]) == ("manager", "ready", {"rack": "7"})
    assert consul_members(lab) == raft_peers(lab) == [1, 2, 3]


def test_every_check_passes_after_all_operations(lab: CommandLine) -> None:
    assert not any(lab.verify().values())
