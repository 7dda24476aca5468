"""provision monitoring: install Prometheus, show its status, and open its web interface."""

import dataclasses

import click

from provision.cli.context import common_options, complete_nodes, settings
from provision.cli.groups import CommandGroup
from provision.cli.json_output import json_option, print_json
from provision.cli.operation import gated, open_cluster
from provision.cli.output import steps, table
from provision.printing import heading
from provision.terminal import clean
lazy from provision.cluster.commands.monitoring import (
    install_prometheus,
    monitoring_status,
    prometheus_of,
)
lazy from provision.cluster.consul.access import tunnel
lazy from provision.verify.checks.monitoring import PORT, jobs_of


@click.group("monitoring", cls=CommandGroup)
@common_options
def command() -> None:
    """Monitor the cluster with Prometheus.

    \b
    Examples:
      provision monitoring install
      provision monitoring status
    """


@command.command("install")
@click.argument("node", required=False, shell_complete=complete_nodes)
@gated
def install(ctx: click.Context, /, node: str | None) -> None:
    """Install Prometheus and metrics exporters.

    Prometheus runs on NODE, by default where it already runs, or else on the first manager.
    The first installation restarts Docker, one node at a time. Run this command again after you
    add or remove nodes.
    """
    host = install_prometheus(settings(ctx).store, node)
    click.echo(
        f"cluster {settings(ctx).cluster}: Prometheus on {host.name} collects metrics from all "
        "nodes"
    )
    steps(
        [
            ("provision monitoring status", "show targets and alerts"),
            ("provision monitoring ui", "open a tunnel to Prometheus's web interface"),
        ]
    )


@command.command("status")
@json_option
@common_options
@click.pass_context
def status(ctx: click.Context, /, as_json: bool) -> int:
    """Show Prometheus's targets and alerts.

    The exit code is 2 if a target is down or an alert is firing. Pending alerts do not count.
    """
    state = monitoring_status(settings(ctx).workspace, settings(ctx).cluster)
    if as_json:
        document = {
            "prometheus": state.prometheus.name,
            "healthy": state.healthy,
            "targets": state.health,
            "alerts": [dataclasses.asdict(alert) for alert in state.alerts],
        }
        print_json(document)
        return 0 if state.healthy else 2
    heading(f"Prometheus on {state.prometheus.name}")
    jobs = jobs_of(state.prometheus)
    table(
        ("NODE", *(job.upper() for job in jobs)),
        [
            (node, *(_target_state(errors.get(job)) for job in jobs))
            for node, errors in state.health.items()
        ],
    )
    for node, errors in state.health.items():
        for job, error in errors.items():
            if error:
                click.echo(f"\n{node}, {job}: {clean(error)}")
    click.echo()
    if not state.alerts:
        click.echo("no alerts")
    for alert in state.alerts:
        color = "red" if alert.state == "firing" else "yellow"
        mark = click.style(alert.state.ljust(7), fg=color)
        click.echo(f"{mark}  {clean(f'{alert.name} ({alert.severity}): {alert.summary}')}")
    return 0 if state.healthy else 2


def _target_state(error: str | None) -> str:
    if error is None:
        return "unknown"
    return "down" if error else "up"


@command.command("ui")
@click.option("--port", type=int, metavar="PORT", help="Local port. [default: 9090 or a free one]")
@common_options
@click.pass_context
def ui(ctx: click.Context, /, port: int | None) -> None:
    """Open a tunnel to Prometheus's web interface."""
    cluster = open_cluster(ctx)
    node = prometheus_of(cluster)
    with tunnel(cluster, node.name, port, PORT) as (local_port, client):
        click.echo(f"Prometheus's web interface: http://127.0.0.1:{local_port}/alerts")
        click.echo("press Ctrl-C to close the tunnel")
        client.wait()
