"""The controller keeps one copy of a large file in memory for all hosts."""

import hashlib
import os
import threading
from pathlib import Path
from typing import Any

import pytest

from provision.errors import TaskFailed
from provision.runner.files import contents
from provision.runner.files.contents import MAX_INLINE_SIZE, MIN_SHARED_SIZE, Contents
from provision.transport.session import Request
from provision.transport.target import Target
from tests.unit.runner.harness import Project
from tests.unit.runner.local_sessions import LocalSessions


class CountingReader:
    """Counts how often files are read."""

    def __init__(self) -> None:
        self.times = 0

    def __call__(self, path: Path, vault: Any, decrypt: bool, at: Any) -> bytes:
        self.times += 1
        return path.read_bytes()


@pytest.fixture
def reading(monkeypatch: pytest.MonkeyPatch) -> CountingReader:
    counter = CountingReader()
    monkeypatch.setattr(contents, "read", counter)
    return counter


@pytest.fixture
def large(tmp_path: Path) -> Path:
    path = tmp_path / "large"
    path.write_bytes(bytes(MIN_SHARED_SIZE))
    return path


def test_a_large_file_in_use_is_read_once(large: Path, reading: CountingReader) -> None:
    cache = Contents(None)
    first = cache.get(large, True, None)
    assert cache.get(large, True, None) is first
    assert first.sha1 == hashlib.sha1(bytes(MIN_SHARED_SIZE)).hexdigest()
    assert cache.get(large, False, None) is not first
    assert reading.times == 2


def test_a_changed_file_is_read_again(large: Path) -> None:
    cache = Contents(None)
    first = cache.get(large, True, None)
    large.write_bytes(b"x" * MIN_SHARED_SIZE)
    os.utime(large, ns=(1, 1))
    assert cache.get(large, True, None).data == b"x" * MIN_SHARED_SIZE
    assert first.data == bytes(MIN_SHARED_SIZE)


def test_unused_contents_are_released(large: Path, reading: CountingReader) -> None:
    cache = Contents(None)
    for _ in range(2):
        cache.get(large, True, None)
    assert reading.times == 2


def test_unreadable_files_are_reported(tmp_path: Path) -> None:
    with pytest.raises(TaskFailed, match="cannot read"):
        Contents(None).get(tmp_path / "gone", True, None)


def test_hosts_share_the_content_in_memory(
    project: Project, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(contents, "MIN_SHARED_SIZE", 1)
    (tmp_path / "large").write_bytes(b"x" * (MAX_INLINE_SIZE + 1))
    barrier = threading.Barrier(2)

    def wait(target: Target, request: Request) -> None:
        if not request.blob:
            barrier.wait(10)

    sessions = LocalSessions(hook=wait)
    tasks = f"- copy: {{src: {tmp_path}/large, dest: '{tmp_path}/{{{{ inventory_hostname }}}}'}}"
    project.tasks(tasks, hosts="h1:h2", sessions=sessions, inventory="h1\nh2\n")
    blobs = [request.blob for _, _, request in sessions.requests if request.blob]
    assert len(blobs) == 2
    assert blobs[0] is blobs[1]
    for host in ("h1", "h2"):
        assert (tmp_path / host).read_bytes() == b"x" * (MAX_INLINE_SIZE + 1)


def test_the_controller_adds_a_missing_md5(project: Project, tmp_path: Path) -> None:
    content = b"x" * (MAX_INLINE_SIZE + 1)
    (tmp_path / "large").write_bytes(content)
    replies: list[dict[str, Any]] = [{"need_content": True}, {"changed": True}]
    sessions = LocalSessions(hook=lambda target, request: replies.pop(0))
    tasks = f"- copy: {{src: {tmp_path}/large, dest: {tmp_path}/out}}"
    run = project.tasks(tasks, hosts="a", sessions=sessions)
    (result,) = run.results("a")
    assert result["md5sum"] == hashlib.md5(content).hexdigest()
