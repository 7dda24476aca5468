"""Steps that create, update and remove the swarm's objects."""

from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any

from provision.agent.docker.engine_api import EngineError, segment
from provision.agent.docker.stack_parts import Parts, remove_when_free
from provision.agent.docker.stack_specs import spec_for_update
from provision.agent.docker.swarm import update_object
from provision.cluster.model.changes import Effect, Kind, Verb
from provision.docker_types import Row, ServiceSpec, image_of
from provision.errors import TaskFailed
from provision.stacks.nodes import Nodes
from provision.stacks.specs import references
from provision.stacks.steps import Step

REMOVAL_TIMEOUT = 120
"""Seconds to wait for the tasks of a removed service to stop."""


def _parts(nodes: Nodes) -> Parts:
    return Parts(nodes.manager, nodes.stack, nodes.progress, False, REMOVAL_TIMEOUT)


@dataclass(frozen=True)
class Create(Step):
    """Create a network, a secret or a config."""

    kind: str
    name: str
    body: Row = field(repr=False)
    reports_itself = True

    def describe(self) -> str:
        return f"Created {self.kind[:-1]} {self.name}"

    def effects(self) -> Sequence[Effect]:
        return [Effect(Verb.CREATE, Kind(self.kind[:-1]), self.name)]

    def run(self, nodes: Nodes) -> None:
        parts = _parts(nodes)
        parts.look(self.kind, [{"name": self.name, "body": self.body}])
        parts.make()


@dataclass(frozen=True)
class PutService(Step):
    """Give a service a Spec, which refers to other objects by name.

    Parameters:
        identity: its ID, or "" to create it.
        is_forced: replace its tasks even if they fit the Spec.
    """

    verb: str
    identity: str
    spec: ServiceSpec = field(repr=False)
    is_forced: bool = False
    reason: str = ""

    def describe(self) -> str:
        return f"{self.verb} service {self.spec['Name']} {self.reason}".strip()

    def effects(self) -> Sequence[Effect]:
        return [
            Effect(Verb.UPDATE if self.identity else Verb.CREATE, Kind.SERVICE, self.spec["Name"])
        ]

    def run(self, nodes: Nodes) -> None:
        parts, name = _parts(nodes), self.spec["Name"]
        for kind, entries in references([self.spec]).items():
            if parts.look(kind, [*entries]):
                raise TaskFailed(f"{kind} of service {name} were just removed", hint="deploy again")
        wanted, login = parts.resolve(self.spec), nodes.login(image_of(self.spec))

        def updated(row: Row) -> dict[str, Any]:
            spec = spec_for_update(row["Spec"], wanted)
            if self.is_forced:
                spec["TaskTemplate"]["ForceUpdate"] = spec["TaskTemplate"].get("ForceUpdate", 0) + 1
            return spec

        try:
            if self.identity:
                path, query = f"/services/{segment(self.identity)}", {"registryAuthFrom": "spec"}
                update_object(nodes.manager, path, updated, query, login)
            else:
                nodes.manager.request("POST", "/services/create", None, wanted, login)
        except EngineError as error:
            raise TaskFailed(
                f"cannot {'update' if self.identity else 'create'} service {name}: {error.reason}",
                hint="correct that, and deploy again",
            ) from None


@dataclass(frozen=True)
class SendLogin(Step):
    """Replace a service's registry login. Swarm keeps the tasks that already have their image."""

    service: str
    image: str

    def describe(self) -> str:
        return f"Sent the registry login of service {self.service}"

    def run(self, nodes: Nodes) -> None:
        path = f"/services/{segment(self.service)}"
        update_object(nodes.manager, path, lambda row: row["Spec"], None, nodes.login(self.image))


@dataclass(frozen=True)
class Remove(Step):
    """Remove a service, a network, a secret or a config."""

    kind: str
    name: str
    identity: str

    def describe(self) -> str:
        return f"Removed {self.kind[:-1]} {self.name}"

    def effects(self) -> Sequence[Effect]:
        return [Effect(Verb.DELETE, Kind(self.kind[:-1]), self.name)]

    def run(self, nodes: Nodes) -> None:
        remove_when_free(nodes.manager, self.kind, self.identity, REMOVAL_TIMEOUT)


@dataclass(frozen=True)
class RemoveUnused(Step):
    """Remove the versions of secrets and configs that nothing uses or can roll back to.

    It looks again, because the steps before it can end the last use of more versions.

    Parameters:
        unused: the kinds and names of those that are unused already.
        declared: the names that stay, by kind.
    """

    unused: Sequence[tuple[str, str]]
    declared: Mapping[str, Collection[str]]
    reports_itself = True

    def describe(self) -> str:
        return "\n".join(f"Removed {kind[:-1]} {name}" for kind, name in self.unused)

    def effects(self) -> Sequence[Effect]:
        return [Effect(Verb.EXPIRE, Kind(kind[:-1]), name) for kind, name in self.unused]

    def run(self, nodes: Nodes) -> None:
        _parts(nodes).remove_old(self.declared)
