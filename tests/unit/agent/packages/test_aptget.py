"""The temporary policy-rc.d of the apt module."""

from pathlib import Path

import pytest

from provision.agent.packages import aptget


@pytest.mark.parametrize("originals", [[], ["#!/bin/sh\nexit 0\n"]])
def test_the_next_task_restores_the_policy_after_a_killed_one(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, originals: list[str]
) -> None:
    policy = tmp_path / "policy-rc.d"
    monkeypatch.setattr(aptget, "_POLICY_RC_FILE", str(policy))
    for text in originals:
        policy.write_text(text)
    with aptget.temporary_policy_rc(101):
        left_by_a_kill = {file: file.read_text() for file in tmp_path.iterdir()}
    for file, text in left_by_a_kill.items():
        file.write_text(text)

    with aptget.temporary_policy_rc(101):
        assert policy.read_text().endswith("exit 101\n")

    assert [file.read_text() for file in tmp_path.iterdir()] == originals
