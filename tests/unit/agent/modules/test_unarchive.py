"""The module unarchive is idempotent and never writes outside its directory."""

import io
import tarfile
import zipfile
from pathlib import Path
from typing import Any

import pytest

from provision.agent.task import UNSUPPORTED

TIME = 1_600_000_000


def tar(entries: list[tuple[str, Any]], mode: str = "w:gz") -> bytes:
    """Return a tar archive. Each entry is a name with either content or TarInfo attributes."""
    buffer = io.BytesIO()
    with tarfile.open(fileobj=buffer, mode=mode) as archive:  # type: ignore[call-overload]
        for name, content in entries:
            info = tarfile.TarInfo(name)
            info.mtime = TIME
            info.mode = 0o644
            data = b""
            if isinstance(content, bytes):
                data = content
                info.size = len(data)
            else:
                for key, value in content.items():
                    setattr(info, key, value)
            archive.addfile(info, io.BytesIO(data))
    return buffer.getvalue()


GOOD = [
    ("top", {"type": tarfile.DIRTYPE, "mode": 0o755}),
    ("top/bin", {"type": tarfile.DIRTYPE, "mode": 0o755}),
    ("top/bin/run", {"mode": 0o755}),
    ("top/read.me", b"hello"),
    ("top/link", {"type": tarfile.SYMTYPE, "linkname": "read.me"}),
    ("top/hard", {"type": tarfile.LNKTYPE, "linkname": "top/read.me"}),
]


def unpack(call: Any, dest: Path, data: bytes, **args: Any) -> Any:
    return call("unarchive", src="a.tgz", dest=str(dest), blob=data, content_follows=True, **args)


@pytest.mark.parametrize("mode", ["w", "w:gz", "w:bz2", "w:xz"])
def test_tar_archives_are_unpacked(call: Any, tmp_path: Path, mode: str) -> None:
    data = tar(GOOD, mode)
    assert unpack(call, tmp_path, data, check=True)["changed"]
    assert list(tmp_path.iterdir()) == []
    result = unpack(call, tmp_path, data, list_files=True)
    assert result["changed"]
    assert [name.rstrip("/") for name in result["files"]] == [name for name, _ in GOOD]
    assert result["files"][0] == "top/" and result["handler"].endswith("Archive")
    top = tmp_path / "top"
    assert (top / "read.me").read_text() == "hello"
    assert (top / "bin" / "run").stat().st_mode & 0o777 == 0o755
    assert str((top / "link").readlink()) == "read.me"
    assert (top / "hard").samefile(top / "read.me")
    assert not unpack(call, tmp_path, data)["changed"]
    (top / "read.me").write_text("HELLO")
    assert unpack(call, tmp_path, data)["changed"]
    assert (top / "read.me").read_text() == "hello"


def test_zip_archives_are_unpacked(call: Any, tmp_path: Path) -> None:
    buffer = io.BytesIO()
    with zipfile.ZipFile(buffer, "w") as archive:
        info = zipfile.ZipInfo("d/run", (2021, 1, 2, 3, 4, 6))
        info.external_attr = 0o100755 << 16
        archive.writestr(info, "x")
    assert unpack(call, tmp_path, buffer.getvalue())["changed"]
    assert (tmp_path / "d" / "run").stat().st_mode & 0o777 == 0o755
    assert not unpack(call, tmp_path, buffer.getvalue())["changed"]


def test_members_can_be_included_and_excluded(call: Any, tmp_path: Path) -> None:
    data = tar(GOOD)
    unpack(call, tmp_path, data, include=["top/bin"], extra_opts=["--strip-components=1"])
    assert [path.name for path in tmp_path.iterdir()] == ["bin"]
    unpack(call, tmp_path, data, exclude=["*/bin", "*link", "*hard"], mode="0700")
    assert sorted(path.name for path in (tmp_path / "top").iterdir()) == ["read.me"]
    assert (tmp_path / "top" / "read.me").stat().st_mode & 0o777 == 0o700
    refused = unpack(call, tmp_path, data, extra_opts=["--transform=s/a/b/"])
    assert refused["failed"] and "--transform" in refused["msg"]
    assert "matches include" in unpack(call, tmp_path, data, include=["nothing"])["msg"]


def test_the_archive_is_only_requested_if_needed(call: Any, tmp_path: Path) -> None:
    args = {"src": "a.tgz", "dest": str(tmp_path)}
    assert call("unarchive", **args)["need_content"]
    (tmp_path / "there").mkdir()
    skipped = call("unarchive", creates=str(tmp_path / "there"), **args)
    assert not skipped["changed"] and "need_content" not in skipped


