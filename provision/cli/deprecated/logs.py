"""provision service logs"""

from __future__ import annotations

import json
import re
import sys
import time
from collections.abc import Iterator
from contextlib import closing
from datetime import datetime
from typing import Any
from urllib.parse import parse_qsl

import click

from provision.access.swarm_reader import SwarmReader, SwarmService
from provision.agent.docker.engine_api import Engine
from provision.agent.docker.streams import frames
from provision.agent.quantities import nanoseconds
from provision.agent.task import ModuleFailed
from provision.cli.deprecated.alias import (
    alias,
    find_service,
    manager,
    node_names,
    service_names,
    task_name,
)
from provision.cli.deprecated.listings import SHORT_ID
from provision.errors import UsageError
from provision.terminal import clean

_SWARM_PREFIX = "com.docker.swarm."


def _read_tail(ctx: click.Context, _: click.Parameter, text: str) -> str:
    if text != "all" and not text.isdecimal():
        raise click.BadParameter(f"'{text}' is neither a number nor 'all'")
    return text


def _read_since(ctx: click.Context, _: click.Parameter, text: str) -> str | None:
    """Return a time or an age as seconds since the epoch."""
    if not text or re.fullmatch(r"\d+(\.\d+)?", text):
        return text or None
    try:
        return f"{time.time() - nanoseconds('--since', text) / 10**9:.9f}"
    except ModuleFailed:
        try:
            return f"{datetime.fromisoformat(text).timestamp():.9f}"
        except ValueError:
            raise click.BadParameter("write 10m, 1h30m, or 2026-01-02T13:23:37Z") from None


@alias("provision service logs")
@click.option("-f", "--follow", is_flag=True, help="Wait for new lines.")
@click.option(
    "-n", "--tail", default="all", metavar="N", callback=_read_tail, help="Lines per task."
)
@click.option(
    "--since", default="", metavar="TIME", callback=_read_since, help="A time, or an age: 10m."
)
@click.option("-t", "--timestamps", is_flag=True, help="Show the time of each line.")
@click.option("--details", is_flag=True, help="Show the attributes that the log driver adds.")
@click.option("--raw", is_flag=True, help="Do not show the task of each line.")
@click.option("--json", "as_json", is_flag=True, help="Print one JSON object per line.")
@click.argument("service")
def logs(
    service: str, timestamps: bool, details: bool, raw: bool, as_json: bool, **query: Any
) -> None:
    """Show the output of a service, or of a task by its ID."""
    with manager() as engine:
        for record, attributes in _lines(engine, service, query):
            if as_json:
                click.echo(json.dumps(record))
                continue
            source = f"{record['name'] or record['task']}.{record['task'][:SHORT_ID]}"
            prefixes = (
                "" if raw else f"{source}@{record['node']}    |",
                record["time"] if timestamps else "",
                attributes if details else "",
            )
            line = " ".join([*filter(None, prefixes), record["text"]])
            stream = getattr(sys, record["stream"])
            click.echo(clean(line) if stream.isatty() else line, file=stream)


def _lines(
    engine: Engine, name: str, query: dict[str, Any]
) -> Iterator[tuple[dict[str, str], str]]:
    """Yield the JSON object of each line, and the attributes that the log driver added to it."""
    path, task_spec = _find_source(engine, name)
    has_terminal = bool((task_spec.get("ContainerSpec") or {}).get("TTY"))
    services, nodes = service_names(engine), node_names(engine)
    tasks = {task.id: task_name(task.row, services) for task in SwarmReader(engine).tasks()}
    query = query | dict.fromkeys(("stdout", "stderr", "timestamps", "details"), True)
    client = engine.waiting() if query["follow"] else engine
    connection, response = client.open("GET", f"{path}/logs", query)
    with closing(connection):
        try:
            for is_stderr, data in frames(response, has_terminal):
                for line in data.decode(errors="replace").splitlines():
                    # The Engine sends `TIME KEY=VALUE,... TEXT`, with URL-encoded attributes.
                    timestamp, encoded, text = [*line.split(" ", 2), "", ""][:3]
                    pairs = dict(parse_qsl(encoded, keep_blank_values=True, separator=","))
                    task, node = (
                        pairs.get(f"{_SWARM_PREFIX}{kind}.id", "") for kind in ("task", "node")
                    )
                    record = {
                        "time": timestamp,
                        "task": task,
                        "name": tasks.get(task, ""),
                        "node": nodes.get(node, node),
                        "stream": "stderr" if is_stderr else "stdout",
                        "text": text,
                    }
                    added = (f"{key}={pairs[key]}" for key in pairs if _SWARM_PREFIX not in key)
                    yield record, ",".join(added)
        except OSError as error:
            raise engine.unreachable(error) from None


def _find_source(engine: Engine, name: str) -> tuple[str, dict[str, Any]]:
    """Return the API path and the task specification of a service or task. Raises UsageError."""
    try:
        service = SwarmService(find_service(engine, name))
    except UsageError:
        if not name or (task := SwarmReader(engine).find_task(name)) is None:
            raise
        return f"/tasks/{task.id}", task.spec
    return f"/services/{service.id}", service.task_template
