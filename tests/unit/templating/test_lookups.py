"""The password, template, ini and url lookups honor their options."""

import threading
from concurrent.futures import ThreadPoolExecutor
from http.server import BaseHTTPRequestHandler, HTTPServer
from pathlib import Path
from typing import Any

import pytest

from provision.errors import TemplateError
from provision.located import trust
from provision.templating import Templar


def lookup(name: str, term: object, options: str = "") -> Any:
    return render(f"{{{{ lookup('{name}', '{term}', {options}) }}}}")


def render(text: str) -> Any:
    templar = Templar()
    return templar.render(trust(text), templar.scope({}))


@pytest.mark.parametrize(("kind", "prefix"), [("md5_crypt", "$1$"), ("bcrypt", "$2a$")])
def test_a_password_keeps_its_salt_and_ident(tmp_path: Path, kind: str, prefix: str) -> None:
    hashed = lookup("password", f"{tmp_path}/p encrypt={kind} ident=2a")
    assert hashed.startswith(prefix)
    assert lookup("password", f"{tmp_path}/p encrypt={kind}") == hashed
    with pytest.raises(TemplateError, match="has the ident 2a, not 2y"):
        lookup("password", f"{tmp_path}/p encrypt={kind} ident=2y")


def test_parallel_hosts_get_the_same_new_password(tmp_path: Path) -> None:
    # Generating a long password takes enough time for the threads to overlap.
    with ThreadPoolExecutor(4) as pool:
        passwords = set(pool.map(lookup, ["password"] * 4, [f"{tmp_path}/p length=20000"] * 4))
    assert len(passwords) == 1


def test_a_header_overrides_only_its_own_options(tmp_path: Path) -> None:
    (tmp_path / "t").write_text("#jinja2: variable_end_string: '>>'\na<< 1 >>")
    options = "variable_start_string='<<', variable_end_string=']]'"
    assert lookup("template", tmp_path / "t", options) == "a1"


def test_ini_converts_booleans_in_a_term(tmp_path: Path) -> None:
    (tmp_path / "i").write_text("[global]\na = x\nab = y\n")
    assert lookup("ini", f"a file={tmp_path}/i re=false") == "x"


def test_a_password_is_stored_next_to_the_playbook(tmp_path: Path) -> None:
    (tmp_path / "db").write_text("stored\n")
    templar = Templar()
    scope = templar.scope({"playbook_dir": str(tmp_path)})
    assert templar.render(trust("{{ lookup('password', 'db') }}"), scope) == "stored"


def test_url_sends_no_password_to_another_host() -> None:
    class Handler(BaseHTTPRequestHandler):
        def do_GET(self) -> None:
            self.send_response(302 if self.path == "/" else 200)
            self.send_header("Location", f"http://localhost:{server.server_port}/other")
            self.end_headers()
            self.wfile.write(self.headers.get("Authorization", "anonymous").encode())

    with HTTPServer(("127.0.0.1", 0), Handler) as server:
        threading.Thread(target=server.serve_forever, args=(0.05,), daemon=True).start()
        url, options = f"http://127.0.0.1:{server.server_port}/", "username='me', use_proxy=false"
        try:
            assert lookup("url", f"{url}direct", options).startswith("Basic ")
            assert lookup("url", url, options) == "anonymous"
        finally:
            server.shutdown()


def test_a_password_has_only_the_chosen_characters_and_repeats_with_a_seed() -> None:
    assert set(lookup("password", "/dev/null chars=x,, length=200")) == {"x", ","}
    assert lookup("password", "/dev/null seed=1") == lookup("password", "/dev/null seed=1")
    with pytest.raises(TemplateError, match="selects no characters"):
        lookup("password", "/dev/null chars=")


def test_a_stored_password_is_not_written_again(tmp_path: Path) -> None:
    (file := tmp_path / "with space").write_text("stored")
    assert lookup("password", file) == file.read_text() == "stored"


def test_first_found_searches_a_roles_subfolders_first(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    for name in ("files/only", "files/both", "templates/both", "fallback"):
        Path(name).parent.mkdir(exist_ok=True)
        Path(name).touch()
    assert lookup("first_found", "only") == str(tmp_path / "files/only")
    assert lookup("first_found", "only", "'fallback'") == str(tmp_path / "files/only")
    assert lookup("first_found", "none,fallback") == str(tmp_path / "fallback")
    assert lookup("first_found", "none", "skip=true") == []
    with pytest.raises(TemplateError, match="none of these files"):
        lookup("first_found", "none", "skip='no'")
    assert lookup("first_found", "both") == str(tmp_path / "files/both")
    assert render("{{ lookup('first_found', ['no', ['templates']]) }}") == f"{tmp_path}/templates"
    templar = Templar()
    scope = templar.scope({}, action="template")
    source = templar.render(trust("{{ lookup('first_found', 'both') }}"), scope)
    assert source == str(tmp_path / "templates/both")
