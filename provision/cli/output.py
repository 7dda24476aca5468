"""Print lines, tables and next steps."""

import threading
from collections.abc import Collection, Sequence

import click

from provision import grouping, layout
from provision.cli.context import settings
from provision.notices import Notice
from provision.printing import echo, paragraph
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
        echo(f"{prefix}{clean(line)}")


def warn(text: str) -> None:
    """Print a warning on stderr. Unlike ``Invocation.warn``, this keeps it for no report."""
    click.echo(Notice.warning(text), err=True)


def table(headers: Sequence[str], rows: Sequence[Sequence[object]]) -> None:
    """Print aligned columns without borders, so that `grep` and `awk` can process them.

    Only on a terminal can a row take several lines.
    """
    for block in filter(None, _table_blocks(headers, rows)):
        click.echo(block)


def node_table(
    headers: Sequence[str],
    rows: Sequence[Sequence[object]],
    *,
    name_all: bool = False,
    failed: Collection[str] = (),
) -> None:
    """Print a table with a column NODE. Without -v, a long one shows many equal rows only once.

    Parameters:
        name_all: name every node of the omitted rows, however long that list is.
        failed: the nodes whose rows are red.
    """
    column = headers.index("NODE")

    def without_identity(row: Sequence[object]) -> tuple[str, ...]:
        cells = (cell for header, cell in zip(headers, row, strict=True) if header != "ADDRESS")
        return tuple(grouping.pattern(str(cell), str(row[column])) for cell in cells)

    groups: list[tuple[Sequence[object], list[str]]] = [(row, []) for row in rows]
    if len(rows) > LONG_TABLE and not settings(click.get_current_context()).verbosity:
        groups = grouping.grouped(rows, lambda row: str(row[column]), without_identity)
    header, *lines = _table_blocks(headers, [row for row, _ in groups])
    if header:
        click.echo(header)
    for line, (row, others) in zip(lines, groups, strict=True):
        click.echo(click.style(line, fg="red") if row[column] in failed else line)
        if others:
            nodes = clean(grouping.names(others, complete=name_all))
            paragraph(f"  and {len(others)} more like it: {nodes} (-v lists them)", 4)


def _table_blocks(headers: Sequence[str], rows: Sequence[Sequence[object]]) -> list[str]:
    cells = [[clean(str(cell)) for cell in row] for row in rows]
    header, *blocks = layout.table_blocks(headers, cells, layout.terminal_width())
    return [header and click.style(header, bold=True), *blocks]


def steps(commands: Sequence[tuple[str, str]]) -> None:
    """Print suggested next commands with their purpose. Add --cluster if the user passed it."""
    settings(click.get_current_context()).suggest(commands)
