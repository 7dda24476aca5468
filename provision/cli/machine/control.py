"""Change existing machines.

The commands are provision machine start, stop, restart, kill, rm, provision, regenerate-certs and
upgrade.
"""

import click

from provision.cli.context import common_options, settings
from provision.cli.machine import find_machines, names_argument
from provision.cli.operation import (
    consent,
    delete_volumes_option,
    gated,
)
from provision.cli.output import progress
from provision.errors import UsageError
lazy from provision.cluster.commands.machine import lifecycle


@click.command("start")
@names_argument
@common_options
@click.pass_context
@gated
def start(ctx: click.Context, /, names: tuple[str, ...]) -> None:
    """Start machines.

    A machine that gets another IP address also gets a new certificate.
    """
    _start(ctx, names, stop_first=False)


@click.command("stop")
@names_argument
@common_options
@click.pass_context
@gated
def stop(ctx: click.Context, /, names: tuple[str, ...]) -> None:
    """Shut machines down.

    Services with data on them wait until they run again.
    """
    _stop(ctx, names, kill=False)


@click.command("kill")
@names_argument
@common_options
@click.pass_context
@gated
def kill(ctx: click.Context, /, names: tuple[str, ...]) -> None:
    """Power machines off without a shutdown.

    \b
    Examples:
      provision machine kill swarm-node-2
    """
    _stop(ctx, names, kill=True)


@click.command("restart")
@names_argument
@common_options
@click.pass_context
@gated
def restart(ctx: click.Context, /, names: tuple[str, ...]) -> None:
    """Restart machines."""
    _start(ctx, names, stop_first=True)


@click.command("rm")
@click.option("-f", "--force", is_flag=True, help="Remove machines that belong to a swarm as well.")
@click.option("-y", "--yes", is_flag=True, help="Do not ask for confirmation.")
@delete_volumes_option
@names_argument
@common_options
@click.pass_context
@gated
def rm(
    ctx: click.Context, /, names: tuple[str, ...], force: bool, yes: bool, delete_volumes: bool
) -> None:
    """Remove machines and all data on them.

    An adopted server keeps its data. It only loses the access that the cluster has opened.
    """
    if not names:
        raise UsageError(
            "the name of the machine is missing", hint="run `provision machine ls` to list machines"
        )
    machines = find_machines(ctx, names)
    answers = consent(yes=yes or force, delete_volumes=delete_volumes)
    lifecycle.remove_all(machines, force=force, consent=answers, progress=progress)


@click.command("provision")
@names_argument
@common_options
@click.pass_context
@gated
def provision(ctx: click.Context, /, names: tuple[str, ...]) -> None:
    """Set up Docker on machines again."""
    with settings(ctx).open_output() as output:
        lifecycle.provision(
            find_machines(ctx, names), progress=output.progress, subscribers=[output]
        )


@click.command("upgrade")
@names_argument
@common_options
@click.pass_context
@gated
def upgrade(ctx: click.Context, /, names: tuple[str, ...]) -> None:
    """Upgrade Docker on machines, one at a time.

    Installs the newest version in each machine's package source.
    """
    with settings(ctx).open_output() as output:
        lifecycle.upgrade(find_machines(ctx, names), progress=output.progress, subscribers=[output])


@click.command("regenerate-certs")
@click.option("-f", "--force", is_flag=True, help="Do not ask for confirmation.")
@click.option(
    "--client-certs",
    is_flag=True,
    help="Replace the certificate authority and client certificate as well. This affects all "
    "machines in the cluster.",
)
@names_argument
@common_options
@click.pass_context
@gated
def regenerate_certs(
    ctx: click.Context, /, names: tuple[str, ...], force: bool, client_certs: bool
) -> None:
    """Replace the TLS certificates of machines, one at a time.

    Docker restarts on each machine that gets a new certificate, together with its containers.
    """
    machines = find_machines(ctx, names)
    answers = consent(yes=force, option="--force")
    with settings(ctx).open_output() as output:
        lifecycle.regenerate(
            machines,
            client=client_certs,
            consent=answers,
            progress=output.progress,
            subscribers=[output],
        )


def _start(ctx: click.Context, names: tuple[str, ...], *, stop_first: bool) -> None:
    with settings(ctx).open_output() as output:
        machines = find_machines(ctx, names)
        lifecycle.start(
            machines, stop_first=stop_first, progress=output.progress, subscribers=[output]
        )


def _stop(ctx: click.Context, names: tuple[str, ...], *, kill: bool) -> None:
    lifecycle.stop(find_machines(ctx, names), kill=kill, progress=progress)
