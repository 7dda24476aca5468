"""Find task files, roles, and the files of roles."""

import os
import re
from collections.abc import Iterable, Sequence
from pathlib import Path

from provision.errors import Location, MissingFile, PlaybookError, did_you_mean, nearest
from provision.installed_ansible import (
    galaxy_command,
    how_to_run,
    project_requirements,
    requiring_file,
)
from provision.playbook.collections import SHIPPED, Collections, split_name
from provision.playbook.model import Role

_SUFFIXES = (".yml", ".yaml", ".json", "")


def find_task_file(
    name: str, *, file: Path, role: Role | None, base: Path, at: Location | None = None
) -> Path:
    """Return the task file that import_tasks or include_tasks names.

    Search the folder of the including file first, then the role, then the playbook's folder.

    Parameters:
        file: the including file.
        role: the role of the including task.
        base: the playbook's folder.

    Raises:
        MissingFile: the file does not exist.
    """
    folders = [file.parent]
    if role is not None:
        folders += [role.path / ("handlers" if file.parent.name == "handlers" else "tasks")]
        folders += [role.path / "tasks", role.path]
    folders += [base, base / "tasks"]
    folders = list(dict.fromkeys(folders))
    for folder in folders:
        if (folder / name).is_file():
            return folder / name
    similar = _similar_file(file.parent, name)
    raise MissingFile(
        f"Could not find or access '{name}'",
        at=at,
        hint=f"did you mean '{similar}'?" if similar else _location_hint(folders),
    )


def find_role(
    name: str,
    *,
    base: Path,
    roles_path: Sequence[Path],
    parents: Sequence[Role],
    at: Location,
    installed: Collections,
    collections: Sequence[str] = (),
) -> tuple[Path, str | None]:
    """Return the folder of a role, and the collection that contains it (or None).

    Search collections first, then the playbook's ``roles``, the roles path, the folders of the
    parent roles, and the playbook's folder. A path may also start in the current folder.

    Parameters:
        base: the playbook's folder.
        parents: the roles that use this one.
        installed: the installed collections.
        collections: the names of collections that are searched for a short name.

    Raises:
        MissingFile: the role does not exist.
    """
    is_path = "/" in name or name.startswith(".")
    collection, short = ("", name) if is_path else split_name(name)
    for candidate in (collection,) if collection else () if is_path else collections:
        path = installed.find(candidate)
        if path is not None and (path / "roles" / short.replace(".", "/")).is_dir():
            return _followed(path) / "roles" / short.replace(".", "/"), candidate
    folders = [base / "roles", *roles_path, *(role.path.parent for role in parents), base]
    folders = list(dict.fromkeys(folders))
    for folder in folders:
        # As in Ansible, `..` leads out of the folder `roles` even if that does not exist.
        path = Path(os.path.realpath(folder / name)) if ".." in name else folder / name
        if path.is_dir():
            return _followed(path), None
    if is_path and os.path.isdir(name):  # noqa: PTH112 - the name may be too long for a path
        return Path(name).resolve(), None
    if collection:
        path = installed.find(collection)
        install = how_to_run(galaxy_command("collection", collection, base))
        raise MissingFile(
            f"there is no role '{name}'",
            at=at,
            hint=did_you_mean(short, installed.role_names(collection))
            or f"run `provision doc {collection}` to list the roles in {path}"
            if path
            else f"{install} to install its collection",
        )
    roles = [entry.name for folder in folders[:-1] for entry in _entries(folder) if entry.is_dir()]
    hint = did_you_mean(name, roles) or _location_hint(folders)
    if (shipped := name.removeprefix("provision.")) in installed.role_names(SHIPPED):
        hint = f"write '{SHIPPED}.{shipped}' for the shipped role, or {hint}"
    elif requiring_file(name, base):
        hint = how_to_run(galaxy_command("role", name, base))
    elif re.fullmatch(r"[\w-]+\.[\w-]+", name):
        hint = f"{how_to_run(galaxy_command('role', name, base))}, or {_location_hint(folders)}"
        if files := project_requirements(base):
            hint = f"add it to {os.path.relpath(files[0])}, {hint}"
    raise MissingFile(f"there is no role '{name}'", at=at, hint=hint)


def _followed(folder: Path) -> Path:
    """Return the target of a link, so that errors name the files that the user edits."""
    return folder.resolve() if folder.is_symlink() else folder


def find_in_role(role: Path, folder: str, name: str) -> Path | None:
    """Return a role's file such as tasks/main.yml, or a folder such as vars/main.

    Return None if it does not exist or is outside of the role.
    """
    if not _is_inside(role / folder, name):
        return None
    for suffix in _SUFFIXES:
        path = role / folder / f"{name}{suffix}"
        if path.is_file():
            return path
    path = role / folder / name
    return path if path.is_dir() else None


def _is_inside(folder: Path, name: str) -> bool:
    # Do not resolve links, because a link inside the role can point anywhere.
    return Path(os.path.normpath(folder / name)).is_relative_to(os.path.normpath(folder))


def find_role_file(role: Path, folder: str, name: str, at: Location) -> Path | None:
    """Return a role's file like ``find_in_role``, but raise an error if it is missing.

    The file ``main`` is optional.

    Raises:
        MissingFile: another file does not exist.
    """
    path = find_in_role(role, folder, name)
    if path is None and name != "main":
        is_inside = _is_inside(role / folder, name)
        reason = "" if is_inside else ", as it is not inside the expected role path"
        raise MissingFile(
            f"role '{role.name}' has no {folder} file '{name}'{reason}",
            at=at,
            hint=_location_hint([role / folder]),
        )
    return path


def find_vars_file(name: str, folder: Path) -> Path | None:
    """Return a file of a play's vars_files, or None.

    Parameters:
        folder: the playbook's folder. Its subfolder ``vars`` is searched first.
    """
    paths = (parent / Path(name).expanduser() for parent in (folder / "vars", folder))
    return next((path for path in paths if path.is_file()), None)


def missing_vars_file(names: Sequence[str], folder: Path, at: Location) -> PlaybookError:
    """Return the error for a vars_files entry whose files are all missing."""
    similar = _similar_file(folder, names[-1])
    return PlaybookError(
        f"vars_files: there is no file {' or '.join(names)}",
        at=at,
        hint=f"did you mean '{Path(names[-1]).with_name(similar)}'?"
        if similar
        else _location_hint([folder / "vars", folder]),
    )


def _similar_file(folder: Path, name: str) -> str | None:
    """Return the most similar file name in the folder of a missing file, or None."""
    names = {
        entry.stem: entry.name
        for entry in _entries((folder / name).parent)
        if entry.suffix in _SUFFIXES
    }
    match = nearest(Path(name).stem, names)
    return names[match] if match else None


def _location_hint(folders: Sequence[Path]) -> str:
    if len(folders) == 1:
        return f"put it in {folders[0]}"
    return f"put it in one of these folders: {', '.join(str(folder) for folder in folders)}"


def _entries(folder: Path) -> Iterable[Path]:
    try:
        return sorted(folder.iterdir())
    except OSError:
        return ()
