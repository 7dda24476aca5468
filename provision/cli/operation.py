"""Open the selected cluster, and connect commands that change it to the executor."""

import sys
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from functools import partial, wraps
from typing import Any

import click

from provision.cli.context import settings
from provision.errors import UsageError
lazy from provision.cluster.cluster import Cluster
lazy from provision.cluster.commands.change import Target
lazy from provision.cluster.executor.caller import Caller, DryRunFinished, calling
lazy from provision.cluster.steps.consent import Consent
lazy from provision.cluster.steps.operation import Operation

delete_volumes_option = click.option(
    "--delete-volumes",
    is_flag=True,
    help="Allow the loss of volumes that a service or container uses.",
)


def gated(function: Callable[..., Any]) -> Callable[..., Any]:
    """Let the executor work for a command, and add --check, which shows the command's steps.

    The executor can ask, so the command's group adds --yes if it is missing.
    """

    def remember(ctx: click.Context, _: click.Parameter, value: bool) -> None:
        settings(ctx).check = value

    text = "Show the steps, without changing anything."
    add = click.option("--check", is_flag=True, expose_value=False, callback=remember, help=text)
    return add(_with_caller(function, reports_dry_run=False))


def gated_with_own_check(function: Callable[..., Any]) -> Callable[..., Any]:
    """Like ``gated``, for a command that declares --check and reports its dry run itself."""
    return _with_caller(function, reports_dry_run=True)


def _with_caller(function: Callable[..., Any], *, reports_dry_run: bool) -> Callable[..., Any]:
    """Return a function that runs a command for the ``Caller`` that its options describe."""

    @wraps(function)
    def run(*arguments: Any, **options: Any) -> Any:
        ctx = click.get_current_context()
        caller = Caller(
            selection=settings(ctx),
            consent=consent(yes=False),
            check=options["check"] if reports_dry_run else settings(ctx).check,
            command=ctx.command_path,
            reports_dry_run=reports_dry_run,
        )
        try:
            with calling(caller):
                return function(*arguments, **options)
        except DryRunFinished:
            click.echo("dry run: nothing was changed")
            return None

    vars(run)["is_gated"] = True
    return run


@contextmanager
def open_target(ctx: click.Context) -> Iterator[Target]:
    """Yield the selected cluster for a command that changes it, and show that one's progress."""
    with settings(ctx).open_output() as output:
        yield Target(settings(ctx).workspace, settings(ctx).cluster, output)


def open_cluster(ctx: click.Context) -> Cluster:
    """Return the selected cluster, for a command that reads its nodes.

    Raises:
        UsageError: the cluster does not exist, or has only plain machines.
    """
    cluster = Cluster.open(settings(ctx).workspace, settings(ctx).cluster)
    cluster.require_nodes()
    return cluster


@contextmanager
def open_operation[OperationType: Operation](
    ctx: click.Context, kind: type[OperationType], *, complete: bool = True, exclusive: bool = True
) -> Iterator[OperationType]:
    """Start an operation on the selected cluster, and show its progress.

    Parameters:
        kind: the class of the operation, such as ``SwarmOperation``.
        complete, exclusive: the same as for ``Operation.open``.
    """
    with (
        settings(ctx).open_output() as output,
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


def consent(*, yes: bool, delete_volumes: bool = False, option: str = "--yes") -> Consent:
    """Return the user's consent from the options. It asks for the rest on a terminal."""
    if ctx := click.get_current_context(silent=True):
        delete_volumes = delete_volumes or settings(ctx).delete_volumes
        yes = yes or settings(ctx).yes
    return Consent(yes, delete_volumes, click.echo, terminal_prompt(), option)


def terminal_prompt() -> Callable[[str], None] | None:
    """Return the function that asks for confirmation, or None without a terminal."""
    return partial(confirm, yes=False) if sys.stdin and sys.stdin.isatty() else None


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
