"""Read the snapshot of a stack, and answer the questions of its planner."""

import os
import posixpath
import tarfile
from collections.abc import Callable, Iterable
from contextlib import closing, suppress
from dataclasses import replace
from datetime import datetime
from http.client import HTTPException
from typing import Any

from provision.access import homes
from provision.access.swarm_reader import SwarmReader, rows_of
from provision.access.usage import Usage
from provision.access.view import NoAnswer, Node, checked_answer
from provision.agent.cluster import copied_program, data, lock_files, open_files
from provision.agent.cluster.data import STACK_FOLDERS
from provision.agent.cluster.survey.stored import SERVICE_LABEL, may_hold_data
from provision.agent.docker.engine_api import Engine, EngineError
from provision.agent.docker.images import find_image
from provision.agent.docker.networks import swarm_networks
from provision.agent.docker.registries import full_name
from provision.agent.docker.stack_specs import STACK_LABEL
from provision.agent.task import ModuleFailed
from provision.cluster.images.names import version_name
from provision.cluster.survey.network_check import overlay_mtu
from provision.cluster.survey.preflight import lacking_features
from provision.compose.conflicts import SwarmObjects
from provision.docker_types import Row, image_of, replicas
from provision.errors import ProvisionError
from provision.stacks.image_lookup import (
    digest_in,
    engine_with,
    find_or_pull,
    images_on_nodes,
    read_image,
    resolve,
)
from provision.stacks.nodes import Nodes
from provision.stacks.project import STDIN
from provision.stacks.request import StackRequest
from provision.stacks.snapshot import (
    AskFiles,
    AskImage,
    AskIsEmpty,
    AskIsGone,
    AskIsUntouched,
    AskLockFiles,
    AskOpenFiles,
    AskProgram,
    AskRegistry,
    Container,
    Mount,
    Program,
    Question,
    StackSnapshot,
)
from provision.stacks.specs import binds, mounts, repository, stack_folder
from provision.threads import ThreadPool
from provision.verify.checks import services


def observe_swarm(nodes: Nodes) -> StackSnapshot:
    """Return what a manager knows. Raises ModuleFailed."""
    manager = nodes.manager
    reader = SwarmReader(manager)
    networks = swarm_networks(manager)
    objects = SwarmObjects(
        rows_of(reader.services()), networks, manager.get("/secrets"), manager.get("/configs")
    )
    layout = homes.Layout.of(
        nodes.cluster.nodes, objects.services, rows_of(reader.nodes()), objects.configs
    )
    return StackSnapshot(nodes.stack, objects, rows_of(reader.tasks()), layout)


def observe(nodes: Nodes, swarm: StackSnapshot, request: StackRequest) -> StackSnapshot:
    """Add what the nodes have of the running and of the requested services."""
    snapshot, stack = _with_containers(nodes, swarm), request.stack
    snapshot = replace(snapshot, volumes=nodes.ask_engines(_volumes))
    names = {image_of(spec) for spec in (*stack.services, *swarm.running.values())}
    images = images_on_nodes(nodes, {*map(full_name, names), *nodes.builds})
    versions = {
        version_name(name, image.content)
        for name in (full_name(image_of(spec)) for spec in stack.services)
        for image in images[name].values()
        if "@" not in name
    }
    images |= images_on_nodes(nodes, versions - images.keys())
    for container in (c for name in swarm.running for c in snapshot.containers_of(name)):
        known = images.setdefault(container.image_id, {})
        engine = nodes.engines[container.node]
        if container.node not in known and (row := find_image(engine, container.image_id)):
            known[container.node] = read_image(row, digest_in(row, container.image_name))
    existing = {row["Name"] for row in swarm.objects.networks}
    has_new_network = any("body" in n and n["name"] not in existing for n in stack.networks)
    needs_ipvs = any(s.get("EndpointSpec", {}).get("Mode") != "dnsrr" for s in stack.services)
    may_be_stopped = stack.services and any(swarm.health(name).exited for name in swarm.services)
    snapshot = replace(snapshot, images=images)
    return replace(
        snapshot,
        copies=_copies(nodes, snapshot, request),
        paths=_paths(nodes, request),
        stopped=services.stopped_services(nodes.view) if may_be_stopped else [],
        without_ipvs=_without_ipvs(nodes) if needs_ipvs else [],
        mtu=overlay_mtu(nodes.cluster, nodes.view) if has_new_network else 0,
    )


def observe_builds(nodes: Nodes, swarm: StackSnapshot) -> StackSnapshot:
    """Add the containers, and all images from the repositories that a stack uses."""
    names = [image for release in swarm.releases.by_id.values() for image in release.images]
    repositories = set(map(repository, (*names, *map(image_of, swarm.live.values()))))
    lists = nodes.ask_engines(lambda engine: engine.get("/images/json")).values()
    tags = {tag for rows in lists for row in rows for tag in row.get("RepoTags") or ()}
    images = images_on_nodes(nodes, {tag for tag in tags if repository(tag) in repositories})
    return replace(_with_containers(nodes, swarm), images=images)


