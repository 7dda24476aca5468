"""Hand an anonymous volume to the next task. A simulated Engine decides who wins the race."""

import os
from pathlib import Path
from typing import Any

import pytest

from provision.agent.cluster import restart


class FakeEngine:
    """An Engine with one container of the slot db.1, whose anonymous volume is at /data."""

    def __init__(self, root: Path) -> None:
        self.root = root
        self.posts: list[str] = []
        self.container: dict[str, Any] = {}

    def create_task(self, letter: str, *, running: bool) -> Path:
        folder = self.root / "volumes" / (letter * 64) / "_data"
        folder.mkdir(parents=True)
        mount = {"Driver": "local", "Name": letter * 64, "Source": str(folder)}
        self.container = {
            "Id": letter,
            "Created": letter,
            "Config": {"Labels": {"com.docker.swarm.task.name": f"db.1.{letter}"}},
            "HostConfig": {},
            "Mounts": [{**mount, "Destination": "/data"}],
            "State": {"Running": running, "Pid": os.getpid()},  # This process mounts no volume.
        }
        return folder

    def get(self, path: str, query: object = None) -> Any:
        return {"DockerRootDir": str(self.root)} if path == "/info" else [self.container]

    def find(self, path: str) -> Any:
        return self.container

    def post(self, path: str) -> None:
        self.posts.append(path)


@pytest.fixture
def engine(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> FakeEngine:
    """Return the Engine after a restart has begun. The volume of the task `a` had a file."""
    engine = FakeEngine(tmp_path)
    monkeypatch.setattr(restart, "Engine", lambda: engine)
    monkeypatch.setattr(restart, "RECORD", str(tmp_path / "record.json"))
    (engine.create_task("a", running=True) / "rows").write_text("precious")
    restart.begin({"node": "n", "tasks": []}, ["a"])
    return engine


def test_a_task_that_starts_too_early_is_killed_and_its_successor_gets_the_data(
    engine: FakeEngine,
) -> None:
    early = engine.create_task("b", running=True)
    assert restart.hand_over(0, ["a"]) == ["db.1"]
    assert engine.posts == ["/containers/b/kill"]
    assert not (early / "rows").exists()
    successor = engine.create_task("c", running=False)
    restart.hand_over(0, ["a", "b"])
    assert (successor / "rows").read_text() == "precious"


def test_data_that_no_task_takes_is_kept_and_reported(engine: FakeEngine) -> None:
    restart.begin({"node": "n", "tasks": []}, ["a"])  # The command was killed and runs again.
    assert restart.hand_over(0, ["a"]) == ["db.1"]
    (volume,) = restart.end()
    assert Path(volume["kept"], "rows").read_text() == "precious"
    assert restart.read() is None


def test_the_data_passes_a_task_that_never_starts_and_stays_with_one_that_mounts_it(
    engine: FakeEngine, monkeypatch: pytest.MonkeyPatch
) -> None:
    (engine.create_task("b", running=False) / "from-the-image").touch()
    restart.hand_over(0, ["a"])
    folder = engine.create_task("c", running=True)
    (mounts := engine.root / "mountinfo").write_text(f"1 1 8:1 /volumes/{'c' * 64}/_data /data")

    def open_file(path: str, *arguments: Any, **options: Any) -> Any:
        return (mounts if path.startswith("/proc/") else Path(path)).open(*arguments, **options)

    monkeypatch.setattr(restart, "open", open_file, raising=False)
    assert restart.hand_over(0, ["a", "b"]) == []
    restart.begin({"node": "n", "tasks": []}, [])
    assert [file.name for file in folder.iterdir()] == ["rows"]
    assert engine.posts == []
