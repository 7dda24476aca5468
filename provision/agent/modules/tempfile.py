"""Create temporary files and directories."""

from __future__ import annotations

import os
import tempfile
from typing import Any, Dict

from provision.agent.filesystem import file_info, safe_path
from provision.agent.spec import Param, Spec
from provision.agent.task import ModuleTask

SPEC = Spec(
    name="tempfile",
    summary="Create a temporary file or directory on the node (mode 0600 or 0700).",
    params=(
        Param("state", "The type.", default="file", choices=("file", "directory")),
        Param("path", "The folder. Default: the system's folder for temporary files.", type="path"),
        Param("prefix", "A prefix for its name.", default="ansible."),
        Param("suffix", "A suffix for its name.", default=""),
    ),
    check_mode=False,
    returns=(("path", "the path"), ("state", "file or directory")),
    source="https://docs.ansible.com/ansible/latest/collections/ansible/builtin/tempfile_module.html",
)


def run(task: ModuleTask) -> Dict[str, Any]:
    args = task.args
    folder = os.path.abspath(args["path"] or tempfile.gettempdir())
    for name in ("prefix", "suffix"):
        if os.sep in args[name]:
            raise task.fail(f"{name} must be a valid file name component, not '{args[name]}'")
    try:
        with safe_path.pinned(folder) as pinned:
            if args["state"] == "directory":
                created = tempfile.mkdtemp(args["suffix"], args["prefix"], pinned)
            else:
                handle, created = tempfile.mkstemp(args["suffix"], args["prefix"], pinned)
                os.close(handle)
    except OSError as error:
        raise task.fail(
            f"cannot create a temporary {args['state']} in {folder}: {error.strerror}"
        ) from None
    path = os.path.join(folder, os.path.basename(created))
    return dict(file_info.describe(path), changed=True, path=path)
