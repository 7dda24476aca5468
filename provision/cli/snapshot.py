"""provision snapshot: save all machines of a cluster, and go back to them."""

import click

from provision.cli.context import common_options, settings
from provision.cli.groups import CommandGroup
from provision.cli.json_output import json_option, print_json
from provision.cli.operation import gated, yes_option
from provision.cli.output import steps, table
from provision.cli.power import health_timeout_option
from provision.notices import Notice
from provision.terminal import clean
lazy from provision import grouping
lazy from provision.cluster import snapshot_files
lazy from provision.cluster.cluster import Cluster
lazy from provision.cluster.commands import snapshot
lazy from provision.cluster.steps.caller import showing
lazy from provision.errors import DataError


@click.group("snapshot", cls=CommandGroup)
@common_options
def command() -> None:
    """Save all machines of a cluster, and go back to them.

    A snapshot has the disks and volumes of the machines that provision has created, and the
    cluster's state with its secrets. `provision down` removes it, so it is no backup.

    \b
    Examples:
      provision snapshot save formed
      provision snapshot restore formed
    """


@command.command("save")
@click.argument("name")
@click.option("--force", is_flag=True, help="Replace a snapshot with this name.")
@gated
def save(ctx: click.Context, /, name: str, force: bool) -> None:
    """Save the machines and the state as NAME.

    All machines pause while their disks are copied. A cluster with existing servers is refused.
    """
    common = settings(ctx)
    snapshot.save(common.workspace, common.cluster, name, replaces=force)
    click.echo(f"saved snapshot {name} of cluster {common.cluster}")
    steps([(f"provision snapshot restore {name}", "go back to it")])


@command.command("restore")
@click.argument("name")
@yes_option
@health_timeout_option
@gated
def restore(ctx: click.Context, /, name: str, timeout: int) -> None:
    """Go back to the snapshot NAME, and discard all newer data.

    Removed machines come back, and newer ones are destroyed. The machines boot as after a power
    cut, and this command returns when the cluster is healthy. The snapshot stays.
    """
    common = settings(ctx)
    with showing():
        snapshot.restore(common.workspace, common.cluster, name)
        started = snapshot.resume(common.workspace, common.cluster, name, timeout)
    click.echo(f"restored snapshot {name} of cluster {common.cluster}")
    if started.next_step:
        steps([started.next_step])


@command.command("ls")
@json_option
@common_options
@click.pass_context
def ls(ctx: click.Context, /, as_json: bool) -> None:
    """List the cluster's snapshots."""
    store = Cluster.open_for_playbooks(settings(ctx).workspace, settings(ctx).cluster).store
    snapshots = []
    for name in snapshot_files.names(store):
        try:
            snapshots.append(snapshot_files.read(store, name))
        except DataError as error:
            click.echo(clean(Notice.warning(f"{error.message}; {error.hint}")), err=True)
    snapshots.sort(key=lambda saved: saved.created)
    if as_json:
        fields = ("name", "created", "version", "machines")
        print_json([{f: getattr(s, f) for f in fields} for s in snapshots])
    elif snapshots:
        rows = [(s.name, s.created, grouping.names(s.machines)) for s in snapshots]
        table(("NAME", "CREATED", "MACHINES"), rows)
    else:
        click.echo(f"cluster {store.name} has no snapshots")
        steps([("provision snapshot save NAME", "save one")])


@command.command("rm")
@click.argument("names", nargs=-1, required=True, metavar="NAME...")
@gated
def rm(ctx: click.Context, /, names: tuple[str, ...]) -> None:
    """Remove snapshots. The machines stay as they are."""
    snapshot.remove(settings(ctx).workspace, settings(ctx).cluster, names)
