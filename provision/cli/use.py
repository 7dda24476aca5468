"""provision use: select the cluster for all following commands, or print the selected one."""

import click

from provision.cli.context import common_options, complete_clusters, settings
from provision.cli.output import warn
from provision.errors import UsageError, did_you_mean
lazy from provision.cluster.cluster import Cluster
lazy from provision.cluster.project.project_file import FILE
lazy from provision.cluster.project.workspace import select_cluster, workspaces
lazy from provision.machines.store import ClusterStore


@click.command("use")
@click.argument("name", required=False, shell_complete=complete_clusters)
@common_options
@click.pass_context
def command(ctx: click.Context, /, name: str | None) -> None:
    """Select the cluster for all following commands.

    Commands choose their cluster in this order: --cluster, PROVISION_CLUSTER, the provision.yaml in
    the current folder, the cluster selected with this command, and finally `swarm`. Without NAME,
    this command prints the current cluster.
    """
    if name is None:
        click.echo(Cluster.open(settings(ctx).workspace, settings(ctx).cluster).name)
        return
    names = [cluster for folder in workspaces() for cluster in ClusterStore.names(folder)]
    if name not in names:
        raise UsageError(
            f"there is no cluster '{name}'",
            hint=did_you_mean(name, names) or "run `provision ls` to list all clusters",
        )
    select_cluster(name)
    click.echo(f"commands now use cluster {name}")
    options = settings(ctx)
    if options.cluster != name:
        reason = "PROVISION_CLUSTER" if options.named else f"./{FILE}"
        warn(f"{reason} has priority, so commands still use {options.cluster} here")
