"""provision bootstrap: form the Consul cluster and the Docker Swarm."""

import click

from provision.cli.context import check_option, extra_vars_option, settings
from provision.cli.help_sections import SectionedCommand
from provision.cli.html_report import html_option
from provision.cli.operation import gated_with_own_check
from provision.cli.output import steps
from provision.cli.shape_options import autolock_option
from provision.commands.variables import cluster_extra_vars
lazy from provision.cluster.commands.bootstrap.command import bootstrap

_HEADINGS = {"Common options": ("--check", "--drain-managers", "--extra-vars", "--yes")}


@click.command("bootstrap", cls=SectionedCommand, headings=_HEADINGS)
@click.argument("part", type=click.Choice(["consul", "swarm", "both"]), default="both")
@check_option
@click.option(
    "--insecure-consul/--secure-consul",
    default=None,
    help="Run Consul without TLS and ACLs, for throw-away labs. [default: as set by `up`]",
)
@autolock_option
@click.option(
    "--drain-managers/--no-drain-managers",
    default=None,
    help="Run no tasks on managers. [default: unchanged]",
)
@click.option(
    "--skip-network-check",
    is_flag=True,
    help="Do not test the ports between the nodes or measure the MTU.",
)
@extra_vars_option
@html_option
@gated_with_own_check
def command(
    ctx: click.Context,
    /,
    part: str,
    check: bool,
    extra_vars: tuple[str, ...],
    skip_network_check: bool = False,
    **declared: bool | None,
) -> None:
    """Form the Consul cluster and the Docker Swarm.

    Run this command after `provision up`. It joins the nodes into a cluster, and waits until the
    cluster is healthy. Run it again to join new nodes or to repair the cluster. It changes nothing
    on a cluster that is complete and healthy.

    \b
    Examples:
      provision bootstrap          # form or repair the whole cluster
      provision bootstrap --check  # show what would change
      provision bootstrap consul   # form or repair only Consul

    The optional argument selects the part of the cluster:

    \b
      both    Consul and the swarm. This is the default.
      consul  Only Consul.
      swarm   The swarm. Choose this if running Consul agents must not restart.
              It still starts Consul on a new cluster and on new nodes.

    A cluster that was created with --no-consul gets only a swarm.

    The command first tests the cluster's ports between the nodes. If a firewall blocks one, it
    shows how to open that port.
    """
    project = settings(ctx).project(declared)
    switches = {
        key: project.shape.get(key) if value is None else value for key, value in declared.items()
    }
    bootstrap(
        settings(ctx).workspace,
        settings(ctx).cluster,
        ("consul", "swarm") if part == "both" else (part,),
        declared=switches,
        project=project,
        variables=cluster_extra_vars(extra_vars, settings(ctx)),
        skip_network_check=skip_network_check,
    )
    if not check:
        steps([("provision verify", "check that the cluster works")])
