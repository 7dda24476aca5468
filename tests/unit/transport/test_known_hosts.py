import base64
import subprocess
from pathlib import Path

import pytest
from hypothesis import given
from hypothesis import strategies as st

from provision.errors import Unreachable
from provision.transport import known_hosts
from provision.transport.known_hosts import fingerprint, known_keys, lookup_name
from provision.transport.route import Hop

BLOB = b"\x00\x00\x00\x0bssh-ed25519" + b"k" * 36
OTHER = b"\x00\x00\x00\x0bssh-ed25519" + b"o" * 36


def line(names: str, blob: bytes = BLOB, kind: str = "ssh-ed25519", marker: str = "") -> str:
    return f"{marker}{names} {kind} {base64.b64encode(blob).decode()} comment\n"


class Key:
    """The part of a Paramiko key that the check uses."""

    def __init__(self, blob: bytes) -> None:
        self.blob = blob

    def asbytes(self) -> bytes:
        return self.blob

    def get_name(self) -> str:
        return "ssh-ed25519"


def hop(file: Path, port: int = 22, check_key: bool = True) -> Hop:
    return Hop("10.0.0.1", port, "root", "10.0.0.1", (), False, (file,), check_key)


@pytest.mark.parametrize(
    ("names", "address", "port", "matches"),
    [
        ("node1", "node1", 22, True),
        ("NODE1", "node1", 22, True),
        ("node1,10.0.0.1", "10.0.0.1", 22, True),
        ("[10.0.0.1]:2222", "10.0.0.1", 2222, True),
        ("[10.0.0.1]:2222", "10.0.0.1", 22, False),
        ("10.0.0.1", "10.0.0.1", 2222, True),
        ("10.0.0.*", "10.0.0.1", 22, True),
        ("10.0.0.?", "10.0.0.10", 22, False),
        ("*,!10.0.0.1", "10.0.0.1", 22, False),
        ("node10", "node1", 22, False),
        ("# node1", "node1", 22, False),
        ("@cert-authority node1", "node1", 22, False),
    ],
)
def test_a_line_applies_to_matching_names_and_ports(
    tmp_path: Path, names: str, address: str, port: int, matches: bool
) -> None:
    file = tmp_path / "known_hosts"
    file.write_text("\n" + line(names))
    assert bool(known_keys([file], address, port)) is matches


def test_a_line_with_a_port_takes_precedence(tmp_path: Path) -> None:
    file = tmp_path / "known_hosts"
    file.write_text(line("10.0.0.1", OTHER) + line("[10.0.0.1]:2222"))
    assert [key.blob for key in known_keys([file], "10.0.0.1", 2222)] == [BLOB]


def test_hashed_names_and_fingerprints_match_openssh(tmp_path: Path) -> None:
    key = tmp_path / "key"
    subprocess.run(["ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", str(key)], check=True)
    kind, text = key.with_suffix(".pub").read_text().split()[:2]
    file = tmp_path / "known_hosts"
    file.write_text(f"[node1]:2222 {kind} {text}\n")
    subprocess.run(["ssh-keygen", "-q", "-H", "-f", str(file)], check=True, capture_output=True)
    assert "node1" not in file.read_text()
    assert known_keys([file], "node1", 2222)[0].blob == base64.b64decode(text)
    assert not known_keys([file], "node2", 2222)
    keygen_output = subprocess.run(
        ["ssh-keygen", "-l", "-f", str(key)], capture_output=True, text=True, check=True
    ).stdout
    assert fingerprint(base64.b64decode(text)) in keygen_output


@given(st.text())
def test_any_file_content_is_accepted(tmp_path_factory: pytest.TempPathFactory, text: str) -> None:
    file = tmp_path_factory.mktemp("kh") / "known_hosts"
    file.write_text(text, encoding="utf-8", errors="replace")
    known_keys([file, file.parent / "absent"], "node1", 22)


def test_a_pinned_key_is_accepted(tmp_path: Path) -> None:
    file = tmp_path / "known_hosts"
    file.write_text(line("10.0.0.1", OTHER) + line("10.0.0.1"))
    known_hosts.check_host_key(hop(file), Key(BLOB), "node")  # type: ignore[arg-type]


def test_the_error_for_an_unknown_key_shows_the_line_to_add(tmp_path: Path) -> None:
    file = tmp_path / "known_hosts"
    with pytest.raises(Unreachable) as caught:
        known_hosts.check_host_key(hop(file, 2222), Key(BLOB), "node")  # type: ignore[arg-type]
    text = caught.value.render()
    assert f"not in {file}" in text
    assert f"[10.0.0.1]:2222 ssh-ed25519 {base64.b64encode(BLOB).decode()}" in text
    assert fingerprint(BLOB) in text
    assert caught.value.host == "node"


def test_the_error_for_a_changed_key_shows_a_command_that_replaces_it(tmp_path: Path) -> None:
    file = tmp_path / "known_hosts"
    file.write_text(line("[10.0.0.1]:2222", OTHER))
    with pytest.raises(Unreachable) as caught:
        known_hosts.check_host_key(hop(file, 2222), Key(BLOB), "node")  # type: ignore[arg-type]
    text = caught.value.render()
    assert "THE HOST KEY HAS CHANGED" in text
    assert f"{file}:1" in text
    command = next(row for row in text.splitlines() if row.strip().startswith("ssh-keygen -f"))
    subprocess.run(["/bin/sh", "-c", command], check=True, capture_output=True)
    known_hosts.check_host_key(hop(file, 2222), Key(BLOB), "node")  # type: ignore[arg-type]
    assert base64.b64encode(OTHER).decode() not in file.read_text()


def test_the_error_for_an_adopted_server_shows_its_fingerprint_setting(tmp_path: Path) -> None:
    file = tmp_path / "clusters" / "x" / "known_hosts"
    file.parent.mkdir(parents=True)
    file.write_text(line("[10.0.0.1]:2222", OTHER))
    with pytest.raises(Unreachable) as caught:
        known_hosts.check_host_key(hop(file, 2222), Key(BLOB), "node")  # type: ignore[arg-type]
    assert f"cluster_fingerprint={fingerprint(BLOB)}" in caught.value.render()


def test_a_revoked_key_is_refused(tmp_path: Path) -> None:
    file = tmp_path / "known_hosts"
    file.write_text(line("10.0.0.1") + line("*", marker="@revoked "))
    with pytest.raises(Unreachable, match="revoked"):
        known_hosts.check_host_key(hop(file), Key(BLOB), "node")  # type: ignore[arg-type]


def test_any_key_is_accepted_without_host_key_checking(tmp_path: Path) -> None:
    known_hosts.check_host_key(hop(tmp_path / "absent", check_key=False), Key(BLOB), "x")  # type: ignore[arg-type]


def test_pinned_types_are_negotiated_first(tmp_path: Path) -> None:
    file = tmp_path / "known_hosts"
    file.write_text(line("10.0.0.1", kind="ssh-rsa") + line("10.0.0.1", kind="ssh-unheard-of"))
    available = ["ssh-ed25519", "rsa-sha2-512", "rsa-sha2-256"]
    order = known_hosts.preferred_types(known_hosts.pinned_keys(hop(file)), available)
    assert order == ["rsa-sha2-512", "rsa-sha2-256", "ssh-ed25519"]


def test_a_lookup_name_includes_the_port_unless_it_is_22() -> None:
    assert lookup_name("a", 22) == "a"
    assert lookup_name("fe80::1", 2222) == "[fe80::1]:2222"
