"""Show the results of tasks as text."""

from collections.abc import Iterable, Mapping
from typing import Any

from provision.report.text import as_json, as_yaml, indent, one_line
from provision.runner.events import ALWAYS_SHOWN
from provision.terminal import clean

# Fields that are shown elsewhere, or that describe the runner instead of the task
_HIDDEN_DETAILS = frozenset(
    {
        "ansible_facts",
        "attempts",
        "censored",
        "changed",
        "delta",
        "diff",
        "end",
        "failed",
        "failed_when_result",
        "invocation",
        "results",
        "skipped",
        "start",
        "stderr_lines",
        "stdout_lines",
        "unreachable",
        "warnings",
    }
)
_FIRST_DETAILS = ("hint", "location", "cmd", "rc", "stdout", "stderr", "exception")
_MAX_LINES = 60
_TRACEBACKS = _EVERYTHING = 3
"""The minimum verbosity at which tracebacks and all fields are shown."""
# Fields that are shown in other lines of a task's output
_SHOWN_ELSEWHERE = frozenset(
    {
        "deprecations",
        "exception",
        "failed",
        "hint",
        "location",
        "skipped",
        "warnings",
    }
)
_HIDDEN_FOR_DEBUG = frozenset(
    {"ansible_index_var", "ansible_loop", "ansible_loop_var"}
    | {"changed", "invocation", "skip_reason"}
)


def message(result: Mapping[str, Any]) -> str:
    """Return the message of a result, or "" if it has none."""
    text = result.get("msg")
    if text is None or text == "":
        return ""
    return clean(text) if isinstance(text, str) else one_line(text)


def failure_message(result: Mapping[str, Any]) -> str:
    """Return why a task failed, in one or several lines. The text is never empty."""
    text = message(result)
    if text:
        return text
    failed_items = [
        item
        for item in result.get("results") or ()
        if isinstance(item, dict) and item.get("failed")
    ]
    if failed_items:
        return f"{len(failed_items)} of {len(result['results'])} items failed"
    if result.get("censored"):
        return clean(str(result["censored"]))
    rc = result.get("rc")
    return f"exit status {rc}" if rc not in (None, 0) else "failed without a message"


def details(result: Mapping[str, Any]) -> list[str]:
    """Return the other fields of a failed result as indented lines."""
    lines: list[str] = []
    reason = message(result)
    for key in _FIRST_DETAILS:
        value = result.get(key)
        if value in (None, "", [], {}) or (isinstance(value, str) and value.strip() == reason):
            continue
        if key == "exception":
            value = "use -vvv to see the traceback"
        lines += _entry(key, value, verbosity=0)
    for key in _other_fields(result):
        value = result[key]
        if value == reason or isinstance(value, (dict, list)):
            continue
        lines += _entry(str(key), value, verbosity=0)
    return lines


def long_output(result: Mapping[str, Any], verbosity: int) -> list[str]:
    """Return multi-line output as separate lines, because it is hard to read inside JSON."""
    lines: list[str] = []
    for key in ("stdout", "stderr", "exception"):
        value = result.get(key)
        if isinstance(value, str) and "\n" in value.strip("\n"):
            if key == "exception" and verbosity < _TRACEBACKS:
                value = "use -vvv to see the traceback"
            lines += _entry(key, value, verbosity)
    return lines


def serialized(
    result: Mapping[str, Any],
    *,
    module: str = "",
    verbosity: int = 0,
    as_format: str = "json",
    pretty: bool | None = None,
) -> str:
    """Return a result as the text that follows ``ok: [host] =>``.

    Parameters:
        module: the short name of the task's module. For ``debug`` only the message or the variable
            is shown.
        as_format: json or yaml.
        pretty: whether to indent JSON. None indents it where Ansible does.
    """
    if module == "debug" and "msg" in result:
        shown_fields: dict[str, Any] = {"msg": result["msg"]}
    else:
        hidden_keys = _SHOWN_ELSEWHERE | (_HIDDEN_FOR_DEBUG if module == "debug" else frozenset())
        if verbosity < _EVERYTHING:
            hidden_keys |= {"diff", "invocation"}
        if _is_loop(result):
            hidden_keys |= {"results"}
        shown_fields = {
            key: value
            for key, value in result.items()
            if key not in hidden_keys and not str(key).startswith("_ansible_")
        }
    if as_format == "yaml":
        for name in ("stdout", "stderr"):
            if pretty is not False and name in shown_fields and f"{name}_lines" in shown_fields:
                shown_fields[f"{name}_lines"] = "<omitted>"
        return "\n" + "\n".join(indent(as_yaml(shown_fields)))
    indented = pretty or (
        pretty is None and (verbosity >= _EVERYTHING or bool(result.get(ALWAYS_SHOWN)))
    )
    return as_json(shown_fields, indented=indented)


def _is_loop(result: Mapping[str, Any]) -> bool:
    """Return whether ``results`` contains the items of a loop, which have been shown before."""
    items = result.get("results")
    return isinstance(items, list) and all(
        isinstance(item, Mapping) and "ansible_loop_var" in item for item in items
    )


def _other_fields(result: Mapping[str, Any]) -> Iterable[str]:
    for key in result:
        is_shown_elsewhere = key in _HIDDEN_DETAILS or key in _FIRST_DETAILS or key == "msg"
        if not is_shown_elsewhere and not str(key).startswith("_"):
            yield key


def _entry(key: str, value: Any, verbosity: int) -> list[str]:
    if key == "cmd" and isinstance(value, (list, tuple)):
        value = " ".join(str(part) for part in value)
    if not isinstance(value, str):
        return [f"    {key}: {one_line(value)}"]
    text = clean(value).strip("\n")
    if "\n" not in text:
        return [f"    {key}: {text}".rstrip()]
    lines = indent(text, "        ")
    if verbosity == 0 and len(lines) > _MAX_LINES:
        omitted = len(lines) - _MAX_LINES
        note = f"        ... {omitted} earlier lines omitted (use -v to see them)"
        lines = [note, *lines[-_MAX_LINES:]]
    return [f"    {key}:", *lines]


def warning_texts(value: Any) -> list[str]:
    """Return a module's warnings, which are strings or mappings with a ``msg``."""
    entries = value if isinstance(value, (list, tuple)) else [value] if value else []
    return [
        str(entry.get("msg", "")) if isinstance(entry, Mapping) else str(entry) for entry in entries
    ]
