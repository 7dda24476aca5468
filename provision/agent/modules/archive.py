"""Create archives of files on the node."""

from __future__ import annotations

import fnmatch
import glob
import os
import shutil
import stat
import tempfile
from typing import Any, Dict, List, Set, Tuple

from provision.agent.filesystem import archives, file_info, files, permissions, safe_path
from provision.agent.spec import Param, Spec
from provision.agent.task import ModuleFailed, ModuleTask

SPEC = Spec(
    name="archive",
    collection="community.general",
    summary="Create an archive of files on the node, or compress a file.",
    params=(
        Param(
            "path",
            "What to archive: paths and patterns.",
            type="list",
            elements="path",
            required=True,
        ),
        Param(
            "dest",
            "The archive. Default for a single file: its path with the format's suffix.",
            type="path",
        ),
        Param("format", "The format.", default="gz", choices=archives.FORMATS),
        Param(
            "exclude_path",
            "Paths and patterns to exclude.",
            type="list",
            elements="path",
            default=[],
        ),
        Param(
            "exclusion_patterns",
            "Patterns of names to exclude, anywhere below path.",
            type="list",
            elements="path",
        ),
        Param(
            "force_archive",
            "Create an archive even for a single file, instead of compressing it.",
            type="bool",
            default=False,
        ),
        Param(
            "remove",
            "Remove the archived files. Excluded files and their folders stay.",
            type="bool",
            default=False,
        ),
        *permissions.PARAMS,
        files.UNSAFE_WRITES,
    ),
    returns=(
        ("dest", "the archive"),
        ("dest_state", "archive, compress, incomplete (something was missing) or absent"),
        ("state", "the state of dest: file or absent"),
        ("archived", "the archived paths"),
        ("missing", "the paths that do not exist"),
        ("arcroot", "the folder that names in the archive are relative to"),
        ("expanded_paths", "the paths that match path"),
        ("expanded_exclude_paths", "the paths that match exclude_path"),
    ),
    source="https://docs.ansible.com/ansible/latest/collections/community/general/archive_module.html",
)


def run(task: ModuleTask) -> Dict[str, Any]:
    args = task.args
    # A name such as a[1].txt must not stand for a1.txt, least of all after it has been removed.
    paths = _expanded(args["path"], brackets=not args["remove"])
    excluded = _expanded(args["exclude_path"], brackets=True)
    included = sorted(set(paths) - set(excluded))
    if not paths:
        raise task.fail(f"there is nothing to archive: {', '.join(args['path'])}")
    existing = [path for path in included if os.path.lexists(path)]
    missing = [path for path in included if not os.path.lexists(path)]
    candidates = included or paths
    is_single_file = (
        not args["force_archive"]
        and len(candidates) == 1
        and all(path in paths for path in args["path"])  # no patterns
        and not os.path.isdir(candidates[0])
    )
    dest = _destination(task, candidates, is_single_file)
    root = _root(candidates)
    result: Dict[str, Any] = {
        "changed": False,
        "arcroot": root,
        "archived": [],
        "missing": missing,
        "dest": dest,
        "expanded_paths": paths,
        "expanded_exclude_paths": sorted(excluded),
    }
    if not existing:
        kind = "archive" if archives.is_archive(dest) else "compress"
        return _finish(task, dest, result, kind if os.path.exists(dest) else "absent")
    is_compressed = is_single_file and args["format"] not in ("tar", "zip")
    try:
        members = _members(task, existing, root, dest, is_compressed)
        versions = _versions(members) if args["remove"] else {}
    except OSError as error:
        raise task.fail(f"cannot read {error.filename}: {error.strerror}") from None
    if args["remove"] and os.path.isfile(dest):
        if _are_leftovers(task, members, existing):
            # An earlier run has removed the files, so the archive is their only copy.
            return _finish(task, dest, result, "archive")
        _refuse_archive_in_source(task, dest, existing)
    result["archived"] = [path for path, _ in members]
    files.existing_parent(task, dest)
    result["changed"] = _write(task, dest, members, is_compressed)
    if args["remove"]:
        result["changed"] = True
        if not task.check:
            _require_unchanged(task, dest, members, versions)
            _remove(task, existing, {*result["archived"], *filter(_is_folder, existing)})
    kind = "incomplete" if missing else "compress" if is_compressed else "archive"
    return _finish(task, dest, result, kind)


