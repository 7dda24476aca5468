"""Print lines, tables and next steps."""

from __future__ import annotations

import threading
from collections.abc import Sequence

import click

from provision.cli.context import color, settings
from provision.terminal import clean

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
    cells = [[clean(str(cell)) for cell in row] for row in rows]
    widths = [max(len(headers[i]), *(len(row[i]) for row in cells), 0) for i in range(len(headers))]

    def line(row: Sequence[str]) -> str:
        return "  ".join(cell.ljust(width) for cell, width in zip(row, widths, strict=True))

    click.secho(line(headers).rstrip(), bold=True)
    for row in cells:
        click.echo(line(row).rstrip())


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
