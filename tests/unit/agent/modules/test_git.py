"""The module git, with repositories on this machine."""

import subprocess
from pathlib import Path
from typing import Any

import pytest


def git(folder: Path, *words: str) -> str:
    identity = ["-c", "user.name=n", "-c", "user.email=n@localhost"]
    process = subprocess.run(
        ["git", *identity, *words], cwd=folder, check=True, capture_output=True, text=True
    )
    return process.stdout.strip()


def commit(folder: Path, text: str) -> str:
    (folder / "f").write_text(text)
    git(folder, "add", "f")
    git(folder, "commit", "-qm", text)
    return git(folder, "rev-parse", "HEAD")


@pytest.fixture
def source(tmp_path: Path) -> Path:
    folder = tmp_path / "source"
    folder.mkdir()
    git(folder, "init", "-qb", "main", ".")
    commit(folder, "one")
    git(folder, "tag", "v1")
    commit(folder, "two")
    return folder


def test_git_clones_updates_and_pins_a_version(call: Any, source: Path, tmp_path: Path) -> None:
    dest = tmp_path / "a" / "b"
    args = {"repo": str(source), "dest": str(dest)}
    head = git(source, "rev-parse", "HEAD")
    check_result = call("git", check=True, **args)
    assert check_result["changed"] and check_result["after"] == head and not dest.exists()
    result = call("git", **args)
    assert result["changed"] and result["before"] is None and result["after"] == head
    assert not call("git", **args)["changed"]
    new_commit = commit(source, "three")
    assert call("git", check=True, **args)["after"] == new_commit
    assert not call("git", update=False, **args)["changed"]
    assert call("git", **args)["after"] == new_commit and (dest / "f").read_text() == "three"
    assert call("git", version="v1", **args)["changed"] and (dest / "f").read_text() == "one"
    assert not call("git", version=git(source, "rev-parse", "v1"), **args)["changed"]


def test_local_changes_are_kept_without_force(call: Any, source: Path, tmp_path: Path) -> None:
    args = {"repo": str(source), "dest": str(tmp_path / "c")}
    call("git", **args)
    (tmp_path / "c" / "f").write_text("mine")
    refused = call("git", **args)
    assert refused["failed"] and "Local modifications" in refused["msg"]
    assert call("git", force=True, **args)["changed"]
    assert (tmp_path / "c" / "f").read_text() == "two"
    nonempty_folder = tmp_path / "full"
    nonempty_folder.mkdir()
    (nonempty_folder / "x").write_text("")
    assert "not empty" in call("git", repo=str(source), dest=str(nonempty_folder))["msg"]


def test_git_supports_shallow_bare_and_separate_repositories(
    call: Any, source: Path, tmp_path: Path
) -> None:
    shallow = {"repo": f"file://{source}", "dest": str(tmp_path / "s"), "depth": 1}
    call("git", version="v1", **shallow)
    assert git(tmp_path / "s", "log", "--oneline").count("\n") == 0
    assert call("git", version="main", **shallow)["changed"]
    assert git(tmp_path / "s", "branch", "--show-current") == "main"
    assert (tmp_path / "s" / "f").read_text() == "two"
    assert git(tmp_path / "s", "rev-parse", "--is-shallow-repository") == "true"
    bare = {"repo": str(source), "dest": str(tmp_path / "b"), "bare": True}
    assert call("git", **bare)["changed"] and not call("git", **bare)["changed"]
    commit(source, "four")
    assert call("git", **bare)["changed"]
    separate_args = {"repo": str(source), "dest": str(tmp_path / "m")}
    call("git", **separate_args)
    result = call("git", separate_git_dir=str(tmp_path / "m.git"), **separate_args)
    assert result["git_dir_now"] == str(tmp_path / "m.git") and (tmp_path / "m" / ".git").is_file()
    assert not call("git", separate_git_dir=str(tmp_path / "m.git"), **separate_args)["changed"]


