"""Let the role consul choose a version on servers, with a release server that sometimes fails.

The releases are scripts that only print a version. The tests share two nodes, and the first one
gets Consul halfway through.
"""

import hashlib
import json
import ssl
import subprocess
import threading
import zipfile
from collections.abc import Iterator
from dataclasses import dataclass
from functools import partial
from http.server import SimpleHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from typing import Any

import pytest

from provision.resources import resource
from tests.integration.command_line import provision
from tests.integration.conftest import RealNode, new_lab
from tests.integration.http_proxy import default_address
from tests.signing import new_signer

pytestmark = [pytest.mark.node, pytest.mark.long, pytest.mark.scenario, pytest.mark.timeout(600)]

NO_ANSWER = 0


@dataclass
class Servers:
    """Two nodes without Consul, and a release server.

    Parameters:
        faults: the statuses of the server's next answers to HEAD requests.
        key: the key that signs the lists of hashes.
    """

    folder: Path
    nodes: list[RealNode]
    url: str
    faults: list[int]
    key: str

    def on(self, command: str, number: int = 0) -> str:
        node = self.nodes[number]
        ssh = ["ssh", "-F", str(node.ssh_config), node.name, command]
        return subprocess.run(ssh, capture_output=True, text=True).stdout.strip()

    def version(self, number: int = 0) -> str:
        return self.on("consul version", number)

    def play(self, *options: str, count: int = 1, expect: int = 0, **values: Any) -> str:
        """Install Consul on the first nodes, and return the output as one line."""
        hosts = {
            node.name: {
                "ansible_host": node.address,
                "ansible_user": node.user,
                "ansible_ssh_private_key_file": str(node.key_file),
                "ansible_ssh_common_args": f"-o UserKnownHostsFile={node.known_hosts}",
            }
            for node in self.nodes[:count]
        }
        (self.folder / "hosts.yml").write_text(json.dumps({"all": {"hosts": hosts}}))
        role = {"name": str(resource("playbooks", "roles", "consul")), "tasks_from": "install.yml"}
        play = {"hosts": "all", "gather_subset": ["min"], "tasks": [{"import_role": role}]}
        (self.folder / "site.yml").write_text(json.dumps([play]))
        variables = {"consul_release_url": self.url, "consul_default_version": "2.0.4"}
        variables |= {"consul_signing_key": self.key, **values}
        arguments = ("-i", "hosts.yml", "site.yml", "-e", json.dumps(variables), *options)
        result = provision("play", *arguments, folder=self.folder, expect=expect)
        return " ".join((result.stdout + result.stderr).split())

    def archive(self, version: str) -> str:
        return str(self.folder / version / f"consul_{version}_linux_amd64.zip")


@pytest.fixture(scope="module")
def servers(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Servers]:
    folder = tmp_path_factory.mktemp("site")
    for version in ("1.20.6", "1.21.5", "1.22.7", "2.0.3", "2.0.4", "2.1.0"):
        archive = folder / version / f"consul_{version}_linux_amd64.zip"
        archive.parent.mkdir()
        with zipfile.ZipFile(archive, "w") as zip_file:
            zip_file.writestr("consul", f"#!/bin/sh\necho Consul v{version}\n")
        checksum = f"{hashlib.sha256(archive.read_bytes()).hexdigest()}  {archive.name}\n"
        archive.with_name(f"consul_{version}_SHA256SUMS").write_text(checksum)
    with new_signer() as signer:
        key = signer.key
        for hashes in list(folder.glob("*/*SUMS")):
            signer.sign(hashes)
    faults: list[int] = []

    class Handler(SimpleHTTPRequestHandler):
        def __init__(self, *arguments: Any) -> None:
            super().__init__(*arguments, directory=str(folder))

        def do_HEAD(self) -> None:
            if not faults:
                super().do_HEAD()
            elif status := faults.pop(0):
                self.send_error(status)

    lab = new_lab(tmp_path_factory.mktemp("lab"))
    with ThreadingHTTPServer((default_address(), 0), Handler) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        url = f"http://{default_address()}:{server.server_port}"
        try:
            yield Servers(folder, lab.grow(2), url, faults, key)
        finally:
            server.shutdown()
            lab.destroy()


def test_a_missing_release_is_no_reason_to_fall_back(servers: Servers) -> None:
    output = servers.play(expect=2, consul_default_version="1.21.99")
    assert "does not exist (HTTP 404)" in output and "cannot be reached" not in output


