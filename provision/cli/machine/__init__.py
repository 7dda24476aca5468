"""provision machine: the commands of docker-machine.

``connect`` contains the commands that connect to a machine, ``control`` those that change one, and
``show`` those that print information. ``create`` creates machines.
"""

from collections.abc import Sequence

import click

from provision.cli.context import common_options, complete_nodes, settings
from provision.cli.groups import LazyGroup
lazy from provision.cluster.connections.machine_lookup import ClusterMachine, find

COMMANDS = {
    "create": ("create:create", "Create a machine with Docker, or adopt a server."),
    "ls": ("show:ls", "List machines."),
    "ssh": ("connect:ssh", "Open a shell on a machine, or run a command there."),
    "scp": ("connect:scp", "Copy files to, from, and between machines."),
    "mount": ("connect:mount", "Mount a machine's folder with SSHFS."),
    "env": ("connect:env", "Print environment variables that point `docker` at a machine."),
    "config": ("connect:config", "Print options that point `docker` at a machine."),
    "active": ("show:active", "Print the machine that `docker` uses in this shell."),
    "ip": ("show:ip", "Print the addresses of machines."),
    "url": ("show:url", "Print the URL of a machine's Docker Engine."),
    "status": ("show:status", "Print the state of a machine."),
    "inspect": ("show:inspect", "Print detailed information about a machine."),
    "version": ("show:version", "Print the Docker version of a machine."),
    "start": ("control:start", "Start machines."),
    "stop": ("control:stop", "Shut machines down."),
    "restart": ("control:restart", "Restart machines."),
    "kill": ("control:kill", "Power machines off without a shutdown."),
    "rm": ("control:rm", "Remove machines."),
    "provision": ("control:provision", "Set up Docker on machines again."),
    "regenerate-certs": ("control:regenerate_certs", "Replace the TLS certificates of machines."),
    "upgrade": ("control:upgrade", "Upgrade Docker on machines."),
}

name_argument = click.argument("name", required=False, shell_complete=complete_nodes)
names_argument = click.argument(
    "names", nargs=-1, metavar="[NAME]...", shell_complete=complete_nodes
)


@click.group("machine", cls=LazyGroup, package=__name__, table=COMMANDS)
@common_options
def command() -> None:
    """Manage single machines, like docker-machine.

    NAME is a machine's name, or its number in the cluster. The commands find machines in all
    clusters. `create` adds a machine to the cluster `machines`, unless you set --cluster.
    """


def find_machine(ctx: click.Context, name: str | None) -> ClusterMachine:
    """Return the machine with this name, or the only machine if there is no name.

    Raises:
        UsageError: the machine does not exist, or the name is ambiguous.
    """
    options = settings(ctx)
    return find(options.workspace, options.cluster, name, only_cluster=bool(options.named))


def find_node(ctx: click.Context, name: str | None) -> ClusterMachine:
    """Like ``find_machine``, for a command that needs the machine's Docker Engine."""
    machine = find_machine(ctx, name)
    machine.require_node()
    return machine


def find_machines(ctx: click.Context, names: Sequence[str]) -> list[ClusterMachine]:
    """Return the machines with these names, or the only machine if there are no names."""
    return [find_machine(ctx, name) for name in names or (None,)]
