"""Change existing machines.

The commands are provision machine start, stop, restart, kill, rm, provision, regenerate-certs and
upgrade.
"""

import click

from provision.cli.machine import find_machines, names_argument
from provision.cli.operation import (
    delete_volumes_option,
    gated,
    yes_option,
)
from provision.errors import UsageError
lazy from provision.cluster.commands.machine import lifecycle
lazy from provision.cluster.steps.caller import consenting, current


@click.command("start")
@names_argument
@gated
def start(ctx: click.Context, /, names: tuple[str, ...]) -> None:
    """Start machines.

    A machine that gets another IP address also gets a new certificate.
    """
    lifecycle.start(find_machines(ctx, names))


@click.command("stop")
@names_argument
@gated
def stop(ctx: click.Context, /, names: tuple[str, ...]) -> None:
    """Shut machines down.

    Services with data on them wait until they run again.
    """
    lifecycle.stop(find_machines(ctx, names))


@click.command("kill")
@names_argument
@gated
def kill(ctx: click.Context, /, names: tuple[str, ...]) -> None:
    """Power machines off without a shutdown.

    \b
    Examples:
      provision machine kill swarm-node-2
    """
    lifecycle.stop(find_machines(ctx, names), kill=True)


@click.command("restart")
@names_argument
@gated
def restart(ctx: click.Context, /, names: tuple[str, ...]) -> None:
    """Restart machines."""
    lifecycle.start(find_machines(ctx, names), stop_first=True)


@click.command("rm")
@click.option("-f", "--force", is_flag=True, help="Remove machines that belong to a swarm as well.")
@yes_option
@delete_volumes_option
@names_argument
@gated
def rm(ctx: click.Context, /, names: tuple[str, ...], force: bool) -> None:
    """Remove machines and all data on them.

    An adopted server keeps its data. It only loses the access that the cluster has opened.
    """
    if not names:
        raise UsageError(
            "the name of the machine is missing", hint="run `provision machine ls` to list machines"
        )
    machines = find_machines(ctx, names)
    with consenting(yes=force or current().consent.yes):
        lifecycle.remove_all(machines, force=force)


@click.command("provision")
@names_argument
@gated
def provision(ctx: click.Context, /, names: tuple[str, ...]) -> None:
    """Set up Docker on machines again."""
    lifecycle.provision(find_machines(ctx, names))


@click.command("upgrade")
@names_argument
@gated
def upgrade(ctx: click.Context, /, names: tuple[str, ...]) -> None:
    """Upgrade Docker on machines, one at a time.

    Installs the newest version in each machine's package source.
    """
    lifecycle.upgrade(find_machines(ctx, names))


@click.command("regenerate-certs")
@click.option("-f", "--force", is_flag=True, help="Do not ask for confirmation.")
@click.option(
    "--client-certs",
    is_flag=True,
    help="Replace the certificate authority and client certificate as well. This affects all "
    "machines in the cluster.",
)
@names_argument
@gated
def regenerate_certs(
    ctx: click.Context, /, names: tuple[str, ...], force: bool, client_certs: bool
) -> None:
    """Replace the TLS certificates of machines, one at a time.

    Docker restarts on each machine that gets a new certificate, together with its containers.
    """
    machines = find_machines(ctx, names)
    with consenting(yes=force or current().consent.yes, option="--force"):
        lifecycle.regenerate(machines, client=client_certs)
