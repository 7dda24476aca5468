"""`provision service scale`, `update`, `rollback` and `rm`, which change single services."""

from __future__ import annotations

import secrets
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, field
from typing import Any

from provision.agent.docker.engine_api import Engine
from provision.agent.docker.swarm import update_object
from provision.cluster.cluster import Cluster
from provision.cluster.commands.change import change_services
from provision.cluster.connections.engines import engine_errors
from provision.cluster.executor.lock import stack_locked
from provision.cluster.model.changes import Effect, Kind, Verb
from provision.cluster.steps.consent import Consent
from provision.cluster.steps.operation import Operation
from provision.cluster.steps.step import Step

Spec = dict[str, Any]


@dataclass(frozen=True)
class ChangeService(Step[Operation]):
    """Update a service, or remove it if ``change`` is None. Then call ``report``."""

    engine: Engine
    service: Mapping[str, Any]
    change: Callable[[Spec], Spec] | None
    report: Callable[[], None] | None = None
    query: Mapping[str, str] | None = None
    headers: dict[str, str] | None = field(default=None, repr=False)

    def describe(self) -> str:
        return f"{'update' if self.change else 'remove'} service {self.service['Spec']['Name']}"

    def effects(self) -> list[Effect]:
        return [
            Effect(
                Verb.CHANGE if self.change else Verb.DELETE,
                Kind.SERVICE,
                self.service["Spec"]["Name"],
            )
        ]

    def run(self, _: Operation, /) -> None:
        engine = self.engine
        path, change = f"/services/{self.service['ID']}", self.change
        if change is None:
            engine.delete(path)
        else:
            query = {"registryAuthFrom": "spec", **(self.query or {})}
            update_object(engine, path, lambda row: change(row["Spec"]), query, self.headers)
        if self.report:
            self.report()


@contextmanager
def locked_manager(cluster: Cluster, progress: Callable[[str], None]) -> Iterator[Engine]:
    """Connect to a manager, and keep commands that change nodes out."""
    # These commands may overlap each other, so each locks a name of its own.
    with stack_locked(cluster, secrets.token_hex(8), progress) as (_, engine), engine_errors():
        yield engine


def apply(cluster: Cluster, changes: Sequence[ChangeService]) -> None:
    # Scripts read the output of these commands, so only a dry run prints the effects.
    change_services(cluster, changes, consent=Consent())
