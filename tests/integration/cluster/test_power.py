"""Stop, start and resize a whole cluster, with its data."""

import json

import docker
import pytest

from provision.cluster.up import up
from provision.errors import UsageError
from provision.machines.docker.driver import DockerDriver
from tests.integration.cluster.conftest import CommandLine

pytestmark = [
    pytest.mark.cluster,
    pytest.mark.long,
    pytest.mark.scenario,
    pytest.mark.timeout(1200),
]

IMAGE = "provision/probe:1"


def create_service(cluster: CommandLine, name: str, mount: str) -> None:
    script = "echo started >> /data/log; exec sleep 99999"
    options = f"--name {name} --mount {mount} --no-resolve-image --stop-grace-period 1s"
    options += " --reserve-cpu 0.75"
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
    home = home_of_db(cluster)

    cluster.run("stop")
    containers = docker.from_env().containers
    assert {containers.get(cluster.node(n)).status for n in (1, 2, 3)} == {"exited"}
    assert "already stopped" in cluster.run("stop").stdout

    assert "running and healthy" in cluster.run("start").stdout
    assert cluster.run("consul", "kv", "get", "shop/key").stdout.strip() == "precious"
    assert starts_of_db(cluster, home) == 2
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

    output = cluster.run("up", *size).stdout
    assert f"{cluster.cluster} status" in output and "install Docker" not in output
    assert limits(cluster) == {(1280, 1500)}
    assert cluster.on(1, "pidof dockerd") == process
    cluster.run("plan", "--exit-on-change", *size)


def test_up_refuses_less_memory_than_a_node_uses(cluster: CommandLine) -> None:
    cluster.on(3, "head -c 500M /dev/zero > /tmp/ballast")
    result = cluster.run("up", "--memory", "512", expect=2)
    assert "could kill its processes" in result.stderr
    assert limits(cluster) == {(1280, 1500)}
    cluster.on(3, "rm /tmp/ballast")


@pytest.fixture
def resize_as_vms(cluster, monkeypatch):
    """Return an `up` that restarts the containers to resize them. tests/vm has real VMs."""
    monkeypatch.setattr(DockerDriver, "resize_needs_restart", True, raising=False)
    workspace = cluster.folder / ".provision"
    return lambda **size: up(workspace, cluster.cluster, size, driver=None, install=False)


def test_vms_keep_room_for_the_reservations_of_their_tasks(cluster, resize_as_vms) -> None:
    with pytest.raises(UsageError, match=r"reserve 0\.75 CPUs"):
        resize_as_vms(cpus=0.5)
    assert limits(cluster) == {(1280, 1500)}


def home_of_db(cluster: CommandLine) -> int:
    tasks = "docker service ps db -f desired-state=running --format '{{.Node}}'"
    return int(cluster.on(1, tasks).strip()[-1])


def starts_of_db(cluster: CommandLine, node: int) -> int:
    return len(cluster.on(node, "docker exec $(docker ps -qf name=db) cat /data/log").split())


def test_an_interrupted_restart_for_a_new_size_is_finished(cluster, resize_as_vms, monkeypatch):
    home = home_of_db(cluster)
    starts = starts_of_db(cluster, home)
    container = docker.from_env().containers.get(cluster.node(home))
    container.update(mem_limit="1200m", memswap_limit="1200m")  # Only this node needs a restart.

    def interrupt(*arguments):
        raise KeyboardInterrupt

    with monkeypatch.context() as patch, pytest.raises(KeyboardInterrupt):
        patch.setattr(DockerDriver, "resize", interrupt)
        resize_as_vms(memory=1280)
    container.reload()
    assert container.status == "exited"

    resize_as_vms(memory=1280)
    assert limits(cluster) == {(1280, 1500)}
    assert starts_of_db(cluster, home) == starts + 1
    assert cluster.on(1, "docker node ls --format '{{.Availability}}'").split() == ["Active"] * 3


def test_vms_restart_one_at_a_time_and_keep_their_data(cluster, resize_as_vms, monkeypatch) -> None:
    home, resize, resized = home_of_db(cluster), DockerDriver.resize, []
    starts = starts_of_db(cluster, home)

    def observe(driver, spec, machine):
        assert [m.name for m in driver.machines(spec) if m.state != "running"] == [machine.name]
        resized.append(machine.name)
        resize(driver, spec, machine)

    monkeypatch.setattr(DockerDriver, "resize", observe)
    resize_as_vms(memory=1400)
    assert sorted(resized) == cluster.nodes
    assert limits(cluster) == {(1400, 1500)}
    assert starts_of_db(cluster, home) == starts + 1
    assert cluster.run("consul", "kv", "get", "shop/key").stdout.strip() == "precious"
    cluster.wait_until_healthy()


def test_start_does_not_wait_for_a_node_that_is_not_installed(cluster: CommandLine) -> None:
    cluster.run("up", "--nodes", "4")
    cluster.on(4, "systemctl disable --now docker docker.socket; rm $(command -v consul)")
    output = cluster.run("start", "--timeout", "60").stdout
    assert f"install Docker and Consul on {cluster.node(4)}" in output
