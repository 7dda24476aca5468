"""Every use of apt and dpkg waits for their locks."""

import fcntl
from collections.abc import Iterator
from pathlib import Path
from types import SimpleNamespace
from typing import IO

import pytest

from provision.agent.packages import aptget
from provision.agent.task import ModuleFailed, ModuleTask
from provision.resources import resource

TASK = ModuleTask({}, False, False, b"")


@pytest.fixture
def lock(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[IO[str]]:
    """Lock an apt that has no sources, until the agent waits for the first time."""
    lists = tmp_path / "var/lib/apt/lists"
    for folder in (lists / "partial", tmp_path / "var/cache/apt", tmp_path / "etc/apt"):
        folder.mkdir(parents=True)
    (tmp_path / "apt.conf").write_text(f'Dir "{tmp_path}"; Dir::State::status "/dev/null";\n')
    monkeypatch.setitem(aptget.ENVIRONMENT, "APT_CONFIG", str(tmp_path / "apt.conf"))
    monkeypatch.setattr(aptget, "LISTS", str(lists))
    monkeypatch.setattr(aptget, "_UPDATE_STAMP_FILE", str(tmp_path / "stamp"))
    with (lists / "lock").open("w") as file:
        fcntl.lockf(file, fcntl.LOCK_EX)
        clock = SimpleNamespace(monotonic=aptget.time.monotonic, sleep=lambda _: file.close())
        monkeypatch.setattr(aptget, "time", clock)
        yield file


def test_waiting_for_the_lists_uses_up_no_attempt(lock: IO[str]) -> None:
    aptget.update(TASK, retries=0, max_delay=1, lock_timeout=600)
    assert lock.closed


def test_retries_do_not_multiply_the_timeout(lock: IO[str]) -> None:
    with pytest.raises(ModuleFailed, match=r"waited 0 seconds for a lock.*Could not get lock"):
        aptget.update(TASK, retries=5, max_delay=1, lock_timeout=0)


def test_dpkg_is_repeated_until_it_gets_its_lock(lock: IO[str]) -> None:
    folder = Path(lock.name).parent
    (folder / "updates").mkdir()
    (folder / "status").touch()
    command = ["dpkg", f"--admindir={folder}", "--log=/dev/null", "--set-selections"]
    assert aptget.run_when_unlocked(TASK, command, 600, stdin="").rc == 0
    assert lock.closed


def test_all_roles_outwait_unattended_upgrades() -> None:
    for file in resource("playbooks").rglob("*.yml"):
        text = file.read_text()
        assert text.count("builtin.apt:") == text.count(f"lock_timeout: {aptget.LOCK_TIMEOUT}"), (
            file
        )
