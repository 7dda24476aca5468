"""Find a cluster's state folder, and refuse folders that somebody else may have written to.

Clusters belong to the user, so their state is in the user's state folder. A project can keep its
own clusters in a folder ``.provision``. One that only has links to clusters does not count; see
``project_links``.
"""

import grp
import hashlib
import os
import pwd
import shlex
import stat
from collections.abc import Sequence
from contextlib import suppress
from pathlib import Path

from provision import processes, whole_file
from provision.errors import UsageError
from provision.machines.places import (
    INVENTORY,
    LINKS_MARKER,
    PENDING_HANDLERS_FILE,
    WORKSPACE,
    cluster_folder,
    cluster_names,
)

VARIABLE = "PROVISION_DIR"

_PROJECTS_FILE = "projects"
_SELECTION_FILE = "selected"


def workspace(cluster: str | None = None) -> Path:
    """Return the folder with the state of a cluster. The folder need not exist yet.

    $PROVISION_DIR has priority. Otherwise this searches the nearest ``.provision`` in the current
    folder or a parent, then the user's state folder, then the projects that provision has used.

    Parameters:
        cluster: prefer the first folder that has this cluster.

    Raises:
        UsageError: the folder is not trusted, because somebody else may have written its contents.
    """
    if configured_path := os.environ.get(VARIABLE):
        return Path(configured_path).expanduser().absolute()
    project = _project_folder()
    folders = _all_folders() if project is None else [project, *_all_folders()]
    with_cluster = [folder for folder in folders if cluster and cluster in cluster_names(folder)]
    folder = (with_cluster or folders)[0]
    if folder != user_folder():
        _require_trusted(folder)
        _remember_project(folder)
    return folder


def workspaces() -> list[Path]:
    """Return the user's state folder and the trusted state folders of known projects."""
    if configured_path := os.environ.get(VARIABLE):
        return [Path(configured_path).expanduser().absolute()]
    folders = []
    for folder in _all_folders():
        with suppress(UsageError):
            if folder != user_folder():
                _require_trusted(folder)
            folders.append(folder)
    return folders


def _all_folders() -> list[Path]:
    project = _project_folder()
    folders = [user_folder(), *_known_projects(), *([project] if project else [])]
    return list(dict.fromkeys(folders))


def user_folder() -> Path:
    """Return the user's own state folder.

    https://specifications.freedesktop.org/basedir-spec/latest/
    """
    base = os.environ.get("XDG_STATE_HOME") or "~/.local/state"
    return Path(base).expanduser().absolute() / "provision"


def selected_cluster() -> str | None:
    """Return the cluster that `provision use` selected."""
    try:
        return (user_folder() / _SELECTION_FILE).read_text(encoding="utf-8").strip() or None
    except OSError, UnicodeDecodeError:
        return None


def select_cluster(name: str | None) -> None:
    """Set the cluster that commands use without ``--cluster``. None restores the default."""
    file = user_folder() / _SELECTION_FILE
    if name is None:
        file.unlink(missing_ok=True)
        return
    file.parent.mkdir(parents=True, exist_ok=True, mode=0o700)
    whole_file.write(file, f"{name}\n", mode=whole_file.ORDINARY)


def own_workspace() -> Path | None:
    """Return the ``.provision`` in which the current project keeps its state, if it has one."""
    return None if os.environ.get(VARIABLE) else _project_folder()


def keeps_state(folder: Path) -> bool:
    """Return whether a folder has its own ``.provision``."""
    return _is_project(folder / WORKSPACE)


def _project_folder() -> Path | None:
    for folder in (Path.cwd(), *Path.cwd().parents):
        if keeps_state(folder):
            return folder / WORKSPACE
    return None


def _is_project(folder: Path) -> bool:
    """Return whether a ``.provision`` folder is for state, and not just for links.

    Earlier releases also create clusters in a folder for links, which makes it a project.
    """
    has_marker = (folder / LINKS_MARKER).exists()
    return folder.is_dir() and (not has_marker or bool(cluster_names(folder)))


