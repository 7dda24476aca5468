"""Turn events into lines of text.

The lines are those of ansible-playbook's default callback, because people and scripts are used to
them. Failures also show the reason, the location and a hint.
"""

import json
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, fields
from pathlib import Path
from typing import Any, NamedTuple

from provision.errors import Location
from provision.located import location_of
from provision.report.results import (
    failure_message,
    long_output,
    message,
    serialized,
    warning_texts,
)
from provision.report.text import diff_lines, indent, plain_value, seconds
from provision.runner import events
from provision.runner.events import Event, RunFinished, Status, Tally
from provision.terminal import clean

WIDTH = 80
_STATUS_WORDS = {
    Status.OK: "ok",
    Status.CHANGED: "changed",
    Status.SKIPPED: "skipping",
    Status.FAILED: "fatal",
    Status.UNREACHABLE: "fatal",
}
_DIFF_STYLES = {"+": "added", "-": "removed", "@": "hunk"}
_INCLUDES = frozenset({"include_role", "include_tasks"})
# Modules whose results would fill the terminal with -v
_FACT_MODULES = frozenset({"gather_facts", "setup"})


class Line(NamedTuple):
    """A line of output.

    Parameters:
        style: a status, "heading", "warning", "retry", "added" and so on, or "" for plain text.
        error: write the line to stderr, so that stdout contains results only.
    """

    text: str
    style: str = ""
    error: bool = False


@dataclass(frozen=True, eq=False, repr=False)
class Display:
    """Settings of Ansible's default callback.

    Parameters:
        result_format: json or yaml.
        pretty: whether to indent results. None leaves that to the format.
        ok_hosts, skipped_hosts: show hosts on which a task was ok or skipped.
        failed_stderr: write failures to stderr.
        custom_stats: show the data of set_stats.
        deprecations: show deprecation warnings.
        trace: show the runner's internal steps at any verbosity.
    """

    result_format: str = "json"
    pretty: bool | None = None
    ok_hosts: bool = True
    skipped_hosts: bool = True
    failed_stderr: bool = False
    custom_stats: bool = True
    deprecations: bool = True
    trace: bool = False


def heading(text: str) -> Line:
    """Return a heading such as ``TASK [x] *****``."""
    return Line(f"{text} {'*' * max(3, WIDTH - len(text) - 1)}", "heading")


