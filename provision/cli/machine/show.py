"""Describe machines: provision machine ls, ip, url, active, status, inspect and version."""

import json
from collections.abc import Sequence

import click

from provision.cli.context import common_options, settings
from provision.cli.json_output import json_option, print_json
from provision.cli.machine import (
    find_machine,
    find_machines,
    find_node,
    name_argument,
    names_argument,
)
from provision.cli.output import table
from provision.errors import UsageError
lazy from provision import __version__
lazy from provision.cluster.commands.machine.shell_env import engine_url
lazy from provision.cluster.commands.machine.view import (
    Row,
    aligned,
    filtered,
    inspection,
    is_active,
    render,
    rows,
    state,
)
lazy from provision.cluster.connections.engines import get_over_tls
lazy from provision.cluster.connections.machine_lookup import ClusterMachine, all_machines
lazy from provision.machines.driver import ENGINE_PORT

_COLUMNS = {
    "NAME": "Name",
    "ACTIVE": "Active",
    "DRIVER": "DriverName",
    "STATE": "State",
    "URL": "URL",
    "CLUSTER": "Cluster",
    "DOCKER": "DockerVersion",
    "ERRORS": "Error",
}

_format_option = click.option(
    "-f", "--format", "template", metavar="TEMPLATE", help="Go template, such as {{.Name}}."
)


@click.command("ls")
@click.option("-q", "--quiet", is_flag=True, help="Print only names.")
@click.option(
    "--filter",
    "filters",
    multiple=True,
    metavar="KEY=VALUE",
    help="Filter by driver, state, name (a regular expression), label, or cluster. Repeatable.",
)
@_format_option
@click.option("-t", "--timeout", type=float, default=10, show_default=True, metavar="SECONDS",
              help="Time to wait for each machine to respond.")  # fmt: skip
@json_option
@common_options
@click.pass_context
def ls(
    ctx: click.Context,
    /,
    quiet: bool,
    filters: tuple[str, ...],
    template: str | None,
    timeout: float,
    as_json: bool = False,
) -> None:
    """List machines.

    Lists the machines of all clusters, unless you set --cluster.
    """
    if as_json and (quiet or template is not None):
        raise UsageError(
            "--json cannot be combined with --quiet or --format", hint="use only one of them"
        )
    machines = _matching_machines(ctx, filters)
    if quiet:
        for machine in machines:
            click.echo(machine.name)
        return
    details = rows(machines, timeout=timeout)
    if as_json:
        print_json([_as_json(row) for row in details])
        return
    if template is not None:
        _print_with_template(details, template)
        return
    table(
        tuple(_COLUMNS),
        [tuple(row.fields()[field] for field in _COLUMNS.values()) for row in details],
    )


def _as_json(row: Row) -> dict[str, object]:
    has_version = row.DockerVersion.startswith("v")  # The table otherwise says "Unknown" or "-".
    return {
        "name": row.Name,
        "is_active": row.ActiveHost,
        "driver": row.DriverName,
        "state": row.State,
        "url": row.URL,
        "cluster": row.Cluster,
        "docker": row.DockerVersion.removeprefix("v") if has_version else "",
        "error": row.Error,
    }


def _matching_machines(ctx: click.Context, filters: Sequence[str]) -> list[ClusterMachine]:

    common = settings(ctx)
    return filtered(
        all_machines(common.workspace, common.cluster if common.named else None), filters
    )


def _print_with_template(rows: Sequence[Row], template: str) -> None:
    row_template = template.removeprefix("table ")
    lines = [render(row_template, row.fields()) for row in rows]
    if row_template != template:
        titles = {field: title for title, field in _COLUMNS.items()}
        fields = rows[0].fields() if rows else titles
        headers = {field: titles.get(field, field.upper()) for field in fields}
        lines = aligned([render(row_template, headers), *lines])
    for line in lines:
        click.echo(line)


@click.command("ip")
@names_argument
@common_options
@click.pass_context
def ip(ctx: click.Context, /, names: tuple[str, ...]) -> None:
    """Print the addresses of machines, one per line.

    \b
    Examples:
      provision machine ip swarm-node-1
      curl "http://$(provision machine ip swarm-node-1):8080"
    """
    for machine in find_machines(ctx, names):
        click.echo(machine.endpoint.at(ENGINE_PORT)[0])


@click.command("url")
@click.option("-t", "--timeout", type=float, hidden=True)
@name_argument
@common_options
@click.pass_context
def url(ctx: click.Context, /, name: str | None, timeout: float | None) -> None:
    """Print the URL of a machine's Docker Engine, for use in DOCKER_HOST.

    If this machine cannot reach the Engine's port, the URL is that of a background tunnel.
    """
    click.echo(engine_url(find_node(ctx, name)))


@click.command("active")
@click.option("-t", "--timeout", type=float, hidden=True)
@common_options
@click.pass_context
def active(ctx: click.Context, /, timeout: float | None) -> int:
    """Print the machine that `docker` uses in this shell.

    This depends on DOCKER_HOST and DOCKER_CONTEXT.
    """
    for machine in _matching_machines(ctx, ()):
        if is_active(machine):
            click.echo(machine.name)
            return 0
    click.echo("No active machine found", err=True)
    return 1


@click.command("status")
@name_argument
@common_options
@click.pass_context
def status(ctx: click.Context, /, name: str | None) -> None:
    """Print the state of a machine: Running, Stopped, Error, or Not Found."""
    state_name, detail = state(find_machine(ctx, name))
    click.echo(state_name)
    if detail:
        click.echo(detail, err=True)


@click.command("inspect")
@_format_option
@name_argument
@common_options
@click.pass_context
def inspect(ctx: click.Context, /, name: str | None, template: str | None) -> None:
    """Print detailed information about a machine, as JSON or with a template."""
    document = inspection(find_machine(ctx, name))
    click.echo(render(template, document) if template else json.dumps(document, indent=4))


@click.command("version")
@name_argument
@common_options
@click.pass_context
def version(ctx: click.Context, /, name: str | None) -> None:
    """Print the Docker version of a machine.

    You can omit NAME if there is exactly one machine. Otherwise, omitting it prints the version of
    provision.
    """
    try:
        machine = find_machine(ctx, name)
    except UsageError:
        if name is not None:
            raise
        click.echo(f"provision {__version__}")
        return
    machine.require_node()
    click.echo(get_over_tls(machine.cluster, machine.name, "/version")["Version"])
