"""Start an agent, and wait for its hello."""

import re
import time
from collections.abc import Callable
from dataclasses import dataclass
from typing import Any

from provision.agent import protocol
from provision.agent.loader import MAGIC
from provision.errors import PasswordMissing, PythonMissing, TaskFailed, Unreachable
from provision.transport.become import (
    Refusal,
    explain,
    may_ask,
    open_question,
    own_error,
    prompt_pattern,
    unknown_prompt,
)
from provision.transport.channel import Channel, limited
from provision.transport.payload import payload
from provision.transport.target import Become, Target

START_TIMEOUT = 60.0
"""Seconds to wait for the node to start Python and install the agent."""
LOGIN_OUTPUT_LIMIT = 256 * 1024
_STATUS_LINE = re.compile(re.escape(MAGIC.encode()) + rb" (\w+) ([^\n]*)\n")


@dataclass(eq=False, repr=False)
class Inbox:
    """Data that has arrived but was not read yet."""

    channel: Channel
    buffer: bytearray

    def fill(self, timeout: float) -> bool:
        """Wait for more data. Return False at EOF. Raises TimeoutError."""
        data = self.channel.recv(timeout)
        self.buffer += data
        return bool(data)

    def take(self, size: int) -> bytes:
        data = bytes(memoryview(self.buffer)[:size])
        del self.buffer[:size]
        return data


