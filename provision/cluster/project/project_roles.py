"""Find a project's copies of the shipped roles, which commands run instead of the originals."""

import os
from collections.abc import Iterable
from pathlib import Path

from provision.cluster.project.project_folders import (
    folders_up_to_project,
    is_same_project,
    projects_of,
)
from provision.errors import UsageError
from provision.located import plain_yaml
from provision.machines.store import ClusterStore
from provision.resources import resource

MARKER = Path("meta", "provision.yml")
"""The file that tells a copy from another role of the same name."""

_ROLE_FOLDERS = (Path("roles"), Path("playbooks", "roles"))


def copies_for(store: ClusterStore, applied: Path | None = None) -> dict[str, Path]:
    """Return the copies that replace shipped roles on a cluster, by the role's name.

    They come from the cluster's project, so that a command has the same effect in every folder, and
    runs no code of a folder in which the user merely happens to be.

    Parameters:
        applied: the folder whose declaration the command applies. Its copies have priority.

    Raises:
        UsageError: as for ``copies_in``.
    """
    projects = projects_of(store)
    current = [folder for folder in projects if is_same_project(folder, Path.cwd())]
    folders = [Path.cwd(), *current] if current else projects[:1]
    return copies_in([applied, *folders] if applied else folders)


def copies_in(projects: Iterable[Path]) -> dict[str, Path]:
    """Return the first copy of each shipped role in these folders and their projects.

    Raises:
        UsageError: a copy does not fit this release, or another user has put it there.
    """
    shipped = resource("playbooks", "roles")
    folders = dict.fromkeys(path for project in projects for path in folders_up_to_project(project))
    candidates = [(folder, folder / roles) for folder in folders for roles in _ROLE_FOLDERS]
    copies: dict[str, Path] = {}
    for original in sorted(shipped.iterdir()):
        for project, roles in candidates:
            copy = roles / original.name
            # os.path raises no error for a folder that the user cannot read.
            if os.path.isfile(copy / MARKER):  # noqa: PTH113
                if not copy.samefile(original):
                    _require_usable(copy, original, project)
                    copies[original.name] = copy
                break
    return copies


def _require_usable(copy: Path, original: Path, project: Path) -> None:
    ignore_hint = f"remove {copy / MARKER} to use the shipped role"
    owners = {path.lstat().st_uid for path in (copy.parent, copy)}
    if owners - {os.geteuid(), 0, project.stat().st_uid}:
        raise UsageError(
            f"the role {copy} is not trusted: it belongs neither to you nor to the owner of "
            f"{project}",
            hint=f"change its owner if you trust it, or {ignore_hint}",
        )
    if _interface(copy) != _interface(original):
        raise UsageError(
            f"{copy} is not a copy of this release's role {original.name}, so commands cannot rely "
            "on its variables and results",
            hint=f"copy {original} again and repeat your edits, or {ignore_hint}",
        )


def _interface(role: Path) -> object:
    file = role / MARKER
    try:
        return plain_yaml(file.read_text(encoding="utf-8", errors="replace"), str(file))
    except OSError as error:
        raise UsageError(f"cannot read {file}: {error.strerror}") from None
