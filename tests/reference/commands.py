"""Generate docs/reference/commands.md from the commands' help."""

import inspect
import re
import textwrap
from collections.abc import Iterable, Iterator
from typing import Any

import click

from provision.cli.app import cli
from provision.cli.help_sections import option_sections
from provision.errors import EXIT_ABORTED
from tests.reference.markdown import NOTE, table

EXIT_CODES = {
    0: "success",
    1: "any other failure, such as a machine that cannot be created or a role that does not exist",
    2: "a task, a check or a drill failed, the command line is invalid, or a change is refused",
    3: "something changed or would change, with `--exit-on-change`",
    4: "a host is unreachable, a playbook, an inventory or `provision.yaml` is invalid, or "
    "`--limit` names an unknown host",
    5: "no play has hosts: the inventory is missing or empty, a pattern names an unknown host, or "
    "`--limit` excludes all hosts",
    EXIT_ABORTED: "the user pressed Ctrl-C or answered no",
}

_EXIT_NOTE = """\
`play` and `run` use the codes of `ansible-playbook` for failed tasks (2), unreachable hosts and
invalid playbooks (4), and interruptions (99). Codes 3 and 5 are provision's own. `ssh`, `docker`
and `consul` pass on the exit code of the program that they run. `status` reports every unhealthy
cluster with 2, also if a node is stopped or unreachable."""


class _Headings(click.HelpFormatter):
    """Collect the commands that a group's help lists, by heading."""

    def __init__(self) -> None:
        super().__init__()
        self.commands: dict[str, list[str]] = {}

    def write_heading(self, heading: str) -> None:
        self._listed = self.commands.setdefault(heading, [])

    def write_dl(self, rows: Iterable[tuple[str, str]], *_: Any, **__: Any) -> None:
        self._listed.extend(name.strip() for name, _ in rows)


def page() -> Iterator[str]:
    """Yield the lines of the page."""
    root = click.Context(cli, info_name="provision", **cli.context_settings)
    headings = _listed_commands(root)
    common = _options(root)
    yield from ("# Commands", "", NOTE)
    yield "`provision COMMAND --help` prints the same text.\n"
    yield from table(
        ("", "commands"),
        (
            (heading, ", ".join(f"[`{name}`](#provision-{name})" for name in names))
            for heading, names in headings.items()
        ),
    )
    yield from _paragraphs(textwrap.fill(cli.epilog or "", 120))
    yield from ("", "## Common options", "")
    yield "Except for `--version`, these options can stand before or after a command's name.\n"
    yield from table(("option", ""), common)
    yield from ("", "## Exit codes", "")
    yield from table(("code", "meaning"), EXIT_CODES.items())
    yield from ("", _EXIT_NOTE)
    for heading, names in headings.items():
        yield from ("", f"## {heading}")
        for name in names:
            yield from _command(root, name, common, level=3)


def _command(
    parent: click.Context, name: str, common: list[tuple[str, str]], level: int
) -> Iterator[str]:
    assert isinstance(parent.command, click.Group)
    command = parent.command.get_command(parent, name)
    assert command is not None
    context = click.Context(command, parent, name, **command.context_settings)
    yield from ("", f"{'#' * level} {context.command_path}", "")
    yield f"    {context.command_path} {' '.join(command.collect_usage_pieces(context))}"
    yield from _paragraphs(command.help)
    if options := [option for option in _options(context) if option not in common]:
        yield ""
        yield from table(("option", ""), options)
    yield from _paragraphs(command.epilog)
    if isinstance(command, click.Group):
        for names in _listed_commands(context).values():
            for subcommand in names:
                yield from _command(context, subcommand, common, level + 1)


def _listed_commands(context: click.Context) -> dict[str, list[str]]:
    assert isinstance(context.command, click.Group)
    headings = _Headings()
    context.command.format_commands(context, headings)
    return headings.commands


def _options(context: click.Context) -> list[tuple[str, str]]:
    records = [record for section in option_sections(context).values() for record in section]
    return [(f"`{names}`", _escape(text)) for names, text in records]


def _paragraphs(text: str | None) -> Iterator[str]:
    for paragraph in filter(None, inspect.cleandoc(text or "").partition("\f")[0].split("\n\n")):
        yield ""
        if paragraph.startswith("\b"):  # click's mark for lines that must not be wrapped
            yield textwrap.indent(paragraph.removeprefix("\b\n"), "    ")
        else:
            yield _escape(paragraph)


def _escape(text: str) -> str:
    """Escape characters outside of backticks that Markdown would take for tags or emphasis."""
    return re.sub(
        r"`[^`]*`|[<*]", lambda match: {"<": "&lt;", "*": r"\*"}.get(match[0], match[0]), text
    )