class Narrator:
    """Turns each event into lines.

    Parameters:
        verbosity: 1 shows every result, 2 also the locations of tasks, 3 all fields of results.
    """

    def __init__(self, verbosity: int = 0, display: Display | None = None) -> None:
        self._verbosity = verbosity
        self._display = display or Display()
        self._tasks: dict[int, events.TaskStarted] = {}
        self._shown_task: int | None = None
        self._excerpts: set[tuple[int, Location | None]] = set()
        self._deprecations: set[str] = set()
        self._any_item_failed: dict[tuple[int, str], bool] = {}

    def tell(self, event: Event) -> Iterator[Line]:
        match event:
            case events.TaskStarted():
                self._tasks[event.task_id] = event
                self._shown_task = None  # A task can begin again if it is included in a loop.
                # With the free strategy, the heading is written together with each result.
                if event.hosts and self._display.ok_hosts and self._display.skipped_hosts:
                    yield from self._heading(event.task_id)
            case events.ItemFinished():
                yield from self._item(event)
            case events.HostFinished():
                yield from self._host(event)
            case events.Included():
                yield from self._heading(event.task_id)
                item = f" => (item={clean(event.label)})" if event.label else ""
                hosts = ", ".join(event.hosts)
                yield Line(f"included: {clean(event.source)} for {hosts}{item}", "skipped")
            case events.Retrying():
                yield from self._heading(event.task_id)
                yield from self._retry(event)
            case events.Polled():
                yield from self._heading(event.task_id)
                job = f"jid={clean(event.job)} started=True finished=False"
                yield Line(f"ASYNC POLL on {event.host}: {job}", "retry")
            case events.Warned():
                yield from self._warned(event)
            case events.PluginOutput():
                yield from (Line(t, event.style, event.error) for t in event.text.split("\n"))
            case _:
                yield from self._around_tasks(event)

    def _around_tasks(self, event: Event) -> Iterator[Line]:
        match event:
            case events.PlaybookStarted() if self._verbosity > 1:
                yield Line("")
                yield heading(f"PLAYBOOK: {clean(Path(event.path).name)}")
                yield Line(f"{event.plays} plays in {clean(event.path)}")
            case events.PlayStarted():
                self._shown_task = None
                yield Line("")
                yield heading(f"PLAY [{clean(event.name)}]")
            case events.NoHosts():
                yield Line("")
                yield heading(f"PLAY [{clean(event.play)}]")
                yield Line("skipping: no hosts matched", "skipped")
            case events.Traced() if self._verbosity > 2 or self._display.trace:
                yield Line(clean(event.message))
            case events.MetaFinished():
                yield from self._meta(event)
            case events.RunFinished():
                yield Line("")
                yield heading("PLAY RECAP")
                yield from (Line(text, style) for text, style in recap_lines(event))
                # Scripts that read stdout expect the recap at its end.
                yield Line(f"Finished in {seconds(event.duration)}", error=True)
                if event.stats and self._display.custom_stats:
                    yield Line("")
                    yield heading("CUSTOM STATS:")
                    yield from map(Line, stats_lines(event))

    def _meta(self, event: events.MetaFinished) -> Iterator[Line]:
        if event.path and self._display.ok_hosts:
            yield from self._task_heading(event)
        if self._verbosity > 1:
            yield Line(f"META: {clean(event.message)}")
        if event.skipped and self._display.skipped_hosts:
            reason = f' => {{"skip_reason": "{clean(event.message)}"}}' if self._verbosity else ""
            yield Line(f"skipping: [{event.host}]{reason}", "skipped")

    def _heading(self, task_id: int) -> Iterator[Line]:
        task = self._tasks.get(task_id)
        if task is None or task_id == self._shown_task:
            return
        self._shown_task = task_id
        yield from self._task_heading(task)

    def _task_heading(self, task: events.TaskStarted | events.MetaFinished) -> Iterator[Line]:
        yield Line("")
        yield heading(f"{'RUNNING HANDLER' if task.handler else 'TASK'} [{clean(task.path)}]")
        if self._verbosity > 1 and task.location:
            yield Line(f"task path: {_absolute(task.location, column=False)}")

    def _item(self, event: events.ItemFinished) -> Iterator[Line]:
        key = (event.task_id, event.host)
        failed = event.status in (Status.FAILED, Status.UNREACHABLE)
        self._any_item_failed[key] = self._any_item_failed.get(key, False) or failed
        item = f"(item={clean(event.label)})".replace("\n", " ")
        if failed:
            yield from self._failed(f"failed: [{_host_name(event)}] {item} =>", event)
        else:
            end = " " if event.status is Status.SKIPPED else ""
            yield from self._succeeded(
                f"{_STATUS_WORDS[event.status]}: [{_host_name(event)}] => {item}{end}", event
            )

    def _host(self, event: events.HostFinished) -> Iterator[Line]:
        any_item_failed = self._any_item_failed.pop((event.task_id, event.host), None)
        yield from self._job(event)
        start = f"{_STATUS_WORDS[event.status]}: [{_host_name(event)}]"
        if event.status in (Status.FAILED, Status.UNREACHABLE):
            if event.status is Status.UNREACHABLE:
                yield from self._failed(f"{start}: UNREACHABLE! =>", event)
            elif not any_item_failed:
                yield from self._failed(f"{start}: FAILED! =>", event)
            if event.ignored:
                yield Line("...ignoring", "ignored")
            elif event.rescued:
                yield Line("...rescuing", "ignored")
        elif any_item_failed is None or event.status is Status.SKIPPED:
            yield from self._succeeded(start, event)

    def _job(self, event: events.HostFinished) -> Iterator[Line]:
        """Show the background job that a task waited for."""
        job, task = event.result.get("ansible_job_id"), self._tasks.get(event.task_id)
        if job and event.result.get("finished") and task and task.module != "async_status":
            yield from self._heading(event.task_id)
            word = "FAILED" if event.status is Status.FAILED else "OK"
            yield Line(f"ASYNC {word} on {event.host}: jid={clean(str(job))}", "retry")

    def _failed(
        self, start: str, event: events.ItemFinished | events.HostFinished
    ) -> Iterator[Line]:
        result, style = event.result, event.status.value
        stderr = self._display.failed_stderr
        yield from self._heading(event.task_id)
        yield from self._diff(result)
        yield from self._warnings(result)
        for text in self._error(event):
            yield Line(text, style, stderr)
        yield Line(f"{start} {self._serialized(event)}", style, stderr)

    def _error(self, event: events.ItemFinished | events.HostFinished) -> Iterator[str]:
        """Return why and where a task failed, with the source line only for the first host."""
        result, task = event.result, self._tasks.get(event.task_id)
        reason = message(result) if "censored" in result else failure_message(result)
        reason = reason.removeprefix("Task failed: ")
        yield f"[ERROR]: Task failed: {reason}" if reason else "[ERROR]: Task failed"
        at = location_of(result.get("location")) or (task.location if task else None)
        if at is not None:
            yield f"Origin: {_absolute(at)}"
        key = (event.task_id, at)
        is_unreachable = event.status is Status.UNREACHABLE
        skip_excerpt = key in self._excerpts or is_unreachable or event.secret_source
        if at is not None and task is not None and not skip_excerpt and not task.no_log:
            self._excerpts.add(key)
            # Show no context, because the surrounding lines may belong to a task with no_log.
            if excerpt := at.excerpt(context=0):
                yield from indent(excerpt, "")
        if hint := result.get("hint"):
            yield f"hint: {clean(str(hint))}"
        if self._display.result_format == "json":
            yield from long_output(result, self._verbosity)

    def _succeeded(
        self, start: str, event: events.ItemFinished | events.HostFinished
    ) -> Iterator[Line]:
        result, status = event.result, event.status
        task = self._tasks.get(event.task_id)
        module = task.module if task is not None else ""
        yield from self._diff(result, event.task_id)
        hidden = (status is Status.OK and not self._display.ok_hosts) or (
            status is Status.SKIPPED and not self._display.skipped_hosts
        )
        if hidden or (module in _INCLUDES and status is not Status.SKIPPED):
            return
        yield from self._heading(event.task_id)
        yield from self._warnings(result)
        always_shown = bool(result.get(events.ALWAYS_SHOWN))
        if always_shown or (self._verbosity and module not in _FACT_MODULES):
            yield Line(f"{start} => {self._serialized(event)}", status.value)
        else:
            yield Line(start, status.value)

    def _serialized(
        self, event: events.ItemFinished | events.HostFinished | events.Retrying
    ) -> str:
        task = self._tasks.get(event.task_id)
        return serialized(
            event.result,
            module=task.module if task is not None else "",
            verbosity=self._verbosity,
            as_format=self._display.result_format,
            pretty=self._display.pretty,
        )

    def _warned(self, event: events.Warned) -> Iterator[Line]:
        if not event.deprecation:
            yield from _warning("WARNING", event.message, event.location)
        elif self._display.deprecations:
            self._deprecations.add(event.message)
            yield from _warning("DEPRECATION WARNING", event.message, event.location)

    def _warnings(self, result: Mapping[str, Any]) -> Iterator[Line]:
        for warning in warning_texts(result.get("warnings")):
            yield from _warning("WARNING", warning)
        if self._display.deprecations:
            for deprecation in warning_texts(result.get("deprecations")):
                if deprecation not in self._deprecations:
                    yield from _warning("DEPRECATION WARNING", deprecation)

    def _diff(self, result: Mapping[str, Any], task_id: int | None = None) -> Iterator[Line]:
        lines = diff_lines(result.get("diff")) if result.get("changed") else []
        if lines and task_id is not None:
            yield from self._heading(task_id)
        for line in lines:
            for part in line.split("\n"):
                yield Line(part, _DIFF_STYLES.get(part[:1], ""))
        if lines:
            yield Line("")

    def _retry(self, event: events.Retrying) -> Iterator[Line]:
        task = self._tasks.get(event.task_id)
        name = clean(task.path) if task else "task"
        remaining = max(0, event.retries - event.attempts)
        reason = message(event.result).split("\n")[0] if event.result.get("failed") else ""
        text = f"FAILED - RETRYING: [{event.host}]: {name} ({remaining} retries left)."
        if self._verbosity > 1:
            text += f"Result was: {self._serialized(event)}"
        elif reason:
            text += f" {reason}"
        yield Line(text, "retry")


