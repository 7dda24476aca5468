"""Run a command in another process: it gets a serialized request, and sends events back.

A run changes its process for good: it loads Ansible's plugins, runs pytest, and remembers what it
has decrypted. Requests and passwords travel through a socket, so no other user can read them.
"""

import gc
import os
import signal
import sys
import tempfile
import threading
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from multiprocessing.connection import Connection, Pipe
from pathlib import Path
from typing import Any

from provision import GC_THRESHOLDS, processes, workflow_commands
from provision.errors import EXIT_ABORTED, ProvisionError
from provision.interrupts import deliver_reliably
from provision.invocation.command_passwords import CommandPasswords
from provision.invocation.invocation import Invocation
from provision.printing import echo
from provision.transport import lazy_invoke
lazy from provision.report.command_output import CommandOutput, PhaseOutput
lazy from provision.report.narration import Line

_PROGRAM = f"from {__name__} import serve; serve()"
_CLEANUP_TIMEOUT = 120.0
"""Seconds that an interrupted worker gets to remove its machines."""
_PROGRESS_INTERVAL = 0.5


@dataclass(frozen=True, slots=True, repr=False)
class _Order:
    """The call that a worker makes, with the parts of the invocation that it needs."""

    function: Callable[[Any, Invocation], Any]
    request: Any
    named: str | None
    root: Path | None
    verbosity: int
    ansible_errors: bool
    passwords: CommandPasswords
    sends_progress: bool


@dataclass(frozen=True, slots=True)
class Finished[Result]:
    """How a worker has ended.

    Parameters:
        result: what its function has returned; None after an error.
        exit_code: that of the error, or 0.
        output: everything that it has printed, including the error.
    """

    result: Result | None
    exit_code: int = 0
    output: str = ""


def call[Request, Result](
    function: Callable[[Request, Invocation], Result],
    request: Request,
    invocation: Invocation,
    *,
    environment: dict[str, str],
    folder: Path | None = None,
    descriptors: Sequence[int] = (),
) -> Finished[Result]:
    """Call a function of a module in a new process, and wait for it. See ``started``."""
    with started(
        function,
        request,
        invocation,
        environment=environment,
        folder=folder,
        descriptors=descriptors,
    ) as wait:
        return wait(None)


@contextmanager
def started[Request, Result](
    function: Callable[[Request, Invocation], Result],
    request: Request,
    invocation: Invocation,
    *,
    environment: dict[str, str],
    folder: Path | None = None,
    descriptors: Sequence[int] = (),
    shows_progress: bool = False,
) -> Iterator[Callable[[PhaseOutput | None], Finished[Result]]]:
    """Start a worker, and yield a function that waits for it. The end of the block stops it.

    Parameters:
        descriptors: the open files that the request names.
        shows_progress: that function shows it in a phase. Such a worker shares the terminal, so it
            can ask.
    """
    order = _Order(
        function,
        request,
        invocation.named,
        invocation.root,
        invocation.verbosity,
        invocation.ansible_errors,
        invocation.passwords,
        sends_progress=shows_progress,
    )
    connection, workers_end = Pipe()
    with (
        # A pipe for the output could fill up while the worker cleans up after Ctrl-C.
        tempfile.TemporaryFile("w+", errors="replace") as log,
        workers_end,
        processes.running(
            # -P keeps files in the current folder from replacing Python's modules.
            [sys.executable, "-P", "-c", _PROGRAM, str(workers_end.fileno())],
            pass_fds=[workers_end.fileno(), *descriptors],
            cwd=folder,
            env={**environment, "NO_COLOR": "1"},
            stdout=log,
            stderr=log,
            grace=_CLEANUP_TIMEOUT,
            **({"stdin": processes.INHERIT} if shows_progress else _IN_BACKGROUND),
        ) as worker,
        connection,
    ):

        def wait(phase: PhaseOutput | None) -> Finished[Result]:
            result = None
            with connection, suppress(EOFError, ConnectionError):
                result = _follow(connection, phase)
            exit_code = worker.wait()
            log.seek(0)
            return Finished(result, exit_code, log.read())

        workers_end.close()
        with suppress(ConnectionError):
            connection.send(order)
        yield wait


_IN_BACKGROUND: dict[str, Any] = {"mode": "background", "stop_signal": signal.SIGINT}


def _follow(connection: Connection, phase: PhaseOutput | None) -> Any:
    """Show a worker's events, and return its result."""
    while not isinstance(event := connection.recv(), Finished):
        if phase and isinstance(event, str):
            phase.progress("", event)
        elif phase:
            phase.write(event)
    return event.result


def serve() -> None:
    """Be the worker: make the call, and exit as the command line would."""
    deliver_reliably()
    gc.set_threshold(*GC_THRESHOLDS)
    lazy_invoke.defer()
    workflow_commands.start()
    connection, lock = Connection(int(sys.argv[1])), threading.Lock()
    os.set_inheritable(connection.fileno(), False)

    def send(event: object) -> None:
        with lock, suppress(ConnectionError):  # The caller is gone, but the cleanup goes on.
            connection.send(event)

    order: _Order = connection.recv()
    invocation = Invocation(
        order.named,
        order.verbosity,
        root=order.root,
        ansible_errors=order.ansible_errors,
        passwords=order.passwords,
        screen=(lambda output: _Relay(output, send)) if order.sends_progress else None,
    )
    exit_code = 0
    try:
        with invocation.running():
            send(Finished(order.function(order.request, invocation)))
    except ProvisionError as error:
        echo(invocation.error_text(error), error=True)
        exit_code = error.exit_code
    except KeyboardInterrupt:
        os._exit(EXIT_ABORTED)  # Python would wait for threads, such as one that awaits a boot.
    finally:
        workflow_commands.stop()
    gc.freeze()
    sys.exit(exit_code)


class _Relay:
    """A screen that sends its lines, and the name of what is running."""

    def __init__(self, output: CommandOutput, send: Callable[[object], None]) -> None:
        self._output, self._send, self._closed = output, send, threading.Event()
        threading.Thread(target=self._report_work, name="progress", daemon=True).start()

    def write(self, lines: list[Line]) -> None:
        self._send(lines)

    def close(self) -> None:
        self._closed.set()

    def _report_work(self) -> None:
        shown = ""
        while not self._closed.wait(_PROGRESS_INTERVAL):
            running = [row for row in self._output.rows() if not row.mark]
            text = "; ".join(f"{row.title}: {row.text}".removesuffix(": ") for row in running)
            if text and text != shown:
                self._send(shown := text)
