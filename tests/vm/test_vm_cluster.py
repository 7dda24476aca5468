"""Test the routing mesh and encrypted overlay networks, which need one kernel per node."""

import secrets
import time
import urllib.request
from collections.abc import Iterator
from contextlib import contextmanager

import pytest

from .conftest import IMAGE, Cluster

pytestmark = [pytest.mark.vm, pytest.mark.scenario, pytest.mark.timeout(7200)]

SERVER_COMMAND = "echo {text} > /tmp/index.html; exec busybox httpd -f -p 80 -h /tmp"
# The -T option of wget crashes in static builds of BusyBox.
CLIENT_COMMAND = """
until busybox timeout 20 busybox wget -q -O - http://tasks.{name}/; do sleep 2; done
sleep 9999
"""
TIMEOUT_SECONDS = 1500


@contextmanager
def service(cluster: Cluster, name: str, node: str, command: str, *options: str) -> Iterator[None]:
    """Run a service with one task on one node until the block ends."""
    manager = cluster.nodes[0]
    service_options = " ".join(options)
    cluster.ssh(
        manager,
        f"docker service create --quiet --detach --name {name} --no-resolve-image --replicas 1 "
        f"--constraint node.hostname=={node} {service_options} {IMAGE} sh -c '{command}'",
    )
    try:
        yield
    finally:
        cluster.ssh(manager, f"docker service rm {name}")


def response_text(url: str) -> str:
    """Wait until a URL responds, and return its text."""
    deadline = time.monotonic() + TIMEOUT_SECONDS
    while True:
        try:
            with urllib.request.urlopen(url, timeout=10) as response:
                return str(response.read().decode().strip())
        except OSError as error:
            if time.monotonic() > deadline:
                return f"no answer: {error}"
            time.sleep(2)


def test_a_published_port_is_reachable_on_every_node(cluster: Cluster) -> None:
    text = secrets.token_hex(8)
    first = cluster.nodes[0]
    with service(cluster, "mesh", first, SERVER_COMMAND.format(text=text), "--publish 8090:80"):
        responses = {
            node: response_text(f"http://{cluster.address(node)}:8090/") for node in cluster.nodes
        }
    assert responses == dict.fromkeys(cluster.nodes, text)


@pytest.mark.parametrize("encrypted", [True, False], ids=["encrypted", "plain"])
def test_only_an_encrypted_overlay_hides_its_traffic(cluster: Cluster, encrypted: bool) -> None:
    """The plain overlay proves that the capture would find the text."""
    text = secrets.token_hex(16)
    name = "encrypted" if encrypted else "plain"
    first, second = cluster.nodes[:2]
    option = "--opt encrypted" if encrypted else ""
    network = f"--network {name}-net"
    cluster.ssh(first, f"docker network create --driver overlay {option} {name}-net")
    try:
        with service(cluster, name, first, SERVER_COMMAND.format(text=text), network):
            captured = capture_request(cluster, first, second, name, text)
    finally:
        remove_network(cluster, first, f"{name}-net")
    assert captured["body"] == text, captured
    if encrypted:
        assert int(captured["esp"]) > 0, captured
        assert captured["plaintext"] == "0", captured
    else:
        assert captured["esp"] == "0", captured
        assert int(captured["plaintext"]) > 0, captured


def capture_request(
    cluster: Cluster, server: str, client: str, name: str, text: str
) -> dict[str, str]:
    """Send a request to the service from another node, and capture the traffic between both nodes.

    Return the response (``body``), the number of encrypted packets (``esp``), and the number of
    lines in the capture that contain the text (``plaintext``).

    The capture file's name ends in .pcap, because AppArmor does not let tcpdump read other files.
    """
    peer = cluster.address(server)
    cluster.ssh(
        client,
        f"""
        rm -f /tmp/wire.pcap /tmp/tcpdump.log
        nohup tcpdump -q -i any -U -w /tmp/wire.pcap "host {peer} and (esp or udp port 4789)" \\
            < /dev/null > /tmp/tcpdump.log 2>&1 &
        for i in $(seq 60); do grep -q listening /tmp/tcpdump.log && exit; sleep 1; done; exit 1
        """,
    )
    # Use a service, because `docker run` fails if its network is not available within 20 seconds.
    with service(
        cluster, f"{name}-client", client, CLIENT_COMMAND.format(name=name), f"--network {name}-net"
    ):
        output = cluster.ssh(
            client,
            f"""
            client_container() {{
                docker ps -q --filter label=com.docker.swarm.service.name={name}-client
            }}
            for i in $(seq {TIMEOUT_SECONDS // 15}); do
                body=$(docker logs "$(client_container)" 2>/dev/null) && [ -n "$body" ] && break
                sleep 10
            done
            pkill -INT tcpdump
            sleep 2
            echo "body $body"
            echo "esp $(tcpdump -r /tmp/wire.pcap esp 2>/dev/null | wc -l)"
            echo "plaintext $(grep -a -c {text} /tmp/wire.pcap || true)"
            """,
        )
    return dict(line.split(" ", 1) for line in output.splitlines() if " " in line)


def remove_network(cluster: Cluster, manager: str, name: str) -> None:
    """Remove a network. Tasks stay connected for some time after their service was removed."""
    cluster.ssh(
        manager,
        f"for i in $(seq 60); do docker network rm {name} && exit; sleep 2; done; exit 1",
    )
