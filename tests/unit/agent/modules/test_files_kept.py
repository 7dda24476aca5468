"""file, copy and find validate a request before they remove, replace or select anything."""

import errno
import os

import pytest

from provision.agent.filesystem import files, safe_path
from provision.agent.task import ModuleFailed, collect_warnings
from tests.differential.folder import OWNERS, Folder, file, folder, link

STATE = {
    "f": file(b"precious"),
    "to f": link("f"),
    "empty": folder(),
    "new/a": file(b"new"),
    "new/z": file(b"new"),
    "links/a": link("nothing"),
    "old/a": file(b"precious"),
    "old/z": folder(),
}
LINK = {"state": "link", "force": True, "src": "new"}


@pytest.fixture
def world(tmp_path):
    world = Folder(tmp_path)
    world.reset(STATE)
    return world


def run(call, world, module, args):
    paths = {key: world.path(args[key]) for key in ("path", "src", "dest") if key in args}
    return call(module, **{**args, **paths, **({"remote_src": True} if module == "copy" else {})})


@pytest.mark.parametrize(
    ("module", "args", "reason"),
    [
        ("file", {**LINK, "path": "f", "mode": "0999"}, "neither octal"),
        ("file", {**LINK, "path": "empty", "owner": "no such name"}, "no user"),
        ("file", {**LINK, "path": "f", "modification_time": "today"}, "format"),
        ("file", {**LINK, "path": "f/"}, "ends with /"),
        ("file", {**LINK, "path": "f", "src": "to f"}, "link to itself"),
        ("file", {**LINK, "path": "f", "state": "hard", "src": "new/a", "group": "?"}, "no group"),
        ("file", {"path": "x/y", "state": "directory", "mode": "rwx"}, "neither octal"),
        ("file", {"path": "old/.", "state": "absent"}, "ends with ."),
        ("file", {"path": "old/z/..", "state": "absent"}, "ends with ."),
        ("copy", {"src": "new/a", "dest": "f", "attributes": "+1"}, "chattr"),
        ("copy", {"src": "new/a", "dest": "x/", "owner": "no such name"}, "no user"),
        ("copy", {"src": "new/", "dest": "old"}, "not a regular file"),
        ("copy", {"src": "links/", "dest": "old"}, "copy of the link"),
        ("copy", {"src": "new", "dest": "new"}, "into itself"),
    ],
)
def test_a_refused_request_changes_nothing(call, world, module, args, reason):
    before = world.snapshot()
    result = run(call, world, module, args)
    assert result["failed"] and reason in result["msg"]
    assert world.snapshot() == before


@pytest.mark.parametrize(
    ("module", "args"),
    [
        ("file", {"path": "f/", "state": "absent"}),
        ("file", {"path": "to f/", "state": "absent"}),
        ("copy", {"src": "links/", "dest": "old", "force": False}),
        ("copy", {"src": "f", "dest": "links/a", "force": False}),
    ],
)
def test_a_file_that_the_task_does_not_ask_for_is_kept(call, world, module, args):
    before = world.snapshot()
    assert run(call, world, module, args)["changed"] is False
    assert world.snapshot() == before


def test_the_root_directory_is_never_removed(call):
    """Check mode keeps a regression from harming this machine."""
    assert "root directory" in call("file", path="//", state="absent", check=True)["msg"]


@pytest.mark.root
@pytest.mark.parametrize(
    ("module", "args"),
    [
        ("file", {"path": "program", "mode": "g+w"}),
        ("copy", {"src": "f", "dest": "program"}),
        ("copy", {"src": "f", "dest": "program", "mode": "g+w"}),
    ],
)
def test_a_users_program_does_not_become_setuid_root(call, world, module, args):
    world.reset({**STATE, "program": file(b"", 0o4755, owner=OWNERS[1])})
    result = run(call, world, module, {**args, "owner": "root"})
    assert result["uid"] == 0 and result["mode"] in ("0755", "0775")


@pytest.mark.parametrize(
    "args",
    [
        {"excludes": "", "use_regex": True},
        {"contains": "^two", "read_whole_file": True},
        {"depth": -1},
    ],
)
def test_find_selects_no_more_than_the_task_says(call, world, args):
    world.reset({"f": file(b"one\ntwo\n")})
    assert call("find", paths=os.fspath(world.root), **args)["matched"] == 0


def test_a_limit_of_zero_finds_all_files_with_a_warning(call, world):
    world.reset({"a": file(), "b": file()})
    with collect_warnings() as warnings:
        assert call("find", paths=os.fspath(world.root), limit=0)["matched"] == 2
    assert "omit limit" in warnings[0]
    assert "use 1 or more" in call("find", paths=os.fspath(world.root), limit=-1)["msg"]


@pytest.mark.parametrize(
    ("is_member", "before", "after"),
    [(True, 0o660, 0o660), (False, 0o660, 0o600), (False, 0o6775, 0o755)],
)
def test_a_user_replaces_a_file_whose_owner_it_cannot_keep(
    tmp_path, monkeypatch, is_member, before, after
):
    def fchown(handle, uid, gid):
        if uid != -1 or not is_member:
            raise PermissionError(errno.EPERM, "Operation not permitted")

    def status(path, real_status=safe_path.status):
        info = real_status(path)
        return info and os.stat_result((*info[:4], 4001, 4002, *info[6:]))

    dest = tmp_path / "shared"
    dest.write_text("old")
    dest.chmod(before)
    monkeypatch.setattr(os, "fchown", fchown)
    backup = files.backup(str(dest))
    assert files.read_bytes(backup) == b"old"
    monkeypatch.setattr(safe_path, "status", status)
    with pytest.raises(ModuleFailed, match="not permitted"):
        files.replace(str(dest), b"new", owner=(4001, -1))
    files.replace(str(dest), b"new")
    assert (dest.read_text(), dest.stat().st_mode & 0o7777) == ("new", after)
