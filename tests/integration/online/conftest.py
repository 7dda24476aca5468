"""Run local stand-ins for the internet services that `provision up` downloads from.

A registry serves debian:bookworm, and an HTTPS server serves Docker's packages and Consul's
releases. Both use the real protocols. The Debian image trusts the server's certificate authority.
"""

import json
import ssl
import threading
import uuid
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from http.server import SimpleHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

import docker
import pytest

from provision.cluster.credentials.certificates import Pair, new_server
from provision.machines.docker.engine import Engine
from provision.machines.docker.node_image import NodeImages
from tests.integration.cluster.conftest import CommandLine
from tests.integration.http_proxy import default_address
from tests.integration.online.docker_packages import docker_packages
from tests.integration.online.registry import registry
from tests.integration.online.sites import CONSUL_VERSION, download_sites


@dataclass(frozen=True)
class Online:
    """A cluster that was installed from these services.

    Parameters:
        up_output: the output of `provision up`.
        requests: ``METHOD PATH`` of each request to the HTTPS server.
        variables: the variables of `provision up`, as JSON.
    """

    cluster: CommandLine
    up_output: str
    requests: list[str]
    variables: str


@pytest.fixture(scope="module")
def online(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Online]:
    """Create and bootstrap three nodes. Remove them and their images after the tests."""
    cluster = CommandLine(tmp_path_factory.mktemp("workspace"), f"o{uuid.uuid4().hex[:6]}")
    with (
        registry() as (address, authority),
        https_server(download_sites(), authority, tmp_path_factory.mktemp("server")) as (
            url,
            requests,
        ),
        pytest.MonkeyPatch.context() as environment,
    ):
        environment.setenv("PROVISION_REGISTRY", f"{address}/library")
        variables = {
            "docker_source": "auto",
            "consul_source": "auto",
            "docker_version": docker_packages()[-1].name.split("_")[1].partition(".")[0],
            "docker_repository_url": f"{url}/linux",
            # This is the default since Engine 29.
            "docker_daemon_options": {"features": {"containerd-snapshotter": True}},
            "consul_release_url": f"{url}/consul",
            "consul_signing_key": (download_sites() / "linux" / "debian" / "gpg").read_text(),
            "consul_version": CONSUL_VERSION,
        }
        try:
            size = ("--nodes", "3", "--cpus", "1", "--memory", "1024", "--driver", "docker")
            options = ("--driver-option", "image-source=registry", "-e", json.dumps(variables))
            up_output = cluster.run("up", "-v", *size, *options, timeout=1200).stdout
            # Configure an unreachable proxy. Nodes must connect to their own services directly.
            for number in (1, 2, 3):
                cluster.on(number, "echo http_proxy=http://127.0.0.1:9 >> /etc/environment")
            cluster.run("bootstrap")
            yield Online(cluster, up_output, requests, json.dumps(variables))
        finally:
            if cluster.state.exists():
                cluster.run("down", "--yes", expect=None)
            _remove_images(NodeImages(Engine()).name("bookworm"), f"{address}/library/debian")


def _remove_images(node_image: str, base: str) -> None:
    client = docker.from_env()
    baked = client.images.list(filters={"label": f"provision.baked.base={node_image}"})
    for image in (*baked, *client.images.list(node_image), *client.images.list(base)):
        client.images.remove(image.tags[0])


@contextmanager
def https_server(folder: Path, authority: Pair, scratch: Path) -> Iterator[tuple[str, list[str]]]:
    """Serve a folder to nodes; yield the URL and the list of requests so far."""
    requests: list[str] = []

    class Handler(SimpleHTTPRequestHandler):
        def __init__(self, *arguments: object) -> None:
            super().__init__(*arguments, directory=str(folder))  # type: ignore[arg-type]

        def log_request(self, code: int | str = "-", size: int | str = "-") -> None:
            requests.append(f"{self.command} {self.path}")

    host = default_address()
    key_pair = new_server(authority, [host])
    certificate = scratch / "server.pem"
    certificate.touch(0o600)
    certificate.write_text(key_pair.certificate + key_pair.key)
    context = ssl.create_default_context(ssl.Purpose.CLIENT_AUTH)
    context.load_cert_chain(certificate)
    with ThreadingHTTPServer((host, 0), Handler) as server:
        # Each connection's thread does the handshake, so that a slow client does not delay others.
        server.socket = context.wrap_socket(
            server.socket, server_side=True, do_handshake_on_connect=False
        )
        thread = threading.Thread(target=server.serve_forever)
        thread.start()
        try:
            yield f"https://{host}:{server.server_port}", requests
        finally:
            server.shutdown()
            thread.join()
