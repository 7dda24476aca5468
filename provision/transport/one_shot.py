"""Sessions over connections that run one command at a time, such as Ansible's connection plugins.

The agent starts again for each request, receives it on stdin, and ends after its answer.
"""

import contextlib
import io
import secrets
import shlex
import threading
from collections.abc import Callable, Iterator
from concurrent.futures import Future
from dataclasses import replace
from typing import Any

from provision.agent import protocol
from provision.agent.loader import MAGIC
from provision.agent.main import failed
from provision.errors import ProvisionError, Unreachable
from provision.transport.agent_session import failure_of, reply_of, request_head
from provision.transport.become import elevate
from provision.transport.payload import payload
from provision.transport.session import Reply, Request
from provision.transport.startup import StartUp
from provision.transport.target import Become, CommandRunner, Target

_PAYLOAD_REQUEST = f"{MAGIC} need".encode()
# sudo may leave the password unread, so a shell discards the input up to a marker line after it.
_SKIP_PASSWORD = 'while read -r line; do [ "$line" = "$0" ] && exec "$@"; done'


class OneShotSession:
    """Implements ``session.Session``.

    Parameters:
        runner: runs commands on the host.
        may_install: blocks until installing the agent is allowed, and raises if it is denied.
    """

    alive = True

    def __init__(
        self,
        target: Target,
        runner: CommandRunner,
        become: Become | None,
        may_install: Callable[[], None],
    ) -> None:
        self._target = target
        self._runner = runner
        self._become = become
        self._may_install = may_install
        self._call_lock = threading.Lock()
        self._broken_chains: set[int] = set()
        self._facts = self._exchange(b"")[0]

    @property
    def target(self) -> Target:
        return self._target

    @property
    def facts(self) -> dict[str, Any]:
        return self._facts

    def submit(self, request: Request) -> Future[Reply]:
        future: Future[Reply] = Future()
        try:
            future.set_result(self.call(request))
        except ProvisionError as error:
            future.set_exception(error)
        return future

    def call(self, request: Request) -> Reply:
        with self._call_lock:
            if request.chain in self._broken_chains:
                return Reply({}, dropped=True)
            reply = self._call(replace(request, on_output=None))
            if request.chain is not None and failed({"result": reply.result}):
                self._broken_chains.add(request.chain)
            return reply

    def together(self) -> contextlib.AbstractContextManager[None]:
        return contextlib.nullcontext()

    def close(self) -> None:
        pass

    def _call(self, request: Request) -> Reply:
        try:
            head = request_head(1, request, is_last=True)
        except protocol.FrameError as error:
            return Reply(failure_of(f"the request cannot be sent: {error}"))
        _, answer = self._exchange(head + request.blob)
        try:
            return reply_of(*protocol.decode(protocol.reader(io.BytesIO(answer))))
        except (EOFError, protocol.FrameError) as error:
            reason = f"the agent's answer is invalid: {error}" if str(error) else "no answer"
            raise Unreachable(f"{self._where}: {reason}", host=self._target.name) from None

    def _exchange(self, frames: bytes) -> tuple[dict[str, Any], bytes]:
        """Start the agent with this input. Return its facts, and the output after them."""
        channel = _Exchange(self._runner, self._target, self._become, frames)
        start = StartUp(channel, self._target, self._where, self._may_install, self._become)
        facts, inbox = start.run()
        return facts, bytes(inbox.buffer)

    @property
    def _where(self) -> str:
        return f"{self._target.connection}:{self._target.address or self._target.name}"


class _Exchange:
    """Implements ``channel.Channel`` for a program that receives all its input at its start."""

    def __init__(
        self, runner: CommandRunner, target: Target, become: Become | None, frames: bytes
    ) -> None:
        self._runner = runner
        self._command, self._password = elevated_command(payload().command(target.python), become)
        self._frames = frames
        self._status = 0
        self._outputs = self._run(b"")

    def recv(self, timeout: float) -> bytes:
        return next(self._outputs, b"")

    def send(self, data: bytes | memoryview) -> None:
        """Start the program again with the agent's code, which the loader has requested."""
        self._outputs = self._run(bytes(data))

    def exit_status(self, timeout: float) -> int | None:
        return self._status

    def close(self) -> None:
        pass

    def _run(self, code: bytes) -> Iterator[bytes]:
        self._status, stdout, stderr = self._runner.run(
            self._command, self._password + code + self._frames
        )
        if code:
            _, _, stdout = stdout.partition(_PAYLOAD_REQUEST)
        yield stdout if MAGIC.encode() in stdout else stdout + stderr


def elevated_command(argv: list[str], become: Become | None) -> tuple[str, bytes]:
    """Return a command that runs a program as another user, and the stdin with the password."""
    if become is None:
        return shlex.join(argv), b""
    if become.password is None:
        return shlex.join(elevate(become, argv).argv), b""
    marker = secrets.token_hex(8)
    elevated = elevate(become, ["/bin/sh", "-c", _SKIP_PASSWORD, marker, *argv])
    return shlex.join(elevated.argv), f"{become.password}\n{marker}\n".encode()
