"""provision service ls|ps|inspect, and provision deploy ls|services|ps

Scripts read these columns and JSON keys, which differ from those of Docker's client. The commands
therefore ask the Engine's API: https://docs.docker.com/reference/api/engine/
"""

from __future__ import annotations

import json
from collections import Counter
from collections.abc import Sequence
from typing import TYPE_CHECKING, Any

import click

from provision.cli.deprecated.alias import (
    alias,
    find_service,
    manager,
    node_names,
    task_name,
)
from provision.cli.output import table
from provision.errors import UsageError, did_you_mean

if TYPE_CHECKING:
    from provision.access.swarm_reader import SwarmService
    from provision.agent.docker.engine_api import Engine

Filters = dict[str, list[str]]
Row = dict[str, Any]

SHORT_ID = 12
_SHORT_ERROR = 30
_MINUTE, _HOUR, _DAY = 60, 3600, 86400
_AGE_UNITS = (
    (730 * _DAY, 365 * _DAY, "year"),
    (60 * _DAY, 30 * _DAY, "month"),
    (14 * _DAY, 7 * _DAY, "week"),
    (2 * _DAY, _DAY, "day"),
    (_HOUR, _HOUR, "hour"),
    (_MINUTE, _MINUTE, "minute"),
    (1, 1, "second"),
)
"""The age from which a unit is used, and the unit's length, in seconds."""


def extend(group: click.Group) -> None:
    """Add `ls`, `services` and `ps` to `provision deploy`."""
    for command in (stack_ls, stack_services, stack_ps):
        group.add_command(command)


def _read_filters(ctx: click.Context, _: click.Parameter, texts: Sequence[str]) -> Filters:
    filters: Filters = {}
    for text in texts:
        key, separator, value = text.partition("=")
        if not separator:
            raise click.BadParameter(f"'{text}' is not in the form KEY=VALUE")
        filters.setdefault(key.strip().lower(), []).append(value.strip())
    return filters


json_option = click.option("--json", "as_json", is_flag=True, help="Print JSON.")
quiet_option = click.option("-q", "--quiet", is_flag=True, help="Print only IDs.")
no_trunc_option = click.option("--no-trunc", is_flag=True, help="Do not shorten IDs and errors.")
filter_option = click.option(
    "-f",
    "--filter",
    "filters",
    multiple=True,
    metavar="KEY=VALUE",
    callback=_read_filters,
    help="Filter by name, id, label, mode, node, or desired-state.",
)


@alias("provision service ls")
@filter_option
@quiet_option
@json_option
def service_ls(filters: Filters, **style: bool) -> None:
    """List services."""
    with manager() as engine:
        _show_services(engine, filters, **style)


@alias("provision service ps")
@filter_option
@no_trunc_option
@quiet_option
@json_option
@click.argument("services", nargs=-1, required=True)
def service_ps(services: tuple[str, ...], filters: Filters, **style: bool) -> None:
    """List the tasks of services."""
    with manager() as engine:
        ids = [find_service(engine, name)["ID"] for name in services]
        _show_tasks(engine, {**filters, "service": ids}, **style)


@alias("provision service inspect")
@click.argument("services", nargs=-1, required=True)
def inspect(services: tuple[str, ...]) -> None:
    """Print services as JSON."""
    with manager() as engine:
        click.echo(json.dumps([find_service(engine, name) for name in services], indent=4))


@alias("provision deploy ls", hidden=True)
@json_option
def stack_ls(as_json: bool) -> None:
    """List stacks."""
    with manager() as engine:
        counts = sorted(_stacks(engine).items())
    if as_json:
        _show_json([{"name": name, "services": count} for name, count in counts])
    else:
        table(("NAME", "SERVICES"), counts)


@alias("provision deploy services", hidden=True)
@filter_option
@quiet_option
@json_option
@click.argument("stack")
def stack_services(stack: str, filters: Filters, **style: bool) -> None:
    """List the services of a stack."""
    with manager() as engine:
        _show_services(engine, _within_stack(engine, stack, filters), **style)


@alias("provision deploy ps", hidden=True)
@filter_option
@no_trunc_option
@quiet_option
@json_option
@click.argument("stack")
def stack_ps(stack: str, filters: Filters, **style: bool) -> None:
    """List the tasks of a stack."""
    with manager() as engine:
        _show_tasks(engine, _within_stack(engine, stack, filters), **style)


def _stacks(engine: Engine) -> Counter[str]:
    """Return the number of services per stack."""
    from provision.access.swarm_reader import SwarmReader
    from provision.agent.docker.stack_specs import STACK_LABEL

    services = SwarmReader(engine).services({"label": [STACK_LABEL]})
    return Counter(service.labels[STACK_LABEL] for service in services)


def _within_stack(engine: Engine, stack: str, filters: Filters) -> Filters:
    """Limit filters to a stack. Raises UsageError if nothing belongs to the stack."""
    from provision.access.swarm_reader import SwarmReader
    from provision.agent.docker.stack_specs import STACK_LABEL

    label = f"{STACK_LABEL}={stack}"
    in_stack = {"label": [label]}
    other_objects = (
        engine.get(path, {"filters": in_stack}) for path in ("/networks", "/secrets", "/configs")
    )
    if not (SwarmReader(engine).services(in_stack) or any(other_objects)):
        raise UsageError(
            f"there is no stack '{stack}'",
            hint=did_you_mean(stack, _stacks(engine))
            or "run `provision docker stack ls` to list the stacks",
        )
    return {**filters, "label": [*filters.get("label", ()), label]}


