"""Two stand-ins for Consul agents on loopback, and tasks that choose between them."""

import json
import threading
from collections.abc import Iterator
from contextlib import contextmanager
from http.server import BaseHTTPRequestHandler, HTTPServer
from typing import Any

Received = dict[str, tuple[str, str | None]]
"""The agent and the token of each request, by the key that it asked for."""

URL = {"url": "127.0.0.1:<a>"}
ADDRESS = {"CONSUL_HTTP_ADDR": "http://127.0.0.1:<b>"}
TOKEN = {"CONSUL_HTTP_TOKEN": "from-variable"}
WHOLE = {"host": "127.0.0.1", "port": "<a>", "scheme": "http"}
CHOICES: dict[str, tuple[dict[str, Any], dict[str, str], tuple[str, str | None] | None]] = {
    "url": (URL, {}, ("a", None)),
    "variables": ({}, ADDRESS | TOKEN, ("b", "from-variable")),
    "url-over-variable": (URL, ADDRESS, ("a", None)),
    "empty-url": ({"url": ""}, ADDRESS, ("b", None)),
    "port-over-url": (URL | {"port": "<b>"}, {}, ("b", None)),
    "port-over-variable": ({"port": "<a>"}, ADDRESS, ("a", None)),
    "host-over-url": ({"url": "127.0.0.9:<a>", "host": "127.0.0.1"}, {}, ("a", None)),
    "token-over-variable": (URL | {"token": "from-task"}, TOKEN, ("a", "from-task")),
    "empty-token": (URL | {"token": ""}, TOKEN, ("a", None)),
    "empty-variables": (URL, {"CONSUL_HTTP_TOKEN": "", "CONSUL_HTTP_SSL": ""}, ("a", None)),
    "tls-variable": ({}, ADDRESS | {"CONSUL_HTTP_SSL": "true"}, None),
    "scheme-over-tls-variable": (URL | {"scheme": "http"}, {"CONSUL_HTTP_SSL": "1"}, ("a", None)),
    "no-downgrade": ({"url": "https://127.0.0.1:<a>"}, {"CONSUL_HTTP_SSL": "false"}, None),
    "invalid-boolean": (URL, {"CONSUL_HTTP_SSL": "perhaps"}, None),
    "path": ({"url": "127.0.0.1:<a>/v1"}, {}, None),
    "password": ({"url": "me:secret@127.0.0.1:<a>"}, {}, None),
    "unused-socket": (WHOLE, {"CONSUL_HTTP_ADDR": "unix:///nowhere"}, ("a", None)),
}
"""Arguments, environment, and the expected agent and token. None means that nothing arrives."""
EXPECTED = {key: expected for key, (_, _, expected) in CHOICES.items() if expected}


@contextmanager
def choosing_tasks() -> Iterator[tuple[str, Received]]:
    """Start the agents. Yield the tasks as JSON, and the requests that the agents receive."""
    received: Received = {}
    tasks = json.dumps(
        [
            {
                "community.general.consul_kv": {"key": key, "state": "absent", **args},
                "environment": {"no_proxy": "*", **environment},
                "ignore_errors": True,
            }
            for key, (args, environment, _) in CHOICES.items()
        ]
    )
    with _agent("a", received) as first, _agent("b", received) as second:
        yield tasks.replace("<a>", str(first)).replace("<b>", str(second)), received


@contextmanager
def _agent(name: str, received: Received) -> Iterator[int]:
    class Handler(BaseHTTPRequestHandler):
        timeout = 1  # A TLS handshake may contain no line break.

        def do_GET(self) -> None:
            key = self.path.removeprefix("/v1/kv/").partition("?")[0]
            received[key] = (name, self.headers.get("X-Consul-Token"))
            self.send_response(404)
            self.end_headers()

        def log_message(self, *_: Any) -> None:
            pass

    with HTTPServer(("127.0.0.1", 0), Handler) as server:
        threading.Thread(target=server.serve_forever, args=(0.01,), daemon=True).start()
        try:
            yield server.server_port
        finally:
            server.shutdown()