def _finish(task: ModuleTask, dest: str, result: Dict[str, Any], state: str) -> Dict[str, Any]:
    if os.path.exists(dest):
        result["changed"] |= permissions.apply(dest, task.args, task.check).changed
    return {**file_info.describe(dest), **result, "dest_state": state}


def _are_leftovers(task: ModuleTask, members: List[Tuple[str, str]], paths: List[str]) -> bool:
    """Return whether an earlier run with ``remove`` can have left all these members.

    It leaves folders, and a listed link to a folder, whose target may be gone since.
    """
    links = [path for path in paths if not _is_folder(path) and not os.path.isfile(path)]
    if links != sorted(set(task.args["path"])):
        inside = tuple(os.path.join(path, "") for path in links)
        members = [item for item in members if not os.path.join(item[0], "").startswith(inside)]
    elif not any(map(os.path.exists, links)):
        return True
    return all(_is_folder(path) for path, _ in members)


def _is_folder(path: str) -> bool:
    return os.path.isdir(path) and not os.path.islink(path.rstrip("/"))


def _expanded(patterns: List[str], brackets: bool) -> List[str]:
    """Return the paths, with patterns replaced by their matches.

    Parameters:
        brackets: brackets alone make a pattern, unless a file has exactly this name.
    """
    expanded_paths: List[str] = []
    for path in patterns:
        if "*" in path or "?" in path:
            expanded_paths += sorted(glob.glob(path))
        elif brackets and "[" in path and not os.path.lexists(path):
            expanded_paths += sorted(glob.glob(path)) or [path]
        else:
            expanded_paths.append(path)
    return list(dict.fromkeys(expanded_paths))


def _destination(task: ModuleTask, paths: List[str], single: bool) -> str:
    args = task.args
    if args["dest"]:
        dest = str(args["dest"])
    elif single:
        dest = f"{paths[0]}.{args['format']}"
    else:
        raise task.fail("dest is required if path is more than one file or directory")
    if os.path.isdir(dest):
        raise task.fail(f"dest {dest} is a directory, but has to be a file")
    if single and os.path.exists(dest) and os.path.realpath(dest) == os.path.realpath(paths[0]):
        raise task.fail(f"dest {dest} is the file to archive; choose another dest")
    return dest


def _root(paths: List[str]) -> str:
    """Return the common folder of all paths, with a slash at the end."""
    folders = [os.path.dirname(path) or "." for path in paths]
    if any(map(os.path.isabs, folders)):
        folders = [os.path.abspath(folder) for folder in folders]
    return (os.path.commonpath(folders) or ".").rstrip("/") + "/"


def _members(
    task: ModuleTask, paths: List[str], root: str, dest: str, is_compressed: bool
) -> List[Tuple[str, str]]:
    """Return (path, name in the archive). Folders precede their content. Excludes ``dest``."""
    members: List[Tuple[str, str]] = []
    patterns = [] if is_compressed else task.args["exclusion_patterns"] or []
    is_zip = task.args["format"] == "zip"
    own_paths = {_real_name(dest), os.path.realpath(dest)}
    own_names = {os.path.basename(path) for path in own_paths}

    def is_excluded(path: str) -> bool:
        if os.path.basename(path) in own_names and _real_name(path) in own_paths:
            return True
        names = [os.path.relpath(path, root), *([path] if is_zip else [])]
        return any(fnmatch.fnmatch(name, pattern) for name in names for pattern in patterns)

    def can_store(path: str) -> bool:
        """Return False for sockets, and in zip for pipes and devices, whose reading never ends."""
        mode = os.stat(path).st_mode if is_zip and os.path.exists(path) else os.lstat(path).st_mode
        is_ordinary = stat.S_ISREG(mode) or stat.S_ISDIR(mode) or stat.S_ISLNK(mode)
        return is_compressed or is_ordinary or not (is_zip or stat.S_ISSOCK(mode))

    def add(path: str) -> None:
        if is_excluded(path) or not can_store(path):
            return
        members.append((path, os.path.relpath(path, root)))
        if _is_folder(path):
            add_content(path)

    def add_content(path: str) -> None:
        for name in sorted(os.listdir(path)):
            add(os.path.join(path, name))

    for path in paths:
        # A directory listed in `path` gets no entry of its own, only its content does.
        if os.path.isdir(path):
            add_content(path)
        else:
            add(path)
    return list({name: (path, name) for path, name in members}.values())