def _show_services(engine: Engine, filters: Filters, *, quiet: bool, as_json: bool) -> None:
    from provision.access.swarm_reader import SwarmReader

    services = SwarmReader(engine).services(filters, status=True)
    rows = sorted(map(_service_row, services), key=lambda row: row["name"])
    if as_json:
        _show_json(rows)
        return
    lines = [
        (row["id"][:SHORT_ID], row["name"], row["mode"], _replicas(row), row["image"], row["ports"])
        for row in rows
    ]
    _show_table(("ID", "NAME", "MODE", "REPLICAS", "IMAGE", "PORTS"), lines, quiet=quiet)


def _service_row(service: SwarmService) -> Row:
    from provision.agent.docker.service import mode_of

    return {
        "id": service.id,
        "name": service.name,
        "mode": mode_of(service.spec)[0].replace("-", " "),
        "running": service.task_counts.get("RunningTasks", 0),
        "desired": service.task_counts.get("DesiredTasks", 0),
        "completed": service.task_counts.get("CompletedTasks", 0),
        "image": _image(service.task_template, service.spec),
        "ports": _ports(service.row.get("Endpoint")),
        "update": service.update_state,
        "max_per_node": (service.task_template.get("Placement") or {}).get("MaxReplicas", 0),
    }


def _replicas(row: Row) -> str:
    text = f"{row['running']}/{row['desired']}"
    if row["mode"].endswith("job"):
        return f"{text} ({row['completed']}/{row['desired']} completed)"
    return f"{text} (max {row['max_per_node']} per node)" if row["max_per_node"] else text


def _show_tasks(
    engine: Engine, filters: Filters, *, no_trunc: bool, quiet: bool, as_json: bool
) -> None:
    rows = _task_rows(engine, filters)
    if as_json:
        _show_json(rows)
        return
    lines = []
    for row in rows:
        error = row["error"]
        if len(error) > _SHORT_ERROR and not no_trunc:
            error = f"{error[: _SHORT_ERROR - 1]}…"
        lines.append(
            (
                row["id"] if no_trunc else row["id"][:SHORT_ID],
                f" \\_ {row['name']}" if row["earlier"] else row["name"],
                *(row["image"], row["node"], row["desired"].capitalize()),
                f"{row['state'].capitalize()} {row['since']}",
                *(error and f'"{error}"', row["ports"]),
            )
        )
    headers = ("ID", "NAME", "IMAGE", "NODE", "DESIRED STATE", "CURRENT STATE", "ERROR", "PORTS")
    _show_table(headers, lines, quiet=quiet)


def _task_rows(engine: Engine, filters: Filters) -> list[Row]:
    """Return tasks by service and slot, with the newest of each slot first."""
    from provision.access.swarm_reader import SwarmReader

    reader = SwarmReader(engine)
    nodes = node_names(engine)
    specs = {service.id: service.spec for service in reader.services()}
    services = {identity: spec["Name"] for identity, spec in specs.items()}
    tasks = reader.tasks(filters)
    tasks.sort(key=lambda task: task.created_at, reverse=True)
    tasks.sort(
        key=lambda task: (
            services.get(task.service_id, ""),
            task.slot,
            task_name(task.row, services),
        )
    )
    rows: list[Row] = []
    for task in tasks:
        name = task_name(task.row, services)
        status = task.row.get("Status") or {}  # A task without a state is listed too.
        rows.append(
            {
                "id": task.id,
                "name": name,
                "earlier": bool(rows) and rows[-1]["name"] == name,
                "image": _image(task.spec, specs.get(task.service_id, {})),
                "node": nodes.get(task.node_id or "", ""),
                "desired": task.row.get("DesiredState", ""),
                "state": status.get("State", ""),
                "since": _age(status.get("Timestamp", "")),
                "error": status.get("Err", ""),
                "ports": _ports(status.get("PortStatus")),
            }
        )
    return rows


def _age(timestamp: str) -> str:
    """Return a text such as "5 minutes ago", or "" if the Engine has no time."""
    from datetime import UTC, datetime

    if not timestamp or timestamp.startswith("0001-"):
        return ""
    seconds = (datetime.now(UTC) - datetime.fromisoformat(timestamp)).total_seconds()
    for minimum, length, unit in _AGE_UNITS:
        if seconds >= minimum:
            count = int(seconds // length)
            one = {"minute": "about a minute", "hour": "about an hour"}.get(unit, f"1 {unit}")
            return f"{one} ago" if count == 1 else f"{count} {unit}s ago"
    return "less than a second ago"


def _image(task_spec: dict[str, Any], service_spec: dict[str, Any]) -> str:
    """Return a task's image without the digest or the suffix that only pins it."""
    from provision.agent.docker.stack_specs import IMAGE_LABEL
    from provision.cluster.images.names import PLAIN_LABEL, is_version_of

    image = str(task_spec.get("ContainerSpec", {}).get("Image", "")).partition("@")[0]
    labels = service_spec.get("Labels") or {}
    written = str(labels.get(IMAGE_LABEL, image))
    return written if PLAIN_LABEL in labels and is_version_of(image, written) else image


def _ports(endpoint: dict[str, Any] | None) -> str:
    texts = []
    for port in (endpoint or {}).get("Ports") or ():
        published = f"*:{port['PublishedPort']}->" if port.get("PublishedPort") else ""
        mode = "" if port.get("PublishMode") == "ingress" else " (host)"
        texts.append(f"{published}{port['TargetPort']}/{port.get('Protocol', 'tcp')}{mode}")
    return ", ".join(texts)


def _show_json(rows: Sequence[Row]) -> None:
    click.echo(json.dumps(rows, indent=2))


def _show_table(headers: Sequence[str], lines: Sequence[Sequence[str]], *, quiet: bool) -> None:
    if not quiet:
        table(headers, lines)
        return
    for line in lines:
        click.echo(line[0])
