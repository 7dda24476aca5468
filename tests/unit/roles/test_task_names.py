"""Commands recognize some tasks of the shipped roles by their names."""

from __future__ import annotations

import pytest

from provision.cluster.bootstrap import ELECTION_TASK
from provision.resources import resource


@pytest.mark.parametrize("task", [ELECTION_TASK])
def test_a_task_that_a_command_recognizes_exists_once(task: str) -> None:
    role, _, name = task.partition(" : ")
    files = resource("playbooks", "roles", role).rglob("*.yml")
    assert sum(file.read_text().count(f"- name: {name}\n") for file in files) == 1
