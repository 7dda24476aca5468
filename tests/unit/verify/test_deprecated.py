"""Users' own checks and scripts that were written for an earlier release keep working."""

import json
import shutil
import threading
from collections.abc import Iterator
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from textwrap import dedent
from typing import Any

import pytest
from provision.verify.deprecated import CompatibleView

from provision import deprecation
from provision.access.agent_nodes import AgentNodes
from provision.transport.pool import SessionPool
from provision.transport.session import Session
from provision.transport.target import Become, Target
from provision.verify.checks.base import ClusterView, NoAnswer, Node
from provision.verify.run import verify

NODE = Node("n1", "127.0.0.1", "manager", "server")


class WithoutSudo(SessionPool):
    def get(self, target: Target, become: Become | None = None) -> Session:
        return super().get(target, None)


@pytest.fixture
def view() -> Iterator[CompatibleView]:
    """Yield a view of a cluster whose only node is a real agent on this machine."""
    with WithoutSudo() as sessions:
        nodes = AgentNodes({"n1": Target("n1", connection="local")}, sessions)
        yield CompatibleView.of(ClusterView([NODE], nodes))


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
        def test_input(host, _testinfra_host):
            assert _testinfra_host.backend.feed("cat", "text").stdout == "text"
            assert host.backend.host.name == "n1"
    """
    assert failures(view, tmp_path, source) == []


def test_old_fixtures_and_methods_work(view: ClusterView, tmp_path: Path) -> None:
    source = """
        from provision.verify.checks.base import Check, Finding

        def test_plan(plan, cluster):
            assert (plan.cluster, plan.ssh_config.name) == ("lab", "ssh_config")
            assert (plan.nodes, plan.consul, plan.settle) == (cluster.nodes, None, 0)
        def test_output(cluster):
            assert cluster.output(cluster.managers[0], "echo", "a", expected="a name") == "a\\n"
        def test_connection(cluster):
            assert cluster.each(cluster.nodes, cluster.answers) == []
            assert cluster.runner.run("n1", "exit 3").rc == 3
        def test_ahead(ahead):
            finding = Finding(node="n1", expected="a", found="b")
            check = Check(name="own.check", claim="holds", check=lambda view: [finding])
            ahead.ask([check])
            assert (ahead.findings(check), check.claim) == ([finding], "holds")
    """
    assert failures(view, tmp_path, source, ssh_config=tmp_path / "ssh_config", settle=0) == []


def test_a_failure_names_what_was_expected_and_the_new_spelling(
    view: CompatibleView, capsys: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(deprecation, "_reported", set())
    [finding] = view.each([NODE], lambda node: view.output(node, "false", expected="a name"))
    assert str(finding) == "n1 cannot provide a name: exit status 1"
    assert (finding.expected, finding.found) == ("a name", "exit status 1")
    assert "`expected=` is deprecated; use `action=`" in capsys.readouterr().err


def test_a_warning_in_a_check_is_not_captured_by_pytest(
    view: ClusterView, tmp_path: Path, capfd: pytest.CaptureFixture[str], monkeypatch: Any
) -> None:
    monkeypatch.setattr(deprecation, "_reported", set())
    assert failures(view, tmp_path, "def test_a(cluster): assert cluster.runner") == []
    assert capfd.readouterr().err.count("`cluster.runner` is deprecated; use `cluster.access`") == 1


def test_requests_accept_a_url(view: CompatibleView, url: str) -> None:
    assert view.json(NODE, url, expected="JSON") == {"token": None}
    assert "token" in view.http(NODE, url=f"{url}/missing", expected="x", fail_on_error=False)
    with pytest.raises(NoAnswer, match="cannot provide a page: HTTP status 404"):
        view.http(NODE, f"{url}/missing", expected="a page")


@pytest.mark.skipif(not shutil.which("curl"), reason="the node, this machine, has no curl")
def test_requests_accept_options_of_curl(view: CompatibleView, url: str) -> None:
    direct = ("--noproxy", "*")
    assert view.json(NODE, url, *direct, "-H", "X-Token: a", expected="x") == {"token": "a"}
    secret = 'header = "X-Token: b"'
    assert view.json(NODE, url, *direct, stdin=secret, expected="x") == {"token": "b"}
    with pytest.raises(NoAnswer, match="cannot provide a page: HTTP status 404"):
        view.http(NODE, f"{url}/missing", *direct, expected="a page")


def test_a_check_has_its_old_name_in_keywords_and_proofs(view: ClusterView, tmp_path: Path) -> None:
    report = tmp_path / "verify.json"
    verify("lab", view, areas=["machine"], keyword="agrees_with_ours", json_report=report)
    document = json.loads(report.read_text())
    [check], [proof] = document["checks"], document["proofs"]
    assert (check.pop("area"), check["name"]) == ("machine", "clock agrees with this machine")
    assert proof == check | {"name": "machine: clock agrees with ours"}
