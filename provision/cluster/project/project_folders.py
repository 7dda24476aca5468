"""Record the project that created a cluster, and recognize the folders of that project.

Most clusters are in the user's state folder, where two projects with the same cluster name meet.
A project is a git repository or a folder with its own ``.provision``, and each ``provision.yaml``
in it begins another one. Without any of these, it is a folder with its subfolders.
"""

# Unlike pathlib, os.path raises no error for a folder that the user cannot read.
# ruff: noqa: PTH110, PTH111, PTH112

import os
import re
import tempfile
from pathlib import Path

from provision import processes, whole_file
from provision.cluster.project.project_file import FILE
from provision.cluster.project.workspace import keeps_state
from provision.machines.places import WORKSPACE
from provision.machines.store import ClusterStore

RECORD = "projects"
"""The file in a cluster's directory with one folder per line. The first created the cluster."""


def projects_of(store: ClusterStore) -> list[Path]:
    """Return the folders to which a cluster belongs; none if it is imported or they are unknown."""
    if store.imported.exists():
        return []
    folders = _recorded(store)
    if store.root.name == WORKSPACE and not any(map(os.path.isdir, folders)):
        return [store.root.parent]  # The project has moved, or an earlier release wrote its state.
    return folders


def belongs_here(store: ClusterStore) -> bool:
    """Return whether the current folder is part of a project of the cluster."""
    return any(is_same_project(folder, Path.cwd()) for folder in projects_of(store))


def has_project(store: ClusterStore) -> bool:
    """Return whether a folder that was recorded as the cluster's project still exists."""
    return any(map(os.path.isdir, _recorded(store)))


def is_declared(store: ClusterStore) -> bool:
    """Return whether a project of the cluster has a ``provision.yaml``."""
    return any(map(_declaring_folder, projects_of(store)))


def record(store: ClusterStore, *, add: bool = False) -> None:
    """Give a cluster to the current folder, unless it has a project.

    Parameters:
        add: make the current folder an additional project.
    """
    folders = [folder for folder in _recorded(store) if os.path.isdir(folder)]
    if (add or not folders) and Path.cwd() not in folders:
        folders.append(Path.cwd())
    lines = b"".join(os.fsencode(folder) + b"\n" for folder in folders)
    whole_file.write(store.directory / RECORD, lines)


def linked_folders(store: ClusterStore) -> list[Path]:
    """Return the ``.provision`` folders that have links to the cluster's files."""
    return _paths_in(store.links)


def _recorded(store: ClusterStore) -> list[Path]:
    # 0.2.0 has recorded no project, but the folders in which `up` ran.
    return _paths_in(store.directory / RECORD) or [path.parent for path in linked_folders(store)]


def _paths_in(file: Path) -> list[Path]:
    try:
        paths = [Path(os.fsdecode(line)) for line in file.read_bytes().splitlines()]
    except OSError:
        return []
    return [path for path in paths if path.is_absolute()]


def is_same_project(first: Path, second: Path) -> bool:
    """Return whether two folders are part of one project."""
    if not (os.path.isdir(first) and os.path.isdir(second)):
        return False
    first, second = first.resolve(), second.resolve()
    if _top(first) != _top(second):
        return False
    first_file, second_file = _declaring_folder(first), _declaring_folder(second)
    if first_file and second_file:
        return first_file == second_file
    if _top(first):
        return True
    outer, inner = sorted([first_file or first, second_file or second])
    return outer == inner or (inner.is_relative_to(outer) and not _is_common(outer))


def is_clone(first: Path, second: Path) -> bool:
    """Return whether two folders are the same place in two checkouts of one git repository."""
    places = [_git(folder, "rev-parse", "--show-prefix") for folder in (first, second)]
    # CI servers put the token of each job into the address.
    origins = [
        re.sub(r"//[^/]*@", "//", _git(folder, "config", "--get", "remote.origin.url"))
        for folder in (first, second)
    ]
    return bool(origins[0]) and origins[0] == origins[1] and places[0] == places[1]


def folders_up_to_project(folder: Path) -> list[Path]:
    """Return a folder, and its parents as far as they are known to be part of its project."""
    return _up_to(folder, _top(folder) or _declaring_folder(folder) or folder)


def _top(folder: Path) -> Path | None:
    """Return the nearest folder that has its own ``.provision`` or is a git repository."""
    worktree = None
    for candidate in (folder, *folder.parents):
        if os.path.isdir(candidate / WORKSPACE) and keeps_state(candidate):
            return candidate
        if _is_common(candidate):
            continue
        if os.path.isdir(candidate / ".git"):
            return candidate
        if os.path.exists(candidate / ".git"):
            worktree = candidate  # It may also be a submodule of a repository further up.
    return worktree


def _declaring_folder(folder: Path) -> Path | None:
    """Return the nearest folder of the project that has a ``provision.yaml``."""
    for candidate in _up_to(folder, _top(folder)):
        if (candidate == folder or not _is_common(candidate)) and os.path.exists(candidate / FILE):
            return candidate
    return None


def _up_to(folder: Path, top: Path | None) -> list[Path]:
    return [path for path in (folder, *folder.parents) if top is None or path.is_relative_to(top)]


def _is_common(folder: Path) -> bool:
    """Return whether a folder holds unrelated projects, as the home folder does."""
    common = (os.path.expanduser("~"), tempfile.gettempdir(), "/")
    return str(folder) in map(os.path.realpath, common)


def _git(folder: Path, *arguments: str) -> str:
    try:
        process = processes.run(["git", *arguments], cwd=folder, capture_output=True)
    except OSError:
        return ""
    return os.fsdecode(process.stdout).strip()
