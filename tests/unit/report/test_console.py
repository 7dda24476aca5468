"""Consoles on terminals and on other streams."""

import re
import subprocess
import sys
import threading

from provision.report.console import PlainScreen, make_console, still_running
from provision.report.narration import Display, Narrator
from provision.report.progress import Progress, UnderWay
from provision.runner.events import (
    HostFinished,
    Output,
    PlayStarted,
    RunFinished,
    Status,
    TaskStarted,
    Warned,
)
from tests.unit.report.support import Terminal


def test_the_table_shows_running_tasks_and_disappears_at_the_end() -> None:
    output_shown = threading.Event()

    class WatchedTerminal(Terminal):
        def write(self, text: str) -> int:
            if "Unpacking" in text:
                output_shown.set()
            return super().write(text)

    stream = WatchedTerminal(terminal=True)
    console = make_console(stream, live=True)
    console(PlayStarted(name="play [x]", hosts=("n1",)))
    console(TaskStarted(task_id=1, path="slow", module="apt"))
    console(Output(task_id=1, host="n1", text="Unpacking [bold]foo[/bold]\n"))
    assert output_shown.wait(30)
    console(HostFinished(task_id=1, host="n1", status=Status.OK, result={}))
    console(RunFinished(recap={}, duration=1.0, exit_code=0))
    console.close()
    text = stream.getvalue()
    assert "Unpacking [bold]foo[/bold]" in text
    assert text.count("\x1b[?25l") == text.count("\x1b[?25h")  # The cursor is visible again.
    plain_text = re.sub(r"\x1b\[[0-9;?]*[a-zA-Z]", "", text)
    assert "PLAY [play [x]]" in plain_text
    assert "ok: [n1]" in plain_text


def test_long_lines_are_not_wrapped() -> None:
    stream = Terminal(terminal=True)
    console = make_console(stream, live=True, color=False)
    console(PlayStarted(name="p", hosts=("n1",)))
    console(TaskStarted(task_id=1, path="t", module="debug"))
    console(HostFinished(task_id=1, host="n1", status=Status.FAILED, result={"msg": "x " * 200}))
    console.close()
    assert "x " * 199 + "x" in stream.getvalue()
    assert "\x1b[3" not in stream.getvalue()


def test_closing_twice_is_harmless() -> None:
    console = make_console(Terminal(terminal=True), live=True)
    console.close()
    console.close()


def test_warnings_and_optionally_failures_go_to_stderr() -> None:
    stdout, stderr = Terminal(), Terminal()
    console = make_console(stdout, errors=stderr, display=Display(failed_stderr=True))
    console(Warned(message="careful"))
    console(HostFinished(task_id=1, host="n1", status=Status.FAILED, result={"msg": "no"}))
    console.close()
    assert stdout.getvalue() == ""
    assert "[WARNING]: careful\n" in stderr.getvalue()
    assert "fatal: [n1]: FAILED!" in stderr.getvalue()


def test_characters_that_the_encoding_lacks_are_replaced() -> None:
    import io

    buffer = io.BytesIO()
    stream = io.TextIOWrapper(buffer, encoding="ascii")
    console = make_console(stream)
    console(PlayStarted(name="é\N{SNOWMAN}", hosts=("n1",)))
    console.close()
    stream.flush()
    assert b"PLAY [??]" in buffer.getvalue()


def test_a_closed_pipe_does_not_stop_the_run() -> None:
    class Pipe(Terminal):
        def write(self, text: str) -> int:
            raise BrokenPipeError

    console = make_console(Pipe())
    for _ in range(2):
        console(PlayStarted(name="x", hosts=("n1",)))
    console.close()


def test_only_terminals_have_colors_by_default() -> None:
    for color, expected in ((None, False), (False, False), (True, True)):
        stream = Terminal()
        console = make_console(stream, color=color)
        console(PlayStarted(name="x", hosts=("n1",)))
        console.close()
        assert ("\x1b[" in stream.getvalue()) is expected


def test_reminders_show_hosts_and_their_last_line() -> None:
    entries = [
        UnderWay("n1", 1, "web : Install", 100.0, "Unpacking foo"),
        UnderWay("n2", 1, "web : Install", 103.0),
        UnderWay("n3", 2, "other", 110.0),
        UnderWay("Swarm", 3, "", 110.0),
    ]
    assert still_running(entries, 118.0) == [
        "still running: [n1, n2] web : Install: 18 s",
        "    n1: Unpacking foo",
        "still running: [n3] other: 8.0 s",
        "still running: [Swarm]: 8.0 s",
    ]


def test_a_log_has_reminders_of_long_tasks() -> None:
    import threading

    reminded = threading.Event()

    class Stream(Terminal):
        def write(self, text: str) -> int:
            if text.startswith("still running"):
                reminded.set()
            return super().write(text)

    from provision.report.console import Console
    from provision.runner.events import TaskStarted

    progress = Progress()
    stream = Stream()
    console = Console(
        Narrator(),
        progress,
        PlainScreen(stream, progress, first_reminder=0.02, next_reminders=0.02),
    )
    console(PlayStarted(name="x", hosts=("n1", "n2")))
    console(TaskStarted(task_id=1, path="slow", module="command"))
    assert reminded.wait(30)
    console.close()
    assert "still running: [n1, n2] slow: " in stream.getvalue()
    assert "\r" not in stream.getvalue()


def test_plain_output_does_not_import_rich() -> None:
    code = (
        "import io, sys\n"
        "from provision.report.console import make_console\n"
        "make_console(io.StringIO()).close()\n"
        "sys.exit('rich' in sys.modules)\n"
    )
    assert subprocess.run([sys.executable, "-c", code]).returncode == 0
