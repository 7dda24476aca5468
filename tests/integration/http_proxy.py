"""Run an HTTP proxy on this machine that requires a password, as many companies do."""

import base64
import http.client
import select
import shutil
import socket
import threading
from collections.abc import Iterator
from contextlib import contextmanager
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from urllib.parse import urlsplit


@contextmanager
def http_proxy(user: str, password: str) -> Iterator[tuple[str, list[str]]]:
    """Run the proxy; yield its URL with the password, and ``METHOD URL`` of each request.

    A request without the password is refused, and recorded as ``refused``.
    """
    requests: list[str] = []
    credentials = "Basic " + base64.b64encode(f"{user}:{password}".encode()).decode()

    class Handler(BaseHTTPRequestHandler):
        def parse_request(self) -> bool:
            if not super().parse_request():
                return False
            if self.headers["Proxy-Authorization"] == credentials:
                requests.append(f"{self.command} {self.path}")
                return True
            requests.append("refused")
            self.send_error(407)
            return False

        def do_GET(self) -> None:
            parts = urlsplit(self.path)
            server = http.client.HTTPConnection(parts.netloc, timeout=60)
            headers = {
                name: value for name, value in self.headers.items() if not name.startswith("Proxy-")
            }
            path = parts._replace(scheme="", netloc="").geturl()
            server.request(self.command, path, headers=headers)
            response = server.getresponse()
            self.send_response_only(response.status)
            for name, value in response.getheaders():
                if name.lower() not in ("connection", "transfer-encoding"):
                    self.send_header(name, value)
            self.end_headers()
            shutil.copyfileobj(response, self.wfile)

        def do_CONNECT(self) -> None:
            host, _, port = self.path.rpartition(":")
            try:
                server = socket.create_connection((host, int(port)), timeout=60)
            except OSError:
                return self.send_error(502)
            with server:
                self.send_response_only(200)
                self.end_headers()
                peers = {self.connection: server, server: self.connection}
                while True:
                    for source in select.select([*peers], [], [])[0]:
                        if not (data := source.recv(1 << 16)):
                            return None
                        peers[source].sendall(data)

        def log_message(self, format: str, *values: object) -> None:
            """Print nothing."""

    with ThreadingHTTPServer((default_address(), 0), Handler) as server:
        thread = threading.Thread(target=server.serve_forever)
        thread.start()
        try:
            host = f"{server.server_name}:{server.server_port}"
            yield f"http://{user}:{password}@{host}", requests
        finally:
            server.shutdown()
            thread.join()


def default_address() -> str:
    """Return an address of this machine that nodes can reach.

    The address of a Docker bridge does not work, because nodes have the same one themselves.
    """
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as probe:
        # Connecting a UDP socket sends nothing, but selects the address of the default route.
        probe.connect(("192.0.2.1", 9))
        return str(probe.getsockname()[0])
