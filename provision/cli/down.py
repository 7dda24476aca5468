"""provision down: remove a cluster and everything that was created for it."""

import click

from provision.cli.context import settings
from provision.cli.operation import (
    confirm,
    gated,
    yes_option,
)
from provision.cli.output import steps
from provision.errors import UsageError
from provision.terminal import quantity
lazy from provision.cluster.cluster import NoSuchCluster
lazy from provision.cluster.commands.down import down
lazy from provision.cluster.project.workspace import select_cluster, selected_cluster
lazy from provision.cluster.steps.caller import current
lazy from provision.machines.docker.guests import recorded


@click.command("down")
@yes_option
@click.option(
    "--forget", is_flag=True, help="Only remove the cluster's files here, and change no node."
)
@gated
def command(ctx: click.Context, /, forget: bool) -> None:
    """Remove the cluster and everything created for it.

    This includes machines, volumes, networks, keys, and state. An imported cluster is only removed
    from this machine.

    Existing servers stay, with their containers and volumes. The swarm, its services and secrets,
    and Consul's data are deleted from them, unless they were there before provision came. After
    --forget, they keep running, and `provision cluster reclaim` manages them again.

    \b
    Examples:
      provision down                      # remove the current cluster
      provision down --cluster lab --yes  # remove "lab" without asking
    """
    name = settings(ctx).cluster
    is_imported = settings(ctx).store.imported.exists()
    platforms = recorded(settings(ctx).store)
    if forget and platforms:
        raise UsageError(
            f"cluster '{name}' cannot be forgotten, because it has the containers of a scenario",
            hint="omit --forget to remove them",
        )
    try:
        removed_machines = down(
            settings(ctx).workspace,
            name,
            accept=None if current().consent.yes else confirm,
            show=click.echo,
            forget=forget,
        )
    except NoSuchCluster as error:  # For example, a killed `down` may have removed it already.
        click.echo(settings(ctx).with_cluster(error.render()), err=True)
        return
    if selected_cluster() == name:
        select_cluster(None)
    if is_imported:
        click.echo(f"removed cluster {name} from this machine")
    elif forget:
        click.echo(f"forgot cluster {name}; its nodes are unchanged")
        steps([(f"provision --cluster {name} cluster reclaim SERVER...", "manage it again")])
    else:
        counts = {"machine": len(removed_machines), "container": len(platforms)}
        removed = ", ".join(quantity(count, kind) for kind, count in counts.items() if count)
        click.echo(f"removed cluster {name} ({removed or '0 machines'})")
