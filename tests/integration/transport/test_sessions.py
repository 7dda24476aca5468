"""Test requests, file transfers, timeouts and the end of sessions with a real node."""

import dataclasses
import hashlib
import json
import os
import shlex
import signal
import subprocess
import sys
import threading
from collections.abc import Callable
from typing import Any

import pytest

from provision.agent.loader import MAGIC
from provision.errors import Unreachable
from provision.transport import agent_session
from provision.transport.pool import SessionPool
from provision.transport.session import Request
from provision.transport.target import Become, Target
from tests.waiting import eventually

pytestmark = pytest.mark.node
Shell = Callable[..., str]
BOTH_CLIENTS = pytest.mark.parametrize("client", ["openssh", "paramiko"])

AGENT_PATTERN = "[z]lib,base64"
"""A pattern that matches every agent's command line."""


def process_ids(shell: Shell, pattern: str) -> set[str]:
    return set(shell(f"pgrep -f {pattern!r} || true").split())


def process_ends(shell: Shell, pattern: str, excluded: frozenset[str] = frozenset()) -> bool:
    """Return whether the matching processes end, except the excluded ones."""
    return eventually(lambda: process_ids(shell, pattern) <= excluded, timeout=40)


def process_starts(shell: Shell, pattern: str) -> bool:
    return eventually(lambda: bool(process_ids(shell, pattern)))


def test_a_session_provides_facts_and_answers_requests(pool: SessionPool, node: Any) -> None:
    session = pool.get(node.target)
    assert session.facts["user_id"] == node.user
    assert session.facts["service_mgr"] == "systemd"
    assert node.address in session.facts["all_ipv4_addresses"]
    assert session.call(Request("ping", {})).result == {"changed": False, "ping": "pong"}


def test_many_requests_share_one_session(pool: SessionPool, node: Any) -> None:
    session = pool.get(node.target)
    futures = [session.submit(Request("ping", {"data": str(number)})) for number in range(500)]
    assert [future.result(30).result["ping"] for future in futures] == [
        str(number) for number in range(500)
    ]


@BOTH_CLIENTS
def test_fifty_megabytes_are_copied_in_both_directions(
    pool: SessionPool, node: Any, shell: Shell, client: str
) -> None:
    session = pool.get(dataclasses.replace(node.target, client=client))
    data = os.urandom(1024) * 50 * 1024
    digest = hashlib.sha1(data).hexdigest()
    path = "/var/tmp/transport-big"
    reply = session.call(Request("copy", {"content_follows": True, "dest": path}, blob=data))
    assert not reply.result.get("failed"), reply
    assert shell(f"sha1sum {path}").split()[0] == digest
    assert session.call(Request("slurp", {"src": path, "as_blob": True})).blob == data
    shell(f"rm {path}")


def test_output_arrives_before_the_reply(pool: SessionPool, node: Any) -> None:
    output: list[str] = []
    reply = pool.get(node.target).call(
        Request("shell", {"_raw_params": "echo one; echo two"}, on_output=output.append)
    )
    assert "".join(output).split() == ["one", "two"], reply


def test_a_timeout_kills_the_command_but_not_the_session(
    pool: SessionPool, node: Any, shell: Shell
) -> None:
    session = pool.get(node.target)
    reply = session.call(Request("shell", {"_raw_params": "sleep 7771 & wait"}, timeout=0.5))
    assert reply.result["failed"]
    assert reply.result["msg"] == "Timed out after 0.5 second(s)"
    assert process_ends(shell, "[s]leep 7771")
    assert session.call(Request("ping", {})).result["ping"] == "pong"


def test_closing_a_pool_kills_its_commands(pool: SessionPool, node: Any, shell: Shell) -> None:
    future = pool.get(node.target).submit(Request("shell", {"_raw_params": "setsid sleep 7772"}))
    assert process_starts(shell, "[s]leep 7772")
    pool.close()
    with pytest.raises(Unreachable, match="closed"):
        future.result(10)
    assert process_ends(shell, "[s]leep 7772")


def test_agents_end_when_the_controller_is_killed(node: Any, shell: Shell) -> None:
    # Session pools of other tests may keep agents on this node.
    earlier_agents = frozenset(process_ids(shell, AGENT_PATTERN))
    fields = {
        field.name: getattr(node.target, field.name) for field in dataclasses.fields(node.target)
    }
    program = (
        "from provision.transport.pool import SessionPool\n"
        "from provision.transport.session import Request\n"
        "from provision.transport.target import Become, Target\n"
        f"target = Target(**{fields!r})\n"
        "pool = SessionPool()\n"
        "a = pool.get(target).submit(Request('shell', {'_raw_params': 'sleep 7773'}))\n"
        "b = pool.get(target, Become('nobody')).submit("
        "Request('shell', {'_raw_params': 'sleep 7774'}))\n"
        "a.result()\n"
    )
    controller = subprocess.Popen([sys.executable, "-c", program])
    try:
        assert process_starts(shell, "[s]leep 7773")
        assert process_starts(shell, "[s]leep 7774")
    finally:
        controller.send_signal(signal.SIGKILL)
        controller.wait()
    assert process_ends(shell, "[s]leep 777[34]")
    assert process_ends(shell, AGENT_PATTERN, earlier_agents)


