"""Connect `image push` with the services that stay on an earlier build of its images.

A service runs an exact image, so a crash changes nothing. A push marks its build on the nodes,
and a forced update takes a build with that mark. A name alone would not do: a failed deployment,
or that of another stack, also moves it.
"""

from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from typing import Any

from provision.access.homes import Layout
from provision.access.swarm_reader import SwarmReader, rows_of
from provision.agent.cluster.survey.stored import SERVICE_LABEL
from provision.agent.docker.engine_api import Engine
from provision.agent.docker.images import content_of, find_image, find_same
from provision.agent.docker.registries import full_name
from provision.agent.task import ModuleFailed
from provision.cluster.cluster import Cluster
from provision.cluster.connections.engines import engine_errors, engine_of, manager_of
from provision.cluster.images.availability import ask_registry
from provision.cluster.images.names import add_name, push_mark, version_name
from provision.cluster.placement.rules import allowed
from provision.cluster.steps.caller import current
from provision.docker_types import ServiceSpec, image_of
from provision.errors import ProvisionError
from provision.notices import Notice
from provision.stacks.nodes import Nodes
from provision.stacks.planning.images import pinned_name
from provision.stacks.specs import repository, short_name
from provision.transport.pool import SessionPool

_REGISTRY_TIMEOUT = 5.0
"""Seconds that a restart waits for a registry."""


def record_push(
    cluster: Cluster, images: Mapping[str, str], nodes: Sequence[str]
) -> dict[str, list[str]]:
    """Mark the pushed builds that services do not run yet, and return these services by image.

    Parameters:
        images: maps names to the digest from ``content_of``.
        nodes: the nodes that have got the images.
    """
    specs: list[ServiceSpec] = []
    with suppress(ProvisionError, ModuleFailed):  # Images can be pushed without a swarm.
        specs = [service.spec for service in SwarmReader(manager_of(cluster)[1]).services()]
    behind = {}
    for name, content in images.items():
        users = [spec for spec in specs if _is_named(spec, name)]
        if not users or not nodes or "@" in name:
            continue
        engines = {node: engine_of(cluster, node) for node in nodes}
        with engine_errors():
            services = [s["Name"] for s in users if _runs_another(s, content, engines)]
        if not services:
            continue
        behind[name] = sorted(services)
        for node, engine in () if current().check else engines.items():
            with engine_errors(node):
                add_name(engine, name, push_mark(name))
    return behind


def _is_named(spec: ServiceSpec, name: str) -> bool:
    own = pinned_name(spec) or image_of(spec)
    return short_name(full_name(own)) == short_name(full_name(name))


def _runs_another(spec: ServiceSpec, content: str, engines: Mapping[str, Engine]) -> bool:
    image, name = image_of(spec), pinned_name(spec)
    if "@" in image:
        return not any(find_same(engine, image, content) for engine in engines.values())
    if name:
        return image != version_name(name, content)
    for engine in engines.values():
        pushed = find_same(engine, image, content) or {}
        for row in engine.get("/containers/json"):
            is_own = (row.get("Labels") or {}).get(SERVICE_LABEL) == spec["Name"]
            if is_own and row["ImageID"] != pushed.get("Id"):
                return True
    return False


def image_for_forced_update(
    cluster: Cluster, manager: Engine, spec: ServiceSpec, say: Callable[[str], None]
) -> str:
    """Return the exact name of a build that was pushed for a service, or "" if there is none.

    The nodes get that name. Raises ModuleFailed.
    """
    service, name, current = spec["Name"], pinned_name(spec), image_of(spec)
    if not name:
        return ""
    with SessionPool() as sessions:
        nodes = Nodes(cluster, manager, sessions, "", say)
        answers = nodes.ask_engines(lambda engine: _marked_build(engine, name))
    builds = {node: row for node, row in answers.items() if row}
    contents = {content_of(row) for row in builds.values()}
    members = rows_of(SwarmReader(manager).nodes())
    needed = allowed(Layout.of(cluster.nodes, [], members, []), spec)
    lacking = [node for node in needed if node in answers and node not in builds]
    is_everywhere = len(contents) == 1 and not lacking and any(node in builds for node in needed)

    digest = ""
    if "@" in current or (builds and not is_everywhere):
        digest = ask_registry(manager, name, timeout=_REGISTRY_TIMEOUT).digest
    reference = f"{repository(name)}@{digest}"
    is_published = any(reference in (row.get("RepoDigests") or ()) for row in builds.values())
    if is_published:
        image = f"{name}@{digest}"
    elif is_everywhere:
        image = version_name(name, *contents)
        for node, row in builds.items():
            add_name(nodes.engines[node], row["Id"], image)
    else:
        if builds:
            say(
                Notice.warning(
                    f"service {service} keeps its build, because its nodes do not all have "
                    f"the pushed {name}; run `provision image push {name}`, and repeat this command"
                )
            )
        elif digest and not current.endswith(digest):
            say(
                Notice.warning(
                    f"service {service} keeps its image, although its registry has another "
                    f"{name}; add `--image {name}` to run that one"
                )
            )
        return ""
    if image == current or (is_published and current.endswith(digest)):
        return ""
    say(Notice.note(f"service {service} gets the pushed build of {name}, as {image}"))
    silent = [node for node in needed if node not in answers]
    if silent and not is_published:
        say(
            Notice.warning(
                f"{', '.join(silent)} may lack that build, and does not answer; run "
                f"`provision image push {name}` when it is back"
            )
        )
    return image


def _marked_build(engine: Engine, name: str) -> dict[str, Any] | None:
    """Return the image of this name, if a push has given it the name."""
    marked = find_image(engine, push_mark(name))
    return find_same(engine, name, content_of(marked)) if marked else None
