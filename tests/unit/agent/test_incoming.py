"""Large content is hashed and written as it arrives. It replaces a file only once complete."""

import hashlib
import os
import threading
from pathlib import Path
from typing import Any

import pytest

from provision.agent import protocol, temporary_files
from provision.agent.incoming import MAX_WAITING_CHUNKS, STREAMED_SIZE, IncomingContent
from tests.unit.agent.conftest import RunningAgent
from tests.waiting import eventually

CONTENT = os.urandom(1 << 20) * (STREAMED_SIZE // (1 << 20) + 2) + b"the last, odd piece"


def copying(dest: Path, content: bytes = CONTENT, **more: Any) -> dict[str, Any]:
    args = {"dest": str(dest), "checksum": hashlib.sha1(content).hexdigest(), "mode": "0640"}
    content_args = {**args, "content_follows": True, "size": len(content)}
    return {"id": 1, "module": "copy", "args": content_args, **more}


def unfinished_files(folder: Path) -> list[str]:
    return [path.name for path in folder.iterdir() if path.name.startswith(".provision-")]


@pytest.mark.parametrize("diff", [False, True])
def test_large_content_is_written_while_it_arrives(
    agent: RunningAgent, tmp_path: Path, diff: bool
) -> None:
    dest = tmp_path / "large"
    agent.send(copying(dest, diff=diff), CONTENT)
    result = agent.receive()[0]["result"]
    assert result["changed"] is True
    assert ("diff" in result) is diff
    assert dest.read_bytes() == CONTENT
    assert dest.stat().st_mode & 0o777 == 0o640
    assert unfinished_files(tmp_path) == []


def test_content_without_a_checksum_is_read_completely_first(
    agent: RunningAgent, tmp_path: Path
) -> None:
    dest = tmp_path / "large"
    request = copying(dest)
    del request["args"]["checksum"]
    agent.send(request, CONTENT)
    assert agent.receive()[0]["result"]["changed"] is True
    assert dest.read_bytes() == CONTENT


def test_unchanged_content_is_not_written_again(agent: RunningAgent, tmp_path: Path) -> None:
    dest = tmp_path / "large"
    dest.write_bytes(CONTENT)
    dest.chmod(0o640)
    inode = dest.stat().st_ino
    agent.send(copying(dest), CONTENT)
    assert agent.receive()[0]["result"]["changed"] is False
    assert dest.stat().st_ino == inode


def test_check_mode_writes_nothing(agent: RunningAgent, tmp_path: Path) -> None:
    agent.send(copying(tmp_path / "large", check=True), CONTENT)
    assert agent.receive()[0]["result"]["changed"] is True
    assert list(tmp_path.iterdir()) == []


def test_content_with_a_wrong_checksum_changes_nothing(agent: RunningAgent, tmp_path: Path) -> None:
    dest = tmp_path / "large"
    dest.write_text("before")
    agent.send(copying(dest), CONTENT[:-1] + b"!")
    error = agent.receive()[0]["error"]
    assert error["kind"] == "failed"
    assert "SHA-1" in error["message"]
    assert dest.read_text() == "before"
    assert unfinished_files(tmp_path) == []


@pytest.mark.parametrize(("module", "kind"), [("ping", "result"), ("refuses", "error")])
def test_unread_content_is_discarded(agent: RunningAgent, module: str, kind: str) -> None:
    agent.send(
        {"id": 1, "module": module, "args": {}}, CONTENT + bytes(2 * MAX_WAITING_CHUNKS << 20)
    )
    assert kind in agent.receive()[0]
    assert agent.call("noisy")["result"] == {"changed": False}


def test_modules_can_read_the_content_as_a_whole(agent: RunningAgent) -> None:
    agent.send({"id": 1, "module": "echo", "args": {}}, CONTENT)
    message, blob = agent.receive()
    assert message["result"] == {"size": len(CONTENT)}
    assert blob == CONTENT[::-1]


def test_a_background_job_gets_the_whole_content(agent: RunningAgent, tmp_path: Path) -> None:
    dest = tmp_path / "large"
    agent.send(copying(dest, job_directory=str(tmp_path / "jobs")), CONTENT)
    assert agent.receive()[0]["result"]["started"] is True
    assert eventually(dest.exists)
    assert dest.read_bytes() == CONTENT


def test_a_timeout_removes_the_partial_file_and_keeps_the_channel_usable(
    agent: RunningAgent, tmp_path: Path
) -> None:
    frame = protocol.encode(copying(tmp_path / "large", timeout=0.3), CONTENT)
    agent.stdin.write(frame[: STREAMED_SIZE // 2])
    agent.stdin.flush()
    assert agent.receive()[0]["error"]["kind"] == "timeout"
    assert list(tmp_path.iterdir()) == []
    agent.stdin.write(frame[STREAMED_SIZE // 2 :])
    assert agent.call("noisy")["result"] == {"changed": False}
    assert list(tmp_path.iterdir()) == []


@pytest.mark.parametrize("way", ["eof", "sigterm"])
def test_an_interrupted_transfer_leaves_no_file(
    agent: RunningAgent, tmp_path: Path, way: str
) -> None:
    frame = protocol.encode(copying(tmp_path / "large"), CONTENT)
    agent.stdin.write(frame[: len(frame) - 100])
    agent.stdin.flush()
    assert eventually(lambda: unfinished_files(tmp_path))
    if way == "eof":
        agent.stdin.close()
    else:
        agent.process.terminate()
    agent.process.wait(10)
    assert list(tmp_path.iterdir()) == []


def test_a_terminated_agent_removes_its_temporary_files(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    create = os.open

    def create_and_end(path: str, *args: int) -> int:
        descriptor = create(path, *args)
        assert len(list(tmp_path.iterdir())) == 1
        temporary_files.remove_all()  # a signal handler can call it at any moment
        assert list(tmp_path.iterdir()) == []
        return descriptor

    monkeypatch.setattr(os, "open", create_and_end)
    with temporary_files.temporary(str(tmp_path), ".tmp") as (descriptor, _):
        os.close(descriptor)


def test_the_sender_waits_if_the_module_is_slow() -> None:
    content = IncomingContent((MAX_WAITING_CHUNKS + 5) * 3)
    fed_chunks: list[int] = []

    def feed() -> None:
        for number in range(MAX_WAITING_CHUNKS + 5):
            content.feed(b"%03d" % number, waiting=lambda: None)
            fed_chunks.append(number)

    feeder = threading.Thread(target=feed, daemon=True)
    feeder.start()
    assert eventually(lambda: len(fed_chunks) == MAX_WAITING_CHUNKS)
    chunks = iter(content)
    assert next(chunks) == b"000"
    assert eventually(lambda: len(fed_chunks) == MAX_WAITING_CHUNKS + 1)
    assert b"".join(chunks) == b"".join(
        b"%03d" % number for number in range(1, MAX_WAITING_CHUNKS + 5)
    )
    feeder.join(10)
    assert not feeder.is_alive()


def test_feed_calls_back_while_it_waits() -> None:
    content = IncomingContent(MAX_WAITING_CHUNKS + 1)
    calls: list[None] = []

    def waiting() -> None:
        calls.append(None)
        if len(calls) == 3:
            content.drop()

    for _ in range(MAX_WAITING_CHUNKS + 1):
        content.feed(b"-", waiting, quiet=0.01)
    assert len(calls) == 3


def test_pongs_are_sent_while_content_waits_for_a_busy_module(
    agent: RunningAgent, tmp_path: Path
) -> None:
    """The waiting content blocks the agent's input, so the agent cannot read pings."""
    agent.send({"id": 1, "module": "program", "args": {"value": "sleep 7"}})
    dest = tmp_path / "large"
    content = CONTENT + bytes(2 * MAX_WAITING_CHUNKS << 20)
    sender = threading.Thread(target=agent.send, args=(copying(dest, content) | {"id": 2}, content))
    sender.start()
    messages: list[dict[str, Any]] = []
    while not messages or messages[-1].get("id") != 2:
        messages.append(agent.receive()[0])
    sender.join(10)
    assert {"pong": 0} in messages
    assert dest.read_bytes() == content
