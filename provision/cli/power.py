"""provision stop and provision start: switch a whole cluster off and on."""

import click

from provision.cli.context import settings
from provision.cli.operation import (
    delete_volumes_option,
    gated,
)
from provision.cli.output import steps
lazy from provision.cluster.commands import power

health_timeout_option = click.option(
    "--timeout",
    type=click.IntRange(min=1),
    default=180,
    metavar="SECONDS",
    show_default=True,
    help="Time for each health check to pass.",
)


@click.command("stop")
@delete_volumes_option
@gated
def stop(ctx: click.Context, /) -> None:
    """Stop all machines, and keep their data.

    Volumes, images, services and Consul's data stay on the machines, and `provision start` brings
    the cluster back. Docker does not keep the anonymous volumes of tasks and of containers with
    --rm. If they have files, this command asks or needs --delete-volumes.

    A cluster with existing servers is refused, because provision cannot switch them on again.
    """
    name = settings(ctx).cluster
    machines = power.stop(settings(ctx).workspace, name)
    click.echo(f"stopped cluster {name}" if machines else f"cluster {name} is already stopped")
    steps([("provision start", "start it again")])


@click.command("start")
@health_timeout_option
@gated
def start(ctx: click.Context, /, timeout: int) -> None:
    """Start all machines, and wait until the cluster is healthy.

    This command unlocks the managers of a swarm with autolock. It returns when the swarm and Consul
    work and every service runs all its replicas. It does not wait for parts that `provision
    bootstrap` has not formed yet. Existing servers must be switched on already.
    """
    name = settings(ctx).cluster
    result = power.start(settings(ctx).workspace, name, timeout=timeout)
    if result.next_step:
        click.echo(f"cluster {name} is running, but is not complete yet")
        steps([result.next_step])
    else:
        click.echo(f"cluster {name} is running and healthy")
