"""Open the selected cluster, and connect commands that change it to the executor."""

import sys
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from functools import wraps
from typing import Any

import click

from provision.cli.context import common_options, settings
from provision.cli.output import progress
from provision.errors import UsageError
lazy from provision.cluster.cluster import Cluster
lazy from provision.cluster.steps.caller import Caller, DryRunFinished, calling, showing
lazy from provision.cluster.steps.consent import Consent
lazy from provision.cluster.steps.operation import SwarmOperation
lazy from provision.report.command_output import Lines

delete_volumes_option = click.option(
    "--delete-volumes",
    is_flag=True,
    help="Allow the loss of volumes that a service or container uses.",
)


yes_option = click.option("-y", "--yes", is_flag=True, help="Do not ask for confirmation.")


def gated(function: Callable[..., Any]) -> Callable[..., Any]:
    """Let the executor work for a command, and add --check, which shows the command's steps.

    The command also gets the common options, and Click's context as its first argument. --check,
    --yes and --delete-volumes go to the ``Caller`` instead of the function. The command's group
    adds the last two if they are missing.
    """
    text = "Show the steps, without changing anything."
    add = click.option("--check", is_flag=True, help=text)
    return common_options(add(_with_caller(function, reports_dry_run=False)))


def gated_with_own_check(function: Callable[..., Any]) -> Callable[..., Any]:
    """Like ``gated``, for a command that declares and gets --check, and reports its dry run."""
    return common_options(_with_caller(function, reports_dry_run=True))


def _with_caller(function: Callable[..., Any], *, reports_dry_run: bool) -> Callable[..., Any]:
    """Return a function that runs a command for the ``Caller`` that its options describe."""

    @wraps(function)
    def run(*, yes: bool = False, delete_volumes: bool = False, **options: Any) -> Any:
        ctx = click.get_current_context()
        caller = Caller(
            selection=settings(ctx),
            consent=Consent(yes, delete_volumes, click.echo, terminal_prompt()),
            check=options["check"] if reports_dry_run else options.pop("check"),
            command=ctx.command_path,
            reports_dry_run=reports_dry_run,
            open_output=settings(ctx).open_output,
            output=Lines(progress),
        )
        try:
            with calling(caller):
                return function(ctx, **options)
        except DryRunFinished:
            click.echo("dry run: nothing was changed")
            return None

    vars(run)["is_gated"] = True
    return run


def open_cluster(ctx: click.Context) -> Cluster:
    """Return the selected cluster, for a command that reads its nodes.

    Raises:
        UsageError: the cluster does not exist, or has only plain machines.
    """
    cluster = Cluster.open(settings(ctx).workspace, settings(ctx).cluster)
    cluster.require_nodes()
    return cluster


@contextmanager
def open_swarm(ctx: click.Context, *, complete: bool = True) -> Iterator[SwarmOperation]:
    """Yield an operation that reads the selected swarm. ``Operation.open`` has the details."""
    common = settings(ctx)
    with (
        showing(common.open_output),
        SwarmOperation.open(
            common.workspace, common.cluster, complete=complete, exclusive=False
        ) as operation,
    ):
        yield operation


def terminal_prompt() -> Callable[[str], None] | None:
    """Return the function that asks for confirmation, or None without a terminal."""
    return confirm if sys.stdin and sys.stdin.isatty() else None


def confirm(question: str) -> None:
    """Ask for confirmation.

    Raises:
        UsageError: standard input is not a terminal.
        click.Abort: the answer is no.
    """
    if not sys.stdin.isatty():
        raise UsageError(
            "nothing was changed, because this command needs confirmation and standard input is "
            "not a terminal",
            hint="use --yes to confirm it",
        )
    click.confirm(question, abort=True, err=not sys.stdout.isatty())