def test_an_archive_on_the_node_is_unpacked(call: Any, tmp_path: Path) -> None:
    archive = tmp_path / "a.tgz"
    archive.write_bytes(tar(GOOD))
    dest = tmp_path / "dest"
    args = {"src": str(archive), "dest": str(dest), "remote_src": True}
    assert "not a directory" in call("unarchive", **args)["msg"]
    dest.mkdir()
    assert call("unarchive", **args)["changed"]
    assert not call("unarchive", **args)["changed"]
    assert "does not exist" in call("unarchive", **{**args, "src": "/no/such"})["msg"]


@pytest.mark.parametrize(
    "entries",
    [
        [("../evil", b"x")],
        [("a/../../evil", b"x")],
        [("out", {"type": tarfile.SYMTYPE, "linkname": ".."}), ("out/evil", b"x")],
        [("hard", {"type": tarfile.LNKTYPE, "linkname": "../secret"})],
        [
            ("out", {"type": tarfile.SYMTYPE, "linkname": "../secret"}),
            ("hard", {"type": tarfile.LNKTYPE, "linkname": "out"}),
        ],
        [("fifo", {"type": tarfile.FIFOTYPE})],
    ],
)
def test_no_member_is_written_outside_dest(call: Any, tmp_path: Path, entries: Any) -> None:
    (tmp_path / "secret").write_text("keep")
    dest = tmp_path / "dest"
    dest.mkdir()
    result = unpack(call, dest, tar(entries))
    assert result["failed"] and "not safe" in result["msg"]
    assert sorted(path.name for path in tmp_path.iterdir()) == ["dest", "secret"]


def test_absolute_names_stay_inside(call: Any, tmp_path: Path) -> None:
    assert unpack(call, tmp_path, tar([("/etc/x", b"1")]))["changed"]
    assert (tmp_path / "etc" / "x").read_text() == "1"


def test_a_damaged_archive_is_reported(call: Any, tmp_path: Path) -> None:
    assert "cannot be unpacked" in unpack(call, tmp_path, b"not an archive")["msg"]
    truncated_archive = tar([("f", bytes(range(256)) * 4000)])[:-500]
    assert unpack(call, tmp_path, truncated_archive)["failed"]


def test_a_file_with_the_same_size_and_time_is_replaced(call: Any, tmp_path: Path) -> None:
    for version in (b"1.2.3", b"1.2.4"):
        assert unpack(call, tmp_path, tar([("version", version)]))["changed"]
        assert (tmp_path / "version").read_bytes() == version


def test_a_tar_archive_can_end_with_a_zip_file(call: Any, tmp_path: Path) -> None:
    jar = io.BytesIO()
    with zipfile.ZipFile(jar, "w") as archive:
        archive.writestr("Main.class", "")
    unpack(call, tmp_path, tar([("app.jar", jar.getvalue())], "w"))
    assert [path.name for path in tmp_path.iterdir()] == ["app.jar"]


def test_the_mode_is_not_set_through_a_link(call: Any, tmp_path: Path) -> None:
    outside, dest = tmp_path / "outside", tmp_path / "dest"
    outside.mkdir(mode=0o700)
    dest.mkdir()
    link = {"type": tarfile.SYMTYPE, "linkname": str(outside)}
    unpack(call, dest, tar([("x", link), ("x", {"type": tarfile.DIRTYPE})]), mode="0755")
    assert outside.stat().st_mode & 0o777 == 0o700


def test_a_zip_archive_can_begin_with_a_script(call: Any, tmp_path: Path) -> None:
    jar = io.BytesIO()
    with zipfile.ZipFile(jar, "w") as archive:
        archive.writestr("Main.class", "")
    unpack(call, tmp_path, b"#!/bin/sh\n" + jar.getvalue())
    assert [path.name for path in tmp_path.iterdir()] == ["Main.class"]


def test_a_leading_dot_counts_as_a_stripped_component(call: Any, tmp_path: Path) -> None:
    data = tar([("./README", b"a"), ("./bin/x", b"b")])
    unpack(call, tmp_path, data, extra_opts=["--strip-components=1"])
    assert (tmp_path / "README").exists()
    assert (tmp_path / "bin/x").exists()


