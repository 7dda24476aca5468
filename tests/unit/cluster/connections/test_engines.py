"""Connections to Docker Engines, with a test server that has a node's certificate."""

import dataclasses
import json
import ssl
import threading
from collections.abc import Iterator
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

import pytest

from provision.cluster.cluster import Cluster
from provision.cluster.connections import engines
from provision.cluster.connections.engines import get_over_tls
from provision.cluster.credentials import docker_tls
from provision.errors import MachineError, Unreachable
from provision.machines.driver import ENGINE_PORT, Endpoint
from tests.unit.cluster.static_cluster import static_cluster

NODE = "lab-node-1"


class _Engine(BaseHTTPRequestHandler):
    def do_GET(self) -> None:
        content = {"/_ping": "OK", "/v1.41/version": {"Version": "20.10.24"}}.get(self.path)
        body = json.dumps(content or {"message": "page not found"}).encode()
        self.send_response(200 if content else 404)
        self.send_header("Api-Version", "1.41")
        self.send_header("Content-Type", "application/json")
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def log_message(self, *arguments: object) -> None:
        pass


@pytest.fixture
def cluster(tmp_path: Path) -> Cluster:
    endpoint = Endpoint(
        "127.0.0.1", "root", cluster_address="127.0.0.1", published={ENGINE_PORT: 1}
    )
    cluster = static_cluster(tmp_path, {NODE: endpoint})
    docker_tls.ensure(cluster)
    return cluster


@pytest.fixture
def engine(cluster: Cluster) -> Iterator[None]:
    """Start an Engine that accepts only clients with the cluster's certificates."""
    files = docker_tls.TlsFiles.of(cluster.store)
    tls_context = ssl.create_default_context(ssl.Purpose.CLIENT_AUTH, cafile=files.authority[0])
    tls_context.verify_mode = ssl.CERT_REQUIRED
    tls_context.load_cert_chain(*files.server(NODE))
    server = ThreadingHTTPServer(("127.0.0.1", 0), _Engine)
    server.socket = tls_context.wrap_socket(server.socket, server_side=True)
    published = {ENGINE_PORT: server.server_address[1]}
    cluster.endpoints[NODE] = dataclasses.replace(cluster.endpoints[NODE], published=published)
    threading.Thread(target=server.serve_forever, daemon=True).start()
    yield
    server.shutdown()
    server.server_close()


@pytest.mark.usefixtures("engine")
def test_an_engine_accepts_the_clusters_certificates(cluster: Cluster) -> None:
    assert get_over_tls(cluster, NODE, "/version") == {"Version": "20.10.24"}
    assert engines.engine_of(cluster, NODE).version == (1, 41)


@pytest.mark.usefixtures("engine")
def test_errors_from_an_engine_name_the_machine(cluster: Cluster) -> None:
    with pytest.raises(MachineError, match="page not found") as caught:
        get_over_tls(cluster, NODE, "/nothing")
    assert caught.value.host == NODE


def test_an_engine_that_does_not_answer_has_a_hint(cluster: Cluster) -> None:
    with pytest.raises(MachineError, match="cannot connect to the Docker Engine") as caught:
        get_over_tls(cluster, NODE, "/version")
    assert f"provision machine provision {NODE}" in str(caught.value.hint)


def test_a_port_behind_a_firewall_is_tried_once(
    cluster: Cluster, monkeypatch: pytest.MonkeyPatch
) -> None:
    attempts = []

    def drop(address: tuple[str, int], timeout: float) -> None:
        attempts.append(address)
        raise TimeoutError("timed out")

    monkeypatch.setattr("socket.create_connection", drop)
    monkeypatch.setattr(engines, "_over_ssh", engines._over_tls)
    monkeypatch.setattr(engines, "_filtered", set())
    with pytest.raises(Unreachable):
        engines.engine_of(cluster, NODE)
    assert len(attempts) == 1
