"""Old options of `up` and `plan`."""

from __future__ import annotations

import re
from pathlib import Path
from typing import Any

import click

from provision.cli.deprecated.alias import warn
from provision.errors import UsageError


def extend(command: click.Command) -> None:
    """Add --servers to `up` or `plan`, and --no-baked to `up`."""
    run = command.callback
    assert run is not None
    command.callback = lambda **options: run(**translated(command, **options))
    command.params.append(click.Option(["--servers", "server_list"], hidden=True))
    if command.name == "up":
        command.params.append(click.Option(["--no-baked"], is_flag=True, hidden=True))


def translated(
    command: click.Command, /, server_list: str | None, no_baked: bool = False, **options: Any
) -> dict[str, Any]:
    """Return the values of a command's options, with today's in place of the old ones."""
    if server_list is not None:
        warn(f"provision {command.name} --servers")
        options["servers"] += _server_arguments(server_list)
    if no_baked:
        warn("provision up --no-baked")
        options["baked"] = False
    return options


def _server_arguments(text: str) -> tuple[str, ...]:
    """Convert an inventory's path, or ``[NAME=][user@]host[:port],...``, to SERVER arguments."""
    if not text:
        return ()
    if Path(text).exists():
        return (text,)
    return tuple(_with_name(server.strip()) for server in text.split(","))


def _with_name(server: str) -> str:
    """Name a server after the first label of its host, as --servers does without logging in."""
    if "=" in server:
        return server
    host = server.rpartition("@")[2].partition(":")[0]
    if re.fullmatch(r"[0-9.]+", host):
        raise UsageError(
            f"--servers: {server} has no name",
            hint=f"write NAME={server}, or pass the server without --servers to use its host name",
        )
    name = host.partition(".")[0]
    return f"{name}={server}" if re.fullmatch(r"[\w-]+", name) else server
