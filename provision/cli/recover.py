"""provision recover: recover Consul or the swarm from permanent loss of quorum."""

import click

from provision.cli.context import common_options, complete_nodes, settings
from provision.cli.groups import CommandGroup
from provision.cli.operation import gated, yes_option
from provision.cli.output import steps
lazy from provision.cluster.commands import recover


@click.group("recover", cls=CommandGroup)
@common_options
def command() -> None:
    """Recover from permanent loss of quorum.

    Each command shows what will be lost, and asks for confirmation. No other command discards
    cluster state to regain quorum.
    """


@command.command("consul")
@yes_option
@gated
def consul(ctx: click.Context, /) -> None:
    """Form a new Consul cluster from the remaining servers.

    Use this when the other servers are permanently lost. Refuses while there is a quorum.
    """
    recover.consul(settings(ctx).store)
    steps(
        [
            ("provision up", "create the missing machines"),
            ("provision bootstrap consul", "join them to Consul"),
        ]
    )


@command.command("swarm")
@click.option(
    "--node",
    shell_complete=complete_nodes,
    metavar="NODE",
    help="Manager whose state to keep. [default: the one with the newest Raft log]",
)
@yes_option
@gated
def swarm(ctx: click.Context, /, node: str | None) -> None:
    """Form a new swarm from one of the remaining managers.

    Use this when too many managers are permanently lost. Refuses while there is a quorum.

    Services, networks, configs, secrets, and workers are kept. The previous state is saved in the
    cluster's state folder. Other remaining managers leave, and join again with `provision
    bootstrap`.
    """
    recover.swarm(settings(ctx).store, node)
    steps(
        [
            ("provision up", "create the missing machines"),
            ("provision bootstrap swarm", "join the managers to the swarm"),
        ]
    )


@command.command("manager")
@click.argument("node", metavar="NODE", shell_complete=complete_nodes)
@yes_option
@gated
def manager(ctx: click.Context, /, node: str) -> None:
    """Reset a manager that is back after `recover swarm`.

    The manager leaves the old swarm. Its outdated copy of the swarm's state and its swarm
    containers are removed. Refuses if it belongs to the recovered swarm, or to an unrelated one.
    """
    recover.manager(settings(ctx).store, node)
    steps([("provision bootstrap swarm", "join it to the swarm")])
