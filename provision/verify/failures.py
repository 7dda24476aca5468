"""Describe why a user's own test failed, or why its file cannot be imported."""

import ast
import linecache
import re
import traceback
from pathlib import Path
from typing import Any

import pytest

from provision.errors import Location, Unreachable

MAX_LINES = 20
"""The number of lines that are shown of a comparison, and of each captured stream."""

MAX_WIDTH = 500


def shown_path(path: str | Path) -> str:
    """Return a path relative to the current folder if it is inside, else the absolute path."""
    absolute = Path(path).resolve()
    here = Path.cwd()
    return str(absolute.relative_to(here) if absolute.is_relative_to(here) else absolute)


def describe_import(file: Path, error: BaseException) -> tuple[Location, str]:
    """Return the line at which collecting a test file or a folder failed, and the reason."""
    # pytest wraps the errors of test files and of conftest.py in its own exceptions.
    while type(error).__module__.startswith("_pytest") and error.__cause__:
        file, error = getattr(error, "path", file), error.__cause__
    frames = [f for f in traceback.extract_tb(error.__traceback__) if Path(f.filename) == file]
    at, source = Location(shown_path(file)), ""
    reason = str(error) if isinstance(error, _EXPLAINED) else _exception_text(error)
    if isinstance(error, SyntaxError) and error.filename and Path(error.filename).is_file():
        at, source = Location(shown_path(error.filename), error.lineno or 0), error.text or ""
        reason = f"{type(error).__name__}: {error.msg}"
    elif frames:
        at, source = Location(at.file, frames[-1].lineno or 0), frames[-1].line or ""
    text = f"{at}: {reason}\n  {source.strip()}".rstrip()
    if isinstance(error, KeyError) and error.args == ("MOLECULE_INVENTORY_FILE",):
        text += '\nhint: write `testinfra_hosts = ["all"]` instead, or list nodes or groups there'
    return at, text


def describe_stop(error: BaseException) -> tuple[Location, str]:
    """Return the user's line that ended the run, if there is one, and the reason."""
    if type(error).__name__ == "PluginImportFailure" and error.__cause__:
        error = error.__cause__
    for frame in reversed(traceback.extract_tb(error.__traceback__)):
        file = Path(frame.filename)
        if file.is_file() and not any(map(file.is_relative_to, _LIBRARIES)):
            at = Location(shown_path(file), frame.lineno or 0)
            return at, f"{at}: {_exception_text(error)}\n  {frame.line}"
    return Location("."), _exception_text(error)


_LIBRARIES = (
    Path(__file__).parents[1],
    Path(traceback.__file__).parent,
    Path(pytest.__file__).parents[1],
)
"""The folders of provision, the standard library and the installed packages."""

_EXPLAINED = (pytest.fail.Exception, pytest.Collector.CollectError)
"""Errors whose text is complete without the name of their class."""


def describe_test(
    item: pytest.Item, report: pytest.TestReport, error: BaseException | None
) -> tuple[Location, str]:
    """Return the line at which a test failed, and the reason with the compared values."""
    at = Location(shown_path(item.path), (item.location[1] or 0) + 1)
    longrepr: Any = report.longrepr
    if isinstance(error, pytest.FixtureLookupError):
        return at, f"{at}: {longrepr.errorstring.splitlines()[0].strip()}"
    if error is None or not hasattr(longrepr, "reprtraceback"):
        return at, f"{at}: {report.longreprtext}"
    frames = [
        frame
        for frame in traceback.extract_tb(error.__traceback__)
        if Path(frame.filename) == item.path or Path(frame.filename).name == "conftest.py"
    ]
    source = ""
    if frames:
        at = Location(shown_path(frames[-1].filename), frames[-1].lineno or 0)
        source = _statement(frames[-1])
    if isinstance(error, Unreachable):
        return at, str(error)
    if isinstance(error, pytest.fail.Exception):
        return at, f"{at}: {error}" if error.pytrace else str(error)
    text = _exception_text(error).removeprefix("AssertionError: ")
    first, *details = _BACKEND.sub("", text).splitlines()
    reason = _ADDRESS.sub("", first)
    is_useless = reason in {"assert False", "assert not True", source}
    head = (
        f"{at}: {source}" + ("" if is_useless else f" ({reason})") if source else f"{at}: {reason}"
    )
    details = [line for line in details if line.strip() and not _NOISE.search(line)]
    return at, "\n".join([head, *_shortened([f"  {line.strip()}" for line in details])])


def _statement(frame: traceback.FrameSummary) -> str:
    """Return the line of a frame, or its whole statement in one line if it has several."""
    try:
        tree = ast.parse("".join(linecache.getlines(frame.filename)))
    except SyntaxError, ValueError:  # The file has changed since its import.
        return frame.line or ""
    for node in ast.walk(tree):
        if isinstance(node, ast.Assert | ast.Assign | ast.Expr | ast.Raise | ast.Return):
            lines = range(node.lineno, (node.end_lineno or 0) + 1)
            if len(lines) > 1 and frame.lineno in lines:
                return _shortened([ast.unparse(node)])[0]
    return frame.line or ""


_BACKEND = re.compile(r"backend=<[^>]*>, ")
_ADDRESS = re.compile(r" at 0x[0-9a-f]+(?=>)")
_NOISE = re.compile(
    r" at 0x[0-9a-f]+>|<testinfra\.host\.Host |<class '|where CommandResult|[uU]se '?-v+'? to "
)
"""Matches lines of pytest's explanation that show no new value, or that name options of pytest."""


def captured_output(report: pytest.TestReport | pytest.CollectReport) -> list[str]:
    """Return the last lines that a test printed or logged, under a heading per stream."""
    lines = []
    for stream, text in (
        ("stdout", report.capstdout),
        ("stderr", report.capstderr),
        ("log", report.caplog),
    ):
        if text.strip():
            indented = [f"  {line}" for line in text.splitlines()]
            lines += [f"captured {stream}:", *_shortened(indented, keep_end=True)]
    return lines


def _exception_text(error: BaseException) -> str:
    return f"{type(error).__name__}: {error}" if str(error) else type(error).__name__


def _shortened(lines: list[str], *, keep_end: bool = False) -> list[str]:
    lines = [line if len(line) <= MAX_WIDTH else f"{line[:MAX_WIDTH]}..." for line in lines]
    if len(lines) <= MAX_LINES + 1:
        return lines
    note = f"  ({len(lines) - MAX_LINES} more lines; -vvv shows them)"
    return [note, *lines[-MAX_LINES:]] if keep_end else [*lines[:MAX_LINES], note]
