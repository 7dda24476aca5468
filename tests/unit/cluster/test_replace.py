"""What `node replace` carries over, and how it protects the copy of the volumes."""

from __future__ import annotations

import hashlib
import shutil
import subprocess
from pathlib import Path
from types import SimpleNamespace
from typing import IO, Any

import pytest

from provision.access.view import Answer, Node
from provision.cluster.commands.replace import plan
from provision.cluster.data import saved_volumes, volume_copy
from provision.cluster.data.saved_volumes import SavedVolumes
from provision.errors import DataError, MachineError, UsageError
from provision.machines.store import ClusterStore
from tests.unit.cluster.survey.test_removal_effects import container, service, survey

NODE = Node("n2", "10.0.0.2", "worker", "client")


def test_a_carried_volume_is_no_loss_and_its_service_does_not_move() -> None:
    effects = plan(survey([service()], [container()]), "n2", {"data"}, force=False)
    assert [(effect.verb, effect.kind, effect.name) for effect in effects] == [
        ("keep", "volume", "data"),
        ("restart", "service", "db"),
        ("delete", "container", "c"),
    ]
    assert not any(effect.loses_data for effect in effects)


def test_the_used_volume_of_a_dead_node_is_a_loss_even_with_force() -> None:
    effects = plan(survey([service()], is_silent=True), "n2", (), force=True)
    (loss,) = [effect for effect in effects if effect.loses_data]
    assert loss.subject.startswith("volume data on n2 (used by service db; it is copied only if")


class LocalNode:
    """An operation on a node whose only volume is a folder of this machine."""

    def __init__(self, folder: Path) -> None:
        self.volume = folder / "_data"
        self.volume.mkdir()
        (folder / "volumes").mkdir()
        self.store = ClusterStore(folder, "lab")
        self.store.directory.mkdir(parents=True)
        self.cluster = SimpleNamespace(store=self.store, nodes=[NODE], node=lambda name: NODE)
        self.view = SimpleNamespace(engine=lambda *args: self, run=self.run)
        self.rows = [{"Name": "data", "Driver": "local", "Mountpoint": str(self.volume)}]
        self.lines: list[str] = []
        self.progress = self.lines.append

    def get(self, path: str, query: object = None) -> Any:
        if path == "/info":
            return {"DockerRootDir": str(self.volume.parent)}
        return {"/volumes": {"Volumes": self.rows}, "/volumes/data": self.rows[0]}.get(path, [])

    def post(self, path: str, body: Any) -> None:
        assert (path, body["Name"]) == ("/volumes/create", "data")

    def run(self, node: Node, *command: str) -> Answer:
        result = subprocess.run(command, capture_output=True, text=True)
        return Answer(result.returncode, result.stdout, result.stderr)

    def save(self) -> SavedVolumes:
        """Save the volume. The machine counts as a new one afterward."""
        folder = saved_volumes.folder_of(self.store, NODE.name)
        saved = SavedVolumes(folder, str(self.volume.with_name("mark")), ["swarm"])
        saved.write()
        volume_copy.save(self, NODE, volume_copy.measure(self, NODE, ()), saved)
        return saved

    def pending(self) -> list[str]:
        return [effect.name for effect in saved_volumes.of_removal(self.store)]


def run_here(
    operation: object,
    node: Node,
    command: str,
    *,
    stdout: IO[bytes] | None = None,
    stdin: IO[bytes] | None = None,
) -> str:
    result = subprocess.run(["sh", "-c", command], stdin=stdin, stdout=stdout or subprocess.PIPE)
    if result.returncode:
        raise MachineError(repr(result.stdout))
    return (result.stdout or b"").decode()


@pytest.fixture
def node(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Any:
    monkeypatch.setattr(volume_copy, "stream", run_here)
    node = LocalNode(tmp_path)
    (node.volume / "file").write_text("precious")
    return node


def test_a_copy_that_does_not_fit_is_refused(node: Any, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(shutil, "disk_usage", lambda path: SimpleNamespace(free=1 << 20))
    with pytest.raises(UsageError, match=r"nothing was changed.* need 65 MiB .* has 1 MiB"):
        volume_copy.measure(node, NODE, ())


def test_only_volumes_with_files_on_the_node_and_a_safe_name_are_copied(node: Any) -> None:
    others = [
        {"Name": "../../x"},
        {"Name": "plugin", "Driver": "other"},
        {"Name": "nfs", "Options": {"type": "nfs", "device": ":/export"}},
    ]
    node.rows += [{**node.rows[0], **values} for values in others]
    cargo = volume_copy.measure(node, NODE, ())
    assert [row["Name"] for row in cargo.volumes] == ["data", "nfs"]
    assert list(cargo.sizes) == ["data"]


def test_a_volume_that_changes_during_the_copy_is_not_saved(
    node: Any, monkeypatch: pytest.MonkeyPatch
) -> None:
    digest = hashlib.file_digest

    def write_meanwhile(*arguments: Any) -> Any:
        (node.volume / "file").write_text("newer data")
        return digest(*arguments)

    monkeypatch.setattr(hashlib, "file_digest", write_meanwhile)
    with pytest.raises(MachineError, match="file"):
        node.save()
    assert not node.pending()


def test_the_copy_is_private_and_goes_once_the_new_machine_has_it(node: Any) -> None:
    saved = node.save()
    assert node.pending() == ["data"]
    assert not any(path.stat().st_mode & 0o077 for path in [saved.folder, *saved.folder.iterdir()])
    volume_copy.put_back(node)
    assert not node.pending()
    assert [path.name for path in saved.folder.iterdir()] == ["record.json"]


def test_the_copy_never_overwrites_other_data(node: Any) -> None:
    node.save()
    (node.volume / "file").write_text("other data")
    with pytest.raises(MachineError, match=r"whose copy stays in .* has other data"):
        volume_copy.put_back(node)
    volume_copy.conclude(node)
    assert (node.volume / "file").read_text() == "other data"
    assert node.pending() == ["data"]


def test_the_copy_is_not_put_on_the_old_machine(node: Any) -> None:
    Path(node.save().mark).touch()
    volume_copy.put_back(node)
    assert "the replacement of n2 was interrupted" in node.lines[-1]
    assert node.pending() == ["data"]


def test_a_damaged_copy_is_reported_and_kept(node: Any) -> None:
    saved = node.save()
    (saved.folder / "volume-data.tar").write_text("damaged")
    with pytest.raises(MachineError, match=r"volume-data\.tar is missing or damaged"):
        volume_copy.put_back(node)
    assert node.pending() == ["data"]
    (saved.folder / "record.json").write_text("{")
    with pytest.raises(DataError, match=r"record\.json cannot be read"):
        volume_copy.put_back(node)
