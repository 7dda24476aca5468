"""provision node upgrade: update the operating system of nodes."""

from collections.abc import Mapping, Sequence
from functools import partial
from pathlib import Path

import click

from provision.cli.context import complete_nodes, settings
from provision.cli.operation import delete_volumes_option, gated, yes_option
from provision.errors import EXIT_ABORTED, UsageError
from provision.invocation.environment import Environment
from provision.invocation.invocation import Invocation
lazy from provision.cluster.cluster import Cluster
lazy from provision.cluster.commands.node import OwnPlaybook, upgrade
lazy from provision.commands.play import play
lazy from provision.commands.play_request import PlayRequest
lazy from provision.commands.playbook_reader import PlaybookReader
lazy from provision.commands.vaults import playbook_vault


@click.command("upgrade")
@click.argument("nodes", nargs=-1, metavar="[NODE]...", shell_complete=complete_nodes)
@click.option(
    "--playbook",
    type=click.Path(exists=True, dir_okay=False, path_type=Path),
    help="Run this playbook on each node instead of installing updates.",
)
@yes_option
@delete_volumes_option
@gated
def command(ctx: click.Context, /, nodes: tuple[str, ...], playbook: Path | None) -> None:
    """Install system updates, one node at a time.

    Drains a node, installs the distribution's updates, reboots it if necessary, and waits until the
    cluster is healthy. The default is all nodes: workers first, and the leader last. Tasks with
    local data stop, and come back on their node.

    Docker and Consul keep their versions; see `provision swarm upgrade` and `provision consul
    upgrade`. If a node does not come back healthy, fix the cause and run this command again.
    """
    own = None
    if playbook:
        common = settings(ctx)
        own = OwnPlaybook(
            playbook, partial(_hosts, common, playbook), partial(_play, common, playbook)
        )
    omissions = upgrade(settings(ctx).store, nodes, own)
    if playbook:
        click.echo(f"finished {playbook}")
    elif omissions:
        click.echo("finished, but the updates in the warnings above are still missing")
    else:
        click.echo("the nodes are up to date")


def _hosts(common: Invocation, file: Path, cluster: Cluster, names: Sequence[str]) -> list[str]:
    """Check a playbook, and return the named nodes, or else all for which it has a play."""
    vault = common.passwords.vault = playbook_vault(common, ())
    reader = PlaybookReader([file], vault, common.ansible, {})
    inventory = reader.inventory([str(cluster.store.inventory)])
    patterns = ["all" if "{" in str(p.hosts) else p.hosts for p in reader.playbooks()[0].plays]
    hosts = {host.name for pattern in patterns for host in inventory.match(pattern)}
    selected = [name for name in names or cluster.declaration.names if name in hosts]
    if (missing := [name for name in names if name not in hosts]) or not selected:
        raise UsageError(
            f"nothing was changed, because {file} has no play for {', '.join(missing) or 'a node'}",
            hint="use `hosts: all` in the playbook",
        )
    return selected


def _play(
    common: Invocation, file: Path, cluster: Cluster, name: str, variables: Mapping[str, str]
) -> int:
    request = PlayRequest(
        playbooks=(file,),
        sources=(str(cluster.store.inventory),),
        limit=name,
        environment=Environment(variables=variables),
    )
    exit_code = play(request, common).exit_code
    if exit_code == EXIT_ABORTED:
        raise KeyboardInterrupt
    return exit_code
