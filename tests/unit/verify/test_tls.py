"""A node whose swarm certificate is not renewed is found before the swarm loses it."""

import json
from collections.abc import Sequence
from dataclasses import replace
from datetime import UTC, datetime, timedelta
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from threading import Thread
from typing import Any

import pytest
from cryptography import x509
from cryptography.hazmat.primitives import hashes
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.hazmat.primitives.serialization import Encoding
from cryptography.x509.oid import NameOID

from provision.agent import probe
from provision.agent.task import ModuleFailed, ModuleTask
from provision.verify.checks import tls
from provision.verify.checks.base import Answer, ClusterView, Node
from tests.unit.fake_nodes import FakeNodes

NODE = Node("n1", "10.0.0.1", "manager", "server")


class LocalNode(FakeNodes):
    """A member of a swarm that runs probes on this machine and keeps its data in a folder."""

    def __init__(self, folder: Path, node_id: str = "id") -> None:
        super().__init__({"/info": {"DockerRootDir": str(folder), "Swarm": {"NodeID": node_id}}})

    def probe(self, node: str, function: str, arguments: Sequence[Any]) -> Answer:
        parameters = {"function": function, "arguments": list(arguments)}
        try:
            result = probe.run(ModuleTask(probe.SPEC.validate(parameters, on_node=True)))
        except ModuleFailed as error:
            return Answer(1, "", error.message)
        return Answer(0, json.dumps(result["answer"]), "")


def write_certificate(folder: Path, begins: timedelta, ends: timedelta) -> None:
    """Write a node's certificate, valid between two times relative to now."""
    key, now = ec.generate_private_key(ec.SECP256R1()), datetime.now(UTC)
    name = x509.Name([x509.NameAttribute(NameOID.COMMON_NAME, "n1")])
    certificate = (
        x509.CertificateBuilder(name, name, key.public_key(), x509.random_serial_number())
        .not_valid_before(now + begins)
        .not_valid_after(now + ends)
        .sign(key, hashes.SHA256())
    )
    file = folder / "swarm" / "certificates" / "swarm-node.crt"
    file.parent.mkdir(parents=True)
    file.write_bytes(certificate.public_bytes(Encoding.PEM))


@pytest.mark.parametrize(
    ("begins", "ends", "problem"),
    [
        (timedelta(days=-72), timedelta(days=18), None),  # the latest time for a renewal
        (timedelta(days=-82), timedelta(days=8), "expires in 8 days and was not renewed"),
        (timedelta(days=-92), timedelta(days=-2), "expired 2 days ago and was not renewed"),
        (timedelta(hours=-1), timedelta(hours=1), None),  # the shortest validity
    ],
)
def test_a_late_renewal_is_found(
    tmp_path: Path, begins: timedelta, ends: timedelta, problem: str | None
) -> None:
    write_certificate(tmp_path, begins, ends)
    findings = tls.renewal.findings(ClusterView([NODE], LocalNode(tmp_path)))
    expected = [f"has a swarm certificate that {problem}"] if problem else []
    assert [finding.problem for finding in findings] == expected


def test_a_missing_certificate_is_found(tmp_path: Path) -> None:
    (finding,) = tls.renewal.findings(ClusterView([NODE], LocalNode(tmp_path)))
    assert finding.problem == "cannot read its swarm certificate"
    assert (
        finding.reason == f"{tmp_path}/swarm/certificates/swarm-node.crt: no such file or directory"
    )


def test_a_node_outside_the_swarm_needs_no_certificate(tmp_path: Path) -> None:
    assert tls.renewal.findings(ClusterView([NODE], LocalNode(tmp_path, node_id=""))) == []


class Pong(BaseHTTPRequestHandler):
    """Answers every request."""

    def do_GET(self) -> None:
        self.send_response(200)
        self.end_headers()


def test_a_port_that_accepts_clients_without_a_certificate_is_found(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    server = ThreadingHTTPServer(("127.0.0.1", 0), Pong)
    Thread(target=server.serve_forever, daemon=True).start()
    monkeypatch.setattr(tls, "ENGINE_PORT", server.server_port)
    view = ClusterView([replace(NODE, address="127.0.0.1")], LocalNode(tmp_path))
    try:
        (finding,) = tls.tls.findings(view)
    finally:
        server.shutdown()
        server.server_close()
    assert finding.reason == "it accepts clients without a certificate"
    assert tls.tls.findings(view) == []  # The port is closed now.


def test_own_checks_can_still_call_a_probe_by_its_name(tmp_path: Path) -> None:
    write_certificate(tmp_path, timedelta(days=-1), timedelta(days=9))
    node, file = Node("n1", "", "manager", ""), f"{tmp_path}/swarm/certificates/swarm-node.crt"
    days = ClusterView([node], LocalNode(tmp_path)).probe(node, "validity", file, action="read it")
    assert list(map(round, days)) == [9, 10]
