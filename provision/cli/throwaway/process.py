"""Run a function in a child process that Ctrl-C, SIGTERM and SIGHUP end in an orderly way.

An interrupted command leaves threads behind, which may still create machines. Only the end of
their process makes it safe to remove the cluster.
"""

from __future__ import annotations

import atexit
import multiprocessing
import os
import signal
import sys
import time
import traceback
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from multiprocessing.connection import Connection
from types import FrameType

import click

from provision.errors import EXIT_ABORTED, ProvisionError

_SIGNALS = (signal.SIGINT, signal.SIGTERM, signal.SIGHUP)

_GRACE = 20.0
"""Seconds that an interrupted child gets to clean up before it is killed."""


@dataclass(frozen=True, slots=True)
class Ending:
    """The exit code of the child, and the error to show, if any."""

    exit_code: int
    error: str = ""


@dataclass(slots=True)
class Interruption:
    """The monotonic time of the first signal, or None."""

    at: float | None = None


@contextmanager
def deferred_signals() -> Iterator[Interruption]:
    """Record the signals that would end this process, so that the block runs to its end."""
    interruption = Interruption()

    def record(number: int, frame: FrameType | None) -> None:
        interruption.at = interruption.at or time.monotonic()

    # nohup ignores SIGHUP, and the test then has to outlast its terminal.
    numbers = [n for n in _SIGNALS if n != signal.SIGHUP or signal.getsignal(n) != signal.SIG_IGN]
    handlers = {number: signal.signal(number, record) for number in numbers}
    try:
        yield interruption
    finally:
        for number, handler in handlers.items():
            signal.signal(number, handler)


def run_in_child(function: Callable[[], None], interruption: Interruption) -> Ending:
    """Call a function in a fork of this process, and wait until that process has ended."""
    context = multiprocessing.get_context("fork")
    reader, writer = context.Pipe(duplex=False)
    with reader, writer:
        child = context.Process(target=_serve, args=(function, writer))
        child.start()
        ending = None
        while child.is_alive():
            if ending is None and reader.poll(0.1):
                ending = reader.recv()
            child.join(0.1 if ending else 0)
            if interruption.at is not None and child.is_alive():
                # The child may not have its handler yet, so the signal is repeated.
                is_late = time.monotonic() - interruption.at > _GRACE
                assert child.pid is not None
                os.kill(child.pid, signal.SIGKILL if is_late else signal.SIGINT)
        if ending is None and reader.poll():
            ending = reader.recv()
    if interruption.at is not None:
        return Ending(EXIT_ABORTED)
    return ending or Ending(1, f"the test's process ended early, with status {child.exitcode}")


def _serve(function: Callable[[], None], writer: Connection) -> None:
    is_ending = False

    def interrupt(number: int, frame: FrameType | None) -> None:
        nonlocal is_ending
        if not is_ending:  # Ctrl-C arrives from both the terminal and the parent.
            is_ending = True
            raise KeyboardInterrupt

    atexit._clear()  # The parent runs its own functions.
    try:
        for number in _SIGNALS:
            if signal.getsignal(number) != signal.SIG_IGN:
                signal.signal(number, interrupt)
        function()
        ending = Ending(0)
    except (KeyboardInterrupt, click.Abort):
        ending = Ending(EXIT_ABORTED)
    except ProvisionError as error:
        ending = Ending(error.exit_code, error.render())
    except click.ClickException as error:
        ending = Ending(error.exit_code, error.format_message())
    except Exception:  # noqa: BLE001 - the parent shows it
        ending = Ending(1, f"the test ended unexpectedly\n{traceback.format_exc()}")
    is_ending = True
    with suppress(OSError):
        writer.send(ending)
        sys.stdout.flush()
        sys.stderr.flush()
    # The end of a fork would wait for threads, and skip the functions that end ssh's processes.
    atexit._run_exitfuncs()
    os._exit(0)
