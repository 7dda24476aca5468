"""Report a run as JSON: one object per event, or one document in the format of Ansible.

With ``--json`` every object has ``event`` (the name of a class in
``provision.runner.events``), ``at`` (seconds since the epoch) and the fields of that class:

- ``PlaybookStarted``: path, plays
- ``PlayStarted``: name, hosts, location
- ``NoHosts``: play, pattern
- ``TaskStarted``: task_id, path, module, handler, location, hosts, no_log
- ``ItemFinished``: task_id, host, label, status, result, delegate
- ``Included``: task_id, source, hosts, label
- ``MetaFinished``: host, message, path, handler, location, skipped
- ``Retrying``: task_id, host, attempts, retries, result
- ``Polled``: task_id, host, job
- ``Output``: task_id, host, text
- ``HostFinished``: task_id, host, status, result, ignored, rescued, delegate,
  notify, duration, on_node
- ``Warned``: message, location, deprecation
- ``Traced``: message
- ``PluginOutput``: text, style, error
- ``RunFinished``: recap, duration, exit_code, stats, left_out

``status`` is ok, changed, skipped, failed or unreachable. A ``location`` is
``{"file", "line", "column"}`` or null. ``recap`` maps hosts to counts. ``stats`` maps hosts to the
data of set_stats, with "" for data of the whole run. Events of the same task have the same
``task_id``, which is unique only within one log file.
"""

import datetime as dt
import itertools
import json
from collections.abc import Mapping
from dataclasses import asdict, fields, is_dataclass
from pathlib import Path
from typing import Any, TextIO

from provision.errors import Location
from provision.report.files import prepare, write_error
from provision.report.text import plain_value
from provision.runner import events
from provision.runner.events import Event, Status
from provision.terminal import clean

_INTERNAL_FIELDS = ("secret_source", "task")


class EventLog:
    """Writes each event to a file immediately. Raises ProvisionError if it cannot be opened."""

    def __init__(self, path: Path) -> None:
        prepare(path)
        try:
            self._stream = path.open("w", encoding="utf-8")
        except OSError as error:
            raise write_error(path, error) from None

    def __call__(self, event: Event) -> None:
        # One write per line, because events may come from several threads.
        self._stream.write(json.dumps(as_object(event)) + "\n")
        self._stream.flush()

    def close(self) -> None:
        self._stream.close()


def as_object(event: Event) -> dict[str, Any]:
    """Return an event as the JSON object that the module's docstring describes."""
    names = (field.name for field in fields(event) if field.name not in _INTERNAL_FIELDS)
    values = {name: _value(getattr(event, name)) for name in names}
    return {"event": type(event).__name__, **values}


def _value(value: Any) -> Any:
    if is_dataclass(value) and not isinstance(value, type):
        return plain_value(asdict(value))
    if isinstance(value, dict):
        return {str(key): _value(inner) for key, inner in value.items()}
    return plain_value(value)


class JsonDocument:
    """Prints one document at the end of the run, as Ansible does with its ``json`` callback.

    The document has the structure of ``ansible.posix.json``: ``plays`` with their ``tasks`` and the
    result of each host, then ``stats``.

    Parameters:
        errors: receives the warnings and the output of callback plugins, because the document has
            no fields for them.
        custom_stats: include the data of set_stats.
        deprecations: show deprecation warnings.
    """

    def __init__(
        self,
        stream: TextIO,
        errors: TextIO,
        *,
        custom_stats: bool = False,
        deprecations: bool = True,
    ) -> None:
        self._deprecations = deprecations
        self._stream = stream
        self._errors = errors
        self._custom_stats = custom_stats
        self._plays: list[dict[str, Any]] = []
        self._tasks: dict[int, dict[str, Any]] = {}
        self._modules: dict[int, str] = {}
        self._numbers = itertools.count(1)

    def __call__(self, event: Event) -> None:
        match event:
            case events.PlayStarted():
                self._plays.append(
                    {"play": self._entry(event.name, event.location, event.at), "tasks": []}
                )
            case events.TaskStarted():
                task = {"task": self._entry(event.path, event.location, event.at), "hosts": {}}
                self._tasks[event.task_id] = task
                self._modules[event.task_id] = event.module
                self._plays[-1]["tasks"].append(task)
            case events.HostFinished():
                self._finish(event)
            case events.Warned() if self._deprecations or not event.deprecation:
                print(clean(f"[WARNING]: {event.message}"), file=self._errors)
            case events.PluginOutput():
                print(clean(event.text), file=self._errors)
            case events.RunFinished():
                document = plain_value(self._document(event))
                # ASCII only, so that nothing in the document controls the terminal.
                print(json.dumps(document, indent=4, sort_keys=True), file=self._stream, flush=True)

    def _entry(self, name: str, at: Location | None, started: float) -> dict[str, Any]:
        return {
            "name": name,
            "id": str(next(self._numbers)),
            "path": f"{Path(at.file).absolute()}:{at.line}" if at else "",
            "duration": {"start": _time(started)},
        }

    def _finish(self, event: events.HostFinished) -> None:
        result = {**event.result, "action": self._modules[event.task_id]}
        for status in (Status.FAILED, Status.SKIPPED):
            result.pop(status.value, None)
            if event.status is status:
                result[status.value] = True
        task = self._tasks[event.task_id]
        task["hosts"][event.host] = result
        for entry in (task["task"], self._plays[-1]["play"]):
            entry["duration"]["end"] = _time(event.at)

    def _document(self, event: events.RunFinished) -> Mapping[str, Any]:
        stats = {}
        for host, tally in event.recap.items():
            counts = asdict(tally)
            stats[host] = {"failures": counts.pop("failed"), **counts}
        custom_stats = dict(event.stats) if self._custom_stats else {}
        return {
            "plays": self._plays,
            "stats": stats,
            "global_custom_stats": custom_stats.pop("", {}),
            "custom_stats": custom_stats,
        }


def _time(seconds: float) -> str:
    return dt.datetime.fromtimestamp(seconds, dt.UTC).strftime("%Y-%m-%dT%H:%M:%S.%fZ")
