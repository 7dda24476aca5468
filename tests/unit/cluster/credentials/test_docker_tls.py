"""Certificates of Docker Engines: their names, their renewal, and errors."""

import dataclasses
import socket
import ssl
import threading
from datetime import UTC, datetime, timedelta
from pathlib import Path

import pytest

from provision.cluster.cluster import Cluster
from provision.cluster.credentials import certificates, docker_tls
from provision.cluster.credentials.grants import SPARE_AUTHORITIES
from provision.cluster.model.declaration import FIRST_NAMED_INDEX, DeclaredNode
from provision.errors import UsageError
from provision.machines.driver import Endpoint
from tests.declarations import declared
from tests.unit.cluster.static_cluster import static_cluster


@pytest.fixture
def cluster(tmp_path: Path) -> Cluster:
    named = DeclaredNode("web-1", FIRST_NAMED_INDEX, "static", tls_sans=("web.example",))
    endpoints = {
        "lab-node-1": Endpoint("10.0.0.1", "root", cluster_address="10.0.0.1"),
        "web-1": Endpoint("127.0.0.1", "vagrant", 2222, cluster_address="10.0.0.9"),
    }
    return static_cluster(tmp_path, endpoints, declared(nodes=1, managers=1, named=(named,)))


def test_servers_and_clients_accept_each_others_certificates(tmp_path: Path) -> None:
    """Test real TLS handshakes with the standard library."""
    authority = certificates.new_authority("lab")
    paths = {}
    for name, pair in (
        ("server", certificates.new_server(authority, ["localhost", "127.0.0.1"])),
        ("client", certificates.new_client(authority, "me")),
    ):
        paths[name] = (tmp_path / f"{name}.pem", tmp_path / f"{name}-key.pem")
        paths[name][0].write_text(pair.certificate)
        paths[name][1].write_text(pair.key)
    server_context = ssl.create_default_context(
        ssl.Purpose.CLIENT_AUTH, cadata=authority.certificate
    )
    server_context.verify_mode = ssl.CERT_REQUIRED
    server_context.load_cert_chain(*paths["server"])
    client_context = ssl.create_default_context(cadata=authority.certificate)
    client_context.load_cert_chain(*paths["client"])
    for host in ("localhost", "127.0.0.1"):
        client_end, server_end = socket.socketpair()
        thread = threading.Thread(
            target=lambda sock=server_end: server_context.wrap_socket(
                sock, server_side=True
            ).sendall(b"hello")
        )
        thread.start()
        with client_context.wrap_socket(client_end, server_hostname=host) as connection:
            assert connection.recv(5) == b"hello"
        thread.join()
    client_end, server_end = socket.socketpair()
    wrong_context = ssl.create_default_context(cadata=authority.certificate)

    def serve() -> None:
        # A client cannot use a server's certificate.
        with pytest.raises(ssl.SSLError):
            server_context.wrap_socket(server_end, server_side=True)
        server_end.close()

    wrong_context.load_cert_chain(*paths["server"])
    thread = threading.Thread(target=serve)
    thread.start()
    with pytest.raises((ssl.SSLError, OSError)):
        connection = wrong_context.wrap_socket(client_end, server_hostname="localhost")
        if not connection.recv(5):
            raise OSError("closed")
    thread.join()


def test_repr_does_not_contain_private_keys() -> None:
    pair = certificates.new_authority("lab")
    assert "KEY" not in repr(pair)


def test_certificates_are_created_once_and_are_private(cluster: Cluster) -> None:
    issued = docker_tls.ensure(cluster)
    assert issued == docker_tls.Issued(True, True, ["lab-node-1", "web-1"])
    files = docker_tls.TlsFiles.of(cluster.store)
    paths = list(files.directory.rglob("*.pem"))
    assert len(paths) == 8 + 1 + 2 * SPARE_AUTHORITIES
    assert all(path.stat().st_mode & 0o077 == 0 for path in paths)
    before = {path: path.read_text() for path in paths}
    assert docker_tls.ensure(cluster) == docker_tls.Issued(False, False, [])
    assert {path: path.read_text() for path in paths} == before


def test_a_changed_address_needs_a_new_certificate(cluster: Cluster) -> None:
    docker_tls.ensure(cluster)
    endpoint = cluster.endpoints["lab-node-1"]
    cluster.endpoints["lab-node-1"] = dataclasses.replace(endpoint, address="10.0.0.7")
    with pytest.raises(UsageError, match=r"is not for 10\.0\.0\.7") as caught:
        docker_tls.client_files(cluster, "lab-node-1")
    assert caught.value.hint == "run `provision machine regenerate-certs lab-node-1`"
    assert docker_tls.ensure(cluster).servers == ["lab-node-1"]
    assert docker_tls.client_files(cluster, "lab-node-1")


def test_certificates_are_renewed_before_they_expire(
    cluster: Cluster, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(certificates, "LEAF_DAYS", int(docker_tls.RENEW_BEFORE) - 1)
    docker_tls.ensure(cluster)
    monkeypatch.undo()
    assert docker_tls.ensure(cluster) == docker_tls.Issued(False, True, ["lab-node-1", "web-1"])


def test_expired_certificates_are_reported(
    cluster: Cluster, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(certificates, "LEAF_DAYS", -3)
    monkeypatch.setattr(certificates, "_CLOCK_SKEW_MARGIN", timedelta(days=9))
    docker_tls.ensure(cluster)
    with pytest.raises(UsageError, match="the client expired 3 days ago"):
        docker_tls.client_files(cluster, "web-1")


def test_a_new_authority_renews_everything(cluster: Cluster) -> None:
    docker_tls.ensure(cluster)
    assert docker_tls.ensure(cluster, renew_client=True) == docker_tls.Issued(
        True, True, ["lab-node-1", "web-1"]
    )
    assert docker_tls.ensure(cluster, renew=["web-1"]) == docker_tls.Issued(False, False, ["web-1"])


def test_certificates_contain_all_names_of_a_machine(cluster: Cluster) -> None:
    assert docker_tls.server_names(cluster, "web-1") == [
        *("web-1", "127.0.0.1", "10.0.0.9", "localhost", "web.example")
    ]


def test_a_certificate_reports_the_days_until_it_expires() -> None:
    pair = certificates.new_client(certificates.new_authority("lab"), "me")
    now = datetime.now(UTC)
    assert round(pair.days_left(now)) == certificates.LEAF_DAYS
    assert pair.days_left(now + timedelta(days=certificates.LEAF_DAYS + 2)) < -1
