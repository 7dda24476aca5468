"""provision adopts a Docker and a swarm that were set up by hand, and gives them back.

The tests share three servers and depend on their order.
"""

import json
import socket
from collections.abc import Iterator

import pytest

from tests.data_keepers import IMAGE, IMPORT_IMAGE, lines_written, run_writer
from tests.integration.cluster.conftest import CommandLine
from tests.integration.cluster.existing.servers import (
    PACKAGES,
    Server,
    command_line,
    existing_servers,
)
from tests.waiting import eventually

pytestmark = [pytest.mark.cluster, pytest.mark.long, pytest.mark.scenario, pytest.mark.timeout(900)]

DAEMON_JSON = "/etc/docker/daemon.json"
DROP_INS = "/etc/systemd/system/docker.service.d"
FILES = (
    "find /etc/docker /etc/default/docker /etc/systemd/system/docker.* -type f ! -name key.json "
    "| sort | xargs -r md5sum"
)
# A restart adds the image of its test container.
CONTENTS = """docker ps -aq --no-trunc -f label=own; docker volume ls -q
docker images --format '{{.Repository}} {{.ID}}' | sed '/^provision.probe /d'"""
START = "systemctl show -p MainPID docker"
RESTART = "systemctl daemon-reload; systemctl reset-failed docker; systemctl restart docker"
NODES = "docker node ls --format '{{.Hostname}} {{.Availability}} {{.ManagerStatus}}'"
IDLE = "sh -c 'trap exit TERM; sleep 99999 & wait'"
OWN = {
    "data-root": "/var/lib/docker/own",  # Only this file system of a container node suits Docker.
    "log-driver": "local",
    "insecure-registries": ["registry.invalid:5000"],
    "bip": "172.26.0.1/24",
}


@pytest.fixture(scope="module")
def servers(tmp_path_factory: pytest.TempPathFactory) -> Iterator[list[Server]]:
    with existing_servers(tmp_path_factory.mktemp("servers"), 3) as servers:
        a, b, c = servers
        a.write(DAEMON_JSON, json.dumps(OWN))
        b.write(DAEMON_JSON, '{"ip": "127.0.0.1"}')
        b.write("/etc/default/docker", 'DOCKER_OPTS="--log-driver=journald"\n')
        c.write(f"{DROP_INS}/environment.conf", "[Service]\nEnvironment=OWN=yes\n")
        for server in servers:
            server.run(RESTART)
        a.run(IMPORT_IMAGE)
        run_writer(a.run, "db", "--label", "own", "--restart", "unless-stopped")
        b.run(f"docker run -d --label own --init -p 8081:80 --name web {IMAGE} httpd -f")
        yield servers


@pytest.fixture(scope="module")
def originals(servers: list[Server]) -> list[str]:
    return [server.run(FILES) for server in servers]


@pytest.fixture(scope="module")
def cluster(tmp_path_factory: pytest.TempPathFactory) -> CommandLine:
    return command_line(tmp_path_factory.mktemp("workspace"))


def options(cluster: CommandLine, *servers: Server) -> list[str]:
    inventories = [server.inventory(cluster.folder / f"{server.name}.ini") for server in servers]
    return [*PACKAGES, "--no-consul", *inventories]


def is_reachable(server: Server, port: int) -> bool:
    with socket.socket() as connection:
        connection.settimeout(30)
        return connection.connect_ex((server.address, port)) == 0