def links_folder(root: Path) -> Path | None:
    """Return the folder for links to the clusters of a workspace; None if they need no link."""
    if os.environ.get(VARIABLE) or root not in (user_folder(), *_known_projects()):
        return None
    folder = Path.cwd() / WORKSPACE
    # A new folder would hide the project of a parent folder from earlier releases.
    return folder if root != folder and _project_folder() in (None, folder) else None


def _known_projects() -> list[Path]:
    try:
        lines = (user_folder() / _PROJECTS_FILE).read_text(encoding="utf-8").splitlines()
    except OSError, UnicodeDecodeError:
        return []
    return [folder for folder in map(Path, lines) if _is_project(folder)]


def _remember_project(folder: Path) -> None:
    """Save the path of a project's state folder, so that its clusters can be used from anywhere."""
    if folder in _known_projects():
        return
    file = user_folder() / _PROJECTS_FILE
    with suppress(OSError):  # The home directory may be read-only.
        file.parent.mkdir(parents=True, exist_ok=True, mode=0o700)
        with file.open("a", encoding="utf-8") as projects:
            projects.write(f"{folder}\n")


def _require_trusted(folder: Path) -> None:
    """Refuse a state folder whose contents somebody else may have written.

    Its files can start programs on this machine, for example through an SSH ProxyCommand.
    """
    quoted = shlex.quote(str(folder))
    information = folder.stat()
    user = os.geteuid()
    trusted_uids = {str(user), os.environ.get("SUDO_UID") if user == 0 else None}
    hints = []
    if str(information.st_uid) not in trusted_uids:
        reason = f"it belongs to {_user_name(information.st_uid)}, not to {_user_name(user)}"
        if information.st_uid == 0:
            hints = [f"run `sudo chown -R {_user_name(user)} {quoted}` if you created it with sudo"]
    elif _others_can_write(information):
        reason = "other users can write to it"
        hints = [f"run `chmod go-w {quoted}` if nobody else has changed it"]
    elif _is_committed(folder):
        reason = "it is committed to a git repository"
        hints = [f"run `git rm -r --cached {quoted}` if you committed it by mistake"]
    else:
        return
    if folder.parent != Path.cwd():
        hints.append(f"run `mkdir {WORKSPACE}` to create another one in this folder")
    hints.append(f"run `export {VARIABLE}={quoted}` if you trust everything in it")
    raise UsageError(
        f"the state folder {folder} is not trusted: {reason}", hint="; or ".join(hints)
    )


def _others_can_write(information: os.stat_result) -> bool:
    if information.st_mode & stat.S_IWOTH:
        return True
    return bool(information.st_mode & stat.S_IWGRP) and not _is_private_group(information)


def _is_private_group(information: os.stat_result) -> bool:
    """Return whether the owner is the only member of the group, as on systems with umask 002."""
    try:
        owner, group = pwd.getpwuid(information.st_uid), grp.getgrgid(information.st_gid)
    except KeyError:
        return False
    return owner.pw_gid == group.gr_gid and set(group.gr_mem) <= {owner.pw_name} == {group.gr_name}


def _is_committed(folder: Path) -> bool:
    """Return whether git tracks files in a folder. Return False if git is not installed."""
    # The configuration of a repository can make git run a program as a file system monitor.
    command = ["git", "-c", "core.fsmonitor=false", "ls-files", "--", folder.name]
    try:
        process = processes.run(command, cwd=folder.parent, capture_output=True)
    except OSError:
        return False
    return bool(process.stdout)


def _user_name(number: int) -> str:
    try:
        return pwd.getpwuid(number).pw_name
    except KeyError:
        return str(number)


def pending_handlers_file(sources: Sequence[str]) -> Path:
    """Return the file that records an inventory's pending handlers: notified, but not run yet.

    For a cluster, the file is next to the inventory, so that both are removed together.
    """
    root = workspace()
    paths = [str(Path(source).absolute()) for source in sources]
    for name in cluster_names(root):
        folder = cluster_folder(root, name)
        if list(map(os.path.realpath, paths)) == [os.path.realpath(folder / INVENTORY)]:
            return folder / PENDING_HANDLERS_FILE
    digest = hashlib.sha256("\n".join(paths).encode()).hexdigest()[:16]
    return root / "handlers" / f"{digest}.jsonl"
