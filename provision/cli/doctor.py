"""provision doctor: check this machine's prerequisites, and print what is missing."""

import click

from provision.cli.context import common_options, settings
from provision.cli.json_output import json_option, print_json
lazy from provision.cluster.survey import preflight
lazy from provision.machines.host import Diagnosis, examine

_MARKS = {"ok": ("ok  ", "green"), "warn": ("warn", "yellow"), "fail": ("FAIL", "red")}


@click.command("doctor")
@json_option
@common_options
@click.pass_context
def command(ctx: click.Context, /, as_json: bool = False) -> int:
    """Check this machine's prerequisites.

    Shows which drivers work, which one `up` chooses, and how to install what is missing. If there
    is a cluster, this also checks the kernels of its nodes. The exit code is 1 if no driver can
    create machines.

    \b
    Examples:
      provision doctor
      provision doctor --json
    """
    checks = [*examine(), *preflight.checks(settings(ctx).workspace, settings(ctx).cluster)]
    if as_json:
        print_json([_as_json(check) for check in checks])
    else:
        for check in checks:
            _show(check)
    return 1 if any(check.status == "fail" for check in checks) else 0


def _as_json(check: Diagnosis) -> dict[str, str]:
    fix = "" if check.status == "ok" else check.fix
    return {"name": check.name, "status": check.status, "finding": check.finding, "fix": fix}


def _show(check: Diagnosis) -> None:
    mark, color = _MARKS[check.status]
    click.echo(f"{click.style(mark, fg=color)}  {check.name}: {check.finding}")
    if check.fix and check.status != "ok":
        click.echo(f"      fix: {check.fix}")
