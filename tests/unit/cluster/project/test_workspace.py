"""Find the state folder, and refuse folders that are not trusted."""

import grp
import os
import pwd
import subprocess
from pathlib import Path

import pytest

from provision.cluster.project.workspace import user_folder, workspace, workspaces
from provision.errors import UsageError

OTHER_USER = 12345


@pytest.fixture(autouse=True)
def project(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """Change to a folder whose parent contains a state folder."""
    folder = tmp_path / "project"
    folder.mkdir()
    (tmp_path / ".provision").mkdir(mode=0o755)
    monkeypatch.chdir(folder)
    monkeypatch.delenv("PROVISION_DIR", raising=False)
    monkeypatch.delenv("SUDO_UID", raising=False)
    return folder


def test_the_nearest_state_folder_is_used(tmp_path: Path, project: Path) -> None:
    assert workspace() == tmp_path / ".provision"
    (project / ".provision").mkdir()
    assert workspace() == project / ".provision"


def test_clusters_of_other_folders_are_found_by_name(
    tmp_path: Path, project: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path / "state"))
    for folder, name in ((tmp_path / ".provision", "lab"), (user_folder(), "staging")):
        (folder / "clusters" / name).mkdir(parents=True)
        (folder / "clusters" / name / "state.json").touch()
    assert workspace("staging") == user_folder()
    assert workspace("lab") == workspace("new") == tmp_path / ".provision"
    (tmp_path.parent / "elsewhere").mkdir(exist_ok=True)
    monkeypatch.chdir(tmp_path.parent / "elsewhere")
    assert workspace("lab") == tmp_path / ".provision"
    assert workspace("new") == workspace() == user_folder()
    assert workspaces() == [user_folder(), tmp_path / ".provision"]


def test_a_folder_of_another_user_is_refused(
    tmp_path: Path, project: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    untrusted_folder = tmp_path / ".provision"
    monkeypatch.setattr(os, "geteuid", lambda: OTHER_USER)
    with pytest.raises(UsageError, match=r"not trusted: it belongs to \S+, not to 12345") as caught:
        workspace()
    assert "`mkdir .provision`" in str(caught.value.hint)
    assert f"`export PROVISION_DIR={untrusted_folder}`" in str(caught.value.hint)
    monkeypatch.setenv("PROVISION_DIR", str(untrusted_folder))
    assert workspace() == untrusted_folder


def test_root_uses_the_folder_of_the_user_who_called_sudo(
    project: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    (project / ".provision").mkdir(exist_ok=True)
    stat_result = os.stat_result((0o40755, 1, 1, 2, OTHER_USER, OTHER_USER, 0, 0, 0, 0))
    monkeypatch.setattr(os, "geteuid", lambda: 0)
    monkeypatch.setattr(Path, "stat", lambda path, **options: stat_result)
    with pytest.raises(UsageError, match="belongs to 12345"):
        workspace()
    monkeypatch.setenv("SUDO_UID", str(OTHER_USER))
    assert workspace() == project / ".provision"


@pytest.mark.parametrize("mode", [0o777, 0o1777, 0o757])
def test_a_folder_that_everybody_can_write_to_is_refused(tmp_path: Path, mode: int) -> None:
    (tmp_path / ".provision").chmod(mode)
    with pytest.raises(UsageError, match="other users can write to it") as caught:
        workspace()
    assert f"`chmod go-w {tmp_path}/.provision`" in str(caught.value.hint)


def test_a_group_may_write_only_if_the_owner_is_its_only_member(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    folder = tmp_path / ".provision"
    folder.chmod(0o775)
    members: list[str] = []
    user = pwd.struct_passwd(("ann", "x", os.geteuid(), os.getegid(), "", "/", ""))
    group = grp.struct_group(("ann", "x", os.getegid(), members))
    monkeypatch.setattr(pwd, "getpwuid", lambda number: user)
    monkeypatch.setattr(grp, "getgrgid", lambda number: group)
    assert workspace() == folder
    members.append("ben")
    with pytest.raises(UsageError, match="other users can write to it"):
        workspace()


def test_a_folder_that_came_with_a_repository_is_refused(tmp_path: Path) -> None:
    (tmp_path / ".provision" / "state.json").write_text("{}")
    subprocess.run(["git", "init", "-q"], cwd=tmp_path, check=True)
    assert workspace() == tmp_path / ".provision"
    subprocess.run(["git", "add", "--all"], cwd=tmp_path, check=True)
    with pytest.raises(UsageError, match="committed to a git repository"):
        workspace()


def test_untrusted_state_folders_are_not_listed(tmp_path: Path) -> None:
    assert tmp_path / ".provision" in workspaces()
    (tmp_path / ".provision").chmod(0o777)
    assert tmp_path / ".provision" not in workspaces()
