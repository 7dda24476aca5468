"""Handle other signals like Ctrl-C, and keep Python from missing any of them.

Python runs handlers only between two instructions of the main thread. A signal that arrives just
before this thread blocks, or that another thread receives, stays unhandled for the whole wait.
And if the handler runs inside a finalizer, Python discards its KeyboardInterrupt.
"""

import os
import signal
import socket
import sys
import threading
import time
from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, ExitStack, contextmanager
from types import FrameType

_TERMINATION = (signal.SIGTERM, signal.SIGHUP)
_WAKE = signal.SIGURG
"""Ends a wait, so that pending handlers run. A second Ctrl-C would cancel the first's cleanup."""
_DELAYS = (0.05, 0.1, 0.2, 0.4, 0.8, 1.6)
"""Seconds before each attempt to wake the main thread, which can miss that signal too."""


def deliver_reliably() -> None:
    """Watch the signals of this process until it ends, unless an event loop already does."""
    if threading.current_thread() is not threading.main_thread():
        return
    # With a pipe, reading a mistaken argument such as /dev/fd/3 would wait forever.
    reading, writing = (end.detach() for end in socket.socketpair())
    os.set_blocking(reading, True)
    os.set_blocking(writing, False)
    if (previous := signal.set_wakeup_fd(writing, warn_on_full_buffer=False)) != -1:
        signal.set_wakeup_fd(previous)
        os.close(reading)
        os.close(writing)
        return
    main_thread, report = threading.get_ident(), sys.unraisablehook
    is_discarded = False

    def on_unraisable(unraisable: sys.UnraisableHookArgs) -> None:
        nonlocal is_discarded
        if unraisable.exc_type is KeyboardInterrupt:
            is_discarded = True
        else:
            report(unraisable)

    def on_wake(*_: object) -> None:
        nonlocal is_discarded
        if is_discarded:
            is_discarded = False
            raise KeyboardInterrupt

    def watch() -> None:
        while received := os.read(reading, 512):
            if {signal.SIGINT, *_TERMINATION}.intersection(received):
                for delay in _DELAYS:
                    time.sleep(delay)
                    signal.pthread_kill(main_thread, _WAKE)

    sys.unraisablehook = on_unraisable
    signal.signal(_WAKE, on_wake)
    threading.Thread(target=watch, name="interrupts", daemon=True).start()


def termination_as_interrupt() -> AbstractContextManager[None]:
    """Let SIGTERM and SIGHUP raise KeyboardInterrupt, unless they are handled or ignored."""
    fatal = [number for number in _TERMINATION if signal.getsignal(number) == signal.SIG_DFL]
    return _handling(signal.default_int_handler, *fatal)


def uninterrupted() -> AbstractContextManager[None]:
    """Ignore Ctrl-C, SIGTERM and SIGHUP. Programs that the block starts inherit this."""
    return _handling(signal.SIG_IGN, signal.SIGINT, *_TERMINATION)


@contextmanager
def _handling(
    handler: Callable[[int, FrameType | None], object] | signal.Handlers, *numbers: int
) -> Iterator[None]:
    with ExitStack() as stack:
        if threading.current_thread() is threading.main_thread():
            for number in numbers:
                if signal.getsignal(number) is not None:  # Python cannot restore a handler in C.
                    stack.callback(signal.signal, number, signal.signal(number, handler))
        yield
