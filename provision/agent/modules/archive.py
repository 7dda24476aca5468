"""Create archives of files on the node."""

from __future__ import annotations

import fnmatch
import glob
import os
import shutil
import tempfile
from typing import Any, Dict, List, Set, Tuple

from provision.agent import archives, file_info, files, permissions, safe_path
from provision.agent.spec import Param, Spec
from provision.agent.task import ModuleTask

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
        Param("remove", "Remove the archived files.", type="bool", default=False),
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
    paths = _expanded(args["path"])
    if not paths:
        raise task.fail(f"there is nothing to archive: {', '.join(args['path'])}")
    excluded = set(_expanded(args["exclude_path"]))
    included = [path for path in paths if path not in excluded]
    existing = [path for path in included if os.path.lexists(path)]
    missing = [path for path in included if not os.path.lexists(path)]
    is_single_file = (
        not args["force_archive"]
        and len(paths) == 1
        and not _is_pattern(args["path"][0])
        and not os.path.isdir(paths[0])
    )
    dest = _destination(task, paths, is_single_file)
    root = _root(paths)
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
        state = kind if os.path.exists(dest) else "absent"
        return {**file_info.describe(dest), **result, "dest_state": state}
    members = _members(existing, root, dest, args["exclusion_patterns"] or [])
    if args["remove"] and os.path.isfile(dest) and all(_is_folder(path) for path, _ in members):
        # An earlier run has removed the files, so the archive is their only copy.
        result["changed"] = permissions.apply(dest, args, task.check).changed
        return {**file_info.describe(dest), **result, "dest_state": "archive"}
    include_folders = args["format"] != "zip"
    result["archived"] = [path for path, _ in members if include_folders or not os.path.isdir(path)]
    kind = "incomplete" if missing else "archive"
    if is_single_file and args["format"] not in ("tar", "zip"):
        kind = "compress"
    files.existing_parent(task, dest)
    result["changed"] = _write(task, dest, members, is_single_file)
    if args["remove"]:
        result["changed"] = True
        archived = {path for path, _ in members}
        _remove(task, existing, archived.union(filter(os.path.isdir, existing)))
    description = file_info.describe(dest)
    if not task.check and os.path.exists(dest):
        result["changed"] |= permissions.apply(dest, args, False).changed
        description = file_info.describe(dest)
    return {**description, **result, "dest_state": kind}


def _is_pattern(path: str) -> bool:
    return any(letter in path for letter in "*?[")


def _is_folder(path: str) -> bool:
    return os.path.isdir(path) and not os.path.islink(path)


def _expanded(patterns: List[str]) -> List[str]:
    """Return the paths, with patterns replaced by their matches."""
    expanded_paths: List[str] = []
    for path in patterns:
        paths = sorted(glob.glob(path)) if _is_pattern(path) else [path]
        expanded_paths += paths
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
    return dest


def _root(paths: List[str]) -> str:
    """Return the common folder of all paths, with a slash at the end."""
    if not paths:
        return "/"
    common = os.path.commonpath([os.path.dirname(path) or "." for path in paths])
    return common.rstrip("/") + "/"


def _members(paths: List[str], root: str, dest: str, patterns: List[str]) -> List[Tuple[str, str]]:
    """Return (path, name in the archive). Folders precede their content. Excludes ``dest``."""
    members: List[Tuple[str, str]] = []

    def is_excluded(path: str) -> bool:
        name = os.path.relpath(path, root)
        same_name = os.path.basename(path) == os.path.basename(dest)
        is_dest = same_name and os.path.realpath(path) == os.path.realpath(dest)
        return is_dest or any(fnmatch.fnmatch(name, pattern) for pattern in patterns)

    def add(path: str) -> None:
        if is_excluded(path):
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
    return list(dict.fromkeys(members))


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
    except OSError as error:
        raise task.fail(f"cannot write {dest}: {error}", dest=dest) from None


def _replace(
    task: ModuleTask, dest: str, members: List[Tuple[str, str]], single: bool, temporary: str
) -> bool:
    if single:
        archives.compress(members[0][0], temporary, task.args["format"])
    else:
        archives.write_archive(members, temporary, task.args["format"])
    is_unchanged = os.path.isfile(dest) and archives.contents(temporary) == archives.contents(dest)
    if not is_unchanged and not task.check:
        permissions.replace(dest, temporary, task.args)
    return not is_unchanged


def _remove(task: ModuleTask, paths: List[str], archived: Set[str]) -> None:
    """Remove the archived paths. Keep folders that contain other files."""
    for path in () if task.check else paths:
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
