"""Restart Docker on a hand-made swarm whose services and containers have local data."""

import json
import os
import shlex
import signal
import subprocess
import sys
from collections.abc import Iterator
from dataclasses import dataclass

import pytest

from tests.data_keepers import APPEND, IMAGE, create_writer, lines_written, run_writer, volume_file
from tests.data_keepers import writer_node as node_of
from tests.integration.cluster.conftest import CommandLine
from tests.integration.cluster.existing.servers import (
    PACKAGES,
    Server,
    command_line,
    existing_servers,
)
from tests.waiting import eventually

pytestmark = [pytest.mark.scenario, pytest.mark.long]

CREATE = "docker service create --detach --no-resolve-image --restart-delay 1s"
IDLE = f"{IMAGE} sh -c 'trap exit TERM; sleep 1d & wait'"
LARGER_LOGS = (*PACKAGES, "-e", "docker_log_max_size=20m")


@dataclass(frozen=True)
class Swarm:
    cluster: CommandLine
    manager: Server
    worker: Server

    def availabilities(self) -> dict[str, str]:
        lines = self.manager.run("docker node ls --format '{{.Hostname}} {{.Availability}}'")
        return dict(line.split() for line in lines.splitlines())

    def specifications(self) -> str:
        parts = "{{json .Spec}} {{json .PreviousSpec}}"
        return self.manager.run(f"docker service inspect -f '{parts}' db cache web edge")

    def cache_starts(self) -> list[str]:
        """Return a line for each task that has used the anonymous volume of `cache`."""
        container = "$(docker ps -q --filter name=cache)"
        return self.worker.run(f"docker exec {container} cat /data/starts", check=False).split()

    def assert_data_stayed(self) -> None:
        for service in ("db", "cache"):
            assert node_of(self.manager.run, service) == self.worker.name
        assert self.manager.run("docker volume ls --quiet") == ""
        for name in ("db", "plain"):
            before = lines_written(self.worker.run, name)
            eventually(
                lambda name=name, before=before: lines_written(self.worker.run, name) > before,
                f"{name} writes to its volume",
            )
        assert set(self.availabilities().values()) == {"Active"}
        assert "provision." not in self.manager.run("docker node inspect $(docker node ls -q)")


@pytest.fixture(scope="module")
def swarm(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Swarm]:
    folder = tmp_path_factory.mktemp("restart")
    with existing_servers(folder, 2) as (manager, worker):
        manager.run(f"docker swarm init --advertise-addr {manager.address} --availability pause")
        token = manager.run("docker swarm join-token --quiet worker").strip()
        worker.run(f"docker swarm join --token {token} {manager.address}:2377")
        # The task exits with 0, so only a drain makes Swarm replace it.
        create_writer(manager.run, "db", "--restart-condition", "on-failure")
        worker_data = f"--mount target=/data --env SCRIPT={shlex.quote(APPEND)}"
        manager.run(f"{CREATE} --name cache {worker_data} {IMAGE} sh -c 'eval \"$SCRIPT\"'")
        manager.run(f"{CREATE} --name web {IDLE}")
        port = "--publish mode=host,published=8080,target=80"
        manager.run(f"{CREATE} --name edge --replicas 2 {port} {IDLE}")
        for service in ("db", "cache", "web", "edge"):
            eventually(lambda name=service: node_of(manager.run, name), f"{service} runs")
        manager.run(f"docker node update --availability active {manager.name}")
        eventually(lambda: "edge" in manager.run("docker ps"), "edge runs on both nodes")
        run_writer(worker.run, "plain")
        yield Swarm(command_line(folder), manager, worker)


def test_adopting_a_swarm_restarts_one_engine_at_a_time_and_keeps_tasks_with_their_data(
    swarm: Swarm,
) -> None:
    cluster, manager, worker = swarm.cluster, swarm.manager, swarm.worker
    specifications = swarm.specifications()
    servers = [s.inventory(cluster.folder / f"{s.name}.ini") for s in (manager, worker)]
    output = cluster.run("up", "--no-consul", *PACKAGES, *servers).stdout
    steps = [
        f"will move: service web on {worker.name}",
        f"{worker.name}: waiting for web.1 to run on other nodes",
        f"{manager.name}: paused",
        f"{worker.name}: drained",
        f"{manager.name}: no longer paused",
        f"{manager.name}: drained",
    ]
    positions = [output.index(step) for step in steps]
    assert positions == sorted(positions), output
    assert f"service edge on {worker.name} (its port 8080/tcp is in use on the other" in output
    assert "continuing anyway" not in output
    swarm.assert_data_stayed()
    assert len(volume_file(worker.run, "db_data", "starts").split()) == 2
    assert len(swarm.cache_starts()) == 2
    assert swarm.specifications() == specifications
    assert manager.run("docker service ls --filter name=edge --format {{.Replicas}}") == "2/2\n"


def test_a_changed_setting_keeps_tasks_with_their_data_even_if_up_is_killed(swarm: Swarm) -> None:
    cluster, manager, worker = swarm.cluster, swarm.manager, swarm.worker
    worker.run(f"docker run --detach --rm --name scratch {IDLE}")
    plan = cluster.run("plan", *LARGER_LOGS).stdout
    assert f"container scratch on {worker.name} (it was started with --rm)" in plan
    assert f"service db on {worker.name} (stays with db_data)" in plan
    _kill_when_drained(cluster, "up", *LARGER_LOGS)
    assert swarm.availabilities() == {manager.name: "Pause", worker.name: "Drain"}
    checks = json.loads(cluster.run("status", "--json", expect=None).stdout)["checks"]
    assert "a restart of Docker is unfinished" in str(checks)
    cluster.run("up", *LARGER_LOGS)
    swarm.assert_data_stayed()
    assert len(swarm.cache_starts()) == 3
    logging = "docker inspect -f '{{.HostConfig.LogConfig}}' $(docker ps -q --filter name=db)"
    assert "max-size:20m" in worker.run(logging)


def _kill_when_drained(cluster: CommandLine, *arguments: str) -> None:
    with subprocess.Popen(
        [sys.executable, "-m", "provision", "--cluster", cluster.cluster, *arguments],
        cwd=cluster.folder,
        stdout=subprocess.PIPE,
        text=True,
        process_group=0,
        env=dict(os.environ, NO_COLOR="1", PYTHONUNBUFFERED="1"),
    ) as process:
        assert process.stdout is not None
        assert any(line.rstrip().endswith(": drained") for line in process.stdout)
        os.killpg(process.pid, signal.SIGKILL)


def test_drain_keeps_a_service_with_its_data_and_names_the_tasks_without_room(swarm: Swarm) -> None:
    drain = ("node", "drain", swarm.worker.name)
    assert "used by service cache" in swarm.cluster.run(*drain, expect=2).stderr
    result = swarm.cluster.run(*drain, "--delete-volumes", expect=1)
    assert "now the home of service db" in result.stdout
    assert "db_data" not in swarm.manager.run("docker volume ls --quiet")
    assert f"{swarm.worker.name} is drained, but" in result.stderr
    assert "0 of 1 replicas of edge run elsewhere (no suitable node" in result.stderr
