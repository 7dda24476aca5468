"""Test sessions that start the agent for each request. Their commands run on this machine."""

import os
import subprocess
import sys
from dataclasses import dataclass
from pathlib import Path

import pytest

from provision.errors import PythonMissing
from provision.transport.pool import SessionPool
from provision.transport.session import Request
from provision.transport.target import Become, Target


@dataclass(frozen=True)
class LocalPlugin:
    """A connection plugin for this machine."""

    home: str

    def run(self, command: str, stdin: bytes) -> tuple[int, bytes, bytes]:
        completed = subprocess.run(command, shell=True, input=stdin, capture_output=True)
        return completed.returncode, completed.stdout, completed.stderr


@pytest.fixture
def target(tmp_path: Path) -> Target:
    return Target("c1", "example.here", python=sys.executable, plugin=LocalPlugin(str(tmp_path)))


def test_each_request_gets_its_answer(target: Target) -> None:
    with SessionPool() as pool:
        session = pool.get(target)
        assert session.facts["system"] == "Linux"
        assert pool.get(target, Become(session.facts["user_id"])) is session
        reply = session.call(Request("ping", {"data": "é"}))
        assert reply.result["ping"] == "é"
        assert session.submit(Request("ping", {"data": "x"})).result().result["ping"] == "x"
        assert pool.raw(target, "echo é; exit 4") == (4, "é\n", "")


def test_requests_after_a_failure_in_their_chain_are_dropped(
    target: Target, tmp_path: Path
) -> None:
    slurp, ping = Request("slurp", {"src": str(tmp_path / "missing")}, chain=1), "ping"
    with SessionPool() as pool:
        session = pool.get(target)
        assert session.submit(slurp).result().result["failed"]
        assert session.submit(Request(ping, {"data": "x"}, chain=1)).result().dropped
        assert not session.submit(Request(ping, {"data": "x"}, chain=2)).result().dropped


@pytest.mark.parametrize("asks", [True, False])
def test_sudo_gets_the_password_whether_it_asks_or_not(
    target: Target, tmp_path: Path, asks: bool
) -> None:
    sudo = tmp_path / "sudo"
    read_password = f'read -r line; echo "$line" > {tmp_path}/password' if asks else ""
    sudo.write_text(
        f'#!/bin/sh\n{read_password}\nwhile [ "$1" != -- ]; do shift; done; shift; exec "$@"\n'
    )
    sudo.chmod(0o755)
    become = Become("other", password="s3cr3t", program=str(sudo))
    with SessionPool() as pool:
        assert pool.get(target, become).call(Request("ping", {"data": "x"})).result["ping"] == "x"
    assert not asks or (tmp_path / "password").read_text() == "s3cr3t\n"


def test_a_missing_python_is_reported(tmp_path: Path) -> None:
    target = Target("c1", "example.here", python="/missing/python", plugin=LocalPlugin(os.devnull))
    with SessionPool() as pool, pytest.raises(PythonMissing, match="/missing/python"):
        pool.get(target)
