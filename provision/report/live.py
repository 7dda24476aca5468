"""Show lines on a terminal, and below them what is running, redrawn in place."""

import threading
import time
from collections.abc import Callable
from typing import TextIO

from rich.console import Console, Group, RenderableType
from rich.live import Live
from rich.spinner import Spinner
from rich.table import Table
from rich.text import Text

from provision.report.narration import Line
from provision.report.progress import TEXT_WIDTH, Follower, PhaseRow, UnderWay
from provision.report.text import seconds
from provision.terminal import clean

_STYLES = {
    "added": "green",
    "changed": "yellow",
    "failed": "red",
    "heading": "bold",
    "hunk": "cyan",
    "ignored": "cyan",
    "ok": "green",
    "removed": "red",
    "retry": "magenta",
    "skipped": "cyan",
    "unreachable": "bold red",
    "warning": "bold magenta",
}
_MAX_HOSTS = 8
# Seconds that a task runs before it is shown. Shorter tasks would only flicker.
_SHOWN_AFTER = 0.5
_REFRESH_INTERVAL = 0.125


class LiveScreen:
    """Writes lines above a table of running tasks."""

    def __init__(self, stream: TextIO, progress: Follower, *, color: bool) -> None:
        self._progress = progress
        self._console = Console(
            file=stream, force_terminal=True, no_color=not color, highlight=False, emoji=False
        )
        self._live = self._new_live()
        self._lock = threading.Lock()
        self._closed = threading.Event()
        self._watcher = threading.Thread(target=self._watch, name="live", daemon=True)
        self._watcher.start()

    def write(self, lines: list[Line]) -> None:
        with self._lock:
            if not self._progress.under_way():
                self._live.stop()  # A prompt may follow.
            for line in lines:
                self._console.print(
                    Text(clean(line.text), _STYLES.get(line.style, "")), soft_wrap=True
                )
            if self._live.is_started:
                self._live.refresh()

    def close(self) -> None:
        self._closed.set()
        self._watcher.join()
        with self._lock:
            self._live.stop()

    def _new_live(self) -> Live:
        return Live(
            console=self._console,
            get_renderable=self._table,
            auto_refresh=False,  # Rich's thread would draw at the same time as ``write``.
            transient=True,
            redirect_stdout=False,
            redirect_stderr=False,
        )

    def _watch(self) -> None:
        """Redraw the table. It appears only after a task has run for a while."""
        while not self._closed.wait(_REFRESH_INTERVAL):
            with self._lock:
                if not self._live.is_started and self._slow_tasks(time.time()):
                    self._live = self._new_live()  # The old one would erase its last height again.
                    self._live.start()
                if self._live.is_started:
                    self._live.refresh()

    def _slow_tasks(self, now: float) -> list[UnderWay]:
        return [entry for entry in self._progress.under_way() if now - entry.since >= _SHOWN_AFTER]

    def _table(self) -> RenderableType:
        now = time.time()
        entries = self._slow_tasks(now)
        table = Table.grid(padding=(0, 1), expand=True)
        table.add_column(no_wrap=True)
        table.add_column(no_wrap=True, justify="right")
        table.add_column(no_wrap=True, overflow="ellipsis", ratio=1)
        for entry in entries[:_MAX_HOSTS]:
            table.add_row(
                Text(clean(f"  {entry.host}"), "bold"),
                seconds(now - entry.since),
                _activity(entry),
            )
        if len(entries) > _MAX_HOSTS:
            table.add_row(f"  and {len(entries) - _MAX_HOSTS} more", "", "")
        return table


class PhaseScreen(LiveScreen):
    """Writes lines above the running phases.

    Parameters:
        rows: returns the phases.
    """

    def __init__(
        self,
        stream: TextIO,
        progress: Follower,
        rows: Callable[[], list[PhaseRow]],
        *,
        color: bool,
    ) -> None:
        self._rows = rows
        self._spinner = Spinner("dots")
        super().__init__(stream, progress, color=color)

    def _table(self) -> RenderableType:
        frame = str(self._spinner.render(time.time()))
        rows = [
            row if row.mark else row._replace(mark=frame, text=_shorten(row.text))
            for row in self._rows()
        ]
        return Group(*(Text(str(row), no_wrap=True, overflow="ellipsis") for row in rows))


def _activity(entry: UnderWay) -> Text:
    """Return the step, and after it the last line of its output."""
    if entry.output in ("", entry.step):
        return Text(clean(entry.output or entry.path))
    return Text.assemble(clean(entry.step), (clean(f"  {entry.output}"), "dim"))


def _shorten(text: str, width: int = TEXT_WIDTH) -> str:
    return text if len(text) <= width else f"{text[: width - 1]}…"
