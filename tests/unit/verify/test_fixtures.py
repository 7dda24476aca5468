"""Users' own tests reach a node through the fixtures ``host``, ``cluster`` and ``plan``."""

import json
import threading
from collections.abc import Iterator
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from textwrap import dedent
from typing import Any

import pytest

from provision.access.agent_nodes import AgentNodes
from provision.access.view import ClusterView, HttpRequest, NoAnswer, Node
from provision.transport.pool import SessionPool
from provision.transport.session import Session
from provision.transport.target import Become, Target
from provision.verify.run import verify

NODE = Node("n1", "127.0.0.1", "manager", "server")


class WithoutSudo(SessionPool):
    def get(self, target: Target, become: Become | None = None) -> Session:
        return super().get(target, None)


@pytest.fixture
def view() -> Iterator[ClusterView]:
    """Yield a view of a cluster whose only node is a real agent on this machine."""
    with WithoutSudo() as sessions:
        nodes = AgentNodes({"n1": Target("n1", connection="local")}, sessions)
        yield ClusterView([NODE], nodes)


class Echo(BaseHTTPRequestHandler):
    def do_GET(self) -> None:
        self.send_response(404 if self.path == "/missing" else 200)
        self.end_headers()
        self.wfile.write(json.dumps({"token": self.headers["X-Token"]}).encode())

    def log_message(self, *arguments: Any) -> None:
        pass


@pytest.fixture(scope="module")
def url() -> Iterator[str]:
    with ThreadingHTTPServer(("127.0.0.1", 0), Echo) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        yield f"http://127.0.0.1:{server.server_port}"
        server.shutdown()


def failures(view: ClusterView, folder: Path, source: str, **options: Any) -> list[str]:
    file = folder / f"{folder.name}.py"
    file.write_text(dedent(source))
    results = verify("lab", view, areas=(), paths=[file], **options).results
    assert len(results) == source.count("def test_")
    return [result.message for result in results if result.outcome != "passed"]


def test_host_returns_bytes_and_exit_codes_unchanged(view: ClusterView, tmp_path: Path) -> None:
    content = bytes(range(256)) + "é\r\n\n".encode()
    (tmp_path / "binary").write_bytes(content)
    source = f"""
        def test_binary(host):
            assert host.file({str(tmp_path / "binary")!r}).content == {content!r}
        def test_status(host):
            assert host.run("exit 255").rc == 255
        def test_name(host):
            assert host.backend.host.name == "n1"
    """
    assert failures(view, tmp_path, source) == []


def test_plan_and_cluster_describe_and_reach_the_nodes(view: ClusterView, tmp_path: Path) -> None:
    source = """
        def test_plan(plan, cluster):
            assert (plan.cluster, plan.ssh_config.name) == ("lab", "ssh_config")
            assert (plan.nodes, plan.consul) == (cluster.nodes, None)
        def test_output(cluster):
            assert cluster.output(cluster.managers[0], "echo", "a") == "a\\n"
        def test_run(cluster):
            assert cluster.run(cluster.nodes[0], "cat", stdin="text").stdout == "text"
            assert cluster.run(cluster.nodes[0], "sh", "-c", "exit 3").rc == 3
        def test_repr_has_no_field_that_leads_to_secrets(cluster):
            assert repr(cluster) == "<cluster of n1>"
    """
    assert failures(view, tmp_path, source, ssh_config=tmp_path / "ssh_config", settle=0) == []


@pytest.mark.parametrize(("action", "problem"), [("", "run false"), ("get a name", "get a name")])
def test_a_failed_program_names_its_action(view: ClusterView, action: str, problem: str) -> None:
    [finding] = view.for_each([NODE], lambda node: view.output(node, "false", action=action))
    assert str(finding) == f"n1 cannot {problem}: exit status 1"


def test_a_request_has_headers_and_fails_with_its_status(view: ClusterView, url: str) -> None:
    assert view.json(NODE, HttpRequest(url, headers={"X-Token": "a"})) == {"token": "a"}
    missing = HttpRequest(f"{url}/missing")
    assert "token" in view.http(NODE, missing, any_status=True)
    with pytest.raises(NoAnswer, match="cannot get a page: HTTP status 404"):
        view.http(NODE, missing, action="get a page")
