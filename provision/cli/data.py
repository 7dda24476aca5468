"""provision cluster backup, backups, restore and home: look after the data of services."""

import re
from collections.abc import Callable, Mapping, Sequence
from dataclasses import asdict
from typing import Any

import click

from provision.cli.context import common_options, complete_nodes, extra_vars_option, settings
from provision.cli.help_sections import SectionedCommand
from provision.cli.json_output import json_option, print_json
from provision.cli.operation import gated, open_swarm, yes_option
from provision.cli.output import steps, table
from provision.cli.repository import open_repository, password_option, repository_option
from provision.commands.variables import cluster_extra_vars
from provision.errors import MachineError, UsageError
from provision.printing import paragraph
from provision.terminal import clean
lazy from provision.access.homes import Homes, find_copies, has_home, listing
lazy from provision.cluster.servers import read_servers
lazy from provision.cluster.steps.caller import current
lazy from provision.data import commands, rebuilding
lazy from provision.data.commands import change_home, take_backup
lazy from provision.data.contents import Backup, Item, entries
lazy from provision.data.observe import observe_swarm
lazy from provision.data.planning.move import unknown_service
lazy from provision.data.planning.restore import RestoreRequest

_PERIODS = ("last", "daily", "weekly", "monthly")

_node_option = click.option(
    "--node", metavar="NODE", shell_complete=complete_nodes, help="Node that gets the data."
)


def _keep_options(function: Callable[..., Any]) -> Callable[..., Any]:
    for period in reversed(_PERIODS):
        text = f"Keep the last N {'' if period == 'last' else period + ' '}backups."
        function = click.option(
            f"--keep-{period}", period, type=click.IntRange(min=1), metavar="N", help=text
        )(function)
    return function


_BACKUP_HEADINGS = {
    "Common options": ("--repository", "--password-file", "--check"),
    "Options that delete old backups": [f"--keep-{period}" for period in _PERIODS],
}


@click.command("backup", cls=SectionedCommand, headings=_BACKUP_HEADINGS)
@repository_option
@password_option
@_keep_options
@click.option(
    "--dump-timeout",
    type=click.IntRange(min=1),
    metavar="SECONDS",
    help="Time limit for each dump command. If one takes longer, it is stopped, and everything "
    "else is still saved. [default: no limit]",
)
@click.option(
    "--init",
    is_flag=True,
    help="Start a new, empty repository where the one with the earlier backups has vanished. "
    "Without this option, the backup fails in that case.",
)
@gated
def backup(
    ctx: click.Context,
    /,
    repository: str | None,
    password_file: str | None,
    dump_timeout: int | None,
    init: bool,
    **keep: int | None,
) -> None:
    """Back up the whole cluster with its data.

    The backup goes to an encrypted repository, and needs restic on this machine. The first backup
    sets the password. Keep a copy of the password elsewhere, because you cannot restore anything
    without it.

    \b
    Examples:
      provision cluster backup          # ask for the password
      provision cluster backup --check  # list what would be saved
      provision cluster backup -r /mnt/backups --password-file ~/shop.password
      provision cluster backup --keep-daily 7 --keep-weekly 4

    A backup contains the cluster's state and secrets, Consul's data, the swarm's state, the nodes'
    volumes, the folders that containers mount, and the images that no public registry has. It fails
    if it lacks data that a container writes. --check says why a mount or an image is left out.

    No service restarts. The command copies a service's files while the service runs. It then pauses
    the service, and copies the files that have changed meanwhile.

    To save a database dump too, put the dump command in the service's label `provision.dump`. The
    backup runs that command in the service's container, and saves its output.

    Old backups are deleted only if you use a --keep option, and only those of this cluster. The
    last backup of a volume or folder that still exists is never deleted.

    Use `provision cluster backups` to list the backups, and `provision cluster restore` to restore
    one.
    """
    place = open_repository(ctx, repository, password_file, creates=True)
    rules = {period: count for period, count in keep.items() if count}

    def show(items: Sequence[Item]) -> None:
        if current().check:
            _show_items(list(map(asdict, items)))

    run = take_backup(
        settings(ctx).store, place, rules, init=init, dump_timeout=dump_timeout, show=show
    )
    if missing := "".join(f"\n  {clean(line)}" for line in run.failures):
        raise MachineError(
            f"backup {run.identity} in {place} lacks:{missing}",
            hint="correct the cause, and back up again; the rest is saved, and no earlier backup "
            "was deleted",
        )
    click.echo(f"saved backup {run.identity} of cluster {settings(ctx).cluster} in {place}")


