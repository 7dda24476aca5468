"""provision status: show the nodes, the failed checks, and the commands that repair them."""

from __future__ import annotations

import json
import time
from collections import Counter
from typing import TYPE_CHECKING, Any

import click

from provision.cli.context import common_options, settings
from provision.cli.output import heading, steps, table
from provision.terminal import quantity

if TYPE_CHECKING:
    from provision.cli.context import Settings
    from provision.cluster.status import Status

_REFRESH_INTERVAL = 2.0
"""Seconds between two updates with --watch."""


@click.command("status")
@click.option("--json", "as_json", is_flag=True, help="Print JSON.")
@click.option("-w", "--watch", is_flag=True, help="Refresh until Ctrl-C is pressed.")
@common_options
@click.pass_context
def command(ctx: click.Context, /, as_json: bool, watch: bool) -> int:
    """Show the cluster's nodes and their health.

    The exit code is 0 if every machine runs and every check passes, otherwise 2. If a command can
    repair the cluster, it is on the last line. -v lists all checks, including those that fail
    because a node is stopped or new.
    """
    from provision.cluster.status import status

    code = 0
    try:
        while True:
            current = status(settings(ctx).workspace, settings(ctx).cluster)
            code = 0 if current.healthy else 2
            if watch:
                click.clear()
            if as_json:
                click.echo(json.dumps(_document(current), indent=2))
            else:
                _show(current, settings(ctx))
            if not watch:
                return code
            time.sleep(_REFRESH_INTERVAL)
    except KeyboardInterrupt:
        if not watch:
            raise
        return code


def _show(current: Status, options: Settings) -> None:
    origin = f"imported from {current.origin}" if current.origin else current.cluster.driver.name
    heading(f"cluster {current.cluster.name} ({origin})")
    table(
        ("NODE", "ADDRESS", "MACHINE", "SYSTEM", "DOCKER", "SWARM", "CONSUL"),
        [
            (
                *(node.name, node.address, node.state, node.system),
                *(node.docker.partition("+")[0], node.swarm, node.consul),
            )
            for node in current.nodes
        ],
    )
    click.echo()
    if current.certificates:
        click.echo(f"first to expire: {current.certificates[0]}")
    _show_checks(current, options)
    if repair := current.repair:
        steps([repair])
        return
    node = current.nodes[0].name
    steps(
        [
            (f"provision ssh {node}", "open a shell on a node"),
            ("provision docker node ls", "list the swarm's nodes"),
            ("provision consul ui", "open Consul's web interface"),
        ]
    )


def _show_checks(current: Status, options: Settings) -> None:
    """Show node faults, other findings, and the number of checks that passed.

    With -v, also show checks that passed, and findings caused by node faults.
    """
    from provision.cluster.status import Explanations

    explanations = Explanations(current.nodes)
    lines: list[str] = []
    for check in current.checks:
        findings = [str(finding) for finding in check.findings]
        unexplained = explanations.unexplained(check.name.partition(".")[0], findings)
        failed = click.style("FAIL", fg="red")
        visible = findings if options.verbosity else unexplained
        lines += [f"{failed}  {options.with_cluster(finding)}" for finding in visible]
        if options.verbosity and not findings:
            lines.append(f"{click.style('ok  ', fg='green')}  {check.description}")
    for line in explanations.lines():
        click.secho(line, fg="red")
    for line in lines:
        click.echo(line)
    passed = Counter(c.name.partition(".")[0] for c in current.checks if not c.findings)
    if passed:
        areas = ", ".join(f"{area} {count}" for area, count in passed.items())
        click.secho(f"{quantity(passed.total(), 'check')} passed: {areas}", fg="green")


def _document(current: Status) -> dict[str, Any]:
    return {
        "cluster": current.cluster.name,
        "driver": current.cluster.driver.name,
        "healthy": current.healthy,
        "repair": current.repair[0] if current.repair else None,
        "nodes": [
            {field: getattr(node, field) for field in node.__slots__} for node in current.nodes
        ],
        "certificates": [
            {"what": c.subject, "days": int(c.days), "misses": c.misses}
            for c in current.certificates
        ],
        "checks": [
            {"name": p.name, "description": p.description, "findings": [str(f) for f in p.findings]}
            for p in current.checks
        ],
    }