def test_submodules_are_updated(
    call: Any, source: Path, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("GIT_CONFIG_COUNT", "1")
    monkeypatch.setenv("GIT_CONFIG_KEY_0", "protocol.file.allow")
    monkeypatch.setenv("GIT_CONFIG_VALUE_0", "always")
    outer = tmp_path / "outer"
    outer.mkdir()
    git(outer, "init", "-qb", "main", ".")
    git(outer, "submodule", "add", "-q", str(source), "inner")
    commit(outer, "with")
    args = {"repo": str(outer), "dest": str(tmp_path / "o")}
    call("git", **args)
    assert (tmp_path / "o" / "inner" / "f").read_text() == "two"
    assert not call("git", **args)["changed"]
    commit(source, "newer")
    assert not call("git", **args)["changed"]
    assert call("git", track_submodules=True, **args)["changed"]
    assert (tmp_path / "o" / "inner" / "f").read_text() == "newer"


def test_git_writes_an_archive(call: Any, source: Path, tmp_path: Path) -> None:
    args = {"repo": str(source), "dest": str(tmp_path / "c"), "archive": str(tmp_path / "x.tgz")}
    assert call("git", **args)["changed"] and not call("git", **args)["changed"]
    commit(source, "again")
    assert call("git", **args)["changed"]
    refused = call("git", **{**args, "archive": str(tmp_path / "x.rar")})
    assert refused["failed"] and ".zip" in refused["msg"]


def test_errors_contain_the_output_of_git(call: Any, source: Path, tmp_path: Path) -> None:
    unknown_version = call("git", repo=str(source), dest=str(tmp_path / "w"), version="nowhere")
    assert unknown_version["failed"] and "nowhere" in unknown_version["msg"]
    missing_repo = call("git", repo=str(tmp_path / "none"), dest=str(tmp_path / "n"))
    assert "does not exist" in missing_repo["msg"]
    unsigned = call("git", repo=str(source), dest=str(tmp_path / "u"), verify_commit=True)
    assert "signature" in unsigned["msg"]


def test_an_error_hides_the_password_in_the_url(call: Any, tmp_path: Path) -> None:
    result = call("git", repo="http://me:SECRET@127.0.0.1:1/r", dest=str(tmp_path / "clone"))
    assert result["failed"]
    assert "SECRET" not in str(result)


@pytest.mark.parametrize(
    "options", [{}, {"update": False}, {"depth": 1}, {"single_branch": True}], ids=str
)
@pytest.mark.parametrize(("version", "text"), [("main", "two"), ("v1", "one")])
def test_a_rerun_with_a_corrected_version_finishes_the_clone(
    call: Any, source: Path, tmp_path: Path, options: dict[str, Any], version: str, text: str
) -> None:
    args = {"repo": f"file://{source}", "dest": str(tmp_path / "c"), **options}
    assert call("git", version="nowhere", **args)["failed"]
    assert call("git", version=version, check=True, **args)["changed"]
    result = call("git", version=version, **args)
    assert result["changed"] and result["before"] is None
    assert (tmp_path / "c" / "f").read_text() == text
    assert not call("git", version=version, **args)["changed"]


def test_a_rerun_finishes_a_clone_that_was_killed_during_checkout(
    call: Any, source: Path, tmp_path: Path
) -> None:
    (source / ".gitattributes").write_text("f filter=kill\n")
    git(source, "add", ".gitattributes")
    commit(source, "three")
    killed_git = tmp_path / "killed-git"
    killed_git.write_text('#!/bin/sh\nexec git -c filter.kill.smudge="kill -9 $$" "$@"\n')
    killed_git.chmod(0o755)
    args = {"repo": str(source), "dest": str(tmp_path / "c")}
    assert call("git", executable=str(killed_git), **args)["failed"]
    assert (tmp_path / "c" / ".git" / "index.lock").exists()
    assert call("git", **args)["changed"]
    assert (tmp_path / "c" / "f").read_text() == "three"


def test_a_clone_without_a_checkout_is_finished(call: Any, source: Path, tmp_path: Path) -> None:
    git(tmp_path, "clone", "--no-checkout", str(source), "c")
    git(tmp_path / "c", "status")
    assert call("git", repo=str(source), dest=str(tmp_path / "c"))["changed"]
    assert (tmp_path / "c" / "f").read_text() == "two"


def test_local_changes_are_kept_if_the_index_is_lost(
    call: Any, source: Path, tmp_path: Path
) -> None:
    args = {"repo": str(source), "dest": str(tmp_path / "c")}
    call("git", **args)
    (tmp_path / "c" / "f").write_text("mine")
    (tmp_path / "c" / ".git" / "index").unlink()
    assert "Local modifications" in call("git", **args)["msg"]


@pytest.mark.parametrize(
    "mistake", [{"version": "none"}, {"verify_commit": True}, {"archive": "a.rar"}]
)
def test_force_discards_nothing_if_the_update_cannot_succeed(
    call: Any, source: Path, tmp_path: Path, mistake: dict[str, Any]
) -> None:
    args = {"repo": str(source), "dest": str(tmp_path / "c")}
    call("git", **args)
    (tmp_path / "c" / "f").write_text("mine")
    assert call("git", force=True, **args, **mistake)["failed"]
    assert (tmp_path / "c" / "f").read_text() == "mine"


def test_a_surrounding_repository_is_left_alone(call: Any, source: Path, tmp_path: Path) -> None:
    outer = tmp_path / "outer"
    call("git", repo=str(source), dest=str(outer))
    (outer / "f").write_text("mine")
    (outer / "inner" / ".git").mkdir(parents=True)
    assert call("git", repo=str(source), dest=str(outer / "inner"), force=True)["failed"]
    assert (outer / "f").read_text() == "mine"
