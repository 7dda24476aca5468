"""Show the options of a command under headings, with the common ones first."""

from collections.abc import Mapping, Sequence
from typing import Any

import click

from provision.cli.password_options import is_password_option

Headings = Mapping[str, Sequence[str]]
"""Maps a heading to the spellings of its options, in the order in which help lists them."""

Sections = dict[str, list[tuple[str, str]]]
"""Maps a heading to the spellings and the help text of each of its options."""


class SectionedCommand(click.Command):
    """A command whose help has several lists of options.

    The order of ``params`` stays as it is, because suggested command lines follow it.

    Parameters:
        headings: the first lists. All remaining options follow them.
    """

    def __init__(self, *args: Any, headings: Headings, **options: Any) -> None:
        super().__init__(*args, **options)
        self.headings = headings

    def format_options(self, ctx: click.Context, formatter: click.HelpFormatter) -> None:
        write_options(ctx, formatter)


def option_sections(ctx: click.Context) -> Sections:
    """Return the visible options of a command by heading. The options for passwords are last."""
    command = ctx.command
    headings = command.headings if isinstance(command, SectionedCommand) else {}
    remaining = [option for option in command.get_params(ctx) if isinstance(option, click.Option)]
    by_spelling = {spelling: option for option in remaining for spelling in option.opts}

    groups: dict[str, list[click.Option]] = {}
    for heading, spellings in headings.items():
        groups[heading] = [by_spelling[name] for name in spellings if name in by_spelling]
        remaining = [option for option in remaining if option not in groups[heading]]
    heading = "Other options" if headings else "Options"
    groups[heading] = [option for option in remaining if not is_password_option(option)]
    groups["Options for passwords"] = [option for option in remaining if is_password_option(option)]

    sections: Sections = {}
    for heading, options in groups.items():
        for option in options:
            if record := option.get_help_record(ctx):
                sections.setdefault(heading, []).append(record)
    return sections


def write_options(ctx: click.Context, formatter: click.HelpFormatter) -> None:
    """Write each list of options under its heading."""
    for heading, records in option_sections(ctx).items():
        with formatter.section(heading):
            formatter.write_dl(records)