def _show_items(items: Sequence[Mapping[str, Any]]) -> None:
    rows = [
        (
            item["kind"],
            re.sub("([0-9a-f]{12})[0-9a-f]{52}$", r"\1", item["name"]),
            item["node"] or "-",
            " ".join(item["users"]) or "-",
            ": ".join(filter(None, (item["result"], item["reason"]))),
        )
        for item in items
    ]
    if rows:
        table(
            ("KIND", "NAME", "NODE", "USED BY", "BACKUP"), [list(map(clean, row)) for row in rows]
        )


@click.command("backups")
@repository_option
@password_option
@click.option("--backup", "named", metavar="ID", help="List the contents of this backup.")
@json_option
@common_options
@click.pass_context
def backups(
    ctx: click.Context,
    /,
    repository: str | None,
    password_file: str | None,
    named: str | None,
    as_json: bool,
) -> None:
    """List the backups in a repository, or what one has saved and left out."""
    place = open_repository(ctx, repository, password_file)
    if named:
        items = Backup.open(place, settings(ctx).store, named).manifest["items"]
        if as_json:
            print_json(items)
        else:
            _show_items(items)
        return
    rows = entries(place)
    if as_json:
        print_json(list(map(asdict, rows)))
    else:
        table(
            ("BACKUP", "TAKEN", "CLUSTER", "COMPLETE", "DATA OF"),
            [
                (r.id, r.time, r.cluster, "yes" if r.is_complete else "no", " ".join(r.services))
                for r in rows
            ],
        )
        if partial_ids := [row.id for row in rows if row.not_saved]:
            settings(ctx).warn(
                f"some data is not saved in {', '.join(partial_ids)}; add `--backup "
                f"{partial_ids[-1]}` to see which"
            )


@click.command("restore")
@repository_option
@password_option
@click.option("--backup", "named", metavar="ID", help="Backup to restore. [default: the latest]")
@click.option("--service", metavar="SERVICE", help="Restore only the data of this service.")
@click.option("--volume", metavar="NAME", help="Restore only this volume, or this folder.")
@click.option(
    "--from", "origin", metavar="NODE", help="Restore only the copy saved from this node."
)
@_node_option
@click.option(
    "--timeout",
    type=click.FloatRange(min=0),
    metavar="SECONDS",
    help="Fail if the services do not run this long after a rebuild. [default: 300]",
)
@click.option(
    "--start-services",
    is_flag=True,
    help="Start the services in a cluster with another name, too. They have the original's "
    "secrets, and reach the same servers.",
)
@click.option("--driver", metavar="NAME", help="Driver of the new machines. [default: as before]")
@extra_vars_option
@yes_option
@click.argument("servers", nargs=-1, metavar="[SERVER]...")
@gated
def restore(
    ctx: click.Context,
    /,
    repository: str | None,
    password_file: str | None,
    named: str | None,
    service: str | None,
    volume: str | None,
    node: str | None,
    origin: str | None,
    timeout: float | None,
    start_services: bool,
    driver: str | None,
    extra_vars: tuple[str, ...],
    servers: tuple[str, ...],
) -> None:
    """Rebuild a cluster from a backup, or restore one service's data.

    A rebuild creates machines like the old ones, or uses a SERVER for each old node, as `provision
    up` does. It refuses machines that are in a swarm. If it is interrupted, run it again. It
    fails if a service that ran at the time of the backup does not start.

    A cluster with another name than in the backup is a copy. It gets the data and a new swarm
    without services, unless you add --start-services.

    With --service or --volume, the cluster keeps running, and only the services with that data
    restart. Their present files are renamed, not deleted.
    """
    options, is_partial = settings(ctx), service is not None or volume is not None
    if is_partial and (servers or driver or extra_vars or start_services):
        raise UsageError(
            "SERVER, --driver, -e and --start-services apply only to a rebuild",
            hint="use --node to choose where the data goes",
        )
    if (node or origin) and not is_partial:
        raise UsageError(
            f"{'--node' if node else '--from'} does not apply to a rebuild",
            hint="add --service or --volume",
        )
    place = open_repository(ctx, repository, password_file)
    if is_partial:
        if "" in (service, volume):
            raise UsageError(
                "the name to restore is empty", hint="give --service or --volume a name"
            )
        request = RestoreRequest(service, volume, origin, node)
        commands.restore_data(settings(ctx).store, place, named, request)
        click.echo(f"restored {volume or f'the data of {service}'}")
        return
    options.passwords.is_adopting = bool(servers)
    rebuilding.rebuild(
        options.workspace,
        options.cluster,
        place,
        named=named,
        variables=cluster_extra_vars(extra_vars),
        servers=read_servers(servers, options.store) if servers else (),
        driver=driver,
        timeout=rebuilding.START_TIMEOUT if timeout is None else timeout,
        start_services=start_services,
    )
    click.echo(f"rebuilt cluster {options.cluster}")
    steps([("provision verify", "check that the cluster works")])