def test_a_killed_agent_makes_its_host_unreachable(
    pool: SessionPool, node: Any, shell: Shell
) -> None:
    session = pool.get(node.target)
    pid = session.call(Request("shell", {"_raw_params": "echo $PPID"})).result["stdout"].strip()
    future = session.submit(Request("shell", {"_raw_params": "sleep 7775"}))
    assert process_starts(shell, "[s]leep 7775")
    shell(f"kill -9 {pid}; pkill -f '[s]leep 7775'")
    with pytest.raises(Unreachable, match="closed from the other side") as caught:
        future.result(30)
    assert caught.value.host == node.target.name
    assert pool.get(node.target).call(Request("ping", {})).result["ping"] == "pong"


FAKE_AGENT = """#!/usr/bin/python3
import json, struct, sys, time
def send(message):
    body = json.dumps(message).encode()
    sys.stdout.buffer.write(struct.pack("!II", len(body), 0) + body)
    sys.stdout.buffer.flush()
print(%r + " have x", flush=True)
send({"hello": {"user_id": "root"}})
request = sys.stdin.buffer.read(1)
while True:
    send(%s)
    time.sleep(0.1)
"""


@pytest.mark.parametrize(
    ("message", "error"),
    [
        ({"pong": 1}, "did not end within its timeout of 1 s"),
        ({"id": 1, "output": "still busy"}, "did not end within its timeout of 1 s"),
        ({"result": {}}, "the agent's answer is invalid"),
    ],
)
def test_a_compromised_node_fails_only_its_own_task(
    node: Any, shell: Shell, monkeypatch: pytest.MonkeyPatch, message: dict[str, Any], error: str
) -> None:
    monkeypatch.setattr(agent_session, "TIMEOUT_GRACE", 2.0)
    compromised = dataclasses.replace(
        node.target, name="compromised", python="/usr/local/bin/fake-agent"
    )
    script = shlex.quote(FAKE_AGENT % (MAGIC, json.dumps(message)))
    shell(f"printf %s {script} > {compromised.python}; chmod 755 {compromised.python}")
    with SessionPool() as pool:
        future = pool.get(compromised).submit(Request("ping", {}, timeout=1))
        assert pool.get(node.target).call(Request("ping", {})).result["ping"] == "pong"
        with pytest.raises(Unreachable, match=error):
            future.result(60)


def test_threads_share_one_connection(pool: SessionPool, node: Any, shell: Shell) -> None:
    from concurrent.futures import ThreadPoolExecutor

    # Compare process IDs, because the previous test's agent may still be ending.
    earlier_agents = process_ids(shell, AGENT_PATTERN)
    with ThreadPoolExecutor(8) as threads:
        sessions = set(threads.map(lambda _: id(pool.get(node.target)), range(8)))
    assert len(sessions) == 1
    assert len(process_ids(shell, AGENT_PATTERN) - earlier_agents) == 1


@BOTH_CLIENTS
def test_raw_runs_commands_without_an_agent(pool: SessionPool, node: Any, client: str) -> None:
    target = dataclasses.replace(node.target, client=client)
    assert pool.raw(target, "echo out; echo err >&2; exit 3") == (3, "out\n", "err\n")
    assert pool.raw(target, "id -un", Become("nobody")) == (0, "nobody\n", "")


def test_no_agent_is_installed_while_changes_are_forbidden(
    account: Callable[..., Target], shell: Shell
) -> None:
    """Changes are forbidden while a playbook is read, because it may contain errors."""
    target = account("early")
    shell("rm -rf ~early/.cache")
    results: list[object] = []

    def open_session(pool: SessionPool) -> None:
        try:
            results.append(pool.get(target))
        except Unreachable as error:
            results.append(error)

    with SessionPool() as pool:
        with pytest.raises(ValueError, match="bad playbook"), pool.changing_nothing():
            thread = threading.Thread(target=open_session, args=(pool,))
            thread.start()
            assert eventually(lambda: bool(shell(f"pgrep -u early -f {AGENT_PATTERN!r} || true")))
            raise ValueError("bad playbook")
        thread.join(30)
        assert isinstance(results.pop(), Unreachable)
        assert "agent" not in shell("find ~early -name 'agent-*'")
        with pool.changing_nothing():
            thread = threading.Thread(target=open_session, args=(pool,))
            thread.start()
        thread.join(30)
        assert pool.get(target) is results.pop()
