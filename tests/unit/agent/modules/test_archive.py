"""The modules archive and assemble."""

import gzip
import os
import stat
import tarfile
import zipfile
from pathlib import Path
from typing import Any

import pytest

from provision.agent.filesystem import archives


@pytest.fixture
def tree(tmp_path: Path) -> Path:
    root = tmp_path / "tree"
    (root / "sub").mkdir(parents=True)
    (root / "a").write_text("a")
    (root / "sub" / "b.log").write_text("b")
    (root / "link").symlink_to("a")
    return root


@pytest.mark.parametrize("kind", ["gz", "bz2", "xz", "tar"])
def test_an_unchanged_archive_is_not_written_again(call: Any, tree: Path, kind: str) -> None:
    dest = tree.parent / "out"
    args = {"path": str(tree), "dest": str(dest), "format": kind}
    assert call("archive", check=True, **args)["changed"] and not dest.exists()
    result = call("archive", mode="0600", **args)
    assert result["changed"] and result["mode"] == "0600" and result["dest_state"] == "archive"
    with tarfile.open(dest) as archive:
        assert sorted(archive.getnames()) == ["tree/a", "tree/link", "tree/sub", "tree/sub/b.log"]
        assert archive.getmember("tree/link").issym()
    before = dest.stat().st_ino
    assert not call("archive", **args)["changed"] and dest.stat().st_ino == before
    (tree / "a").write_text("A")
    assert call("archive", **args)["changed"]
    assert sorted(path.name for path in tree.parent.iterdir()) == ["out", "tree"]


def test_files_can_be_excluded_and_removed(call: Any, tree: Path) -> None:
    dest = tree.parent / "out.zip"
    args = {"path": f"{tree}/*", "dest": str(dest), "format": "zip"}
    result = call(
        "archive", exclude_path=[f"{tree}/link"], exclusion_patterns=["*.log"], remove=True, **args
    )
    with zipfile.ZipFile(dest) as archive:
        assert archive.namelist() == ["a"]
    assert result["arcroot"] == f"{tree}/"
    assert sorted(os.listdir(tree)) == ["link", "sub"]  # noqa: PTH208
    no_match = call("archive", path=f"{tree}/none*", dest=str(dest))
    assert no_match["failed"] and "there is nothing to archive" in no_match["msg"]


def test_a_single_file_is_compressed(call: Any, tree: Path) -> None:
    result = call("archive", path=str(tree / "a"), remove=True)
    assert result["dest"] == f"{tree}/a.gz" and result["dest_state"] == "compress"
    again = call("archive", path=str(tree / "a"))
    assert not again["changed"] and again["missing"] == [f"{tree}/a"]
    assert call("archive", path=str(tree))["failed"]


def test_assemble_joins_fragments(call: Any, tmp_path: Path) -> None:
    src, dest = tmp_path / "d", tmp_path / "out"
    src.mkdir()
    for name, text in (("2", "two"), ("1", "one\n"), (".h", "hidden\n"), ("3", "three\n")):
        (src / name).write_text(text)
    args = {"src": str(src), "dest": str(dest), "ignore_hidden": True}
    result = call("assemble", mode="0600", diff=True, **args)
    assert dest.read_text() == "one\ntwo\nthree\n"
    assert result["mode"] == "0600" and result["diff"]["after"] == dest.read_text()
    assert not call("assemble", **args)["changed"]
    call("assemble", delimiter=r"# --\n#", regexp="[23]", **args)
    assert dest.read_text() == "two\n# --\n#\nthree\n"
    refused = call("assemble", validate="false %s", **args)
    assert refused["failed"] and dest.read_text().startswith("two")
    assert "regular expression" in call("assemble", regexp="(", **args)["msg"]


def test_remove_keeps_excluded_files_and_the_archive(call: Any, tree: Path) -> None:
    args = {"path": str(tree), "dest": f"{tree}/sub/../out.tgz", "exclusion_patterns": ["*.log"]}
    assert call("archive", remove=True, **args)["changed"]
    assert sorted(path.name for path in tree.rglob("*")) == ["b.log", "out.tgz", "sub"]
    assert not call("archive", remove=True, **args)["changed"]
    with tarfile.open(tree / "out.tgz") as archive:
        assert "tree/a" in archive.getnames()


def test_remove_deletes_a_completely_archived_folder(call: Any, tree: Path) -> None:
    assert call("archive", path=str(tree), dest=f"{tree}.tgz", remove=True)["changed"]
    assert not tree.exists()


def test_a_file_that_begins_with_zeros_is_compressed_again(call: Any, tmp_path: Path) -> None:
    image = tmp_path / "disk.img"
    for content in (b"old", b"new"):
        image.write_bytes(bytes(1024) + content)
        call("archive", path=str(image), remove=True)
        assert gzip.decompress((tmp_path / "disk.img.gz").read_bytes()).endswith(content)


def test_an_archive_among_the_removed_files_is_not_replaced(call: Any, tree: Path) -> None:
    args = {"path": str(tree), "dest": f"{tree}/out.tgz", "remove": True}
    call("archive", **args)
    (tree / "new").write_text("new")
    assert "only copy" in call("archive", **args)["msg"]
    with tarfile.open(tree / "out.tgz") as archive:
        assert "tree/a" in archive.getnames()
    assert (tree / "new").exists()


def test_a_file_is_not_its_own_archive(call: Any, tree: Path) -> None:
    result = call("archive", path=f"{tree}/a", dest=f"{tree}/a", remove=True)
    assert "choose another dest" in result["msg"] and (tree / "a").read_text() == "a"


def test_nothing_is_removed_if_a_file_grows_meanwhile(
    call: Any, tree: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    write_archive = archives.write_archive

    def write_then_append(*args: Any) -> None:
        write_archive(*args)
        (tree / "sub" / "b.log").write_text("b and more")

    monkeypatch.setattr(archives, "write_archive", write_then_append)
    result = call("archive", path=str(tree), dest=f"{tree}.tgz", remove=True)
    assert "b.log changed" in result["msg"]
    assert (tree / "a").exists() and (tree / "sub" / "b.log").exists()


@pytest.mark.parametrize(("kind", "file_type"), [("gz", stat.S_IFSOCK), ("zip", stat.S_IFIFO)])
def test_what_the_format_cannot_store_is_not_removed(
    call: Any, tree: Path, kind: str, file_type: int
) -> None:
    os.mknod(tree / "special", file_type | 0o600)
    call("archive", path=str(tree), dest=f"{tree}.out", format=kind, remove=True)
    assert [path.name for path in tree.iterdir()] == ["special"]


def test_another_format_replaces_the_archive(call: Any, tree: Path) -> None:
    for kind in ("gz", "xz"):
        assert call("archive", path=str(tree), dest=f"{tree}.out", format=kind)["changed"]
        assert archives.format_of(f"{tree}.out") == kind
