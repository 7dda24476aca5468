"""The --html option, which writes a report as a web page."""

from collections.abc import Callable
from functools import wraps
from pathlib import Path
from typing import Any, cast

import click

from provision.cli.context import settings
lazy from provision.commands.html_report import recorded

html_file_option = click.option(
    "--html",
    type=click.Path(path_type=Path),
    metavar="FILE",
    help="Write a report as a web page, even if the command fails.",
)


def html_option[F: Callable[..., Any]](function: F) -> F:
    """Add --html. The command records what it does in ``Invocation.record``."""

    @wraps(function)
    def command(*args: Any, html: Path | None, **options: Any) -> Any:
        if html is None:
            return function(*args, **options)
        ctx = click.get_current_context()
        with recorded(html, ctx.command_path, settings(ctx)) as record:
            try:
                result = function(*args, **options)
            except click.Abort as abort:  # click converts both back.
                raise abort.__cause__ or EOFError from None
            record.exit_code = int(result or 0)
        return result

    return cast(F, html_file_option(command))
