"""The arguments and the result of a module."""

from __future__ import annotations

import contextlib
import os
import re
import threading
from typing import Any, Callable, Dict, Iterator, List, Mapping, NamedTuple, Optional, Union

from provision.agent import process
from provision.agent.incoming import IncomingContent
from provision.agent.spec import TRUE_WORDS

UNSUPPORTED = "_unsupported"
"""The key that marks the result of a module that raised `Unsupported`."""
_UNSAFE_WRITES = "ANSIBLE_UNSAFE_WRITES"
_running = threading.local()


@contextlib.contextmanager
def collect_warnings() -> Iterator[List[str]]:
    """Yield a list that receives this thread's calls of `warn` during the block."""
    _running.warnings = []
    try:
        yield _running.warnings
    finally:
        del _running.warnings


def warn(message: str) -> None:
    """Add a message to ``warnings`` in the result of the running module, once."""
    warnings: List[str] = getattr(_running, "warnings", [])
    if message not in warnings:
        warnings.append(message)


class ModuleFailed(Exception):
    """A module has failed.

    Parameters:
        message: becomes the result's ``msg``.
        result: further keys of the result.
    """

    def __init__(self, message: str, **result: Any) -> None:
        super().__init__(message)
        self.message = message
        self.result = result


class Unsupported(ModuleFailed):
    """The task is valid for Ansible's module, but needs something that this module lacks.

    Raise it before anything changes. If Ansible's module is installed, it then runs the task.

    Parameters:
        message: becomes the result's ``msg`` if Ansible's module is not installed.
    """

    def __init__(self, message: str) -> None:
        super().__init__(message, **{UNSUPPORTED: True})


class Completed(NamedTuple):
    """A finished program: exit status and output, with undecodable bytes escaped."""

    rc: int
    stdout: str
    stderr: str


class ModuleTask:
    """One call of a module.

    Parameters:
        args: validated arguments with defaults. Every declared parameter is present.
        check: only report what would change.
        diff: include ``diff`` in the result if possible.
        blob: bytes that were sent with the request (file content), or a stream of them.
        env: environment variables for programs, in addition to the agent's own.
        emit: receives text for live output.
        as_ansible: fail or change where Ansible's module does, without tolerances.
        nothing_pending: check mode has left nothing undone, so a real run finds the same state.

    A module's ``run(task)`` returns a dict with at least ``changed``. It can set
    ``task.reply_blob`` to send bytes back.
    """

    def __init__(
        self,
        args: Dict[str, Any],
        check: bool = False,
        diff: bool = False,
        blob: Union[bytes, IncomingContent] = b"",
        env: Optional[Mapping[str, str]] = None,
        emit: Optional[Callable[[str], None]] = None,
        *,
        as_ansible: bool = False,
        nothing_pending: bool = False,
    ) -> None:
        self.as_ansible = as_ansible
        self.nothing_pending = nothing_pending
        self.args = args
        self.check = check
        self.diff = diff
        self.content = blob
        self.env = dict(env or {})
        if args.get("unsafe_writes", False) is None:
            text = self.env.get(_UNSAFE_WRITES, os.environ.get(_UNSAFE_WRITES, ""))
            args["unsafe_writes"] = text.lower() in TRUE_WORDS
        self.emit = emit or (lambda text: None)
        self.reply_blob = b""

    @property
    def accepts_missing(self) -> bool:
        """Whether check mode assumes that an earlier task would create what this one needs."""
        return self.check and not (self.as_ansible or self.nothing_pending)

    def tolerate(self, message: str) -> None:
        """Warn about input that Ansible refuses. With ``as_ansible``, raise ModuleFailed."""
        if self.as_ansible:
            raise self.fail(message)
        warn(message)

    @property
    def blob(self) -> bytes:
        """Return all bytes that were sent with the request. Wait if some are still arriving."""
        if isinstance(self.content, IncomingContent):
            self.content = self.content.whole()
        return self.content

    def run(
        self,
        command: Union[str, List[str]],
        cwd: Optional[str] = None,
        stdin: Optional[str] = None,
        env: Optional[Mapping[str, str]] = None,
        executable: Optional[str] = None,
        must_succeed: bool = False,
    ) -> Completed:
        """Run a program (a list) or a shell command (a string), and wait until it exits.

        If the task times out or the channel closes, the program's whole process group is killed.

        Raises:
            ModuleFailed: the program cannot be started, or it failed and ``must_succeed`` is set.
        """
        environment = dict(self.env, **(env or {}))
        try:
            rc, out, err = process.run(command, cwd, stdin, environment, executable, self.emit)
        except OSError as error:
            name = executable or (command if isinstance(command, str) else command[0])
            raise ModuleFailed(f"cannot run {name}: {error.strerror or error}", rc=2) from None
        except ValueError as error:  # a zero byte, which no argument can contain
            raise ModuleFailed(f"cannot run the command: {error}", rc=2) from None
        if must_succeed and rc != 0:
            command_text = command if isinstance(command, str) else " ".join(command)
            command_text = re.sub(r"://[^/\s]*@", "://********@", command_text)
            raise ModuleFailed(
                f"{command_text}: exit status {rc}: {(err or out).strip()[-2000:]}",
                rc=rc,
                stdout=out,
                stderr=err,
            )
        return Completed(rc, out, err)

    def fail(self, message: str, **result: Any) -> ModuleFailed:
        """Return the exception to raise: ``raise task.fail("...")``."""
        return ModuleFailed(message, **result)
