"""The module known_hosts."""

from pathlib import Path
from typing import Any

import pytest

ONE = "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIOne"
TWO = "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAITwo"
RSA = "ssh-rsa AAAAB3NzaC1yc2E="


def test_keys_of_a_host_are_added_and_removed(call: Any, tmp_path: Path) -> None:
    path = tmp_path / "kh"
    path.write_text("# kept\n@cert-authority *.example ssh-rsa AAAA\nother ssh-rsa AAAA\n")
    args = {"path": str(path), "name": "Host"}
    original_text = path.read_text()
    assert call("known_hosts", key=f"host {ONE}", check=True, **args)["changed"]
    assert path.read_text() == original_text
    assert call("known_hosts", key=f"host {ONE}\nhost {RSA}", **args)["changed"]
    assert not call("known_hosts", key=f"host {RSA}", **args)["changed"]
    assert path.read_text() == original_text + f"host {ONE}\nhost {RSA}\n"
    # A key replaces the old key of the same type.
    assert call("known_hosts", key=f"host,10.0.0.1 {TWO}", **args)["changed"]
    assert path.read_text() == original_text + f"host {RSA}\nhost,10.0.0.1 {TWO}\n"
    assert call("known_hosts", key=f"host {ONE}", state="absent", **args)["changed"]
    assert path.read_text() == original_text + f"host {RSA}\n"
    assert call("known_hosts", state="absent", **args)["changed"]
    assert not call("known_hosts", state="absent", **args)["changed"]
    assert path.read_text() == original_text


def test_host_names_can_be_hashed(call: Any, tmp_path: Path) -> None:
    path = tmp_path / "kh"
    args = {"path": str(path), "name": "[host]:2222", "key": f"[host]:2222 {ONE}"}
    assert call("known_hosts", hash_host=True, **args)["changed"]
    assert path.read_text().startswith("|1|") and "host" not in path.read_text()
    assert not call("known_hosts", hash_host=True, **args)["changed"]
    assert call("known_hosts", **args)["changed"]
    assert path.read_text() == f"[host]:2222 {ONE}\n"


@pytest.mark.parametrize(
    ("key", "error"),
    [
        (f"other {ONE}", "belongs to other, not to host"),
        (ONE, "a line of a known_hosts file"),
        ("host ssh-rsa not!base64", "a line of a known_hosts file"),
        ("# nothing", "does not contain a key"),
    ],
)
def test_invalid_keys_are_refused(call: Any, tmp_path: Path, key: str, error: str) -> None:
    path = tmp_path / "kh"
    result = call("known_hosts", path=str(path), name="host", key=key)
    assert error in result.get("hint", result["msg"]) and not path.exists()


def test_removing_a_host_keeps_its_revocations(call: Any, tmp_path: Path) -> None:
    path = tmp_path / "kh"
    kept = f"@revoked host {ONE}\n# caf\xe9\n".encode("latin-1")
    path.write_bytes(kept + f"host {TWO}\n".encode())
    assert call("known_hosts", path=str(path), name="host", state="absent")["changed"]
    assert path.read_bytes() == kept


@pytest.mark.parametrize(
    ("text", "key"),
    [(f"host {ONE}\nhost {TWO}\n", f"host {TWO}"), (f"host {ONE}\n", f"host,alias {ONE}")],
)
def test_an_outdated_line_does_not_stay(call: Any, tmp_path: Path, text: str, key: str) -> None:
    path = tmp_path / "kh"
    path.write_text(text)
    assert call("known_hosts", path=str(path), name="host", key=key)["changed"]
    assert path.read_text() == key + "\n"
