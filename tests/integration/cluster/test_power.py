"""Stop, start and resize a whole cluster, with its data."""

from __future__ import annotations

import json

import docker
import pytest

from tests.integration.cluster.conftest import CommandLine

pytestmark = [pytest.mark.scenario, pytest.mark.long]

IMAGE = "provision/probe:1"


def create_service(cluster: CommandLine, name: str, mount: str) -> None:
    script = "echo started >> /data/log; exec sleep 99999"
    options = f"--name {name} --mount {mount} --no-resolve-image --stop-grace-period 1s"
    cluster.on(1, f"docker service create -q {options} {IMAGE} sh -c '{script}'")


def test_stop_refuses_to_lose_an_anonymous_volume(cluster: CommandLine) -> None:
    create_service(cluster, "cache", "dst=/data")
    result = cluster.run("stop", expect=None)
    assert result.returncode != 0
    assert "--delete-volumes" in result.stderr
    cluster.on(1, "docker service rm cache")


def test_a_locked_cluster_comes_back_with_its_data(cluster: CommandLine) -> None:
    cluster.run("swarm", "autolock", "on")
    cluster.run("consul", "kv", "put", "shop/key", "precious")
    create_service(cluster, "db", "src=db,dst=/data")
    home = int(cluster.on(1, "docker service ps db --format '{{.Node}}'").strip()[-1])

    cluster.run("stop")
    containers = docker.from_env().containers
    assert {containers.get(cluster.node(n)).status for n in (1, 2, 3)} == {"exited"}
    assert "already stopped" in cluster.run("stop").stdout

    assert "running and healthy" in cluster.run("start").stdout
    assert cluster.run("consul", "kv", "get", "shop/key").stdout.strip() == "precious"
    log = cluster.on(home, "docker exec $(docker ps -qf name=db) cat /data/log")
    assert log.split() == ["started", "started"]
    assert "node.hostname" not in cluster.on(1, "docker service inspect db")
    assert "3 running" in cluster.run("start").stdout


def limits(cluster: CommandLine) -> set[tuple[int, int]]:
    """Return the distinct pairs of MiB and thousandths of a CPU that the nodes have."""
    containers = docker.from_env().containers
    configs = [containers.get(cluster.node(n)).attrs["HostConfig"] for n in (1, 2, 3)]
    return {(config["Memory"] >> 20, config["NanoCpus"] // 10**6) for config in configs}


def test_up_resizes_nodes_without_restarting_them(cluster: CommandLine) -> None:
    size = ("--memory", "1280", "--cpus", "1.5", "--no-install")
    process = cluster.on(1, "pidof dockerd")
    changes = json.loads(cluster.run("plan", "--json", *size).stdout)["changes"]
    assert [change["change"] for change in changes] == ["resize"] * 3
    assert limits(cluster) == {(1024, 1000)}

    cluster.run("up", *size)
    assert limits(cluster) == {(1280, 1500)}
    assert cluster.on(1, "pidof dockerd") == process
    cluster.run("plan", "--exit-on-change", *size)


def test_up_refuses_less_memory_than_a_node_uses(cluster: CommandLine) -> None:
    cluster.on(3, "head -c 500M /dev/zero > /tmp/ballast")
    result = cluster.run("up", "--memory", "512", expect=2)
    assert "could kill its processes" in result.stderr
    assert limits(cluster) == {(1280, 1500)}
