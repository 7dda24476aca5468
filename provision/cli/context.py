"""Options that all commands accept, before or after the command's name."""

import os

import click

from provision.cli.groups import combined
from provision.cli.password_options import password_options
from provision.errors import ProvisionError
from provision.invocation.invocation import Invocation
from provision.printing import use_colors
lazy from provision.cluster.connections.machine_lookup import all_machines
lazy from provision.cluster.project.workspace import workspaces
lazy from provision.machines.store import ClusterStore

_ENVIRONMENT = click.core.ParameterSource.ENVIRONMENT


def settings(ctx: click.Context) -> Invocation:
    """Return the values of the common options for this command line."""
    return ctx.ensure_object(Invocation)


def complete_clusters(ctx: click.Context, parameter: click.Parameter, start: str) -> list[str]:
    """Return the cluster names that begin with ``start``, for shell completion."""
    names = {name for folder in workspaces() for name in ClusterStore.names(folder)}
    return sorted(name for name in names if name.startswith(start))


def complete_nodes(ctx: click.Context, parameter: click.Parameter, start: str) -> list[str]:
    """Return the node names that begin with ``start``, for shell completion.

    Without --cluster, this includes the nodes of all clusters.
    """
    settings(ctx).is_quiet = True
    try:
        machines = all_machines(settings(ctx).workspace, settings(ctx).named)
    except ProvisionError:
        return []  # An error message would appear in the middle of the user's command line.
    return [machine.name for machine in machines if machine.name.startswith(start)]


def _set_cluster(ctx: click.Context, parameter: click.Parameter, value: str | None) -> None:
    # Click reads the environment again for every subcommand. Ignore all but the first reading, so
    # that an explicit --cluster before the subcommand's name has priority.
    from_environment = ctx.get_parameter_source(parameter.name or "") is _ENVIRONMENT
    if value is not None and not (from_environment and ctx.parent):
        settings(ctx).named = value


def _add_verbosity(ctx: click.Context, _: click.Parameter, value: int) -> None:
    settings(ctx).verbosity += value


def _disable_color(ctx: click.Context, _: click.Parameter, value: bool) -> None:
    # Any text in NO_COLOR turns colors off. click's `envvar` would only accept boolean values.
    if value or os.environ.get("NO_COLOR"):
        settings(ctx).color = False
        ctx.color = False
    use_colors(is_on=settings(ctx).color is not False)


extra_vars_option = click.option(
    "-e",
    "--extra-vars",
    multiple=True,
    metavar="VARS",
    help="Variables: key=value pairs, YAML or JSON, or @FILE. Repeatable.",
)
"""Adds the repeatable -e option. ``parse_extra_vars`` reads it."""

check_option = click.option(
    "-C", "--check", is_flag=True, help="Show what would change, without changing it."
)


common_options = combined(
    click.option(
        "--cluster",
        metavar="NAME",
        expose_value=False,
        callback=_set_cluster,
        envvar="PROVISION_CLUSTER",
        shell_complete=complete_clusters,
        help="Name of the cluster. [env: PROVISION_CLUSTER; default: see `provision use`]",
    ),
    click.option(
        "-v",
        "--verbose",
        count=True,
        expose_value=False,
        callback=_add_verbosity,
        help="Print more details; -vvv shows tracebacks.",
    ),
    click.option(
        "--no-color",
        is_flag=True,
        expose_value=False,
        callback=_disable_color,
        help="Print without colors. [env: NO_COLOR]",
    ),
    password_options,
)
"""Adds --cluster, -v, --no-color and the options for passwords."""
