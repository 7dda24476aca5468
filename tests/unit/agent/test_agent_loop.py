import os
import signal
from collections.abc import Callable
from pathlib import Path
from typing import Any

import pytest

from provision.agent import protocol
from tests.unit.agent.conftest import RunningAgent
from tests.waiting import eventually


def has_ended(pid: int) -> bool:
    """Wait for a process to end. A zombie counts as ended."""

    def is_gone() -> bool:
        try:
            return Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()[0] == "Z"
        except OSError:
            return True

    return eventually(is_gone, f"process {pid} has ended", timeout=10, interval=0.05)


def wait_for_number(path: Path) -> int:
    return int(eventually(lambda: path.exists() and path.read_text().strip(), interval=0.05))


def test_the_hello_contains_the_facts(agent: RunningAgent) -> None:
    assert agent.hello["system"] == "Linux"
    assert agent.hello["user_uid"] == os.geteuid()


def test_requests_are_answered_in_order(agent: RunningAgent) -> None:
    for number in range(20):
        agent.send({"id": number, "module": "ping", "args": {"data": str(number)}})
    replies = [agent.receive()[0] for _ in range(20)]
    assert [(r["id"], r["result"]["ping"]) for r in replies] == [(n, str(n)) for n in range(20)]


@pytest.mark.parametrize(
    ("module", "kind", "says"),
    [
        ("refuses", "failed", "no"),
        ("exits", "crash", "SystemExit"),
        ("wrong", "crash", "instead of a dict"),
        ("unsendable", "crash", "cannot be sent"),
        ("absent", "crash", "UnknownModule"),
    ],
)
def test_errors_are_returned_and_the_agent_continues(
    agent: RunningAgent, module: str, kind: str, says: str
) -> None:
    error = agent.call(module)["error"]
    assert error["kind"] == kind
    assert says in error["message"]
    assert agent.call("noisy")["result"] == {"changed": False}


def test_a_failure_contains_its_result(agent: RunningAgent) -> None:
    assert agent.call("refuses")["error"]["result"] == {"rc": 7}


def test_invalid_arguments_are_reported(agent: RunningAgent) -> None:
    agent.send({"id": 1, "module": "ping", "args": {"dat": "x"}})
    error = agent.receive()[0]["error"]
    assert error["kind"] == "arguments"
    assert "did you mean 'data'" in error["message"]


def test_printed_text_does_not_reach_the_channel(agent: RunningAgent) -> None:
    assert agent.call("noisy")["result"] == {"changed": False}


def test_binary_data_is_sent_in_both_directions(agent: RunningAgent) -> None:
    agent.send({"id": 1, "module": "echo", "args": {}}, bytes(range(256)) * 5000)
    message, blob = agent.receive()
    assert message["result"] == {"size": 256 * 5000}
    assert blob == (bytes(range(256)) * 5000)[::-1]


def test_modules_run_in_a_defined_environment(agent: RunningAgent) -> None:
    result: Any = agent.call("surroundings", env={"EXTRA": "more"})["result"]
    assert result["umask"] == 0o022
    assert result["cwd"] == os.getcwd()  # noqa: PTH109
    assert result["locale"] == "C.UTF-8"
    assert result["output"] == "C.UTF-8 more\n"


def test_requested_output_arrives_before_the_result(agent: RunningAgent) -> None:
    agent.send(
        {"id": 1, "module": "program", "args": {"value": "echo a; echo b >&2"}, "stream": True}
    )
    texts = []
    while "output" in (message := agent.receive()[0]):
        texts.append(message["output"])
    assert sorted("".join(texts).splitlines()) == ["a", "b"]
    assert message["result"]["stdout"] == "a\n"


def test_output_is_only_sent_on_request(agent: RunningAgent) -> None:
    assert agent.call("program", "echo a")["result"]["stdout"] == "a\n"