def test_keep_newer_keeps_a_newer_link(call: Any, tmp_path: Path) -> None:
    (tmp_path / "app.ini").symlink_to("mine.ini")
    assert not unpack(call, tmp_path, tar([("app.ini", b"x")]), keep_newer=True)["changed"]
    assert (tmp_path / "app.ini").is_symlink()


def _zip(*entries: tuple[zipfile.ZipInfo | str, bytes]) -> bytes:
    buffer = io.BytesIO()
    with zipfile.ZipFile(buffer, "w") as archive:
        for name, content in entries:
            archive.writestr(name, content)
    return buffer.getvalue()


NEW = ("mine", b"new")
TWO_FILES = [NEW, ("other", b"intact")]
LINK_OUT = ("out", {"type": tarfile.SYMTYPE, "linkname": ".."})


@pytest.mark.parametrize(
    ("data", "message"),
    [
        pytest.param(tar([NEW, ("../evil", b"")]), "not safe", id="dots"),
        pytest.param(tar([NEW, LINK_OUT, ("out/evil", b"")]), "not safe", id="link"),
        pytest.param(tar([NEW, ("fifo", {"type": tarfile.FIFOTYPE})]), "not safe", id="pipe"),
        pytest.param(tar([NEW, ("full", b"")]), "directory with content", id="directory"),
        pytest.param(tar([NEW, ("full/file/x", b"")]), "not a directory", id="file"),
        pytest.param(
            tar([("mine", {"type": tarfile.LNKTYPE, "linkname": "none"})]), "hard link", id="hard"
        ),
        pytest.param(tar([NEW, ("big", bytes(9000))], "w")[:3000], "cannot be", id="truncated"),
        pytest.param(tar(TWO_FILES, "w").replace(b"other", b"OTHER"), "damaged", id="header"),
        pytest.param(tar(TWO_FILES)[:-8] + bytes(8), "CRC", id="gzip checksum"),
        pytest.param(_zip(*TWO_FILES).replace(b"intact", b"broken"), "CRC", id="zip checksum"),
    ],
)
@pytest.mark.parametrize("check", [False, True])
def test_nothing_is_replaced_unless_everything_can_be_unpacked(
    call: Any, tmp_path: Path, data: bytes, message: str, check: bool
) -> None:
    dest = tmp_path / "dest"
    (dest / "full").mkdir(parents=True)
    (dest / "full" / "file").touch()
    (dest / "mine").write_text("old")
    result = unpack(call, dest, data, check=check)
    assert result["failed"] and message in result["msg"]
    assert (dest / "mine").read_text() == "old"
    assert sorted(path.name for path in dest.iterdir()) == ["full", "mine"]


@pytest.mark.parametrize(
    "options", [["--transform", "s/a/b/"], ["-j"], ["--wildcards", "*/run"], ["-Psecret"]]
)
def test_other_options_are_left_to_ansible_before_the_upload(
    call: Any, tmp_path: Path, options: list[str]
) -> None:
    result = call("unarchive", src="a.tgz", dest=str(tmp_path), extra_opts=options)
    assert result[UNSUPPORTED] and "secret" not in result["msg"]


def test_zstd_is_left_to_ansible(call: Any, tmp_path: Path) -> None:
    result = unpack(call, tmp_path, b"\x28\xb5\x2f\xfd" + bytes(20))
    assert result[UNSUPPORTED] and "zstd" in result["msg"]


def test_a_zip_archive_from_windows_gets_folders_and_accents(call: Any, tmp_path: Path) -> None:
    info = zipfile.ZipInfo("conf\\caf_.ini")
    info.create_system = 0
    data = _zip((info, b"text")).replace(b"caf_", "café".encode("cp437"))
    assert unpack(call, tmp_path, data, list_files=True)["files"] == ["conf/café.ini"]
    assert (tmp_path / "conf" / "café.ini").read_text() == "text"


def test_the_last_of_two_members_with_one_name_counts(call: Any, tmp_path: Path) -> None:
    entries = [("file", b"old"), ("file", b"new")]
    for data, changed in ((entries, True), (entries, False), ([*entries, ("more", b"")], True)):
        assert unpack(call, tmp_path, tar(data))["changed"] == changed
        assert (tmp_path / "file").read_text() == "new"


def test_one_item_can_hold_several_options(call: Any, tmp_path: Path) -> None:
    data = tar([("top/my file", b""), ("top/my", b"")])
    unpack(call, tmp_path, data, extra_opts=["--strip-components 1 --exclude=my file"])
    assert [path.name for path in tmp_path.iterdir()] == ["my"]
