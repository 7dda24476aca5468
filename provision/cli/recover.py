"""provision recover: recover Consul or the swarm from permanent loss of quorum."""

import click

from provision.cli.context import common_options, complete_nodes
from provision.cli.groups import CommandGroup
from provision.cli.operation import consent, gated, open_target
from provision.cli.output import steps
lazy from provision.cluster.commands import recover

yes_option = click.option("-y", "--yes", is_flag=True, help="Do not ask for confirmation.")


@click.group("recover", cls=CommandGroup)
@common_options
def command() -> None:
    """Recover from permanent loss of quorum.

    Each command shows what will be lost, and asks for confirmation. No other command discards
    cluster state to regain quorum.
    """


@command.command("consul")
@yes_option
@common_options
@click.pass_context
@gated
def consul(ctx: click.Context, /, yes: bool) -> None:
    """Form a new Consul cluster from the remaining servers.

    Use this when the other servers are permanently lost. Refuses while there is a quorum.
    """
    with open_target(ctx) as target:
        recover.consul(target, consent(yes=yes))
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
@common_options
@click.pass_context
@gated
def swarm(ctx: click.Context, /, node: str | None, yes: bool) -> None:
    """Form a new swarm from one of the remaining managers.

    Use this when too many managers are permanently lost. Refuses while there is a quorum.

    Services, networks, configs, secrets, and workers are kept. The previous state is saved in the
    cluster's state folder. Other remaining managers leave, and join again with `provision
    bootstrap`.
    """
    with open_target(ctx) as target:
        recover.swarm(target, node, consent(yes=yes))
    steps(
        [
            ("provision up", "create the missing machines"),
            ("provision bootstrap swarm", "join the managers to the swarm"),
        ]
    )


@command.command("manager")
@click.argument("node", metavar="NODE", shell_complete=complete_nodes)
@yes_option
@common_options
@click.pass_context
@gated
def manager(ctx: click.Context, /, node: str, yes: bool) -> None:
    """Reset a manager that is back after `recover swarm`.

    The manager leaves the old swarm. Its outdated copy of the swarm's state and its swarm
    containers are removed. Refuses if it belongs to the recovered swarm, or to an unrelated one.
    """
    with open_target(ctx) as target:
        recover.manager(target, node, consent(yes=yes))
    steps([("provision bootstrap swarm", "join it to the swarm")])
