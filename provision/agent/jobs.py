"""Run modules in the background: ``async`` with ``poll: 0``.

A job is a separate process, so that it outlives the agent and the connection. Its result is in a
file with the same format as Ansible's, so that both tools can read it:
https://docs.ansible.com/ansible/latest/collections/ansible/builtin/async_status_module.html
"""

from __future__ import annotations

import json
import os
import signal
from contextlib import suppress
from typing import Any, Callable, Dict

from provision.agent.filesystem import safe_path


def start(directory: str, work: Callable[[], Dict[str, Any]]) -> Dict[str, Any]:
    """Run ``work`` in a separate process, and return the result that the task registers.

    Parameters:
        directory: the folder for the result's file. It is created if necessary.
        work: returns the result. Modules that are already imported are not imported again.

    Raises:
        OSError: the file cannot be written, or the process cannot be started.
        ModuleFailed: another user's link leads to the directory.
    """
    folder = os.path.expanduser(directory)
    safe_path.make_directories(folder, 0o700)
    number = int.from_bytes(os.urandom(8), "big") % 10**12
    jid = f"j{number}.{os.getpid()}"
    path = os.path.join(folder, jid)
    initial_result = {"started": True, "finished": False, "ansible_job_id": jid}
    _write(path, initial_result)
    child = os.fork()
    if child:
        os.waitpid(child, 0)
        return dict(initial_result, results_file=path, changed=True)
    status = 1
    try:
        os.setsid()
        if os.fork() == 0:  # a grandchild, so that kill_all does not find it
            _detach()
            _write(path, work())
        status = 0
    finally:
        os._exit(status)
    raise AssertionError("not reached")


def _detach() -> None:
    """Close the agent's files, and reset its signal handlers."""
    for name in os.listdir("/proc/self/fd" if safe_path.CAN_PIN else "/dev/fd"):
        if int(name) > 2:
            with suppress(OSError):  # the descriptor that listdir used is already closed
                os.close(int(name))
    for number in (signal.SIGTERM, signal.SIGHUP, signal.SIGINT):
        signal.signal(number, signal.SIG_DFL)


def _write(path: str, result: Dict[str, Any]) -> None:
    """Write the file atomically. Only its owner can read it, since results may hold secrets."""
    with safe_path.pinned_name(path) as name:
        temporary = name + ".tmp"
        handle = os.open(temporary, os.O_WRONLY | os.O_CREAT | os.O_EXCL, 0o600)
        with os.fdopen(handle, "w", encoding="utf-8", errors="surrogateescape") as file:
            json.dump(result, file)
        os.rename(temporary, name)
