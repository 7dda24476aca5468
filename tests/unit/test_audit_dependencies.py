"""Test the audit of the locked dependencies with the real pip-audit and a stand-in for OSV."""

import json
import subprocess
import sys
import threading
from collections.abc import Callable, Iterator, Set
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

import pytest

SCRIPT = str(Path(__file__).parents[2] / "scripts" / "audit-dependencies")

Audit = Callable[[Set[str]], "subprocess.CompletedProcess[str]"]


@pytest.fixture
def audit() -> Iterator[Audit]:
    """Run the script against a service that reports vulnerabilities in the given packages."""
    vulnerable: set[str] = set()

    class Service(BaseHTTPRequestHandler):
        def do_POST(self) -> None:
            query = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
            package = query["package"]
            vulnerability = {"id": "GHSA-test", "affected": [{"package": package}]}
            answer = {"vulns": [vulnerability]} if package["name"] in vulnerable else {}
            self.send_response(200)
            self.end_headers()
            self.wfile.write(json.dumps(answer).encode())

        def log_message(self, format: str, *values: object) -> None:
            """Do not log requests to the test's output."""

    server = ThreadingHTTPServer(("127.0.0.1", 0), Service)
    threading.Thread(target=server.serve_forever, daemon=True).start()

    def run(packages: Set[str]) -> subprocess.CompletedProcess[str]:
        vulnerable.update(packages)
        address = f"http://127.0.0.1:{server.server_port}"
        command = [sys.executable, SCRIPT, "--vulnerability-service=osv", f"--osv-url={address}"]
        return subprocess.run(command, capture_output=True, text=True)

    yield run
    server.shutdown()
    server.server_close()


def test_a_vulnerable_dependency_fails_the_audit(audit: Audit) -> None:
    result = audit({"jinja2", "paramiko"})
    assert result.returncode == 1
    assert "paramiko" in result.stdout
    assert "GHSA-test" in result.stdout


def test_a_service_without_vulnerability_data_is_not_taken_for_a_clean_result(audit: Audit) -> None:
    result = audit(set())
    assert result.returncode == 0
    assert "the dependencies were NOT checked" in result.stderr


def test_an_unreachable_service_is_reported() -> None:
    nowhere = "http://127.0.0.1:1"
    command = [sys.executable, SCRIPT, "--vulnerability-service=osv", f"--osv-url={nowhere}"]
    result = subprocess.run(command, capture_output=True, text=True)
    assert result.returncode == 0
    assert "the dependencies were NOT checked" in result.stderr