@click.command("home")
@_node_option
@click.option("--move", is_flag=True, help="Copy the data to the new home.")
@click.option("--empty", is_flag=True, help="Start without the data. Present files are renamed.")
@yes_option
@json_option
@click.argument("service", required=False)
@gated
def home(
    ctx: click.Context,
    /,
    service: str | None,
    node: str | None,
    move: bool,
    empty: bool,
    as_json: bool,
) -> None:
    """Show or change where services keep their data.

    A service with a home runs only on the node that has its data. No form of this command deletes
    files.

    \b
    Examples:
      provision cluster home                    list all homes
      provision cluster home shop_db            compare the nodes' copies
      provision cluster home shop_db --node 2   use the copy on node 2
      provision cluster home shop_db --move     move it with its data
      provision cluster home shop_db --empty    start without its data
    """
    if node is None and not (move or empty):
        _show_homes(ctx, service, as_json=as_json)
        return
    if not service:
        raise UsageError("the service is missing", hint="run `provision cluster home` to list them")
    if as_json or (move and empty):
        raise UsageError(
            "these options contradict each other",
            hint="use only one of --move and --empty, and --json only to list homes",
        )
    change_home(settings(ctx).store, service, node, with_data=move, empty=empty)


def _show_homes(ctx: click.Context, service: str | None, *, as_json: bool) -> None:

    with open_swarm(ctx, complete=False) as operation:
        homes = Homes.read(operation.view)
        known, waiting = observe_swarm(operation).places, homes.waiting(operation.view)
        if service and service not in known:
            raise unknown_service(service, known)
        copies = (
            listing(find_copies(operation.view, known[service].data, measure=True))
            if service
            else []
        )

    def state(name: str) -> str:
        if name not in homes.specs:
            return "not deployed"
        return (
            "waiting"
            if name in waiting
            else "at home"
            if has_home(homes.specs[name])
            else "no home"
        )

    rows = [known[name] for name in known if service in (None, name)]
    if as_json:
        print_json(
            [
                {"service": h.service, "node": h.node, "state": state(h.service), "data": h.data}
                for h in rows
            ]
        )
        return
    table(
        ("SERVICE", "NODE", "STATE", "DATA"),
        [(h.service, h.node or "-", state(h.service), " ".join(h.data)) for h in rows],
    )
    for line in (*copies, *(str(waiting[h.service]) for h in rows if h.service in waiting)):
        paragraph(settings(ctx).with_cluster(clean(line)))
    if service and copies and state(service) != "at home":
        steps([(f"provision cluster home {service} --node NODE", "use the copy on that node")])
