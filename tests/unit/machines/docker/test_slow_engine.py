"""An Engine may take longer for a whole image than the timeout of other requests."""

import json
import threading
import time
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

import pytest

from provision.machines import baked_image
from provision.machines.docker.engine import Engine
from provision.machines.docker.node_image import NodeImages

TIMEOUT = 0.1


class SlowEngine(BaseHTTPRequestHandler):
    def do_GET(self):
        if self.headers["Transfer-Encoding"]:
            self.rfile.read(len(b"0\r\n\r\n"))
        self.rfile.read(int(self.headers["Content-Length"] or 0))
        if "/commit" in self.path or "/images/create" in self.path:
            time.sleep(3 * TIMEOUT)
        self.send_response(200)
        self.end_headers()
        self.wfile.write(json.dumps({"ApiVersion": "1.41", "Id": "new", "status": "new"}).encode())

    def do_POST(self):
        self.do_GET()


@pytest.fixture
def engine(monkeypatch):
    monkeypatch.setattr("provision.machines.docker.engine._TIMEOUT", TIMEOUT)
    with ThreadingHTTPServer(("127.0.0.1", 0), SlowEngine) as server:
        threading.Thread(target=server.serve_forever, args=(0.01,)).start()
        monkeypatch.setenv("DOCKER_HOST", f"tcp://127.0.0.1:{server.server_port}")
        monkeypatch.delenv("DOCKER_TLS_VERIFY", raising=False)
        yield Engine()
        server.shutdown()


def test_a_slow_commit_succeeds(engine, monkeypatch):
    monkeypatch.setattr(baked_image, "execute", lambda *arguments: "")
    assert baked_image.commit(engine, "node", "baked:1", "base:1") == "new"


def test_a_slow_import_succeeds(engine):
    assert NodeImages(engine)._import(iter(())) == "new"