def _with_containers(nodes: Nodes, swarm: StackSnapshot) -> StackSnapshot:
    rows = nodes.ask_engines(lambda e: (e.get("/info"), e.get("/containers/json", {"all": True})))
    return replace(
        swarm,
        engines=list(rows),
        managers=[n.name for n in nodes.cluster.nodes if n.swarm == "manager" and n.name in rows],
        containerd=[n for n in rows if "io.containerd" in str(rows[n][0].get("DriverStatus"))],
        silent=[name for name in nodes.cluster.endpoints if name not in rows],
        containers=[read_container(node, row) for node in rows for row in rows[node][1]],
    )


def _volumes(engine: Engine) -> dict[str, Row]:
    return {row["Name"]: row for row in engine.get("/volumes").get("Volumes") or ()}


def read_container(node: str, row: Row, source: Callable[[str], str] = str) -> Container:
    """Read a row of ``/containers/json``. ``source`` translates each volume's name and path."""
    labels = row.get("Labels") or {}
    return Container(
        row["Id"],
        min(row.get("Names") or [""], key=len).lstrip("/"),
        node,
        labels.get(SERVICE_LABEL, ""),
        labels.get(STACK_LABEL, ""),
        row["State"] not in ("exited", "created", "dead", "removing"),
        row["Image"],
        row["ImageID"],
        labels,
        [
            Mount(
                source(m.get("Name") or m["Source"]), posixpath.normpath(m["Destination"]), m["RW"]
            )
            for m in row.get("Mounts") or ()
            if m["Type"] in ("volume", "bind")
        ],
    )


def _copies(nodes: Nodes, snapshot: StackSnapshot, request: StackRequest) -> homes.Copies:
    """Examine all data that the stack has, had or wants. Only unplaced copies are measured."""
    layout, specs = snapshot.layout, [*request.stack.services, *snapshot.running.values()]
    own = {source for spec in specs for source in homes.data_of(spec)}
    own |= {stack_folder(nodes.stack, path.relative) for path in request.paths.values()}
    own |= {m["EarlierSource"] for s in specs for m in binds(s) if m.get("EarlierSource")}
    used = {
        s for n in snapshot.running for c in snapshot.containers_of(n) for s in c.sources.values()
    }
    named = {mount.get("Source") for spec in specs for mount in mounts(spec).values()}
    for volumes in snapshot.volumes.values():
        own |= {name for name in volumes if name.startswith(f"{nodes.stack}_")}
        for row in (row for name, row in volumes.items() if name in named):
            own.add(homes.volume_source(row["Name"], row["Driver"], row.get("Options")))
    own.discard("")
    has_mounts = bool(own or used) or any(map(mounts, specs)) or nodes.stack in snapshot.usage
    if not (has_mounts or _may_get_image_volumes(snapshot, request)):
        return {}
    recorded = {source for home in layout.records.values() for source in home.data}
    recorded |= {*snapshot.usage.get(nodes.stack, Usage(nodes.stack)).nodes}
    sources = filter(may_hold_data, own | used | recorded)
    # A new service may need a home although none of these exists, so the nodes are always asked.
    options = homes.declared_options(specs)
    asked = {*sources, stack_folder(nodes.stack, ".")}
    copies = homes.find_copies(nodes.view, asked, options=options)
    settled = {source for home in layout.in_use() for source in home.data}
    is_placing = any(
        replicas(s) in (0, 1) and not homes.has_home(snapshot.running.get(s["Name"], s))
        for s in request.stack.services
        if mounts(s)
    )
    single = [spec for spec in request.stack.services if replicas(spec) in (0, 1)]
    wanted = {source for spec in single for source in homes.data_of(spec)}
    wanted |= {s for s in own if s.startswith(STACK_FOLDERS) and is_placing}
    unplaced = {s for rows in copies.values() for s in rows if s in wanted - settled}
    measured = homes.find_copies(nodes.view, unplaced, measure=True, options=options)
    return {node: {**rows, **measured.get(node, {})} for node, rows in copies.items()}


def _may_get_image_volumes(snapshot: StackSnapshot, request: StackRequest) -> bool:
    """Return whether a single replica has an image that declares a ``VOLUME``, or is unknown."""
    for spec in request.stack.services:
        if replicas(spec) not in (0, 1):
            continue
        images = snapshot.images[full_name(image_of(spec))].values()
        if request.built or not images or any(image.volumes for image in images):
            return True
    return False


