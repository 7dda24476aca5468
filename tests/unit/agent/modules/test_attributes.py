"""Modules that write files can set chattr's flags and SELinux contexts."""

import errno
import os
from pathlib import Path
from typing import Any

import pytest

from provision.agent.filesystem import permissions, selinux
from provision.agent.task import ModuleFailed


@pytest.mark.parametrize(
    ("text", "expected"),
    [("+i", "eAi"), ("+A", "eA"), ("-A", "e"), ("-i", "eA"), ("=i", "i"), ("i", "i"), ("=", "")],
)
def test_requested_flags_are_computed(text: str, expected: str) -> None:
    assert permissions.wanted_flags(text, "eA") == expected


def test_invalid_flags_are_refused() -> None:
    with pytest.raises(ModuleFailed, match="chattr"):
        permissions.wanted_flags("+1", "")


def test_flags_are_only_set_if_they_differ(
    call: Any, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    flags = {"now": "e"}
    monkeypatch.setattr(permissions, "flags_of", lambda path: flags["now"])
    monkeypatch.setattr(
        permissions,
        "change_flags",
        lambda path, text: flags.update(now=permissions.wanted_flags(text, flags["now"])),
    )
    args = {"path": str(tmp_path / "f"), "state": "touch", "modification_time": "preserve"}
    call("file", access_time="preserve", **args)
    check_result = call("file", attributes="+a", access_time="preserve", check=True, **args)
    assert check_result["changed"] and flags["now"] == "e"
    assert call("file", attr="+a", access_time="preserve", **args)["changed"]
    assert flags["now"] == "ea"
    assert not call("file", attributes="+a", access_time="preserve", **args)["changed"]


@pytest.fixture
def contexts(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> dict[str, bytes]:
    """Simulate SELinux, and return the context of each path."""
    contexts_by_path: dict[str, bytes] = {}
    enforce = tmp_path / "enforce"
    enforce.write_text("1")
    monkeypatch.setattr(selinux, "ENFORCE_FILE", str(enforce))

    def get(path: str, name: str, *, follow_symlinks: bool = True) -> bytes:
        if name != "security.selinux":
            raise OSError(errno.ENODATA, "No data available")
        return contexts_by_path.get(os.path.realpath(path), b"system_u:object_r:tmp_t:s0\0")

    def put(path: str, name: str, value: bytes, *, follow_symlinks: bool = True) -> None:
        contexts_by_path[os.path.realpath(path)] = value

    monkeypatch.setattr(os, "getxattr", get)
    monkeypatch.setattr(os, "setxattr", put)
    return contexts_by_path


def test_a_context_is_changed_as_requested(
    call: Any, tmp_path: Path, contexts: dict[str, bytes]
) -> None:
    path = tmp_path / "f"
    path.write_text("x")
    args = {"path": str(path), "setype": "etc_t"}
    assert call("file", check=True, **args)["changed"] and not contexts
    result = call("file", diff=True, **args)
    assert result["changed"] and result["secontext"] == "system_u:object_r:etc_t:s0"
    assert "etc_t" in result["diff"]["after"]["secontext"]
    assert not call("file", **args)["changed"]
    # A file that is replaced keeps its context.
    call("lineinfile", path=str(path), line="y", seuser="user_u", selevel="s0:c1")
    assert contexts[str(path)] == b"user_u:object_r:etc_t:s0:c1\0"


def test_the_context_can_come_from_the_policy(
    call: Any, tmp_path: Path, contexts: dict[str, bytes], monkeypatch: pytest.MonkeyPatch
) -> None:
    program = tmp_path / "matchpathcon"
    program.write_text("#!/bin/sh\necho system_u:object_r:var_t:s0\n")
    program.chmod(0o755)
    monkeypatch.setenv("PATH", f"{tmp_path}:{os.environ['PATH']}")
    call("file", path=str(tmp_path), setype="_default")
    assert contexts[str(tmp_path)] == b"system_u:object_r:var_t:s0\0"
    program.write_text("#!/bin/sh\nexit 1\n")
    assert "matchpathcon" in call("file", path=str(tmp_path), setype="_default")["msg"]


def test_contexts_are_ignored_without_selinux(
    call: Any, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(selinux, "ENFORCE_FILE", str(tmp_path / "none"))
    result = call("file", path=str(tmp_path), setype="etc_t")
    assert not result["changed"] and "secontext" not in result
    assert not permissions.apply(str(tmp_path), {"setype": "etc_t"}, check=False).changed


def test_an_append_only_file_accepts_only_the_current_time(
    call: Any, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    def utime(path: str, ns: Any = None) -> None:  # Only root can set the real flag.
        if ns:
            raise PermissionError(errno.EPERM, "Operation not permitted")

    monkeypatch.setattr(os, "utime", utime)
    args = {"path": str(tmp_path / "log"), "state": "touch"}
    assert call("file", **args)["changed"]
    assert "cannot set the times" in call("file", access_time="202001010000.00", **args)["msg"]
