"""The checks of nodes use testinfra's modules, which send few commands and need no ss."""

import socket
import subprocess
from collections.abc import Callable
from pathlib import Path
from typing import Any

import pytest

from provision.access.view import Answer, ClusterView, Node
from provision.verify.backend import NodeBackend
from provision.verify.modules import NodeHost
from provision.verify.run import verify

NODE = Node("n1", "10.0.0.1", "manager", "server")
SS = "ss --numeric --listening"
SOCKETS = "Netid State Recv-Q Send-Q Local Peer\ntcp LISTEN 0 0 127.0.0.1:8500 0.0.0.0:*\n"
PROXY_ADDRESS = "sed -n 's/^ExecStart=.* //p' /etc/systemd/system/provision-consul-proxy.service"
HEALTHY = {
    PROXY_ADDRESS: (2, ""),
    "systemctl is-active docker": (0, "active\n"),
    "systemctl is-active consul": (0, "active\n"),
    "systemctl show docker": (0, "UnitFileState=enabled\n"),
    "systemctl show consul": (0, "UnitFileState=enabled\n"),
    "test -S /var/run/docker.sock": (0, ""),
    "stat -Lc %a /var/run/docker.sock": (0, "660\n"),
    SS: (0, SOCKETS + "tcp LISTEN 0 0 *:12375 *:*\nudp UNCONN 0 0 *:2375 *:*\n"),
}


def view_of(answer: Callable[[str], Answer]) -> ClusterView:
    access: Any = type("Access", (), {"run": lambda _, node, command, stdin="": answer(command)})()
    return ClusterView([NODE], access)


def failures(answers: dict[str, tuple[int, str]], commands: list[str]) -> list[str]:
    def answer(command: str) -> Answer:
        commands.append(command)
        return Answer(*answers[command], "")

    keyword = "starts_at_boot or socket_is_private or on_the_network or loopback_only"
    results = verify("c", view_of(answer), areas=("docker", "consul"), keyword=keyword).results
    assert len(results) == 5
    return [result.message for result in results if result.outcome != "passed"]


def test_the_checks_send_no_commands_to_choose_modules() -> None:
    commands: list[str] = []
    assert failures(HEALTHY, commands) == []
    assert sorted(commands) == sorted([*HEALTHY, SS])


@pytest.mark.parametrize(
    ("command", "answer", "message"),
    [
        ("systemctl is-active docker", (3, "inactive\n"), "does not run the service docker"),
        ("systemctl is-active consul", (4, "inactive\n"), "does not run the service consul"),
        ("systemctl show docker", (0, "UnitFileState=enabled-runtime\n"), "docker at boot"),
        ("test -S /var/run/docker.sock", (1, ""), "has no socket /var/run/docker.sock"),
        ("stat -Lc %a /var/run/docker.sock", (0, "666\n"), "the socket has mode 666"),
        (SS, (0, SOCKETS + "tcp LISTEN 0 0 10.0.0.1:2375 *:*\n"), "port 2375 of 10.0.0.1"),
        (SS, (0, SOCKETS.replace("127.0.0.1", "[::]")), "HTTP API on :: instead of only"),
        (PROXY_ADDRESS, (0, "172.17.0.1\n"), "does not offer Consul to its containers"),
        (SS, (0, SOCKETS.replace("8500", "22")), "does not serve Consul's HTTP API"),
    ],
)
def test_a_fault_is_named(command: str, answer: tuple[int, str], message: str) -> None:
    (failure,) = failures({**HEALTHY, command: answer}, [])
    assert failure.startswith("n1 ")
    assert message in failure


@pytest.mark.skipif(not Path("/proc/net/tcp").exists(), reason="needs Linux")
@pytest.mark.parametrize("ss", [Answer(127, "", "ss: not found"), Answer(0, "Netid\nodd\n", "")])
def test_sockets_are_found_without_a_working_ss(ss: Answer, tmp_path: Path) -> None:
    def answer(command: str) -> Answer:
        if command.startswith("ss "):
            return ss
        process = subprocess.run(["sh", "-c", command], capture_output=True, check=False)
        return Answer(process.returncode, process.stdout.decode(errors="replace"), "")

    host = NodeHost(NodeBackend("n1", view_of(answer)))
    with (
        socket.create_server(("127.0.0.1", 0)) as tcp,
        socket.create_connection(tcp.getsockname()) as client,
        socket.socket(type=socket.SOCK_DGRAM) as udp,
        socket.socket(socket.AF_UNIX) as unix,
    ):
        udp.bind(("127.0.0.1", 0))
        unix.bind(f"\0provision {tmp_path.name}")
        unix.listen()
        port = tcp.getsockname()[1]
        assert host.socket(f"tcp://127.0.0.1:{port}").is_listening
        assert not host.socket(f"tcp://0.0.0.0:{port}").is_listening
        assert not host.socket(f"tcp://127.0.0.1:{client.getsockname()[1]}").is_listening
        assert host.socket(f"tcp://{port}").clients == [client.getsockname()]
        assert host.socket(f"udp://127.0.0.1:{udp.getsockname()[1]}").is_listening
        assert host.socket(f"unix://@provision {tmp_path.name}").is_listening