def _warning(kind: str, text: str, at: Location | None = None) -> Iterator[Line]:
    yield Line(f"[{kind}]: {clean(text)}", "warning", error=True)
    if at is not None:
        yield Line(f"Origin: {_absolute(at)}", "warning", error=True)


def _host_name(event: events.ItemFinished | events.HostFinished) -> str:
    """Return the host, with the host that the task was delegated to."""
    delegated = event.delegate and event.delegate != event.host
    return f"{event.host} -> {event.delegate}" if delegated else event.host


def _absolute(at: Location, *, column: bool = True) -> str:
    file = str(Path(at.file).absolute())
    return clean(str(Location(file, at.line, at.column if column else 0)))


COUNTS = tuple(field.name for field in fields(Tally))


def recap_lines(event: RunFinished) -> Iterator[tuple[str, str]]:
    """Return the text and style of one aligned line per host, sorted by name."""
    width = max((26, *(len(host) for host in event.recap)))
    for host, tally in sorted(event.recap.items()):
        counts = " ".join(f"{name}={getattr(tally, name):<4}" for name in COUNTS)
        yield f"{host:<{width}} : {counts}", style_of(tally)
    yield "", ""


def stats_lines(event: RunFinished) -> Iterator[str]:
    """Return the data of set_stats: per host, then for the whole run."""
    for host, data in sorted(event.stats.items(), key=lambda entry: (not entry[0], entry[0])):
        text = json.dumps(plain_value(data), ensure_ascii=False)
        yield f"    {host or 'RUN'}: {clean(text)}"


def style_of(tally: Tally) -> str:
    """Return the worst status of a host."""
    if tally.unreachable:
        return "unreachable"
    if tally.failed:
        return "failed"
    return "changed" if tally.changed else "ok"