def test_a_requested_version_prevents_the_fallback(servers: Servers) -> None:
    servers.faults[:] = [NO_ANSWER] * 3
    output = servers.play(expect=2, consul_version="1.21.5")
    assert "Consul 1.21.5 cannot be installed" in output and "cannot be reached" in output
    assert servers.version() == ""


def test_an_unreachable_mirror_is_not_replaced_by_debians_package(servers: Servers) -> None:
    servers.faults[:] = [NO_ANSWER] * 3
    assert "`-e consul_source=distribution`" in servers.play(expect=2)
    assert servers.version() == ""


def test_a_server_cannot_replace_hashicorps_release(servers: Servers) -> None:
    output = servers.play(expect=2, consul_version="2.0.3", consul_signing_key="")
    assert "the signature of consul_2.0.3_SHA256SUMS is not valid" in output
    assert servers.version() == ""


def test_the_own_build_of_a_mirror_with_tls_needs_its_hash(
    servers: Servers, tmp_path: Path
) -> None:
    address, certificate, key = default_address(), tmp_path / "cert.pem", tmp_path / "key.pem"
    request = ["openssl", "req", "-x509", "-newkey", "rsa:2048", "-nodes", "-subj", "/CN=mirror"]
    request += ["-addext", f"subjectAltName=IP:{address}", "-out", certificate, "-keyout", key]
    subprocess.run(request, check=True, capture_output=True)
    trusted = "/usr/local/share/ca-certificates/mirror.crt"
    servers.on(f"echo '{certificate.read_text()}' >{trusted} && update-ca-certificates")
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(certificate, key)
    handler = partial(SimpleHTTPRequestHandler, directory=str(servers.folder))
    with ThreadingHTTPServer((address, 0), handler) as server:
        server.socket = context.wrap_socket(server.socket, server_side=True)
        threading.Thread(target=server.serve_forever, daemon=True).start()
        url = f"https://{address}:{server.server_port}"
        try:
            request = {"consul_version": "2.0.3", "consul_release_url": url}
            output = servers.play(expect=2, consul_signing_key="", **request)
            assert "set `consul_checksums: {consul_2.0.3_linux_amd64.zip: HASH}`" in output
            assert servers.version() == ""
            archive = Path(servers.archive("2.0.3"))
            hashes = {archive.name: hashlib.sha256(archive.read_bytes()).hexdigest()}
            servers.play(consul_signing_key="", consul_checksums=hashes, **request)
        finally:
            server.shutdown()
    assert "2.0.3" in servers.version()
    servers.on("rm /usr/local/bin/consul")


def test_the_probe_is_retried(servers: Servers) -> None:
    servers.faults[:] = [NO_ANSWER, 503]
    servers.play(consul_version="1.21.5")
    assert servers.version() == "Consul v1.21.5"


def test_a_new_default_changes_neither_old_nor_new_nodes(servers: Servers) -> None:
    servers.play(count=2, consul_source="release")
    assert servers.version(0) == servers.version(1) == "Consul v1.21.5"


@pytest.mark.parametrize(
    ("source", "version", "message"),
    [
        ("release", "1.20.6", "An older version may be unable to read its data"),
        ("file", "1.20.6", "An older version may be unable to read its data"),
        ("file", "2.1.0", "These are in between: 1.22, 2.0."),
        ("auto", "1.22.7", "Set consul_source to release to upgrade it"),
    ],
)
def test_an_unsupported_change_is_refused(
    servers: Servers, source: str, version: str, message: str
) -> None:
    servers.on("touch /var/lib/consul/node-id")
    request = {"consul_version": version}
    if source == "file":
        request = {"consul_file": servers.archive(version)}
    assert message in servers.play(expect=2, consul_source=source, **request)
    assert servers.version() == "Consul v1.21.5"


def test_a_file_upgrades_once(servers: Servers) -> None:
    request: dict[str, Any] = {"consul_source": "file", "consul_file": servers.archive("2.0.4")}
    assert "changed=0" not in servers.play("--check", **request)
    assert servers.version() == "Consul v1.21.5"
    servers.play(**request)
    assert servers.version() == "Consul v2.0.4"
    assert "changed=0" in servers.play(**request)


def test_a_node_without_data_gets_any_newer_version(servers: Servers) -> None:
    remembered = {"version": "2.1.0", "source": "release"}
    servers.play(count=2, consul_version="2.1.0", consul_remembered=remembered)
    assert (servers.version(0), servers.version(1)) == ("Consul v2.0.4", "Consul v2.1.0")
