"""pause: wait for some time, or until the user continues."""

import datetime as dt
import getpass
import os
import select
import sys
import termios
import threading
import time
from collections.abc import Iterator
from contextlib import AbstractContextManager, contextmanager, suppress
from typing import Any

from provision.agent.spec import Param, Spec
from provision.errors import TaskFailed
from provision.runner import private_values
from provision.runner.context import Action, TaskContext
from provision.runner.events import PluginOutput
from provision.runner.outcome import Result

ANSWER_LIMIT = 10.0
"""Seconds to wait for an answer to Ctrl-C. A script that sends it expects the run to end."""
_CTRL_C = b"\x03"
_LONGEST_LINE = 4096
"""A terminal has no longer lines."""
_LOCAL_MODES, _SPECIAL_KEYS = 3, 6


def run(context: TaskContext) -> Result:
    args = context.args
    started, start_time = time.monotonic(), dt.datetime.now()  # noqa: DTZ005  as in Ansible
    user_input = ""
    if args["seconds"] is not None or args["minutes"] is not None:
        seconds = args["seconds"] if args["seconds"] is not None else args["minutes"] * 60
        context.report_progress(f"pausing for {seconds:g} s")
        _wait(context, max(0.0, seconds))
        message = f"Paused for {_duration(args, time.monotonic() - started)}"
    elif sys.stdin.isatty():
        prompt = args["prompt"] or "Press enter to continue, Ctrl+C to interrupt"
        prompt = context.run.secrets.hide(context.censor.text(prompt))
        prompt += ": " if args["echo"] else " (output is hidden): "
        if _can_read_keys():
            user_input = _read_line(context, prompt)
        else:
            user_input = input(prompt) if args["echo"] else getpass.getpass(prompt)
        if not args["echo"]:
            private_values.add_answer(user_input)
        message = "Paused until the user continued"
    else:
        context.run.warn(
            "pause: not waiting for input, because there is no terminal", context.task.at
        )
        message = "Not paused: no terminal"
    return {
        "changed": False,
        "delta": int(time.monotonic() - started),
        "start": str(start_time),
        "stop": str(dt.datetime.now()),  # noqa: DTZ005
        "stdout": message,
        "stdout_lines": [message],
        "stderr": "",
        "rc": 0,
        "user_input": user_input,
        "echo": args["echo"],
    }


def _wait(context: TaskContext, seconds: float) -> None:
    """Wait for some time. On a terminal, Ctrl-C followed by C ends the wait early.

    Raises:
        TaskFailed, KeyboardInterrupt: See ``_ask_whether_to_continue``.
    """
    if not _can_read_keys():
        context.sleep(seconds)
        return
    with _single_keys():
        if context.args["prompt"] and not context.censor.no_log:
            _show(context, context.args["prompt"])
        _show(context, "To continue early, press Ctrl-C and then C.")
        if _wait_for_key((_CTRL_C,), seconds):
            _ask_whether_to_continue(context)


def _read_line(context: TaskContext, prompt: str) -> str:
    """Return a line from the terminal, which is empty after Ctrl-C and C."""
    with _without_interrupt(hidden=0 if context.args["echo"] else termios.ECHO):
        sys.stdout.write(prompt)
        sys.stdout.flush()
        line = os.read(sys.stdin.fileno(), _LONGEST_LINE)
    if not (context.args["echo"] and line.endswith(b"\n")):
        sys.stdout.write("\n")
    if not line.endswith(_CTRL_C):
        return line.decode(errors="replace").removesuffix("\n")
    with _single_keys():
        _ask_whether_to_continue(context)
    return ""


def _ask_whether_to_continue(context: TaskContext) -> None:
    """Raise TaskFailed after A, so that `always` runs, and KeyboardInterrupt without an answer."""
    _show(context, "Press C to continue, or A to abort.")
    key = _wait_for_key((b"c", b"a", _CTRL_C), ANSWER_LIMIT)
    if key == b"a":
        raise TaskFailed("the user has aborted the pause")
    if key != b"c":
        raise KeyboardInterrupt


def _show(context: TaskContext, text: str) -> None:
    context.run.publish(PluginOutput(text=context.censor.text(text), error=True))


def _can_read_keys() -> bool:
    # An aborted run does not wait for other threads, so they could not restore the terminal.
    if threading.current_thread() is not threading.main_thread():
        return False
    try:
        is_in_foreground = os.tcgetpgrp(sys.stdin.fileno()) == os.getpgrp()
    except OSError, ValueError:
        return False
    has_early_answers = bool(select.select([sys.stdin], [], [], 0)[0])
    return is_in_foreground and not has_early_answers


def _single_keys() -> AbstractContextManager[None]:
    """Receive keys at once."""
    return _without_interrupt(hidden=termios.ICANON | termios.ECHO)


@contextmanager
def _without_interrupt(hidden: int) -> Iterator[None]:
    """Receive Ctrl-C as a key that ends a line. Its signal would also end the calling program.

    Parameters:
        hidden: The local modes to turn off.
    """
    previous = termios.tcgetattr(sys.stdin)
    modes = termios.tcgetattr(sys.stdin)
    modes[_LOCAL_MODES] &= ~hidden
    modes[_SPECIAL_KEYS][termios.VINTR] = os.fpathconf(sys.stdin.fileno(), "PC_VDISABLE")
    modes[_SPECIAL_KEYS][termios.VEOL] = _CTRL_C
    if hidden & termios.ICANON:
        modes[_SPECIAL_KEYS][termios.VMIN] = 1
    try:
        termios.tcsetattr(sys.stdin, termios.TCSANOW, modes)
        yield
    finally:
        with suppress(termios.error):  # the terminal may be closed
            termios.tcsetattr(sys.stdin, termios.TCSANOW, previous)


def _wait_for_key(keys: tuple[bytes, ...], seconds: float) -> bytes | None:
    """Return the first of these keys that the user presses in time, or None."""
    end = time.monotonic() + seconds
    while select.select([sys.stdin], [], [], max(0.0, end - time.monotonic()))[0]:
        key = os.read(sys.stdin.fileno(), 1).lower()
        if key in keys:
            return key
        if not key or time.monotonic() >= end:
            break
    time.sleep(max(0.0, end - time.monotonic()))  # if the terminal was closed
    return None


def _duration(args: dict[str, Any], seconds: float) -> str:
    if args["minutes"] is not None:
        return f"{round(seconds / 60, 2)} minutes"
    return f"{round(seconds, 2)} seconds"


ACTION = Action(
    Spec(
        name="pause",
        summary="Wait for some time, or until the user continues.",
        params=(
            Param(
                "seconds",
                "Seconds to wait. After Ctrl-C, press C to continue or A to abort.",
                type="float",
            ),
            Param("minutes", "Minutes to wait.", type="float"),
            Param("prompt", "Text of the prompt."),
            Param("echo", "Show the input.", type="bool", default=True),
        ),
        mutually_exclusive=(("seconds", "minutes"),),
        returns=(
            ("user_input", "the input"),
            ("delta", "duration in seconds"),
            ("start", "start of the pause in the controller's local time"),
            ("stop", "end of the pause"),
            ("echo", "whether the input was shown"),
            ("stdout", "a sentence with the duration"),
        ),
    ),
    run,
)