def test_conflicts_on_any_server_are_refused_before_one_changes(
    cluster: CommandLine, servers: list[Server], originals: list[str]
) -> None:
    a, b, c = servers
    starts = [server.run(START) for server in servers]
    a.write(DAEMON_JSON, json.dumps(OWN | {"live-restore": True}))
    c.write(f"{DROP_INS}/override.conf", "[Service]\nExecStart=\nExecStart=/usr/sbin/dockerd\n")
    c.write(DAEMON_JSON, '{"hosts": ["unix:///var/run/docker.sock", "tcp://127.0.0.1:2375"]}')
    b.run(f"docker run -d --rm --name job {IMAGE} {IDLE}")
    for command in ("plan", "up"):
        error = cluster.run(command, *options(cluster, *servers), expect=2).stderr
        assert f"{a.name}: live-restore in {DAEMON_JSON}" in error
        assert f"{b.name}: The restart of Docker would delete the container job" in error
        assert f"{c.name}: {DAEMON_JSON} has tcp://127.0.0.1:2375 in Docker's hosts" in error
    b.run("docker rm -f job")
    c.run(f"rm {DROP_INS}/override.conf {DAEMON_JSON}")
    # Docker runs with a data-root that the file no longer has.
    a.write(DAEMON_JSON, "{}")
    error = cluster.run("up", *options(cluster, a), expect=2).stderr
    assert f"Docker has its data in {OWN['data-root']}" in error
    a.write(DAEMON_JSON, json.dumps(OWN))
    assert [server.run(FILES) for server in servers] == originals
    assert [server.run(START) for server in servers] == starts


def test_only_one_whole_swarm_is_adopted(cluster: CommandLine, servers: list[Server]) -> None:
    a, b, c = servers
    for server in (b, c):
        server.run(f"docker swarm init --advertise-addr {server.address}")
    error = cluster.run("up", *options(cluster, b, c), expect=2).stderr
    assert "the nodes are in different swarms" in error
    b.run("docker swarm leave --force")
    token = c.run("docker swarm join-token -q worker").strip()
    for server in (a, b):
        server.run(f"docker swarm join --token {token} {c.address}:2377")
    error = cluster.run("up", *options(cluster, b, c), expect=2).stderr
    assert f"has members that are not listed: {a.name} " in error
    error = cluster.run("up", *options(cluster, a), expect=2).stderr
    assert f"whose managers ({c.address}:2377) are not among the nodes" in error
    cluster.run("up", "--no-install", *options(cluster, b, c))
    error = cluster.run("up", *PACKAGES, expect=2).stderr
    assert f"has members that are not listed: {a.name} " in error
    cluster.run("down", "--forget", "--yes")


def test_plan_names_what_is_adopted_and_what_changes(
    cluster: CommandLine, servers: list[Server]
) -> None:
    a, b, c = servers
    c.run(
        f"set -e; docker node update --availability drain --label-add rack=1 {c.name}; "
        "docker swarm update --autolock; echo hush | docker secret create password -; "
        "docker network create -d overlay --subnet 10.10.0.0/16 own; "
        "docker service create -q --no-resolve-image --name shop --replicas 3 --secret password "
        f"{IMAGE} {IDLE}"
    )
    mirror = ("-e", '{"docker_insecure_registries": ["new.invalid:5000"]}')
    lines = cluster.run("plan", *mirror, *options(cluster, *servers)).stdout.splitlines()

    def has_line(*words: str) -> bool:
        return any(all(word in line for word in words) for line in lines)

    assert has_line("adopt", c.name, "its swarm with 1 service, 3 nodes and 1 manager"), lines
    assert has_line("adopt", a.name, "worker")
    assert has_line("adopt", a.name, "daemon.json.before-provision", "opens port 2376")
    assert has_line(a.name, "[registry.invalid:5000] -> [registry.invalid:5000, new.invalid:5000]")
    assert has_line("restart", b.name, "restart Docker")
    assert has_line("container web", b.name)
    assert not has_line("create")


