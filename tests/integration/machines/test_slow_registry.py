"""Build the node image from a slow registry, on a machine that has no Debian mirror."""

import hashlib
import io
import json
import tarfile
import threading
import time
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

import pytest

from provision.errors import MachineError
from provision.machines.docker import node_image
from provision.machines.docker.engine import Engine

pytestmark = [pytest.mark.node, pytest.mark.long]

MANIFEST = "application/vnd.docker.distribution.manifest.v2+json"


def image_files(architecture):
    """Return the manifest of an image with one empty file, and its blobs by digest."""
    blobs = {}

    def add(kind, content):
        digest = f"sha256:{hashlib.sha256(content).hexdigest()}"
        blobs[digest] = content
        kind = f"application/vnd.docker.{kind}"
        return {"mediaType": kind, "size": len(content), "digest": digest}

    archive = io.BytesIO()
    with tarfile.open(fileobj=archive, mode="w") as tar:
        tar.addfile(tarfile.TarInfo("empty"))
    layer = add("image.rootfs.diff.tar", archive.getvalue())
    rootfs = {"type": "layers", "diff_ids": [layer["digest"]]}
    config = {"architecture": architecture, "os": "linux", "config": {}, "rootfs": rootfs}
    manifest = {
        "schemaVersion": 2,
        "mediaType": MANIFEST,
        "config": add("container.image.v1+json", json.dumps(config).encode()),
        "layers": [layer],
    }
    return json.dumps(manifest).encode(), blobs


@pytest.fixture
def images(tmp_path, monkeypatch):
    """Provide node images whose base comes from a registry that has only debian:bookworm."""
    engine = Engine()
    manifest, blobs = image_files(engine.client.version()["Arch"])
    delays = [node_image._REGISTRY_TIMEOUT + 1]

    class Registry(BaseHTTPRequestHandler):
        def do_GET(self):
            name = self.path.rpartition("/")[2]
            content = b"{}" if self.path == "/v2/" else blobs.get(name)
            if "/manifests/" in self.path and name != "trixie":
                time.sleep(delays.pop() if delays else 0)
                content = manifest
            self.send_response(404 if content is None else 200)
            self.send_header("Content-Type", MANIFEST)
            self.send_header("Content-Length", str(len(content or b"")))
            self.end_headers()
            if self.command == "GET":
                self.wfile.write(content or b"")

        do_HEAD = do_GET  # noqa: N815

        def log_message(self, *_):
            pass

    for name in node_image._RECIPE:
        (tmp_path / name).write_text("ARG BASE\nFROM $BASE\nLABEL provision.node=test\n")
    monkeypatch.setattr(node_image, "resource", lambda *_: tmp_path)
    monkeypatch.setattr(node_image, "host_mirror", lambda release: None)
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path / "cache"))
    with ThreadingHTTPServer(("127.0.0.1", 0), Registry) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        monkeypatch.setenv("PROVISION_REGISTRY", f"127.0.0.1:{server.server_port}")
        images = node_image.NodeImages(engine)
        yield images
        server.shutdown()
    for name in (images.name("bookworm"), node_image.base_image("bookworm")):
        if engine.client.api.images(name=name):
            engine.client.api.remove_image(name)


def test_a_slow_registry_provides_the_image(images):
    name = images.ensure("bookworm", lambda *_: None)
    assert Engine().client.images.get(name).labels == {"provision.node": "test"}


def test_the_error_has_the_registrys_reason_and_a_fix(images):
    with pytest.raises(
        MachineError, match=r"cannot build provision-node:.*(404|not found)"
    ) as caught:
        images.ensure("trixie", lambda *_: None)
    assert f"docker pull {node_image.base_image('trixie')}" in caught.value.hint
