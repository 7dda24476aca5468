"""A local web server with package repositories."""

import threading
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from functools import partial
from http.server import SimpleHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path


@dataclass(frozen=True)
class AptSite:
    """A folder and its URL. Paths that contain ``/down/`` answer with an error."""

    folder: Path
    url: str

    def add(self, path: str, suite: str, origin: str = "Debian", expired: bool = False) -> Path:
        """Write the header of a suite's Release file, and return the file."""
        file = self.folder / path / "dists" / suite / "Release"
        file.parent.mkdir(parents=True, exist_ok=True)
        file.write_text(
            f"Origin: {origin}\nLabel: {origin}\nCodename: {suite}\nComponents: main\n"
            "Date: Wed, 01 Jan 2020 00:00:00 UTC\n"
            + ("Valid-Until: Wed, 08 Jan 2020 00:00:00 UTC\n" if expired else "")
        )
        return file


class _Handler(SimpleHTTPRequestHandler):
    def do_GET(self) -> None:
        if "/down/" in self.path:
            self.send_error(503)
        else:
            super().do_GET()


@contextmanager
def apt_site(folder: Path, address: str = "127.0.0.1") -> Iterator[AptSite]:
    """Serve a folder."""
    with ThreadingHTTPServer((address, 0), partial(_Handler, directory=str(folder))) as server:
        threading.Thread(target=server.serve_forever, args=(0.01,), daemon=True).start()
        try:
            yield AptSite(folder, f"http://{address}:{server.server_port}")
        finally:
            server.shutdown()