def _paths(nodes: Nodes, request: StackRequest) -> dict[str, set[str]]:
    rows = [mount for spec in request.stack.services for mount in binds(spec)]
    paths = {path for m in rows for path in (m["Source"], m.get("EarlierSource")) if path}
    for name, path in request.paths.items():
        paths |= {stack_folder(nodes.stack, path.relative), *(f"{name}/{e}" for e in path.entries)}
    answers = {}

    def ask(node: Node) -> None:
        action = "find its paths"
        with suppress(ProvisionError):  # no sudo
            present = nodes.view.call(node, data.existing, sorted(paths), action=action)
            answers[node.name] = paths & set(checked_answer(node, action, list[str], present))

    nodes.view.ask_each(nodes.view.nodes if paths else (), ask)
    return answers


def _without_ipvs(nodes: Nodes) -> list[str]:
    with suppress(NoAnswer):  # The swarm can deploy without that node.
        return [
            node
            for features, names in lacking_features(nodes.view).items()
            if any(feature.name == "IPVS" for feature in features)
            for node in names
        ]
    return []


def answer(nodes: Nodes, questions: Iterable[Question], *, may_pull: bool) -> dict[Question, Any]:
    """Return the answers to a planner's questions."""

    def ask(question: Question) -> tuple[Question, Any]:
        match question:
            case AskRegistry(image):
                return question, resolve(nodes, image)
            case AskImage(image, node):
                return question, find_or_pull(nodes, image, node if may_pull else "")
            case AskFiles(image, folder):
                engine = engine_with(nodes, image)
                return question, engine and has_files(engine, image, folder)
            case AskOpenFiles():
                return question, _open_files(nodes, question)
            case AskLockFiles():
                return question, _lock_files(nodes, question)
            case AskIsEmpty(node, path):
                copy = _copy(nodes, node, path)
                return question, copy and copy.is_empty
            case AskIsUntouched():
                return question, _is_untouched(nodes, question)
            case AskIsGone(file):
                return question, file != STDIN and not os.path.lexists(file)
            case AskProgram():
                return question, _program(nodes, question)

    with ThreadPool(8) as pool:
        return dict(pool.map(ask, questions))


def _copy(nodes: Nodes, node: str, source: str, *, measure: bool = False) -> homes.Copy | None:
    """Return what a node has of a volume or path, or None if it does not answer."""
    view = replace(nodes.view, nodes=[nodes.cluster.node(node)])
    copies = homes.find_copies(view, [source], measure=measure)
    return copies[node].get(source, homes.Copy()) if node in copies else None


def _is_untouched(nodes: Nodes, question: AskIsUntouched) -> bool | None:
    row = nodes.engines[question.node].find(f"/containers/{question.container}/json")
    copy = _copy(nodes, question.node, question.volume, measure=True)
    if not row or not copy or copy.is_partial:
        return None
    return copy.modified < datetime.fromisoformat(row["State"]["StartedAt"]).timestamp()


def _open_files(nodes: Nodes, question: AskOpenFiles) -> list[str] | None:
    node, action = nodes.cluster.node(question.node), "list the open files of a container"
    with suppress(ProvisionError):  # no sudo
        return nodes.view.call(
            node, open_files.held, question.container, question.targets, action=action
        )
    return None


def _lock_files(nodes: Nodes, question: AskLockFiles) -> list[str] | None:
    node, action = nodes.cluster.node(question.node), "look for lock files"
    with suppress(ProvisionError, NoAnswer):  # no sudo, or an unreadable folder
        return nodes.view.call(node, lock_files.find, question.sources, action=action)
    return None


def _program(nodes: Nodes, question: AskProgram) -> Program | None:
    node, action = nodes.cluster.node(question.node), "compare a volume with its image"
    arguments = (question.container, question.volume, question.targets)
    with suppress(ProvisionError, NoAnswer):  # no sudo, or too many files
        fields = nodes.view.call(node, copied_program.examine, *arguments, action=action)
        return Program(**fields) if fields else None
    return None


def has_files(engine: Engine, image: str, folder: str) -> bool | None:
    """Look into an image, through a container that never starts. Hidden files do not count."""
    body = {"Image": image, "Entrypoint": ["none"], "NetworkDisabled": True}
    with suppress(ModuleFailed, OSError, HTTPException, tarfile.TarError):
        path = f"/containers/{engine.post('/containers/create', body)['Id']}"
        try:
            connection, response = engine.open("GET", f"{path}/archive", {"path": f"{folder}/."})
            with closing(connection), tarfile.open(fileobj=response, mode="r|") as archive:
                return any(
                    m.size and not posixpath.basename(m.name).startswith(".") for m in archive
                )
        except EngineError as error:
            return False if error.status == 404 else None
        finally:
            engine.delete(path, {"v": True, "force": True})
    return None
