"""provision recover: recover Consul or the swarm from permanent loss of quorum."""

from __future__ import annotations

from typing import TYPE_CHECKING

import click

from provision.cli.context import common_options, complete_nodes
from provision.cli.groups import CommandGroup
from provision.cli.operation import change_cluster, consent, gated
from provision.cli.output import steps
from provision.cluster.steps.step import Step, with_approval

if TYPE_CHECKING:
    from provision.cluster.steps.operation import Operation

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
    from provision.cluster.consul import plans, recover
    from provision.cluster.steps.operation import ConsulOperation

    def plan(operation: ConsulOperation) -> list[Step[Operation]]:
        actions = plans.recovery(recover.observe(operation))
        return with_approval(actions, "Continue?")

    change_cluster(ctx, ConsulOperation, plan, consent=consent(yes=yes))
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
    cluster's directory. Other remaining managers leave, and join again with `provision bootstrap`.
    """
    from provision.cluster.steps.operation import SwarmOperation
    from provision.cluster.swarm import recover, recovery_plan

    def plan(operation: SwarmOperation) -> list[Step[Operation]]:
        name = operation.cluster.node(node).name if node else ""
        actions = recovery_plan.recovery(recover.observe(operation), name)
        return with_approval(actions, "Continue?")

    change_cluster(ctx, SwarmOperation, plan, complete=False, consent=consent(yes=yes))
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
    from provision.cluster.steps.operation import SwarmOperation
    from provision.cluster.swarm import recover, recovery_plan

    def plan(operation: SwarmOperation) -> list[Step[Operation]]:
        returned = recover.observe_returned(operation, operation.cluster.node(node))
        question = f"Discard the swarm state on {node}?"
        return with_approval(recovery_plan.reset(returned), question)

    change_cluster(ctx, SwarmOperation, plan, complete=False, consent=consent(yes=yes))
    steps([("provision bootstrap swarm", "join it to the swarm")])
