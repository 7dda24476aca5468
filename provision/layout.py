"""Fit text and tables into the width of a terminal without breaking words."""

import re
import shutil
import sys
from collections.abc import Iterable, Sequence
from itertools import zip_longest

STYLE = r"\x1b\[[0-9;]*m"
_WORD = r"\s*(?:`[^`]*`|\S)+"
"""A word with the spaces before it. A command in backticks is one word, so it can be copied."""
_SHELL_WORD = r"""\s*(?:'[^']*'|"[^"]*"|\S)+"""


def terminal_width() -> int | None:
    """Return the number of columns, or None if standard output is not a terminal."""
    return shutil.get_terminal_size().columns if sys.stdout.isatty() else None


def fitted(text: str, indent: int = 2) -> str:
    """Return text wrapped for the terminal, or unchanged if the output goes elsewhere.

    Indented lines after the first stay whole, because they are commands to copy or lines of a log.
    """
    if (width := terminal_width()) is None:
        return text
    lines: list[str] = []
    for line in text.split("\n"):
        is_verbatim = lines and line.startswith(" ")
        lines += [line] if is_verbatim else wrap(line, width, " " * indent)
    return "\n".join(lines)


def wrap(text: str, width: int, indent: str = "") -> list[str]:
    """Break a line at spaces. A word that is wider than ``width`` stays whole.

    Parameters:
        indent: the beginning of each line after the first.
    """
    words: list[str] = []
    for word in re.findall(_WORD, text):
        fits = len(indent) + _length(word.lstrip()) <= width
        words += [word] if fits else re.findall(r"\s*\S+", word)
    return _fill(words, width, indent)


def wrap_command(command: str, width: int, indent: str) -> str:
    """Break a command with backslashes, so that a shell still reads it as one."""
    if _length(command) <= width:
        return command
    return " \\\n".join(_fill(re.findall(_SHELL_WORD, command), width - 2, indent))


def table_blocks(
    headers: Sequence[str], rows: Sequence[Sequence[str]], width: int | None
) -> list[str]:
    """Return the text of the header, which may be "", and then the text of each row.

    A table that is too wide gets narrower gaps. If that is not enough, its cells wrap at spaces.
    If even the longest words do not fit side by side, each cell gets a line of its own.
    """
    columns = list(zip(headers, *rows, strict=True))
    widths = [max(map(len, column)) for column in columns]
    gaps = len(columns) - 1

    def aligned(row: Sequence[str], gap: int = 2) -> str:
        cells = (cell.ljust(size) for cell, size in zip(row, widths, strict=True))
        return (" " * gap).join(cells).rstrip()

    if width is None:
        return [aligned(row) for row in (headers, *rows)]
    for gap in (2, 1):
        lines = [aligned(row, gap) for row in (headers, *rows)]
        if max(map(len, lines)) <= width:
            return lines
    minimums = [max(map(len, " ".join(column).split()), default=0) for column in columns]
    if sum(minimums) + 2 * gaps > width:
        return ["", *(_stacked(headers, row, width) for row in rows)]
    while sum(widths) + 2 * gaps > width:
        widths[max(range(len(widths)), key=lambda i: (widths[i] - minimums[i], i))] -= 1

    def wrapped(row: Sequence[str]) -> str:
        cells = (wrap(cell, size) for cell, size in zip(row, widths, strict=True))
        return "\n".join(aligned(line) for line in zip_longest(*cells, fillvalue=""))

    return [wrapped(row) for row in (headers, *rows)]


def _stacked(headers: Sequence[str], row: Sequence[str], width: int) -> str:
    """Return a row with one line per cell, after an empty line."""
    size = max(map(len, headers)) + 2
    labels = [header and header.ljust(size) for header in headers]
    cells = [label + cell for label, cell in zip(labels, row, strict=True) if cell]
    return "".join(f"\n{line}" for cell in cells for line in wrap(cell, width, " " * size))


def _fill(words: Iterable[str], width: int, indent: str) -> list[str]:
    lines = [""]
    for word in words:
        if not lines[-1] or _length(lines[-1] + word) <= width:
            lines[-1] += word
        else:
            has_room = len(indent) + _length(word.lstrip()) <= width
            lines.append((indent if has_room else "") + word.lstrip())
    return lines


def _length(text: str) -> int:
    return len(re.sub(STYLE, "", text))
