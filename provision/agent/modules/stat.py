"""Describe a path."""

from __future__ import annotations

import os
from contextlib import suppress
from typing import Any, Dict, Optional, Tuple

from provision.agent.filesystem import file_info, files, inode_flags, selinux
from provision.agent.process import which
from provision.agent.spec import Param, Spec
from provision.agent.task import ModuleTask

SPEC = Spec(
    name="stat",
    summary="Return the properties of a path on the node.",
    params=(
        Param("path", "The path.", type="path", required=True, aliases=("dest", "name")),
        Param("follow", "Follow a link at path.", type="bool", default=False),
        Param("get_checksum", "Return a regular file's checksum.", type="bool", default=True),
        files.CHECKSUM_ALGORITHM,
        Param(
            "get_mime",
            "Detect the MIME type with the `file` command.",
            type="bool",
            default=True,
            aliases=("mime", "mime_type", "mime-type"),
        ),
        Param(
            "get_attributes",
            "Get the file system's flags from lsattr.",
            type="bool",
            default=True,
            aliases=("attr", "attributes"),
        ),
        Param("get_selinux_context", "Return the SELinux context.", type="bool", default=False),
    ),
    returns=(("stat", "exists, mode, size, checksum, isdir and the other properties"),),
    source="https://docs.ansible.com/ansible/latest/collections/ansible/builtin/stat_module.html",
)


def run(task: ModuleTask) -> Dict[str, Any]:
    args = task.args
    path = args["path"]
    try:
        info = os.stat(path) if args["follow"] else os.lstat(path)
    except (FileNotFoundError, NotADirectoryError):
        return {"changed": False, "stat": {"exists": False}}
    except OSError as error:
        raise task.fail(f"cannot read the properties of {path}: {error.strerror}") from None
    properties = {"exists": True, **file_info.properties(path, info)}
    properties.update(
        block_size=info.st_blksize,
        device_type=info.st_rdev,
        readable=os.access(path, os.R_OK),
        writeable=os.access(path, os.W_OK),
        executable=os.access(path, os.X_OK),
    )
    if properties["islnk"]:
        properties["lnk_source"] = os.path.realpath(path)
        properties["lnk_target"] = os.readlink(path)
    readable = properties["isreg"] and properties["readable"]
    if args["get_checksum"] and readable:
        properties["checksum"] = files.digest(path, args["checksum_algorithm"])
    if args["get_mime"]:
        properties.update(_mime(task, path))
    if args["get_attributes"]:
        properties.update(_attributes(task, path))
    if args["get_selinux_context"]:
        context = selinux.context_of(path)
        properties["selinux_context"] = context.split(":", 3) if context else [None] * 3
    return {"changed": False, "stat": properties}


def _mime(task: ModuleTask, path: str) -> Dict[str, str]:
    mime = {"mimetype": "unknown", "charset": "unknown"}
    if which("file"):
        completed = task.run(["file", "--brief", "--mime", path])
        if completed.rc == 0 and ";" in completed.stdout:
            kind, charset = completed.stdout.strip().rsplit(";", 1)
            mime = {"mimetype": kind.strip(), "charset": charset.split("=", 1)[-1].strip()}
    return mime


def _attributes(task: ModuleTask, path: str) -> Dict[str, Any]:
    version, flags = _version_and_flags(task, path) or (None, "")
    names = [_FLAGS[flag] for flag in flags if flag in _FLAGS]
    return {"version": version, "attr_flags": flags, "attributes": names}


def _version_and_flags(task: ModuleTask, path: str) -> Optional[Tuple[str, str]]:
    if not which("lsattr"):  # As in Ansible, there are no attributes without it.
        return None
    with suppress(inode_flags.Unusual):
        return inode_flags.version_and_flags(path)
    completed = task.run(["lsattr", "-vd", path])
    words = completed.stdout.split()
    if completed.rc or len(words) < 2:
        return None
    return words[0], words[1].replace("-", "")


# The names of the flags in chattr(1).
_FLAGS = {
    "A": "noatime",
    "a": "append",
    "c": "compressed",
    "C": "nocow",
    "d": "nodump",
    "D": "dirsync",
    "e": "extents",
    "E": "encrypted",
    "F": "casefold",
    "h": "blocksize",
    "i": "immutable",
    "I": "indexed",
    "j": "journalled",
    "N": "inline",
    "P": "project",
    "s": "zero",
    "S": "synchronous",
    "t": "notail",
    "T": "topdir",
    "u": "undelete",
    "X": "compressedraw",
    "Z": "compresseddirty",
}
