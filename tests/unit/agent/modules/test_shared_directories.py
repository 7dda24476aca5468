"""Tasks of several hosts can create the same directory at once, for example with delegate_to."""

import os
from pathlib import Path

import pytest

from provision.agent.filesystem import safe_path
from tests.unit.agent.modules.conftest import Call
from tests.unit.agent.modules.test_unarchive import GOOD, tar


@pytest.fixture
def contested(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """Provide a folder, and create each directory just before the tested code does."""
    mkdir = os.mkdir

    def lose_race(path: str, mode: int = 0o777) -> None:
        mkdir(path, mode)
        mkdir(path, mode)

    monkeypatch.setattr(os, "mkdir", lose_race)
    return tmp_path


def test_modules_accept_a_directory_that_was_just_created(call: Call, contested: Path) -> None:
    archive = contested / "archive.tar.gz"
    archive.write_bytes(tar([*GOOD, ("implicit/file", b"")]))
    results = [
        call("file", path=f"{contested}/file/inner", state="directory"),
        call("lineinfile", path=f"{contested}/line/file", line="text", create=True),
        call("copy", src=str(archive), remote_src=True, dest=f"{contested}/copy/"),
        call("unarchive", src=str(archive), remote_src=True, dest=str(contested)),
    ]
    assert [result["msg"] for result in results if result.get("failed")] == []


def test_a_file_is_not_accepted_as_a_directory(tmp_path: Path) -> None:
    (tmp_path / "file").touch()
    with pytest.raises(FileExistsError):
        safe_path.make_directories(f"{tmp_path}/file")
