"""The --html option, which writes a report as a web page."""

import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from functools import wraps
from pathlib import Path
from typing import Any, cast

import click

from provision.cli.context import Settings, settings
from provision.errors import EXIT_ABORTED, ProvisionError
lazy from provision import report
lazy from provision.cluster.nodes.listing import overview
lazy from provision.report.record import CommandRecord
lazy from provision.waiting import attempts

_SETTLE_TIMEOUT = 15.0
"""Seconds to wait until the nodes have reported to a new swarm leader."""


def html_option[F: Callable[..., Any]](function: F) -> F:
    """Add --html. The command records what it does in ``Settings.record``.

    The page is written even if the command fails or is interrupted.
    """

    @wraps(function)
    def command(*args: Any, html: Path | None, **options: Any) -> Any:
        if html is None:
            return function(*args, **options)
        ctx = click.get_current_context()
        with report.html(html, ctx.command_path) as record:
            settings(ctx).record_in(record)
            with _record_result(record, settings(ctx)):
                result = function(*args, **options)
                record.exit_code = int(result or 0)
            return result

    option = click.option(
        "--html",
        type=click.Path(path_type=Path),
        metavar="FILE",
        help="Write a report as a web page, even if the command fails.",
    )
    return cast(F, option(command))


@contextmanager
def _record_result(record: CommandRecord, common: Settings) -> Iterator[None]:
    """Record a command's result and, unless the command was interrupted, the cluster's state."""
    try:
        yield
    except click.exceptions.Abort:
        raise
    except ProvisionError as error:
        record.error, record.exit_code = common.with_cluster(error.render()), error.exit_code
        raise
    except Exception as error:
        record.error, record.exit_code = f"{type(error).__name__}: {error}", 1
        raise
    finally:
        record.ended = time.time()
        if record.exit_code not in (None, EXIT_ABORTED):
            _record_nodes(record, common)


def _record_nodes(record: CommandRecord, common: Settings) -> None:
    """Record the nodes. After an election, the swarm calls them unknown for a few seconds."""
    for _ in attempts(0 if record.exit_code else _SETTLE_TIMEOUT):
        record.nodes = overview(common.workspace, common.cluster, record.hosts)
        record.cluster = common.cluster if record.nodes else ""
        if all(node.state != "unknown" for node in record.nodes):
            return
