"""Run modules that are not part of provision, each in its own process.

A module that uses Ansible's Python library comes as a zip with everything it imports. It is kept
in ``~/.cache/provision/modules-HASH``, like the agent itself. Any other module is a program that
is sent with each call. The first kind is forked from a server that has the library imported; see
``foreign_start``. The second kind reads its parameters from a file that only its user can read.
"""

from __future__ import annotations

import json
import os
import resource
import shutil
import subprocess
import sys
import tempfile
import time
from contextlib import contextmanager, suppress
from typing import Any, Dict, Iterator, List, Optional, Set, Tuple

from provision.agent import loader, other_agents, process
from provision.agent.spec import Param, Spec
from provision.agent.task import ModuleTask

MAX_UNUSED_SECONDS = 30 * 24 * 3600
"""Seconds to keep a module's folder after its last use."""
PREFIX = "modules-"
MAX_SERVERS = 4
"""How many idle servers are kept. Each `environment` needs its own."""

SPEC = Spec(
    name="foreign",
    summary="Run a module that is not part of provision.",
    diff=True,
    params=(
        Param("name", "The module's import name."),
        Param("bundle", "The hash of its files."),
        Param("checksum", "Their checksum, once unpacked."),
        Param("library", "The hash of the files that it shares with other modules."),
        Param("params", "Its parameters.", type="dict", secret=True),
        Param("remote_tmp", "The folder for its temporary files.", type="path"),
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
_servers: Dict[int, Dict[str, subprocess.Popen[bytes]]] = {}
"""The idle servers by the ID of their parent, because background jobs inherit this variable."""


def run(task: ModuleTask) -> Dict[str, Any]:
    with _private_folder(task.args.get("remote_tmp")) as private_folder:
        return _run(task, private_folder)


@contextmanager
def _private_folder(parent: Optional[str]) -> Iterator[str]:
    """Yield a new folder in ``parent``, or in the system's if this user cannot write there."""
    folder, missing = "", []
    if parent:
        path = parent = os.path.abspath(parent)
        while not os.path.lexists(path):
            missing.append(path)
            path = os.path.dirname(path)
        with suppress(OSError):
            os.makedirs(parent, 0o700, exist_ok=True)
            folder = tempfile.mkdtemp(prefix="provision-", dir=parent)
    folder = folder or tempfile.mkdtemp(prefix="provision-")
    try:
        yield folder
    finally:
        shutil.rmtree(folder, ignore_errors=True)
        for path in missing:  # If root's folder stayed, other users could not use it.
            with suppress(OSError):
                os.rmdir(path)


def _run(task: ModuleTask, private_folder: str) -> Dict[str, Any]:
    temporary, command = None, [sys.executable]
    try:
        if task.args["name"] is None:
            command = _program(task, private_folder)
            rc, stdout, stderr = process.run(command, env=task.env)
        else:
            folder, temporary = _folder(task)
            if folder is None:
                return {"changed": False, "need_content": True}
            rc, stdout, stderr = _fork(task, folder, private_folder)
    except OSError as error:
        raise task.fail(
            "cannot run {}: {}".format(command[0], error.strerror or error), rc=2
        ) from None
    finally:
        if temporary:
            shutil.rmtree(temporary, ignore_errors=True)
    return {"changed": False, "rc": rc, "module_stdout": stdout, "module_stderr": stderr}


def _fork(task: ModuleTask, folder: str, private_folder: str) -> Tuple[int, str, str]:
    """Run a module in a child of a server, and return (exit status, stdout, stderr)."""
    params = dict(task.args["params"], _ansible_tmpdir=private_folder)
    request = json.dumps({"name": task.args["name"], "folder": folder, "params": params})
    idle = _servers.setdefault(os.getpid(), {})
    limit = resource.getrlimit(resource.RLIMIT_NOFILE)
    key = repr((task.args.get("library") or folder, sorted(task.env.items()), limit))
    for _ in range(3):
        server = idle.pop(key, None) or subprocess.Popen(
            [sys.executable, folder],
            env=dict(os.environ, **task.env),
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            stderr=subprocess.DEVNULL,
            start_new_session=True,
        )
        answer = None
        try:
            with other_agents.ended_on_demand():
                answer = _ask(server, request)
        finally:
            if answer is None:
                _stop(server)
        if answer is not None:
            idle[key] = server
            if len(idle) > MAX_SERVERS:
                _stop(idle.pop(next(iter(idle))))
            return answer
    # Python does not start in this environment. Without a request, it only says why.
    return process.run([sys.executable, folder], env=task.env)


def _ask(server: subprocess.Popen[bytes], request: str) -> Optional[Tuple[int, str, str]]:
    """Return a server's answer, or None if the server has ended before the module began."""
    assert server.stdin is not None
    assert server.stdout is not None
    with suppress(BrokenPipeError):
        server.stdin.write(request.encode("ascii") + b"\n")
        server.stdin.flush()
    for line in server.stdout:
        if line.strip().isdigit():  # sitecustomize may have printed other lines
            with process.supervised(int(line)):
                answer = server.stdout.readline()
                if not answer.endswith(b"\n"):
                    raise OSError("it was killed while the module ran")
            rc, stdout, stderr = json.loads(answer)
            return rc, stdout, stderr
    return None


def _stop(server: subprocess.Popen[bytes]) -> None:
    with suppress(BrokenPipeError), server:
        if server.poll() is None:
            process.kill_tree(server.pid)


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
        with suppress(OSError):
            loader.install(task.blob, cache_path, task.args["checksum"])
            _prune(parent)
            if _is_intact(cache_path, task.args["checksum"]):
                return cache_path, None
    scratch = loader.unpack_temporary(task.blob)
    return scratch, scratch


def _is_intact(path: str, checksum: str) -> bool:
    if path not in _intact or not os.path.isdir(path):
        if not loader.is_intact(path, checksum):
            return False
        _intact.add(path)
    with suppress(OSError):
        os.utime(path, None)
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
