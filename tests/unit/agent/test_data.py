"""An archive has the files of one moment, although they change during the copy."""

from __future__ import annotations

import io
import json
import os
import subprocess
import sys
import tarfile
from types import SimpleNamespace

import pytest

from provision.agent import data


def contents(folder):
    return {
        path.relative_to(folder): (path.lstat().st_mode, path.is_file() and path.read_bytes())
        for path in [folder, *folder.rglob("*")]
    }


@pytest.fixture
def pack(tmp_path, monkeypatch):
    """Return a function that archives a path, and runs a script just before the pause."""

    def pack(source, script=":", tick=-1):
        def writers(*arguments):
            subprocess.run(["sh", "-ec", script], cwd=tmp_path, check=True)
            return []

        with (tmp_path / "archive").open("wb") as archive, monkeypatch.context() as patch:
            patch.setattr(data, "writers", writers)
            patch.setattr(data, "_CLOCK_TICK", tick)
            patch.setattr(sys, "stdout", SimpleNamespace(buffer=archive))
            data.pack([str(source)])
        return (tmp_path / "archive").read_bytes()

    return pack


def unpack(archive, source, target):
    program = (
        "import sys; from provision.agent.data import unpack; unpack(sys.argv[1], {}, sys.argv[2])"
    )
    return subprocess.run([sys.executable, "-c", program, target, source], input=archive).returncode


@pytest.mark.parametrize(
    "script",
    [
        ":",
        "echo more >> a/one",
        "rm -r a",
        "mv a b; mkdir a",
        "rm a/one",
        "rm same; mkdir same; echo > same/new",
        "chmod 700 a",
        "ln -sf ../x same",
        "rm link; echo > link",
        "chmod 700 . a; echo > new",
        "ln -sfn /etc link",
    ],
)
def test_changes_during_the_copy_are_in_the_archive(tmp_path, pack, script):
    source, target = tmp_path / "my [data]", tmp_path / "target"
    (source / "a").mkdir(parents=True)
    for name in ("a/one", "-v", "back\\nslash", "new\nline", os.fsdecode(b"\xff")):
        (source / name).write_text("text")
    (source / "same").hardlink_to(source / "a/one")
    (source / "link").symlink_to("../elsewhere")
    assert unpack(pack(source, f"sleep 0.02; cd my*; {script}"), source, target) == 0
    assert data.switch([str(target)], "now", False) == []
    assert contents(target) == contents(source)
    assert os.path.realpath(target / "link").replace("target", source.name) == os.path.realpath(
        source / "link"
    )


def test_only_a_whole_archive_replaces_a_file_which_is_kept(tmp_path, pack):
    (file := tmp_path / "acme.json").write_text("saved")
    archive = pack(file)
    file.write_text("present")
    assert unpack(archive[: len(archive) // 3], file, file) != 0
    assert sorted(path.name for path in tmp_path.iterdir()) == ["acme.json", "archive"]
    assert unpack(archive, file, file) == 0
    (kept,) = data.switch([str(file)], "now", False)
    assert (file.read_text(), (tmp_path / kept).read_text()) == ("saved", "present")


def test_no_archive_is_made_of_files_that_cannot_be_restored(tmp_path, pack, monkeypatch):
    with pytest.raises(OSError, match="not all of"):
        pack(tmp_path / "source")
    (tmp_path / "source/a").mkdir(parents=True)
    with pytest.raises(OSError, match="was replaced"):
        pack(tmp_path / "source", "rmdir source/a; touch source/a")
    for script in ("echo tar: a: Read error >&2", "exit 2"):
        monkeypatch.setattr(data, "TAR", ("sh", "-c", script))
        with pytest.raises(OSError, match=r"^tar"):
            pack(tmp_path / "source")


@pytest.mark.parametrize("kind", [tarfile.DIRTYPE, tarfile.SYMTYPE])
def test_an_archive_deletes_nothing_outside_its_own_files(tmp_path, kind):
    (tmp_path / "other").touch()
    top, last, archive = tarfile.TarInfo("top"), tarfile.TarInfo(data.REMOVED), io.BytesIO()
    removed = json.dumps(["../other", "top/other"]).encode()
    top.type, top.mode, top.linkname, last.size = kind, 0o700, str(tmp_path), len(removed)
    with tarfile.open(fileobj=archive, mode="w") as tar:
        tar.addfile(top)
        tar.addfile(last, io.BytesIO(removed))
    assert bool(unpack(archive.getvalue(), "/top", tmp_path / "target")) == top.issym()
    assert (tmp_path / "other").exists()


def test_files_stay_in_place_if_nothing_was_unpacked(tmp_path):
    (file := tmp_path / "file").touch()
    with pytest.raises(FileNotFoundError):
        data.switch([str(file)], "now", False)
    assert file.exists()


@pytest.mark.parametrize(("tick", "copies"), [(-1, 1), (3600, 2)])
def test_the_pause_repeats_only_files_whose_time_stamp_may_hide_a_write(
    tmp_path, pack, tick, copies
):
    (file := tmp_path / "file").write_text("unchanged content")
    assert pack(file, tick=tick).count(b"unchanged content") == copies
