"""Show the ``diff`` of a result as a unified diff."""

from __future__ import annotations

import difflib
from collections.abc import Mapping
from typing import Any

from provision.report.text import as_json
from provision.terminal import clean


def diff_lines(diff: Any) -> list[str]:
    """Return the lines of a unified diff, or an empty list if nothing differs.

    Parameters:
        diff: a mapping with before, after and their headers, a mapping with ``prepared`` text, or a
            list of such mappings.
    """
    if isinstance(diff, (list, tuple)):
        return [line for entry in diff for line in diff_lines(entry)]
    if not isinstance(diff, Mapping):
        return []
    if diff.get("prepared"):
        return clean(str(diff["prepared"])).rstrip("\n").split("\n")
    if "before" not in diff and "after" not in diff:
        return []
    before, after = _lines(diff.get("before")), _lines(diff.get("after"))
    lines = difflib.unified_diff(
        before,
        after,
        _header("before", diff.get("before_header")),
        _header("after", diff.get("after_header")),
        lineterm="",
    )
    return [line.rstrip("\n") for line in lines]


def _header(label: str, name: Any) -> str:
    return f"{label}: {clean(str(name))}" if name else label


def _lines(value: Any) -> list[str]:
    if value is None or value == "":
        return []
    text = clean(value) if isinstance(value, str) else as_json(value, indented=True)
    lines = text.split("\n")
    if lines[-1] == "":
        return lines[:-1]
    if isinstance(value, str):
        return [*lines[:-1], lines[-1] + "\n\\ No newline at end of file"]
    return lines
