"""Define old commands, and connect them to the swarm."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager
from typing import TYPE_CHECKING, Any

import click

from provision import deprecation
from provision.cli.context import common_options
from provision.cli.deprecated import SPELLINGS
from provision.cli.operation import open_cluster
from provision.errors import UsageError, did_you_mean

if TYPE_CHECKING:
    from provision.agent.docker.engine_api import Engine


def warn(spelling: str) -> None:
    """Name the replacement of a key of ``SPELLINGS``."""
    deprecation.warn(spelling, SPELLINGS[spelling])


class _Alias(click.Command):
    def __init__(self, name: str, spelling: str, **options: Any) -> None:
        super().__init__(name, epilog=f"Deprecated: use `{SPELLINGS[spelling]}`.", **options)
        self._spelling = spelling

    def invoke(self, ctx: click.Context) -> Any:
        warn(self._spelling)
        return super().invoke(ctx)


def alias(spelling: str, **options: Any) -> Callable[[Callable[..., Any]], click.Command]:
    """Return a decorator that turns a function into an old command with the common options.

    Parameters:
        spelling: a key of ``SPELLINGS``.
        options: arguments of ``click.Command``.
    """
    define = click.command(spelling.rpartition(" ")[2], _Alias, spelling=spelling, **options)
    return lambda function: define(common_options(function))


@contextmanager
def manager() -> Iterator[Engine]:
    """Connect to the Engine of a manager of the selected cluster, and convert its errors."""
    from provision.cluster.connections.engines import engine_errors, manager_of

    with engine_errors():
        yield manager_of(open_cluster(click.get_current_context()))[1]


def find_service(engine: Engine, name: str) -> dict[str, Any]:
    """Return a service by its name, its ID, or a prefix of its ID. Raises UsageError."""
    from provision.access.swarm_reader import SwarmReader

    names = service_names(engine)
    matches = [id_ for id_ in names if name in (id_, names[id_])]
    matches = matches or [id_ for id_ in names if name and id_.startswith(name)]
    if len(matches) == 1:
        return dict(SwarmReader(engine).service(matches[0]).row)
    raise UsageError(
        f"several service IDs begin with '{name}'" if matches else f"there is no service '{name}'",
        hint=did_you_mean(name, names.values())
        or "run `provision docker service ls` to list the services",
    )


def service_names(engine: Engine) -> dict[str, str]:
    """Map the ID of each service to its name."""
    from provision.access.swarm_reader import SwarmReader

    return {service.id: service.name for service in SwarmReader(engine).services()}


def node_names(engine: Engine) -> dict[str, str]:
    """Map the ID of each node to its host name."""
    from provision.access.swarm_reader import SwarmReader

    return {node.id: node.host_name for node in SwarmReader(engine).nodes()}


def task_name(task: Mapping[str, Any], services: dict[str, str]) -> str:
    """Return ``SERVICE.SLOT``, or ``SERVICE.NODE_ID`` for a task of a global service."""
    service = services.get(task["ServiceID"], task["ServiceID"])
    return f"{service}.{task.get('Slot') or task.get('NodeID', '')}"
