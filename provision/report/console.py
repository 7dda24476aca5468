"""Write what happens to a terminal or a log.

``PlainScreen`` writes lines only. It is for logs, CI and ``--no-color``. ``provision.report.live``
has the screens that redraw lines.
"""

import os
import threading
import time
from typing import Protocol, TextIO

from provision.report.narration import Display, Line, Narrator
from provision.report.progress import Follower, Progress, UnderWay
from provision.report.text import seconds
from provision.runner.events import Event
from provision.terminal import clean
lazy from provision.report.live import LiveScreen


class Screen(Protocol):
    """Writes lines, and shows what is running."""

    def write(self, lines: list[Line]) -> None: ...

    def close(self) -> None: ...


class Console:
    """Shows the events of a run on a screen. Events may come from several threads."""

    def __init__(self, narrator: Narrator, progress: Progress, screen: Screen) -> None:
        self._narrator = narrator
        self._progress = progress
        self._screen = screen
        self._lock = threading.Lock()

    def __call__(self, event: Event) -> None:
        with self._lock:
            self._progress.follow(event)
            lines = list(self._narrator.tell(event))
            if lines:
                self._screen.write(lines)

    def close(self) -> None:
        """Restore the terminal."""
        self._screen.close()


def make_console(
    stream: TextIO,
    *,
    errors: TextIO | None = None,
    color: bool | None = None,
    verbosity: int = 0,
    live: bool | None = None,
    display: Display | None = None,
) -> Console:
    """Create a console that writes to a stream.

    Parameters:
        errors: receives warnings unless the stream is a terminal. The default is the stream.
        color: use colors. The default is to use them on a terminal, unless NO_COLOR is set
            (https://no-color.org).
        verbosity: the number of -v options, 0 to 3.
        live: show the busy hosts below the lines and redraw them in place. The default is to do so
            on a terminal, unless ``color`` is False.
    """
    live_by_default, color = terminal_abilities(stream, color)
    if live is None:
        live = live_by_default
    progress = Progress()
    screen: Screen
    if live:
        screen = LiveScreen(stream, progress, color=color)
    else:
        screen = PlainScreen(stream, progress, errors=errors, color=color)
    return Console(Narrator(verbosity, display), progress, screen)


def terminal_abilities(stream: TextIO, color: bool | None) -> tuple[bool, bool]:
    """Return whether lines can be redrawn in place, and whether to use colors.

    Parameters:
        color: False disables both redrawing and colors. None uses colors on a terminal, unless
            NO_COLOR is set.
    """
    terminal = stream.isatty() and os.environ.get("TERM", "") != "dumb"
    if color is None:
        return terminal, terminal and not os.environ.get("NO_COLOR")
    return terminal and color, color


# Seconds before the first "still running" line, and between later ones.
FIRST_REMINDER, NEXT_REMINDERS = 5.0, 15.0

_CODES = {
    "added": "32",
    "changed": "33",
    "failed": "31",
    "heading": "1",
    "hunk": "36",
    "ignored": "36",
    "ok": "32",
    "removed": "31",
    "retry": "35",
    "skipped": "36",
    "unreachable": "1;31",
    "warning": "1;35",
}


class PlainScreen:
    """Writes lines, and reminders of tasks that run for a long time.

    Parameters:
        errors: receives lines that are errors. The default is the stream.
        first_reminder: the seconds that a task runs before the first reminder.
        next_reminders: the seconds between reminders.
    """

    def __init__(
        self,
        stream: TextIO,
        progress: Follower,
        *,
        errors: TextIO | None = None,
        color: bool = False,
        first_reminder: float = FIRST_REMINDER,
        next_reminders: float = NEXT_REMINDERS,
    ) -> None:
        self._stream = stream
        self._errors = errors or stream
        self._progress = progress
        self._color = color
        self._first_reminder = first_reminder
        self._next_reminders = next_reminders
        self._lock = threading.Lock()
        self._closed = threading.Event()
        self._watcher: threading.Thread | None = None
        self._pipe_closed = False

    def write(self, lines: list[Line]) -> None:
        with self._lock:
            if not self._pipe_closed:
                self._write_lines(lines)
            if self._watcher is None and not self._closed.is_set():
                self._watcher = threading.Thread(
                    target=self._watch, name="still-running", daemon=True
                )
                self._watcher.start()

    def _write_lines(self, lines: list[Line]) -> None:
        previous = self._stream
        try:
            for line in lines:
                stream = self._errors if line.error else self._stream
                if stream is not previous:  # Keep the order if both streams are the same file.
                    previous.flush()
                    previous = stream
                stream.write(_encodable(self._styled(line) + "\n", stream))
            previous.flush()
        except BrokenPipeError:
            # The reader has exited, as in `... | head`. The run continues, so that no host is left
            # half configured.
            self._pipe_closed = True

    def close(self) -> None:
        self._closed.set()
        if self._watcher is not None:
            self._watcher.join()

    def _styled(self, line: Line) -> str:
        code = _CODES.get(line.style) if self._color and line.text else None
        text = clean(line.text)
        return f"\x1b[{code}m{text}\x1b[0m" if code else text

    def _watch(self) -> None:
        last_reminders: dict[tuple[str, int], float] = {}
        while not self._closed.wait(min(1.0, self._first_reminder / 2)):
            now = time.time()
            under_way = self._progress.under_way()
            last_reminders = {
                key: last_reminders.get(
                    key, entry.since + self._first_reminder - self._next_reminders
                )
                for entry in under_way
                for key in [(entry.host, entry.task_id)]
            }
            due_entries = [
                entry
                for entry in under_way
                if now - last_reminders[entry.host, entry.task_id] >= self._next_reminders
            ]
            if due_entries:
                # Reset all timers together, so that a reminder per host does not fill the log.
                last_reminders.update(dict.fromkeys(last_reminders, now))
                self.write([Line(text) for text in still_running(due_entries, now)])


def still_running(entries: list[UnderWay], now: float) -> list[str]:
    """Return one line per running task, and one per host with output."""
    lines: list[str] = []
    for path in dict.fromkeys(entry.path for entry in entries):
        same_task = [entry for entry in entries if entry.path == path]
        hosts = ", ".join(entry.host for entry in same_task)
        longest = max(now - entry.since for entry in same_task)
        lines.append(f"still running: [{hosts}] {path}".rstrip() + f": {seconds(longest)}")
        lines += [f"    {entry.host}: {entry.output}" for entry in same_task if entry.output]
    return lines


def _encodable(text: str, stream: TextIO) -> str:
    """Replace characters that the stream's encoding lacks."""
    encoding = getattr(stream, "encoding", None) or "utf-8"
    return text.encode(encoding, "replace").decode(encoding, "replace")
