"""`make test-defaults` fails at once if a site does not answer."""

import threading
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

import pytest

from tests.defaults.sites import require


class StatusOfPath(BaseHTTPRequestHandler):
    def do_GET(self):
        self.send_response(int(self.path[1:]))
        self.end_headers()


def test_the_error_names_only_the_sites_that_cannot_be_used(monkeypatch):
    monkeypatch.setenv("no_proxy", "127.0.0.1")
    with ThreadingHTTPServer(("127.0.0.1", 0), StatusOfPath) as server:
        threading.Thread(target=server.serve_forever, args=(0.01,)).start()
        url = f"http://127.0.0.1:{server.server_port}"
        usable = {"packages": f"{url}/200", "registry": f"{url}/401"}
        try:
            require(usable)
            with pytest.raises(SystemExit, match="without the internet") as error:
                require({**usable, "blocked": f"{url}/403", "closed": "http://127.0.0.1:9/"})
        finally:
            server.shutdown()
    lines = str(error.value).splitlines()
    assert [line.split()[0] for line in lines] == ["error:", "blocked", "closed", "hint:"]
