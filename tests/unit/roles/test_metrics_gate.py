"""The program metrics-gate, which serves a node's metrics."""

import json
import subprocess
import sys
import threading
import time
import urllib.error
import urllib.request
from collections.abc import Iterator
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

import pytest

from tests.unit.roles.test_consul import ROOT

GATE = ROOT / "playbooks" / "roles" / "monitoring" / "files" / "metrics-gate"
TOKEN = "the-token"


class Sources(BaseHTTPRequestHandler):
    """Node exporter, Docker Engine and Consul on one port."""

    leader: object = "10.0.0.1:8300"
    """None makes the request fail, as it does on a client that cannot reach a server."""

    def do_GET(self) -> None:
        is_consul = self.path.startswith("/v1/")
        if is_consul and self.headers.get("X-Consul-Token") != TOKEN:
            return self.reply(403, "no token")
        bodies: dict[str, object] = {
            "/metrics": "of_the_node 1\n",
            "/v1/agent/metrics?format=prometheus": "consul_raft_apply 5",
            "/v1/status/leader": self.leader,
            "/v1/agent/self": {"Stats": {"raft": {"term": "12"}}},
            "/v1/catalog/service/node-metrics": [
                {"Node": "n2", "Address": "a", "ServiceAddress": "10.0.0.2", "ServicePort": 9990},
                {"Node": "n1", "Address": "10.0.0.1", "ServiceAddress": "", "ServicePort": 9990},
            ],
        }
        body = bodies[self.path]
        if body is None:
            return self.reply(500, "No known Consul servers")
        return self.reply(
            200, body if isinstance(body, str) and not is_consul else json.dumps(body)
        )

    def reply(self, status: int, body: str) -> None:
        if self.path.startswith("/v1/agent/metrics"):
            body = json.loads(body) if status == 200 else body
        self.send_response(status)
        self.end_headers()
        self.wfile.write(body.encode())

    def log_message(self, *arguments: object) -> None:
        pass


@pytest.fixture
def sources() -> Iterator[str]:
    server = ThreadingHTTPServer(("127.0.0.1", 0), Sources)
    threading.Thread(target=server.serve_forever, daemon=True).start()
    yield f"127.0.0.1:{server.server_address[1]}"
    server.shutdown()
    server.server_close()


@pytest.fixture
def gate(tmp_path: Path, sources: str) -> Iterator[str]:
    yield from _start_gate(tmp_path, sources, "127.0.0.1,10.0.0.9")


def _start_gate(tmp_path: Path, sources: str, allow: str) -> Iterator[str]:
    (tmp_path / "token").write_text(TOKEN)
    with ThreadingHTTPServer(("127.0.0.1", 0), Sources) as free_port:
        port = free_port.server_address[1]
    options = [*("--listen", f"127.0.0.1:{port}", "--allow", allow)]
    options += ["--token", str(tmp_path / "token"), "--node", sources, "--docker", "127.0.0.1:1"]
    program = subprocess.Popen(
        [sys.executable, GATE, *options, "--consul", sources], stderr=subprocess.PIPE, text=True
    )
    assert program.stderr is not None
    assert "listening" in program.stderr.readline()
    yield f"http://127.0.0.1:{port}"
    program.terminate()
    program.wait()
    program.stderr.close()


def get(url: str) -> tuple[int, str]:
    for _ in range(100):
        try:
            with urllib.request.urlopen(url, timeout=30) as answer:
                return int(answer.status), answer.read().decode()
        except urllib.error.HTTPError as error:
            return error.code, error.read().decode()
        except ConnectionRefusedError:
            time.sleep(0.05)
    raise AssertionError("the program does not listen")


def test_the_program_returns_the_metrics_of_a_source(gate: str) -> None:
    assert get(f"{gate}/node") == (200, "of_the_node 1\n")


def test_a_source_that_does_not_answer_causes_an_error(gate: str) -> None:
    status, text = get(f"{gate}/docker")
    assert status == 502
    assert "refused" in text
    assert get(f"{gate}/else")[0] == 404


def test_metrics_of_consul_include_its_leader_and_do_not_contain_the_token(
    gate: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    status, text = get(f"{gate}/consul")
    assert status == 200
    assert "consul_raft_apply 5\n# HELP" in text
    assert "\nprovision_consul_leader_known 1\n" in text
    assert "\nprovision_consul_raft_term 12\n" in text
    assert TOKEN not in text
    for no_leader in ("", None):
        monkeypatch.setattr(Sources, "leader", no_leader)
        assert "\nprovision_consul_leader_known 0\n" in get(f"{gate}/consul")[1]


def test_nodes_in_consul_are_prometheus_targets(gate: str) -> None:
    assert json.loads(get(f"{gate}/targets")[1]) == [
        {"targets": ["10.0.0.1:9990"], "labels": {"node": "n1"}},
        {"targets": ["10.0.0.2:9990"], "labels": {"node": "n2"}},
    ]


def test_other_addresses_cannot_read_metrics(tmp_path: Path, sources: str) -> None:
    for url in _start_gate(tmp_path, sources, "10.0.0.9"):
        for path in ("node", "docker", "consul", "targets"):
            assert get(f"{url}/{path}") == (403, "127.0.0.1 is not allowed to read metrics\n")
