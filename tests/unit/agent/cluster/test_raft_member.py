"""A manager reports its address with a key that curl can read, and leaves no copy of the key."""

import os

import pytest

from provision.agent.cluster import raft_member
from provision.agent.task import ModuleFailed
from tests.waiting import replace_clock

CURL = """#!/bin/sh
[ -e ../../refused ] || { touch ../../refused; echo "bad certificate" >&2; exit 58; }
cat key trusted body > ../../sent; echo "$*" > ../../arguments
printf 'HTTP/2 200\\r\\n\\r\\ngrpc-status: 0\\r\\n'
"""


def test_the_request_is_repeated_with_a_plain_key(tmp_path, monkeypatch):
    files = {
        "node.key": "-BEGIN-\nraft-dek: x\n\nkey\n",
        "node.crt": "own\n",
        "root-ca.crt": "ca\n",
    }
    for name, text in files.items():
        (tmp_path / f"swarm-{name}").write_text(text)
    (tmp_path / "run").mkdir()
    (tmp_path / "curl").write_text(CURL)
    (tmp_path / "curl").chmod(0o755)
    monkeypatch.setenv("PATH", str(tmp_path), prepend=os.pathsep)
    monkeypatch.setattr(raft_member, "MEMORY", str(tmp_path / "run"))
    replace_clock(monkeypatch, "provision.agent.cluster.raft_member", sleep=lambda seconds: None)
    assert raft_member.join(str(tmp_path), "[::1]:2377").strip() == "grpc-status: 0"
    assert (tmp_path / "sent").read_bytes() == b"-BEGIN-\nkey\nca\nown\n\0\0\0\0\x0c\n\n[::1]:2377"
    assert "--resolve swarm-manager:2377:[::1] " in (tmp_path / "arguments").read_text()
    (tmp_path / "curl").write_text(CURL.replace("-e", "-d"))
    with pytest.raises(ModuleFailed, match="bad certificate"):
        raft_member.join(str(tmp_path), "[::1]:2377")
    assert not list((tmp_path / "run").iterdir())
