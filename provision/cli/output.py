"""Print lines, tables and next steps."""

from __future__ import annotations

import threading
from collections.abc import Sequence

import click

from provision import grouping
from provision.cli.context import color, settings
from provision.terminal import clean

LONG_TABLE = 10
"""Tables of nodes with more rows than this are grouped."""

_lock = threading.Lock()


def progress(machine: str, line: str) -> None:
    """Print a line of progress. This is thread-safe.

    Parameters:
        machine: the subject of the line, or "" for the whole cluster.
    """
    with _lock:
        prefix = click.style(f"{clean(machine)}: ", fg="cyan") if machine else ""
        click.echo(f"{prefix}{clean(line)}", color=color())


def heading(text: str) -> None:
    """Print a bold line."""
    click.secho(text, bold=True)


def table(headers: Sequence[str], rows: Sequence[Sequence[object]]) -> None:
    """Print aligned columns without borders, so that `grep` and `awk` can process them."""
    for line in _table_lines(headers, rows):
        click.echo(line)


def node_table(
    headers: Sequence[str], rows: Sequence[Sequence[object]], *, name_all: bool = False
) -> None:
    """Print a table with a column NODE. Without -v, a long one shows many equal rows only once.

    Parameters:
        name_all: name every node of the omitted rows, however long that list is.
    """
    if len(rows) <= LONG_TABLE or settings(click.get_current_context()).verbosity:
        table(headers, rows)
        return
    column = headers.index("NODE")

    def without_identity(row: Sequence[object]) -> tuple[str, ...]:
        cells = (cell for header, cell in zip(headers, row, strict=True) if header != "ADDRESS")
        return tuple(grouping.pattern(str(cell), str(row[column])) for cell in cells)

    groups = grouping.grouped(rows, lambda row: str(row[column]), without_identity)
    header, *lines = _table_lines(headers, [row for row, _ in groups])
    click.echo(header)
    for line, (_, others) in zip(lines, groups, strict=True):
        click.echo(line)
        if others:
            nodes = clean(grouping.names(others, complete=name_all))
            click.echo(f"  and {len(others)} more like it: {nodes} (-v lists them)")


def _table_lines(headers: Sequence[str], rows: Sequence[Sequence[object]]) -> list[str]:
    cells = [[clean(str(cell)) for cell in row] for row in rows]
    widths = [max(len(headers[i]), *(len(row[i]) for row in cells), 0) for i in range(len(headers))]

    def line(row: Sequence[str]) -> str:
        return "  ".join(cell.ljust(width) for cell, width in zip(row, widths, strict=True))

    return [click.style(line(headers).rstrip(), bold=True), *(line(row).rstrip() for row in cells)]


def steps(commands: Sequence[tuple[str, str]]) -> None:
    """Print suggested next commands with their purpose. Add --cluster if the user passed it."""
    options = settings(click.get_current_context())
    commands = [(options.with_cluster(command), purpose) for command, purpose in commands]
    width = max(len(command) for command, _ in commands)
    is_wide = any(width + len(purpose) > 75 for _, purpose in commands)
    click.echo()
    heading("next:")
    for command, purpose in commands:
        styled = click.style(command if is_wide else command.ljust(width), fg="green")
        click.echo(f"  {styled}" + ("\n      " if is_wide else "   ") + purpose)
