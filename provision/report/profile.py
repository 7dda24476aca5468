"""Measure how long tasks, hosts and plays took, and show a table, a timeline or a trace.

A task's time on a host ends when the runner has handled the result. Because the runner sends
several tasks without waiting for results, the first task's time includes the round trip, and the
others appear to take almost none. The profile therefore also shows the time spent on the node.
"""

import json
from collections import defaultdict
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from html import escape
from pathlib import Path

from provision.report.files import prepare, write_file
from provision.runner.events import (
    Event,
    HostFinished,
    PlaybookStarted,
    PlayStarted,
    RunFinished,
    TaskStarted,
)

MAX_TABLE_ROWS = 20
"""The number of tasks in the table."""
_HEAD = f"{'seconds':>9}  {'share':>5}"


class Profile:
    """Measure a run, and print a table when it ends.

    Parameters:
        write_line: prints a line of the table.
        path: the file for a Chrome trace (``.json``, for chrome://tracing and Perfetto) or for a
            timeline as a web page (``.html``).

    Raises:
        ProvisionError: the file cannot be written.
    """

    def __init__(self, write_line: Callable[[str], None], path: Path | None = None) -> None:
        if path is not None:
            prepare(path)
        self._write_line = write_line
        self._path = path
        self._began: float | None = None
        self._play = ""
        self._tasks: dict[int, tuple[str, str, float]] = {}
        self.spans: list[Span] = []
        self.ended = 0.0

    def __call__(self, event: Event) -> None:
        if self._began is None:
            self._began = event.at
        now = event.at - self._began
        if isinstance(event, PlayStarted):
            self._play = event.name
        elif isinstance(event, TaskStarted):
            self._tasks[event.task_id] = (self._play, event.path, now)
        elif isinstance(event, HostFinished):
            play, task, _ = self._tasks.get(event.task_id, (self._play, "meta", now))
            start = max(0.0, now - event.duration)
            self.spans.append(
                Span(
                    play,
                    task,
                    event.host,
                    start,
                    event.duration,
                    str(event.status),
                    event.on_node,
                )
            )
        elif isinstance(event, RunFinished):
            self.ended = now
        elif isinstance(event, PlaybookStarted):
            self._play = event.path

    def close(self) -> None:
        """Print the table and write the file. Raises ProvisionError if writing fails."""
        for line in self.table():
            self._write_line(line)
        if self._path is None:
            return
        if self._path.suffix == ".html":
            write_file(self._path, timeline_page(self.spans, self.ended))
        else:
            write_file(self._path, json.dumps(self.trace()) + "\n")

    def table(self) -> list[str]:
        """Return the longest tasks, the hosts and the plays as lines of text."""
        slowest: dict[tuple[str, str], tuple[float, float]] = defaultdict(lambda: (0.0, 0.0))
        hosts: dict[str, tuple[float, float]] = defaultdict(lambda: (0.0, 0.0))
        plays: dict[str, tuple[float, float]] = {}
        for span in self.spans:
            key = (span.play, span.task)
            slowest[key] = max(slowest[key], (span.duration, span.on_node))
            seconds, on_node = hosts[span.host]
            hosts[span.host] = (seconds + span.duration, on_node + span.on_node)
            first, last = plays.get(span.play, (span.start, 0.0))
            plays[span.play] = (min(first, span.start), max(last, span.start + span.duration))
        lines = ["", f"{_HEAD}  {'on node':>7}  longest tasks (time of the slowest host)"]
        ranked_tasks = sorted(slowest.items(), key=lambda entry: entry[1], reverse=True)
        lines += [
            self._line(duration, task, on_node)
            for (_, task), (duration, on_node) in ranked_tasks[:MAX_TABLE_ROWS]
        ]
        lines.append(f"{_HEAD}  {'on node':>7}  hosts (they waited for the rest of the run)")
        lines += [
            self._line(duration, host, on_node)
            for host, (duration, on_node) in sorted(hosts.items(), key=lambda entry: -entry[1][0])
        ]
        lines.append(f"{_HEAD}  {'':>7}  plays")
        lines += [self._line(last - first, play) for play, (first, last) in plays.items()]
        play_seconds = sum(last - first for first, last in plays.values())
        lines.append(self._line(max(0.0, self.ended - play_seconds), "between and after plays"))
        return lines

    def _line(self, seconds: float, name: str, on_node: float | None = None) -> str:
        share = 100 * seconds / self.ended if self.ended else 0.0
        node = "" if on_node is None else f"{on_node:.3f}"
        return f"{seconds:9.3f}  {share:4.0f}%  {node:>7}  {name}"

    def trace(self) -> dict[str, object]:
        """Return the run in Chrome's trace format, with one thread per host.

        Format: https://chromium.googlesource.com/catapult/+/HEAD/tracing/docs
        """
        threads = {host: n for n, host in enumerate(dict.fromkeys(s.host for s in self.spans), 1)}
        names = [
            {"ph": "M", "name": "thread_name", "pid": 1, "tid": number, "args": {"name": host}}
            for host, number in threads.items()
        ]
        task_events = [
            {
                "ph": "X",
                "name": span.task,
                "cat": span.play,
                "pid": 1,
                "tid": threads[span.host],
                "ts": round(span.start * 1e6),
                "dur": round(span.duration * 1e6),
                "args": {"status": span.status, "on_node": span.on_node},
            }
            for span in self.spans
        ]
        return {"displayTimeUnit": "ms", "traceEvents": [*names, *task_events]}


