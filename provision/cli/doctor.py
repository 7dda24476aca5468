"""provision doctor: check this machine's prerequisites, and print what is missing."""

from __future__ import annotations

import click

from provision.cli.context import common_options, settings

_MARKS = {"ok": ("ok  ", "green"), "warn": ("warn", "yellow"), "fail": ("FAIL", "red")}


@click.command("doctor")
@common_options
@click.pass_context
def command(ctx: click.Context, /) -> int:
    """Check this machine's prerequisites.

    Shows which drivers work, which one `up` chooses, and how to install what is missing. If there
    is a cluster, this also checks the kernels of its nodes. The exit code is 1 if no driver can
    create machines.

    \b
    Examples:
      provision doctor
    """
    from provision.cluster.survey import preflight
    from provision.machines.host import examine

    checks = [*examine(), *preflight.checks(settings(ctx).workspace, settings(ctx).cluster)]
    for check in checks:
        mark, color = _MARKS[check.status]
        click.echo(f"{click.style(mark, fg=color)}  {check.name}: {check.finding}")
        if check.fix and check.status != "ok":
            click.echo(f"      fix: {check.fix}")
    return 1 if any(check.status == "fail" for check in checks) else 0
