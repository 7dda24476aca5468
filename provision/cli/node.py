"""provision node: list nodes, change their roles and availability, and remove or replace them."""

import dataclasses

import click

from provision.cli import node_upgrade
from provision.cli.context import common_options, complete_nodes, settings
from provision.cli.groups import CommandGroup
from provision.cli.json_output import json_option, print_json
from provision.cli.operation import (
    delete_volumes_option,
    gated,
    open_swarm,
    yes_option,
)
from provision.cli.output import table
from provision.errors import UsageError
lazy from provision.cluster.commands import node as commands
lazy from provision.cluster.commands.node import set_availability
lazy from provision.cluster.commands.replace import replace as replace_node
lazy from provision.cluster.nodes.listing import rows
lazy from provision.data.commands import evacuation

node_argument = click.argument("node", metavar="NODE", shell_complete=complete_nodes)
move_option = click.option(
    "--move-data", is_flag=True, help="Move services to other nodes together with their data."
)
timeout_option = click.option(
    "--timeout",
    type=float,
    default=180,
    metavar="SECONDS",
    show_default=True,
    help="Time to wait for the node's tasks to start on other nodes.",
)


@click.group("node", cls=CommandGroup)
@common_options
def command() -> None:
    """Manage cluster nodes.

    NODE is a node's name, or its number in the cluster.
    """


@command.command("ls")
@json_option
@common_options
@click.pass_context
def ls(ctx: click.Context, /, as_json: bool) -> None:
    """List nodes with their roles, state, and tasks.

    \b
    Examples:
      provision node ls
      provision node ls --json
    """
    with open_swarm(ctx, complete=False) as operation:
        nodes = rows(operation)
    if as_json:
        print_json([dataclasses.asdict(node) for node in nodes])
        return
    headers = "NODE ADDRESS SWARM STATE AVAILABILITY DOCKER CONSUL TASKS LABELS"
    table(
        headers.split(),
        [
            (
                *(node.name, node.address, node.swarm, node.state, node.availability, node.engine),
                *(node.consul, node.tasks),
                " ".join(f"{key}={value}" for key, value in node.labels.items()),
            )
            for node in nodes
        ],
    )


@command.command("drain")
@node_argument
@click.option("--no-wait", is_flag=True, help="Do not wait for tasks to start elsewhere.")
@move_option
@timeout_option
@gated
def drain(
    ctx: click.Context, /, node: str, no_wait: bool, timeout: float, move_data: bool = False
) -> None:
    """Move a node's tasks to other nodes.

    The node gets no new tasks until `provision node activate`. This setting is part of the
    cluster's configuration: `bootstrap` and `verify` respect it.

    A single replica with data on the node waits for it, unless you add --move-data. If one of
    several replicas would start elsewhere without its data, this command needs --delete-volumes.
    """
    wait = None if no_wait else timeout
    set_availability(settings(ctx).store, node, "drain", wait, evacuation if move_data else None)


@command.command("pause")
@node_argument
@gated
def pause(ctx: click.Context, /, node: str) -> None:
    """Stop assigning new tasks to a node.

    Running tasks are not affected.
    """
    set_availability(settings(ctx).store, node, "pause")


@command.command("activate")
@node_argument
@gated
def activate(ctx: click.Context, /, node: str) -> None:
    """Assign tasks to a drained or paused node again.

    Tasks that have moved to other nodes stay there.
    """
    set_availability(settings(ctx).store, node, "active")


@command.command("label")
@node_argument
@click.argument("labels", nargs=-1, metavar="[KEY=VALUE]...")
@click.option(
    "--remove", "removed", multiple=True, metavar="KEY", help="Remove a label. Repeatable."
)
@gated
def label(
    ctx: click.Context, /, node: str, labels: tuple[str, ...], removed: tuple[str, ...]
) -> None:
    """Set and remove swarm labels of a node.

    Other labels are kept. To place a service by label, use the constraint
    `node.labels.KEY==VALUE`. A node that is replaced keeps its labels.
    """
    for text in labels:
        if "=" not in text.lstrip("="):
            raise UsageError(
                f"'{text}' is not in the form KEY=VALUE", hint="use --remove KEY to remove a label"
            )
    if not labels and not removed:
        raise UsageError(
            "the label is missing",
            hint="add KEY=VALUE, or run `provision node ls` to see the current labels",
        )
    commands.label(settings(ctx).store, node, dict(text.split("=", 1) for text in labels), removed)


@command.command("promote")
@node_argument
@gated
def promote(ctx: click.Context, /, node: str) -> None:
    """Make a node a swarm manager and Consul server."""
    commands.promote(settings(ctx).store, node)


@command.command("demote")
@node_argument
@click.option("--force", is_flag=True, help="Demote even if the cluster loses fault tolerance.")
@gated
def demote(ctx: click.Context, /, node: str, force: bool) -> None:
    """Make a node a swarm worker and Consul client.

    Refuses if the cluster would lose quorum, even with --force.
    """
    commands.demote(settings(ctx).store, node, force=force)


@command.command("remove")
@node_argument
@click.option(
    "--force",
    is_flag=True,
    help="Remove the node even if it does not respond, or if the cluster loses fault tolerance.",
)
@move_option
@yes_option
@delete_volumes_option
@timeout_option
@gated
def remove(
    ctx: click.Context, /, node: str, force: bool, timeout: float, move_data: bool = False
) -> None:
    """Remove a node from the cluster and destroy its machine.

    The node is drained first, and leaves the swarm and Consul. An adopted server is not destroyed.
    Refuses if the cluster would lose quorum, or if a service cannot run on another node, even with
    --force.

    If this command is interrupted, run it again to continue.
    """
    moving = evacuation if move_data else None
    commands.remove(settings(ctx).store, node, force=force, wait=timeout, evacuation=moving)


@command.command("replace")
@node_argument
@click.option("--release", metavar="NAME", help="Debian or Ubuntu release of the new machine.")
@click.option("--force", is_flag=True, help="Replace the node even if it does not respond.")
@click.option("--no-copy", is_flag=True, help="Do not copy the node's data to the new machine.")
@yes_option
@delete_volumes_option
@timeout_option
@gated
def replace(
    ctx: click.Context,
    /,
    node: str,
    release: str | None,
    force: bool,
    no_copy: bool,
    timeout: float,
) -> None:
    """Destroy a node's machine and create it again, with its data.

    The new node has the same name, role, and labels. Its volumes and mounted folders are copied by
    way of this machine, and services that use them are down until it has joined. Containers that
    belong to no service are not copied. Refuses if the cluster would lose quorum, even with
    --force.

    If this command is interrupted, run it again to continue.
    """
    replace_node(
        settings(ctx).workspace,
        settings(ctx).cluster,
        node,
        force=force,
        wait=timeout,
        release=release,
        copy=not no_copy,
    )


command.add_command(node_upgrade.command)
