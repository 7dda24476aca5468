"""provision ls: list all clusters and their nodes."""

from collections.abc import Iterator
from dataclasses import asdict, dataclass
from pathlib import Path

import click

from provision.cli.context import common_options, settings
from provision.cli.json_output import json_option, print_json
from provision.cli.output import steps, table
lazy from provision.cluster.cluster import Cluster
lazy from provision.cluster.commands.status import node_rows
lazy from provision.cluster.project.workspace import workspaces
lazy from provision.machines.docker import guests
lazy from provision.machines.store import ClusterStore

_PLATFORM = "platform"


@dataclass(frozen=True, slots=True, kw_only=True)
class _Row:
    """A node, or the container of a scenario's platform. The fields are the keys of --json."""

    cluster: str
    is_current: bool
    node: str
    address: str
    state: str
    driver: str
    roles: str


@click.command("ls")
@json_option
@common_options
@click.pass_context
def command(ctx: click.Context, /, as_json: bool = False) -> None:
    """List clusters and their nodes.

    Commands without --cluster use the cluster that is marked with *.
    """
    current = (settings(ctx).workspace, settings(ctx).cluster)
    rows: list[_Row] = []
    for folder in workspaces():
        rows += _nodes(folder, current)
        rows += _platforms(folder, current)

    if as_json:
        print_json([asdict(row) for row in rows])
    elif rows:
        table(("CLUSTER", "NODE", "ADDRESS", "STATE", "DRIVER", "ROLES"), list(map(_cells, rows)))
    else:
        click.echo("there are no clusters")
        steps([("provision up", "create a cluster")])


def _nodes(folder: Path, current: tuple[Path, str]) -> Iterator[_Row]:

    for name in ClusterStore.names(folder):
        cluster = Cluster.open(folder, name)
        for node in node_rows(cluster.as_machines()):
            yield _Row(
                cluster=name,
                is_current=(folder, name) == current,
                node=node.name,
                address=node.address,
                state=node.state,
                driver=cluster.driver.name,
                roles=node.roles,
            )


def _platforms(folder: Path, current: tuple[Path, str]) -> Iterator[_Row]:
    for name, platform in guests.kept(folder):
        yield _Row(
            cluster=name,
            is_current=(folder, name) == current,
            node=platform,
            address="",
            state="",
            driver="docker",
            roles=_PLATFORM,
        )


def _cells(row: _Row) -> tuple[str, ...]:
    is_marked = row.is_current and row.roles != _PLATFORM
    cluster = f"{row.cluster} *" if is_marked else row.cluster
    return cluster, row.node, row.address, row.state, row.driver, row.roles