@dataclass(frozen=True, slots=True)
class Span:
    """The timing of one task on one host.

    Parameters:
        start: seconds since the run began.
        on_node: the seconds that the agent on the node measured. The rest of the duration is spent
            on the network, in the runner, or waiting.
    """

    play: str
    task: str
    host: str
    start: float
    duration: float
    status: str
    on_node: float


ROW_HEIGHT, LABEL_WIDTH = 28, 160
"""The timeline's row height and label width in pixels."""
COLORS = {
    "ok": "#4c9f70",
    "changed": "#d9a441",
    "skipped": "#8fb6c9",
    "failed": "#c8553d",
    "unreachable": "#8d3b72",
}
_STYLE = (
    "body{font:14px sans-serif;margin:24px;color:#222;background:#fff}"
    "svg{width:100%}rect:hover{stroke:#000}text{font-size:13px;fill:#222}"
)


def timeline_page(spans: Sequence[Span], seconds: float) -> str:
    """Return a web page with a row per host and a bar per task.

    Parameters:
        seconds: the duration of the run.
    """
    hosts = list(dict.fromkeys(span.host for span in spans))
    height = ROW_HEIGHT * (len(hosts) + 1)
    parts = [
        f'<text x="0" y="{ROW_HEIGHT * (row + 1) + 18}">{escape(host)}</text>'
        for row, host in enumerate(hosts)
    ]
    for tenth in range(0, 11, 2):
        x = f"calc({LABEL_WIDTH}px + (100% - {LABEL_WIDTH}px) * {tenth / 10 * 0.97})"
        parts.append(
            f'<text style="transform:translateX({x})" y="16">{seconds * tenth / 10:.2f} s</text>'
        )
    total = seconds or 1.0
    bars = [
        f'<rect x="{span.start / total * 1000:.2f}" '
        f'y="{ROW_HEIGHT * (hosts.index(span.host) + 1)}" '
        f'width="{max(span.duration / total * 1000, 0.4):.2f}" height="{ROW_HEIGHT - 6}" '
        f'fill="{COLORS.get(span.status, "#999")}"><title>{escape(span.task)}: {escape(span.host)} '
        f"{span.status}, {span.duration:.3f} s, on the node {span.on_node:.3f} s</title></rect>"
        for span in spans
    ]
    return (
        '<!doctype html><html lang="en"><meta charset="utf-8"><title>Timeline</title>'
        f"<style>{_STYLE}</style><h1>Timeline of {seconds:.2f} s</h1>"
        f'<svg height="{height}">{"".join(parts)}'
        f'<svg x="{LABEL_WIDTH}" width="calc(100% - {LABEL_WIDTH}px)" height="{height}" '
        f'viewBox="0 0 1000 {height}" preserveAspectRatio="none">{"".join(bars)}'
        "</svg></svg></html>\n"
    )
