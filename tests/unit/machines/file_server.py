"""An HTTP server on the loopback interface that supports ranges and can drop connections."""

import contextlib
import hashlib
import http.server
import threading
from collections.abc import Iterator


class FileServer(http.server.ThreadingHTTPServer):
    """Serves ``files``, and records the path and the range of each request.

    Parameters:
        limits: number of bytes after which each of the next answers ends.
    """

    def __init__(self) -> None:
        super().__init__(("127.0.0.1", 0), Handler)
        self.url = f"http://127.0.0.1:{self.server_port}"
        self.files: dict[str, bytes] = {}
        self.limits: list[int] = []
        self.requests: list[tuple[str, str | None]] = []


class Handler(http.server.BaseHTTPRequestHandler):
    server: FileServer

    def do_GET(self) -> None:
        path = self.path.partition("?")[0]
        self.server.requests.append((path, self.headers["Range"]))
        if (content := self.server.files.get(path)) is None:
            self.send_error(404)
            return
        tag = f'"{hashlib.md5(content).hexdigest()}"'
        is_range = self.headers["Range"] and self.headers["If-Range"] in (None, tag)
        if is_range and not (content := content[int(self.headers["Range"][6:-1]) :]):
            self.send_error(416)
            return
        self.send_response(206 if is_range else 200)
        self.send_header("Content-Length", str(len(content)))
        self.send_header("ETag", tag)
        self.end_headers()
        self.wfile.write(content[: self.server.limits.pop(0) if self.server.limits else None])

    def log_message(self, *_arguments: object) -> None:
        pass


@contextlib.contextmanager
def file_server() -> Iterator[FileServer]:
    with FileServer() as server:
        threading.Thread(target=server.serve_forever, args=(0.01,), daemon=True).start()
        yield server
        server.shutdown()
