"""Shared parts of the modules that edit text files: parameters, reading and writing."""

from __future__ import annotations

import os
import re
from typing import Any, Dict, List, Optional

from provision.agent import files, permissions, safe_path
from provision.agent.spec import Param
from provision.agent.task import ModuleTask

PARAMS = (
    Param("path", "The file.", type="path", required=True, aliases=("dest", "destfile", "name")),
    files.BACKUP,
    files.VALIDATE,
    *permissions.PARAMS,
    files.UNSAFE_WRITES,
)

RETURNS = (
    ("msg", "a description of the change"),
    ("backup_file", "the backup of the previous file, if requested"),
)


def load(task: ModuleTask, create: bool) -> Optional[str]:
    """Return the file's text with undecodable bytes escaped, or None if it is missing.

    Raises:
        ModuleFailed: the path is a directory, or the file is missing without ``create``.
    """
    path = task.args["path"]
    if os.path.isdir(path):
        raise task.fail(f"Path {path} is a directory !", rc=256)
    if not os.path.exists(path):
        if not create and not task.check:
            raise task.fail(f"Path {path} does not exist !", rc=257)
        return None
    return files.read_bytes(path).decode("utf-8", "surrogateescape")


def lines_of(text: str) -> List[str]:
    """Return the lines with their line ends. Only a newline ends a line, unlike in splitlines."""
    return re.findall(r"[^\n]*\n|[^\n]+", text)


def finish(
    task: ModuleTask, before: Optional[str], after: Optional[str], msg: str, follow: bool = True
) -> Dict[str, Any]:
    """Write the edited text if it differs, then apply mode and owner.

    Parameters:
        before: the text that ``load`` returned.
        after: the new text, or None if there is nothing to write.
        follow: write to the target of a link, instead of replacing the link.
    """
    args = task.args
    path = safe_path.resolve(args["path"])
    changed = after is not None and before != after
    result: Dict[str, Any] = {"changed": changed, "msg": msg if changed else ""}
    old, new = (None if text is None else _bytes(text) for text in (before, after))
    if task.diff:
        name = args["path"] + " (content)"
        result["diff"] = [files.content_diff(name, old, new if changed else old)]
    if changed and new is not None and not task.check:
        destination = path if follow or not os.path.islink(args["path"]) else args["path"]
        if before is None:
            permissions.make_directories(task, os.path.dirname(destination) or ".")
        elif args["backup"]:
            result["backup_file"] = files.backup(path)
        change = permissions.present(path, args)
        permissions.replace(destination, new, args, files.validator(task, args.get("validate")))
    elif os.path.exists(path):
        change = permissions.apply(path, args, task.check)
    else:
        return result
    if change.changed:
        attributes_message = "ownership, perms or SE linux context changed"
        result.update(
            changed=True, msg=" and ".join(filter(None, [result["msg"], attributes_message]))
        )
        if task.diff:
            result["diff"].append(permissions.diff(args["path"] + " (file attributes)", change))
    return result


def _bytes(text: str) -> bytes:
    return text.encode("utf-8", "surrogateescape")
