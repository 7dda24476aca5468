"""get_url and uri replace a file only when the reference does."""

import hashlib
import threading
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

import pytest
from hypothesis import example, given
from hypothesis import strategies as st

from tests.differential.comparison import Example, compare, generated
from tests.differential.differences.downloads import DIFFERENCES
from tests.differential.folder import file, folder, link

pytestmark = pytest.mark.differential

BODY = b"downloaded\n"
ANSWERS = {
    "/file": (200, {}),
    "/named": (200, {"Content-Disposition": 'attachment; filename="sub/file"'}),
    "/moved": (302, {"Location": "/file"}),
    "/accepted": (202, {}),
    "/empty": (204, {"Content-Length": "0"}),
    "/part": (206, {}),
    "/missing": (404, {}),
    "/short": (200, {"Content-Length": "100"}),
}
STATE = {
    "old": file(b"precious", 0o600),
    "same": file(BODY),
    "link": link("old"),
    "folder": folder(),
    **{f"folder{path}": file(b"precious") for path in ("/named", "/moved")},
}


class Handler(BaseHTTPRequestHandler):
    def do_HEAD(self):
        status, headers = ANSWERS[self.path]
        self.send_response(status)
        for name, value in {"Content-Length": str(len(BODY)), **headers}.items():
            self.send_header(name, value)
        self.end_headers()

    def do_GET(self):
        self.do_HEAD()
        if self.path != "/empty":
            self.wfile.write(BODY)

    def log_message(self, *args):
        pass


@pytest.fixture(scope="module")
def url():
    with ThreadingHTTPServer(("127.0.0.1", 0), Handler) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        yield f"http://127.0.0.1:{server.server_port}"
        server.shutdown()


@st.composite
def downloads(draw):
    module = draw(st.sampled_from(["get_url", "uri"]))
    sums = [f"sha256:{hashlib.sha256(data).hexdigest()}" for data in (BODY, b"other")]
    optional = {"force": st.booleans(), "mode": st.just("0640")}
    if module == "get_url":
        optional.update(checksum=st.sampled_from(sums), backup=st.just(True))
    required = {
        "url": st.sampled_from([*["/file"] * 5, *ANSWERS]),
        "dest": st.sampled_from(["new", "old", "old", "same", "link", "folder"]),
    }
    return Example(module, draw(st.fixed_dictionaries(required, optional=optional)), STATE)


class Tools:
    """Leaves out check mode, in which the reference skips uri and guesses for get_url."""

    def __init__(self, machine):
        self._machine = machine

    def provision(self, module, args, check=False):
        return {} if check else self._machine.provision(module, args)

    def reference(self, module, args, check=False):
        return {} if check else self._machine.reference(module, args)


def run(machine, world, url, case):
    args = {"url": url + case.args["url"], "dest": world.path(case.args["dest"])}
    task = Example(case.module, {**case.args, **args, "use_proxy": False}, STATE)
    return compare(Tools(machine), world, task, known=DIFFERENCES)


@generated(25)
@given(downloads())
@example(Example("get_url", {"url": "/empty", "dest": "old", "force": True}))
@example(Example("get_url", {"url": "/named", "dest": "folder"}))
@example(Example("uri", {"url": "/named", "dest": "folder"}))
def test_downloads_agree(machine, world, url, case):
    run(machine, world, url, case)


@pytest.mark.parametrize("difference", DIFFERENCES, ids=lambda difference: difference.text[:40])
def test_a_listed_difference_still_exists(machine, world, url, difference):
    assert run(machine, world, url, difference.example) is difference