class StartUp:
    """One attempt to start the agent over a channel.

    Parameters:
        where: ``user@address:port`` for messages.
        may_install: blocks until installing the agent is allowed, and raises if it is denied.
        become, prompt: the other user, and the password prompt to answer.
    """

    def __init__(
        self,
        channel: Channel,
        target: Target,
        where: str,
        may_install: Callable[[], None],
        become: Become | None = None,
        prompt: bytes | None = None,
    ) -> None:
        self._channel = channel
        self._target = target
        self._where = where
        self._may_install = may_install
        self._become = become
        self._prompt = prompt
        self._inbox = Inbox(channel, bytearray())
        self._deadline = time.monotonic() + START_TIMEOUT
        self._password_sent = False
        self._has_loader = False

    def run(self) -> tuple[dict[str, Any], Inbox]:
        """Return the facts in the hello, and the data that has arrived after it.

        Raises:
            TaskFailed: sudo or su refuses.
            Unreachable: anything else.
        """
        try:
            return self._handshake()
        except TimeoutError:
            if self._become and (question := self._open_question()):
                raise self._failed(*unknown_prompt(self._become, question)) from None
            raise self._failed(
                f"the agent did not start within {START_TIMEOUT:g} s",
                "the node may be overloaded, or its login shell may wait for input",
            ) from None
        except EOFError:
            raise self._exit_error() from None
        except protocol.FrameError as error:
            raise self._failed(f"the agent's first message is invalid: {error}") from None
        except OSError as error:
            raise self._failed(f"the connection broke: {error}") from None

    def _handshake(self) -> tuple[dict[str, Any], Inbox]:
        while True:
            status, detail = self._next_line()
            self._has_loader = True
            if status == "have":
                message, _ = protocol.decode(self._read_exactly)
                facts = message.get("hello")
                if not isinstance(facts, dict):
                    raise protocol.FrameError("it contains no facts")
                return facts, self._inbox
            if status == "need":
                self._may_install()
                self._deadline = time.monotonic() + START_TIMEOUT
                data = payload().zipped()
                with limited(START_TIMEOUT, self._channel.close) as timed_out:
                    try:
                        self._channel.send(len(data).to_bytes(8, "big") + data)
                    except OSError:
                        if timed_out.is_set():
                            raise TimeoutError from None
                        raise
            elif status == "old":
                raise self._failed(
                    f"{self._target.python} is Python {detail}; the agent needs 3.7 or newer",
                    "install a newer python3 there and name it in ansible_python_interpreter",
                )
            else:
                raise self._failed(f"the agent cannot start: {detail}")

    def _next_line(self) -> tuple[str, str]:
        """Return the loader's next line, and skip the output of login scripts."""
        buffer = self._inbox.buffer
        while True:
            if match := _STATUS_LINE.search(buffer):
                status, detail = match[1].decode(), match[2].decode("utf-8", "replace")
                del buffer[: match.end()]
                return status, detail.strip()
            self._answer_prompt(buffer)
            if len(buffer) > LOGIN_OUTPUT_LIMIT:
                raise self._failed(
                    "the node prints endless output instead of starting the agent",
                    "a login script (.bashrc) must not print anything without a terminal",
                )
            self._fill()

    def _answer_prompt(self, buffer: bytearray) -> None:
        if self._prompt is None or self._become is None:
            return
        text = buffer.decode("utf-8", "surrogateescape")
        match = re.search(prompt_pattern(self._become, self._prompt), text)
        if match is None:
            return
        buffer[:] = text[match.end() :].encode("utf-8", "surrogateescape")
        if self._become.password is None:
            raise self._cannot_become(
                "it asks for a password and none was given",
                "set ansible_become_password",
                PasswordMissing,
            )
        if self._password_sent:
            raise self._cannot_become(*(explain("incorrect password") or Refusal("", "")))
        self._password_sent = True
        self._channel.send(self._become.password.encode() + b"\n")

    def _fill(self) -> None:
        remaining = max(0.0, self._deadline - time.monotonic())
        if self._open_question():
            remaining = min(remaining, self._target.connect_timeout)
        if not self._inbox.fill(remaining):
            raise EOFError

    def _open_question(self) -> str:
        """Return the prompt at which sudo or su seems to wait, unless it has got the password."""
        if self._become is None or not may_ask(self._become):
            return ""
        if self._password_sent or self._has_loader:
            return ""
        return open_question(self._inbox.buffer.decode("utf-8", "replace"))

    def _read_exactly(self, size: int) -> bytes:
        while len(self._inbox.buffer) < size:
            self._fill()
        return self._inbox.take(size)

    def _exit_error(self) -> Unreachable | TaskFailed:
        """Return an error that explains why the program ended without starting an agent."""
        text = self._inbox.buffer.decode("utf-8", "replace").strip()
        status = self._channel.exit_status(2.0)
        python = self._target.python
        if self._become and (reason := explain(text)):
            return self._cannot_become(*reason)
        if self._become and status == 127 and (program := _missing_program(text, python)):
            hint = "install it there, or correct become_method and become_exe"
            return self._cannot_become(f"{program} was not found on the node", hint)
        if status == 127 or re.search(rf"{re.escape(python)}.*not found", text):
            return PythonMissing(
                f"The module interpreter '{python}' was not found.",
                hint="install it with the raw module (raw: apt-get install -y python3), or name "
                "another one in ansible_python_interpreter",
                host=self._target.name,
            )
        if status == 126:
            return PythonMissing(
                f"{self._where}: {python} cannot be executed: {text[-300:]}",
                hint="name a working Python 3 in ansible_python_interpreter",
                host=self._target.name,
            )
        if self._become and status == 1 and (error := own_error(text)):
            hint = f"log in with `ssh`, and check that {self._become.method} works for this user"
            return self._cannot_become(error, hint)
        output = f": {text[-1000:]}" if text else " without any output"
        exit_status = "" if status is None else f" with status {status}"
        return self._failed(
            f"the agent exited during startup{exit_status}{output}",
            None
            if self._target.plugin
            else "log in with `ssh` as the same user, and check that its shell runs commands",
        )

    def _cannot_become(
        self, reason: str, hint: str, kind: type[TaskFailed] = TaskFailed
    ) -> TaskFailed:
        """Return the error for a refusal by sudo or su. As in Ansible, it only fails the task."""
        assert self._become is not None
        method, user = self._become.method, self._become.user
        message = f"{self._where}: cannot become {user} with {method}: {reason}"
        return kind(message, hint=hint, host=self._target.name)

    def _failed(self, reason: str, hint: str | None = None) -> Unreachable:
        return Unreachable(f"{self._where}: {reason}", hint=hint, host=self._target.name)


def _missing_program(text: str, python: str) -> str:
    """Return the program that a shell or `env` has not found, unless that is Python."""
    match = re.search(r"([\w./+-]+)\W?: (?:(?:command )?not found|No such file)", text)
    return match[1] if match and python not in text else ""
