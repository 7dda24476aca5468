"""Run modules that are not part of provision, each in its own process.

A module that uses Ansible's Python library comes as a zip with everything it imports. It is kept
in ``~/.cache/provision/modules-HASH``, like the agent itself. Any other module is a program that
is sent with each call. The first kind reads its parameters from stdin, the second kind from a
file that only its user can read.
"""

from __future__ import annotations

import json
import os
import shutil
import sys
import tempfile
import time
from typing import Any, Dict, List, Optional, Set, Tuple

from provision.agent import loader, process
from provision.agent.spec import Param, Spec
from provision.agent.task import ModuleTask

MAX_UNUSED_SECONDS = 30 * 24 * 3600
"""Seconds to keep a module's folder after its last use."""
PREFIX = "modules-"

SPEC = Spec(
    name="foreign",
    summary="Run a module that is not part of provision.",
    diff=True,
    params=(
        Param("name", "The module's import name."),
        Param("bundle", "The hash of its files."),
        Param("checksum", "Their checksum, once unpacked."),
        Param("params", "Its parameters.", type="dict", secret=True),
        Param("interpreter", "Words before the program's name.", type="list", elements="str"),
        Param("arguments", "The content of the program's argument file.", secret=True),
    ),
    returns=(
        ("rc", "its exit status"),
        ("module_stdout", "its output"),
        ("module_stderr", "its errors"),
        ("need_content", "the files are not on this node: call again with them"),
    ),
)

_intact: Set[str] = set()


def run(task: ModuleTask) -> Dict[str, Any]:
    private_folder = tempfile.mkdtemp(prefix="provision-")
    temporary = None
    try:
        if task.args["name"] is None:
            command, stdin = _program(task, private_folder), None
        else:
            folder, temporary = _folder(task)
            if folder is None:
                return {"changed": False, "need_content": True}
            params = dict(task.args["params"], _ansible_tmpdir=private_folder)
            command = [sys.executable, folder]
            stdin = json.dumps({"name": task.args["name"], "params": params})
        try:
            rc, stdout, stderr = process.run(
                command, None, stdin, task.env, None, lambda text: None
            )
        except OSError as error:
            raise task.fail(
                "cannot run {}: {}".format(command[0], error.strerror or error), rc=2
            ) from None
    finally:
        for path in (private_folder, temporary):
            if path:
                shutil.rmtree(path, ignore_errors=True)
    return {"changed": False, "rc": rc, "module_stdout": stdout, "module_stderr": stderr}


def _program(task: ModuleTask, private_folder: str) -> List[str]:
    path, arguments = (
        os.path.join(private_folder, "module"),
        os.path.join(private_folder, "arguments"),
    )
    for name, content, mode in (
        (path, task.blob, 0o700),
        (arguments, task.args["arguments"].encode("utf-8", "surrogateescape"), 0o600),
    ):
        with open(os.open(name, os.O_WRONLY | os.O_CREAT | os.O_EXCL, mode), "wb") as file:
            file.write(content)
    words = [word or sys.executable for word in task.args["interpreter"] or []]
    return [*words, path, arguments]


def _folder(task: ModuleTask) -> Tuple[Optional[str], Optional[str]]:
    """Return the module's folder (None if it must be sent), and any folder to remove later."""
    parent = loader.cache_directory()
    cache_path = parent and os.path.join(parent, PREFIX + task.args["bundle"])
    if cache_path and _is_intact(cache_path, task.args["checksum"]):
        return cache_path, None
    if not task.blob:
        return None, None
    if parent and cache_path:
        try:
            loader.install(task.blob, cache_path, task.args["checksum"])
            _prune(parent)
            if _is_intact(cache_path, task.args["checksum"]):
                return cache_path, None
        except OSError:
            pass
    scratch = loader.unpack_temporary(task.blob)
    return scratch, scratch


def _is_intact(path: str, checksum: str) -> bool:
    if path not in _intact or not os.path.isdir(path):
        if not loader.is_intact(path, checksum):
            return False
        _intact.add(path)
    try:
        os.utime(path, None)
    except OSError:
        pass
    return True


def _prune(parent: str) -> None:
    for name in os.listdir(parent):
        path = os.path.join(parent, name)
        try:
            unused = (
                name.startswith(PREFIX)
                and os.stat(path).st_mtime < time.time() - MAX_UNUSED_SECONDS
            )
        except OSError:
            continue
        if unused:
            shutil.rmtree(path, ignore_errors=True)
