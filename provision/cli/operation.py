"""Open the selected cluster, and ask for confirmation."""

from __future__ import annotations

import sys
from collections.abc import Iterator
from contextlib import contextmanager
from functools import partial
from typing import TYPE_CHECKING, TypeVar

import click

from provision.cli.context import settings
from provision.errors import UsageError

if TYPE_CHECKING:
    from provision.cluster.cluster import Cluster
    from provision.cluster.operation import Operation
    from provision.cluster.survey.consent import Consent

    Kind = TypeVar("Kind", bound=Operation)

delete_volumes_option = click.option(
    "--delete-volumes",
    is_flag=True,
    help="Allow the loss of volumes that a service or container uses.",
)


def open_cluster(ctx: click.Context) -> Cluster:
    """Return the selected cluster, for reading.

    Raises:
        UsageError: the cluster does not exist.
    """
    from provision.cluster.cluster import Cluster

    return Cluster.open(settings(ctx).workspace, settings(ctx).cluster)


@contextmanager
def open_operation(
    ctx: click.Context, kind: type[Kind], *, complete: bool = True, exclusive: bool = True
) -> Iterator[Kind]:
    """Start an operation on the selected cluster, and show its progress.

    Parameters:
        kind: the class of the operation, such as ``SwarmOperation``.
        complete, exclusive: the same as for ``Operation.open``.
    """
    from provision.cli.console import open_output

    with (
        open_output(ctx) as output,
        kind.open(
            settings(ctx).workspace,
            settings(ctx).cluster,
            progress=partial(output.progress, ""),
            subscribers=[output],
            complete=complete,
            exclusive=exclusive,
        ) as operation,
    ):
        yield operation


def consent(*, yes: bool, delete_volumes: bool = False) -> Consent:
    """Return the user's consent from the options. It asks for the rest on a terminal."""
    from provision.cluster.survey.consent import Consent

    prompt = partial(confirm, yes=False) if sys.stdin.isatty() else None
    return Consent(yes, delete_volumes, click.echo, prompt)


def confirm(question: str, *, yes: bool, option: str = "--yes") -> None:
    """Ask for confirmation, unless ``yes`` is set.

    Parameters:
        option: the option that skips the prompt, for the error's hint.

    Raises:
        UsageError: standard input is not a terminal.
        click.Abort: the answer is no.
    """
    if yes:
        return
    if not sys.stdin.isatty():
        raise UsageError(
            "nothing was changed, because this command needs confirmation and standard input is "
            "not a terminal",
            hint=f"use {option} to confirm it",
        )
    click.confirm(question, abort=True, err=not sys.stdout.isatty())