@pytest.mark.parametrize("module", ["program", "stubborn"])
def test_a_timeout_ends_the_module(agent: RunningAgent, module: str) -> None:
    error = agent.call(module, "sleep 60", timeout=0.3)["error"]
    assert error["kind"] == "timeout"
    assert error["message"] == "Timed out after 0.3 second(s)"
    assert agent.call("program", "echo next", timeout=30)["result"]["stdout"] == "next\n"


def test_a_timeout_does_not_damage_frames_of_output(agent: RunningAgent) -> None:
    agent.send(
        {"id": 1, "module": "program", "args": {"value": "yes"}, "stream": True, "timeout": 0.5}
    )
    while "output" in (message := agent.receive()[0]):
        pass
    assert message["error"]["kind"] == "timeout"
    assert agent.call("noisy")["result"] == {"changed": False}


def test_a_timeout_applies_after_output_that_was_too_large(agent: RunningAgent) -> None:
    agent.send({"id": 1, "module": "oversized", "args": {}, "stream": True})
    assert "too large" in agent.receive()[0]["error"]["message"]
    assert agent.call("program", "sleep 9", timeout=0.3)["error"]["kind"] == "timeout"


def test_a_timeout_kills_processes_in_other_groups(agent: RunningAgent, tmp_path: Path) -> None:
    line = f"setsid sh -c 'echo $$ > {tmp_path}/pid; exec sleep 60'"
    assert agent.call("program", line, timeout=0.5)["error"]["kind"] == "timeout"
    assert has_ended(wait_for_number(tmp_path / "pid"))


def test_pings_are_answered_while_a_module_runs(agent: RunningAgent) -> None:
    agent.send({"id": 1, "module": "program", "args": {"value": "sleep 60"}, "timeout": 5})
    agent.send({"ping": 9})
    assert agent.receive()[0] == {"pong": 9}


@pytest.mark.parametrize("way", ["eof", "sigterm", "garbage"])
def test_the_agent_stops_everything_when_the_channel_closes(
    start_agent: Callable[[], RunningAgent], tmp_path: Path, way: str
) -> None:
    agent = start_agent()
    line = f"echo $$ > {tmp_path}/pid; setsid sleep 61 & echo $! > {tmp_path}/child; wait"
    agent.send({"id": 1, "module": "program", "args": {"value": line}})
    pids = [wait_for_number(tmp_path / name) for name in ("pid", "child")]
    if way == "eof":
        agent.stdin.close()
    elif way == "sigterm":
        agent.process.send_signal(signal.SIGTERM)
    else:
        agent.stdin.write(b"\xff" * 64)
        agent.stdin.flush()
    assert agent.process.wait(10) == 0
    assert all(has_ended(pid) for pid in pids)


def test_a_failure_only_drops_requests_of_its_own_chain(agent: RunningAgent) -> None:
    for chain in (1, 2):
        assert "error" in agent.call("refuses", chain=chain)
    for chain in (1, 2):
        assert agent.call("noisy", chain=chain)["dropped"] is True
    assert agent.call("noisy", chain=3)["result"] == {"changed": False}


@pytest.mark.parametrize(("login", "expected"), [(0o077, 0o077), (0o002, 0o022)])
def test_only_a_stricter_umask_is_kept(start_agent: Any, login: int, expected: int) -> None:
    previous = os.umask(login)
    try:
        agent = start_agent()
    finally:
        os.umask(previous)
    assert agent.call("surroundings")["result"]["umask"] == expected


def test_replies_that_wait_for_the_next_one_are_sent_before_the_end(code: Path) -> None:
    agent = RunningAgent(code, "from provision.agent import main; main.FLUSH_DELAY = 60")
    requests = [{"id": number, "module": "ping", "args": {}} for number in (1, 2, 3)]
    with agent.process:
        agent.stdin.write(b"".join(map(protocol.encode, [*requests, {"last": True}])))
        agent.stdin.flush()
        assert [agent.receive()[0]["id"] for _ in requests] == [1, 2, 3]
