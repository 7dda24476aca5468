"""pause: wait for some time, or until the user continues."""

from __future__ import annotations

import datetime as dt
import getpass
import sys
import time
from typing import Any

from provision.agent.spec import Param, Spec
from provision.runner import private_values
from provision.runner.context import Action, TaskContext
from provision.runner.outcome import Result


def run(context: TaskContext) -> Result:
    args = context.args
    started, start_time = time.monotonic(), dt.datetime.now()  # noqa: DTZ005  as in Ansible
    user_input = ""
    if args["seconds"] is not None or args["minutes"] is not None:
        seconds = args["seconds"] if args["seconds"] is not None else args["minutes"] * 60
        context.report_progress(f"pausing for {seconds:g} s")
        context.sleep(max(0.0, seconds))
        message = f"Paused for {_duration(args, time.monotonic() - started)}"
    elif sys.stdin.isatty():
        prompt = args["prompt"] or "Press enter to continue, Ctrl+C to interrupt"
        if args["echo"]:
            user_input = input(f"{prompt}: ")
        else:
            user_input = getpass.getpass(f"{prompt} (output is hidden): ")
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


def _duration(args: dict[str, Any], seconds: float) -> str:
    if args["minutes"] is not None:
        return f"{round(seconds / 60, 2)} minutes"
    return f"{round(seconds, 2)} seconds"


ACTION = Action(
    Spec(
        name="pause",
        summary="Wait for some time, or until the user continues.",
        params=(
            Param("seconds", "Seconds to wait.", type="float"),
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