def test_up_keeps_the_settings_the_data_and_the_swarm(
    cluster: CommandLine, servers: list[Server]
) -> None:
    a, b, c = servers
    contents, nodes = [server.run(CONTENTS) for server in servers], c.run(NODES)
    swarm = "docker info -f '{{.Swarm.Cluster.ID}} {{.Swarm.Cluster.Spec.EncryptionConfig}}'"
    identity, lines = c.run(swarm), lines_written(a.run, "db")

    result = cluster.run("up", *options(cluster, *servers))
    assert "its swarm with 1 service" in result.stdout + result.stderr
    states = c.run("docker service ps shop --format '{{.CurrentState}}'")
    # Swarm records the replicas that `up` has stopped, in order to spread them, as failures.
    assert states.count("Failed") <= (result.stdout + result.stderr).count("moving shop.")
    assert "Shutdown" in states, "no node was drained"
    cluster.run("bootstrap")

    assert [server.run(CONTENTS) for server in servers] == contents
    assert json.loads(a.run(f"cat {DAEMON_JSON}")).items() > OWN.items()
    assert json.loads(a.run(f"cat {DAEMON_JSON}.before-provision")) == OWN
    eventually(lambda: lines_written(a.run, "db") > lines, "the container writes again")
    assert b.run("docker port web 80").strip() == "127.0.0.1:8081"
    assert b.run("docker info -f '{{.LoggingDriver}}'").strip() == "journald"
    assert not is_reachable(b, 8081)
    assert is_reachable(b, 2376)
    assert "OWN=yes" in c.run("systemctl show -p Environment docker")
    assert (c.run(swarm), c.run(NODES)) == (identity, nodes)
    assert "rack:1" in c.run("docker node inspect self -f '{{.Spec.Labels}}'")
    assert "password" in c.run("docker secret ls")
    eventually(lambda: "3/3" in c.run("docker service ls"), "all replicas run")
    assert "nothing would change" in cluster.run("plan", *PACKAGES).stdout


def test_a_configuration_with_which_docker_does_not_start_is_rolled_back(
    cluster: CommandLine, servers: list[Server]
) -> None:
    a, b, c = servers
    files, nodes, starts = a.run(FILES), c.run(NODES), [b.run(START), c.run(START)]
    broken = ("-e", '{"docker_daemon_options": {"default-gateway": "192.0.2.1"}}')
    error = cluster.run("up", *PACKAGES, *broken, expect=2).stderr
    assert "Docker does not start with the new configuration, so it runs with the old one" in error
    assert "failed to start daemon" in error
    assert a.run(FILES) == files
    assert a.run("systemctl is-active docker").strip() == "active"
    assert [b.run(START), c.run(START)] == starts, "the restarts went on after the failure"
    assert c.run(NODES) == nodes
    changes = json.loads(cluster.run("plan", "--json", *PACKAGES).stdout)["changes"]
    assert changes == [], "a server has kept the configuration with which Docker does not start"


def test_down_leaves_the_swarm_and_gives_the_configuration_back(
    cluster: CommandLine, servers: list[Server], originals: list[str]
) -> None:
    _, b, c = servers
    result = cluster.run("down", "--forget", expect=2)
    assert "will be deleted: the swarm's unlock key" in result.stdout + result.stderr
    result = cluster.run("down", "--yes")
    assert "will be kept: the swarm" in result.stdout + result.stderr
    assert [server.run(FILES) for server in servers] == originals
    assert "password" in c.run("docker secret ls")
    assert "shop" in c.run("docker service ls")
    b.run(RESTART)
    assert not is_reachable(b, 2376)


def test_a_stopped_docker_opens_its_port_and_a_closed_port_is_repaired(
    cluster: CommandLine, servers: list[Server]
) -> None:
    server = servers[1]
    server.run("docker swarm leave --force && systemctl stop docker.socket docker.service")
    cluster.run("up", "--yes", *options(cluster, server))
    assert is_reachable(server, 2376)
    cluster.run("bootstrap")

    # Docker starts after its files were written, but with the unit that systemd has read before.
    folder = "/etc/systemd/system/docker.socket.d"
    server.run(
        f"set -e; systemctl stop docker.socket docker.service; mv {folder} /root/socket; "
        f"systemctl daemon-reload; mv /root/socket {folder}; systemctl start docker"
    )
    assert not is_reachable(server, 2376)
    findings = "".join(cluster.verify("-k", "tls", expect=2).values())
    assert "does not listen on Docker's port 2376" in findings
    cluster.run("up")
    assert is_reachable(server, 2376)
