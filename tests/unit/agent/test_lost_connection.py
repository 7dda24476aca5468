"""A playbook's task ends by itself if the connection is lost, and no other one starts."""

import signal
from pathlib import Path

import pytest

from provision.agent import protocol
from provision.agent.incoming import STREAMED_SIZE
from tests.unit.agent.conftest import RunningAgent
from tests.waiting import eventually

MIGRATION = "touch started; sleep 1; echo migrated; touch finished"


def shell(number: int, script: str, folder: Path, **fields: object) -> dict[str, object]:
    args = {"_raw_params": script, "chdir": str(folder)}
    return {"id": number, "module": "shell", "args": args, "outlives_connection": True, **fields}


@pytest.mark.parametrize("loss", ["both ends", "hangup"])
def test_the_running_task_ends_and_the_next_one_does_not_start(
    agent: RunningAgent, tmp_path: Path, loss: str
) -> None:
    agent.send(shell(1, MIGRATION, tmp_path, stream=True))
    agent.send(shell(2, "touch later", tmp_path))
    eventually((tmp_path / "started").exists, interval=0.02)
    if loss == "hangup":
        agent.process.send_signal(signal.SIGHUP)
    else:
        agent.stdin.close()
        agent.process.stdout.close()
    assert agent.process.wait(30) == 0
    assert {file.name for file in tmp_path.iterdir()} == {"started", "finished"}


@pytest.mark.parametrize("reason", ["stop", "timeout", "not a task"])
def test_a_command_is_still_stopped(agent: RunningAgent, tmp_path: Path, reason: str) -> None:
    request = shell(1, "touch started; sleep 300", tmp_path)
    if reason == "timeout":
        request["timeout"] = 3
    elif reason == "not a task":
        del request["outlives_connection"]
    agent.send(request)
    eventually((tmp_path / "started").exists, interval=0.02)
    if reason == "stop":
        agent.send({"stop": True})
    agent.stdin.close()
    assert agent.process.wait(30) == 0


def test_a_task_does_not_wait_for_content_that_cannot_arrive(
    agent: RunningAgent, tmp_path: Path
) -> None:
    args = {"dest": str(tmp_path / "file"), "checksum": "0" * 40, "content_follows": True}
    request = {"id": 1, "module": "copy", "args": args, "outlives_connection": True}
    agent.stdin.write(protocol.head(request, 4 * STREAMED_SIZE) + bytes(3 * STREAMED_SIZE))
    agent.stdin.flush()
    eventually(lambda: any(tmp_path.iterdir()), interval=0.02)
    agent.stdin.close()
    assert agent.process.wait(30) == 0
    assert not any(tmp_path.iterdir())