def _real_name(path: str) -> str:
    """Return a path without the links in its folders."""
    folder, name = os.path.split(path)
    return os.path.join(os.path.realpath(folder), name)


def _refuse_archive_in_source(task: ModuleTask, dest: str, paths: List[str]) -> None:
    for path in paths:
        if f"{_real_name(dest)}/".startswith(os.path.join(os.path.realpath(path), "")):
            raise task.fail(
                f"{dest} exists and is part of {path}, so it may be the only copy of files that "
                "remove=true has removed; choose another dest"
            )


def _versions(members: List[Tuple[str, str]]) -> Dict[str, Tuple[int, int, int]]:
    infos = {path: os.lstat(path) for path, _ in members if not _is_folder(path)}
    return {path: (info.st_ino, info.st_size, info.st_mtime_ns) for path, info in infos.items()}


def _require_unchanged(
    task: ModuleTask, dest: str, members: List[Tuple[str, str]], before: Dict[str, Any]
) -> None:
    """Fail unless the archive has the current content of all files."""
    for path, version in _versions([item for item in members if os.path.lexists(item[0])]).items():
        if version != before.get(path):
            raise task.fail(
                f"{path} changed while {dest} was written, so nothing was removed; stop the "
                "program that writes it, or exclude it",
                changed=True,
            )


def _write(task: ModuleTask, dest: str, members: List[Tuple[str, str]], single: bool) -> bool:
    """Write the archive, unless one with the same content exists. Return whether it changed."""
    if task.check and not os.path.isdir(os.path.dirname(dest) or "."):
        return True
    try:
        with safe_path.pinned_name(dest) as name:
            # Use the final name in a temporary folder, because gzip stores the name in its header.
            folder = tempfile.mkdtemp(prefix=".provision-", dir=os.path.dirname(name))
            try:
                with safe_path.pinned_name(f"{folder}/{os.path.basename(dest)}") as temporary:
                    return _replace(task, dest, members, single, temporary)
            finally:
                shutil.rmtree(folder, ignore_errors=True)
    except (OSError, ValueError) as error:  # zip cannot store times before 1980
        raise task.fail(f"cannot write {dest}: {error}", dest=dest) from None


def _replace(
    task: ModuleTask, dest: str, members: List[Tuple[str, str]], single: bool, temporary: str
) -> bool:
    if single:
        archives.compress(members[0][0], temporary, task.args["format"])
    else:
        archives.write_archive(members, temporary, task.args["format"])
    if not task.args["remove"] and os.path.isfile(dest) and _is_same(temporary, dest):
        return False
    if not task.check:
        permissions.replace(dest, temporary, task.args)
    return True


def _is_same(new: str, old: str) -> bool:
    try:
        is_same_format = archives.format_of(new) == archives.format_of(old)
        return is_same_format and archives.contents(new) == archives.contents(old)
    except ModuleFailed:  # a damaged archive is replaced
        return False


def _remove(task: ModuleTask, paths: List[str], archived: Set[str]) -> None:
    """Remove the archived paths. Keep folders that contain other files."""
    for path in paths:
        if path not in archived or not os.path.lexists(path):
            continue
        try:
            if _is_folder(path):
                _remove(task, [os.path.join(path, name) for name in os.listdir(path)], archived)
                if os.listdir(path):
                    continue
            safe_path.remove(path)
        except OSError as error:
            raise task.fail(
                f"archived, but cannot remove {path}: {error.strerror}. Move the archive before "
                "you run the task again, because a new one would lack the removed files"
            ) from None
