"""The choice between a server's own address and a tunnel."""

import json
import socket
import ssl
import threading
from collections.abc import Iterator
from contextlib import suppress
from dataclasses import dataclass, field, replace
from pathlib import Path

import pytest

from provision.cluster.cluster import Cluster
from provision.cluster.commands.machine import shell_env
from provision.cluster.connections import node_ports, tunnels
from provision.cluster.connections.machine_lookup import ClusterMachine
from provision.cluster.consul import access
from provision.cluster.credentials import consul_tls, docker_tls
from provision.errors import Unreachable
from provision.machines.driver import ENGINE_PORT, Endpoint
from tests.declarations import declared
from tests.ssh_home import SshHome, ssh_home
from tests.unit.cluster.static_cluster import static_cluster

NODE, OTHER = "lab-node-1", "lab-node-2"
ADDRESS = "server.invalid"
"""The servers' address. The fixture ``network`` leads it to loopback, and ssh never gets it."""
TUNNEL = ("127.0.0.1", 1)


@dataclass
class Network:
    """The port at which the first node's Engine listens, and all attempts to connect."""

    port: int
    dialed: list[tuple[str, int]] = field(default_factory=list)
    error: OSError | None = None


@pytest.fixture
def home(tmp_path: Path) -> Iterator[SshHome]:
    with ssh_home(tmp_path / "home") as home:
        home.configure(f"Host web\n  HostName {ADDRESS}")
        yield home


@pytest.fixture
def cluster(tmp_path: Path, home: SshHome) -> Cluster:
    endpoint = Endpoint(ADDRESS, "root", cluster_address="127.0.0.2", destination="web")
    cluster = static_cluster(tmp_path, {NODE: endpoint, OTHER: endpoint}, declared(2, 1))
    docker_tls.ensure(cluster)
    return cluster


@pytest.fixture
def network(cluster: Cluster, monkeypatch: pytest.MonkeyPatch) -> Iterator[Network]:
    context = ssl.create_default_context(ssl.Purpose.CLIENT_AUTH)
    context.load_cert_chain(*docker_tls.TlsFiles.of(cluster.store).server(NODE))
    listener = socket.create_server(("127.0.0.1", 0))
    network, connect = Network(listener.getsockname()[1]), socket.create_connection

    def serve() -> None:
        with suppress(OSError):
            context.wrap_socket(listener.accept()[0], server_side=True).close()

    def dial(address: tuple[str, int], timeout: float) -> socket.socket:
        network.dialed.append(address)
        if network.error:
            raise network.error
        threading.Thread(target=serve, daemon=True).start()
        return connect(("127.0.0.1", network.port))

    monkeypatch.setattr(socket, "create_connection", dial)
    monkeypatch.setattr(node_ports, "_unanswered", set())
    monkeypatch.setattr(tunnels, "in_background", lambda *_: tunnels.Tunnel(Path(), TUNNEL[1]))
    with listener:
        yield network


def address_of(cluster: Cluster, node: str = NODE) -> tuple[str, int]:
    return node_ports.for_other_programs(cluster, node, ENGINE_PORT)


@pytest.mark.usefixtures("network")
def test_a_server_that_answers_needs_no_tunnel(cluster: Cluster) -> None:
    assert address_of(cluster) == (ADDRESS, ENGINE_PORT)


@pytest.mark.usefixtures("network")
def test_another_server_at_the_same_address_is_not_used(cluster: Cluster) -> None:
    assert address_of(cluster, OTHER) == TUNNEL


@pytest.mark.parametrize("line", ["ProxyJump bastion", "ProxyCommand false", "HostName 127.0.0.1"])
def test_an_address_that_ssh_does_not_dial_is_not_dialed(
    line: str, cluster: Cluster, home: SshHome, network: Network
) -> None:
    home.configure(f"Host web\n  {line}")
    assert address_of(cluster) == TUNNEL
    assert network.dialed == []


def test_the_address_behind_a_forwarded_ssh_port_is_not_dialed(
    cluster: Cluster, home: SshHome, network: Network
) -> None:
    home.configure("Host web\n  HostName 127.0.0.1")
    cluster.endpoints[NODE] = replace(cluster.endpoints[NODE], address="127.0.0.1")
    assert address_of(cluster) == TUNNEL
    assert network.dialed == []


def test_a_filtered_port_is_tried_once(cluster: Cluster, network: Network) -> None:
    network.error = TimeoutError()
    assert [address_of(cluster), address_of(cluster)] == [TUNNEL, TUNNEL]
    assert len(network.dialed) == 1


def test_the_address_of_a_server_that_is_down_is_printed_only_if_it_may_work(
    cluster: Cluster,
    home: SshHome,
    network: Network,
    monkeypatch: pytest.MonkeyPatch,
    capsys: pytest.CaptureFixture[str],
) -> None:
    def fail(*_: object) -> None:
        raise Unreachable("cannot log in")

    network.error = ConnectionRefusedError()
    monkeypatch.setattr(tunnels, "in_background", fail)
    assert node_ports.to_print(cluster, NODE, ENGINE_PORT) == (ADDRESS, ENGINE_PORT)
    assert f"warning: {NODE} does not answer" in capsys.readouterr().err
    home.configure("Host web\n  ProxyCommand false")
    with pytest.raises(Unreachable):
        node_ports.to_print(cluster, NODE, ENGINE_PORT)


def test_urls_have_brackets_around_ipv6_addresses(tmp_path: Path, network: Network) -> None:
    endpoint = Endpoint("fd00::1", "root", cluster_address="fd00::1")
    cluster = static_cluster(tmp_path / "created", {NODE: endpoint})
    docker_tls.ensure(cluster)
    consul_tls.ensure(cluster)
    assert (
        shell_env.variables(ClusterMachine(cluster, NODE))["DOCKER_HOST"] == "tcp://[fd00::1]:2376"
    )
    assert access.variables(cluster, None)["CONSUL_HTTP_ADDR"] == "https://[fd00::1]:8501"
    assert network.dialed == []


def test_a_failed_login_is_explained_and_not_recorded(cluster: Cluster, home: SshHome) -> None:
    home.configure("Host web\n  HostName 127.0.0.1\n  Port 1")
    with pytest.raises(Unreachable, match="connection refused"):
        tunnels.in_background(cluster, NODE, ENGINE_PORT)
    assert tunnels.recorded(cluster.store, NODE, ENGINE_PORT) is None


def test_damaged_records_touch_no_other_files(cluster: Cluster, tmp_path: Path) -> None:
    folder = cluster.store.directory / "tunnels"
    (tmp_path / "log").write_text("precious")
    cluster.store.write_file(folder / f"{NODE}.8501.json", "{")
    record = json.dumps({"folder": str(tmp_path), "port": 1})
    cluster.store.write_file(folder / f"{NODE}.2376.json", record)
    assert tunnels.close(cluster.store) == []
    tunnels.forget(cluster.store, NODE)
    assert list(folder.iterdir()) == []
    assert (tmp_path / "log").read_text() == "precious"
