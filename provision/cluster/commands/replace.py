"""Replace a node: create its machine again, with its name, role, labels and data."""

from __future__ import annotations

import dataclasses
import secrets
from collections import Counter
from collections.abc import Callable, Collection, Mapping, Sequence
from contextlib import suppress
from functools import partial
from pathlib import Path
from posixpath import normpath

from provision.access.homes import Homes, Layout, data_of, find_copies, read_only
from provision.access.swarm import answering_manager
from provision.access.view import NoAnswer, Node
from provision.agent.docker.images import content_of
from provision.agent.engine_api import segment
from provision.cluster.act.steps import Step
from provision.cluster.commands.bootstrap import bootstrap
from provision.cluster.data import saved_volumes, volume_copy
from provision.cluster.data.saved_volumes import SavedVolumes
from provision.cluster.data.volume_copy import Cargo
from provision.cluster.gate.executor import Execution, execute
from provision.cluster.images.export import export
from provision.cluster.images.names import names_to_save, plain_name
from provision.cluster.node_variables import require_readable
from provision.cluster.nodes.removal import forget_certificates, remove_from_clusters
from provision.cluster.nodes.roles import cluster_state
from provision.cluster.operation import Operation, convert_no_answer
from provision.cluster.survey import effects, versions
from provision.cluster.survey.changes import Effect
from provision.cluster.survey.consent import Consent
from provision.cluster.survey.look import look_at_machines
from provision.cluster.survey.model import Service, Survey, Volume
from provision.cluster.survey.restart import fates
from provision.cluster.swarm import pins, returning
from provision.cluster.swarm.placement import DRAIN_TIMEOUT, Slot, wait_for_moves
from provision.cluster.swarm.state import data_root
from provision.cluster.up import up
from provision.errors import MachineError, UsageError
from provision.report.command_output import CommandOutput


def replace(
    workspace: Path,
    name: str,
    node: str,
    *,
    output: CommandOutput,
    approve: Callable[[Sequence[str]], None] | None = None,
    force: bool = False,
    wait: float = DRAIN_TIMEOUT,
    release: str | None = None,
    consent: Consent | None = None,
    copy: bool = True,
) -> None:
    """Remove a node, create its machine again, and let it join the cluster with its data.

    After an interruption, run the same command again, or run ``up`` and ``bootstrap``.

    Parameters:
        node: the name or number of the node.
        output: shows the progress.
        approve: called before anything changes, with a list of the data that will be deleted. It
            raises an error to cancel the replacement.
        force: replace the node even if it does not answer.
        wait: seconds to wait for its tasks to run on other nodes.
        release: the Debian release of the new machine. None keeps the current one.
        consent: is asked before anything changes. None approves everything except the loss of a
            volume that a service or container uses.
        copy: carry the volumes and mounted folders over.

    Raises:
        UsageError: a quorum would be lost, the node does not answer or is an existing server, or
            the replacement is not approved. Nothing was changed.
        MachineError: a step failed.
    """

    def steps(execution: Execution) -> list[Step]:
        require_readable(execution.cluster)
        operation = execution.operation(Operation)
        cluster, old = operation.cluster, operation.cluster.node(node)
        declaration = cluster.declaration
        if declaration.node(old.name).is_server:
            raise UsageError(
                f"{old.name} is an existing server, which provision cannot create again",
                hint=f"run `provision node remove {old.name}`, then `provision up user@address` "
                "with another server",
            )
        if release is not None:
            declaration = declaration.with_release(old.name, release)
        saved = saved_volumes.read(cluster.store, old.name)
        # A new machine that is broken or has the wrong release is replaced in turn.
        if (
            saved is not None
            and volume_copy.is_replaced(operation, saved)
            and declaration == cluster.declaration
            and not (force and operation.view.check_connection(old))
        ):
            operation.progress(f"{old.name}: continuing its interrupted replacement")
            return rebuilding(old, saved.parts)
        parts = cluster_state(operation).parts
        saving = _saving(operation, old, saved, force=force, wait=wait, copy=copy)
        if approve is not None:
            approve([effect.subject for effect in saving.effects if effect.verb == "delete"])

        def destroy() -> None:
            returning.remember_labels(operation, leaving=[old.name])
            remove_from_clusters(operation, old, force=force, force_cost=True, wait=wait)
            cluster.declaration = declaration
            _destroy(operation, old, saved_volumes.read(cluster.store, old.name))
            execution.sessions.close()

        return [
            saving,
            Step(
                f"destroy the machine of {old.name}",
                destroy,
                [Effect("replace", "machine", old.name)],
            ),
            *rebuilding(old, parts),
        ]

    def rebuilding(old: Node, parts: Sequence[str]) -> list[Step]:
        def join() -> None:
            if parts:
                bootstrap(workspace, name, parts, output=output)
            output.progress(old.name, "replaced")

        create = partial(up, workspace, name, {}, driver=None, output=output)
        return [
            Step(f"create {old.name} again", create, repairs=True),
            Step("let it join the cluster", join),
        ]

    execute(
        workspace,
        name,
        steps,
        consent=consent or Consent(yes=True),
        progress=output.progress,
        subscribers=[output],
    )


def _saving(
    operation: Operation,
    node: Node,
    saved: SavedVolumes | None,
    *,
    force: bool,
    wait: float,
    copy: bool,
) -> Step:
    """Return the step that saves the node's data, with the effects of the replacement."""
    cluster = operation.cluster
    survey = look_at_machines(cluster, operation.sessions, parts=["engine"], disks=[node.name])
    state = cluster_state(operation)
    state.require(node, f"replace {node.name}", force=True)
    if state.members is not None and survey.manager is None:
        raise MachineError(
            "nothing was changed, because no manager lists the swarm's services",
            hint="run `provision status` to see why, then run the same command again",
        )
    is_running = node.name in survey.nodes and survey.nodes[node.name].engine == "running"
    # An earlier copy is kept unless it can be taken again.
    has_copy = bool(saved and saved.is_pending and (saved.has_new_machine or not is_running))
    # An old machine that cannot be asked may have newer data than its copy.
    cargo, carried = Cargo(), set(saved.names if saved and saved.has_new_machine else ())
    if is_running and copy and not has_copy:
        layout = Homes.read(operation.view) if survey.manager else Layout({}, {}, ())
        mounts = {n: {*data_of(s, disposable=True), *read_only(s)} for n, s in layout.specs.items()}
        # Homes outlast their stacks, and a node that has left the swarm has lost its containers.
        paths = set(saved.sources if saved else ()).union(
            *mounts.values(), *(home.data for home in layout.records.values())
        )
        cargo = volume_copy.find_data(operation, node, paths)
        carried = set(cargo.sources)
        mounts = {name: carried & set(map(normpath, own)) for name, own in mounts.items()}
        survey = _with_inputs(operation, survey, node.name, mounts)
        images = _local_images(layout, survey, node, mounts) | _own_builds(operation, node)
        cargo = volume_copy.measure(operation, node, images, cargo)

    def save(saved: SavedVolumes | None) -> None:
        versions.prepare(cluster, operation.sessions, skip=[node.name] if force else [])
        if not (cargo.volumes or cargo.sources or cargo.images):
            if saved and not has_copy:
                saved.remove()
            return
        mark = f"{data_root(operation, node)}/provision-replacing-{secrets.token_hex(8)}"
        operation.view.output(
            node, "sh", "-ec", 'touch "$0"; sync "$0"', mark, action="write a file"
        )
        folder = saved_volumes.folder_of(cluster.store, node.name)
        saved = SavedVolumes(folder, mark, state.parts, saved.stopped if saved else [])
        saved.sources = dict(cargo.sources)
        saved.write()
        try:
            with convert_no_answer():
                if cargo.images:
                    write = partial(export, cluster, node.name, cargo.images)
                    volume_copy.store(saved, volume_copy.IMAGES, write)
                _drain(operation, survey, node, carried, wait)
                volume_copy.save(operation, node, cargo, saved)
        except MachineError as error:
            error.hint = (f"{error.hint}. " if error.hint else "") + (
                f"{node.name} still has its data, but may be drained; run the same command again, "
                "or `provision bootstrap` to cancel the replacement"
            )
            raise

    return Step(
        f"drain {node.name}, and save the data that is kept",
        partial(save, saved),
        plan(survey, node.name, carried, force=force),
        question=f"Replace {node.name}, and destroy its machine?",
    )


def plan(survey: Survey, node: str, carried: Collection[str], *, force: bool) -> list[Effect]:
    """Return the effects of replacing a node.

    Parameters:
        carried: the volumes and folders that the new machine gets.
    """
    volumes = [v for v in effects.volumes_on(survey, node) if normpath(v.name) in carried]
    staying = {service.name for service in _staying(survey, node, carried)}
    is_down = node not in survey.nodes or survey.nodes[node].engine != "running"
    remark = "copied to the new machine"
    planned = [effects.volume_effect("keep", volume, remark) for volume in volumes]
    others = sorted(set(carried) - {normpath(volume.name) for volume in volumes})
    planned += [Effect("keep", "folder", path, node, remark) for path in others if path[0] == "/"]
    for effect in effects.of_removal(survey, [node], force=force):
        is_data = effect.kind in ("volume", "folder")
        if is_data and normpath(effect.name) in carried:
            continue
        if effect.kind == "service" and (effect.name in staying or effect.verb == "stop"):
            details = "it is down until the new machine has joined"
            planned.append(dataclasses.replace(effect, verb="restart", details=details))
        elif is_data and effect.loses_data and is_down:
            details = f"{effect.details}; it is copied only if the node and its Docker run"
            planned.append(dataclasses.replace(effect, details=details))
        else:
            planned.append(effect)
    return planned


def _staying(survey: Survey, node: str, volumes: Collection[str]) -> list[Service]:
    """Return the services that have a task on a node and use one of these volumes."""
    names = {
        name
        for volume in effects.volumes_on(survey, node)
        if normpath(volume.name) in volumes
        for name in volume.services
    }
    return [s for s in survey.services if s.name in names and node in s.running_on]


def _with_inputs(
    operation: Operation, survey: Survey, name: str, mounts: Mapping[str, Collection[str]]
) -> Survey:
    """Add the read-only and empty folders that keep services on a node, as no other has them."""
    node, users = survey.nodes[name], dict[str, list[str]]()
    services = [service for service in survey.services if name in service.running_on]
    paths = {path for s in services for path in mounts.get(s.name, ()) if path.startswith("/")}
    copies = find_copies(operation.view, paths)
    listed = {(normpath(v.name), service) for v in node.volumes for service in v.services}
    for service in services:
        for path in sorted(mounts.get(service.name, ())):
            holders = {other for other in service.allowed_on if path in copies.get(other, ())}
            if holders == {name} and (path, service.name) not in listed:
                users.setdefault(path, []).append(service.name)
    inputs = (Volume(path, name, "bind", services=tuple(users[path])) for path in users)
    node = dataclasses.replace(node, volumes=(*node.volumes, *inputs))
    return dataclasses.replace(survey, nodes={**survey.nodes, name: node})


def _local_images(
    layout: Layout, survey: Survey, node: Node, mounts: Mapping[str, Collection[str]]
) -> set[str]:
    """Return the images of the services with data on a node, unless a registry has them."""
    names = {name for v in effects.volumes_on(survey, node.name) for name in v.services}
    specs = [spec for name, spec in layout.specs.items() if name in names or mounts[name]]
    return names_to_save(spec["TaskTemplate"]["ContainerSpec"]["Image"] for spec in specs)


def _own_builds(operation: Operation, node: Node) -> set[str]:
    """Return the builds of deployments that no other manager could send for a rollback."""

    def tags(holder: Node) -> set[str]:
        rows = operation.view.engine(holder, "list its images").get("/images/json")
        return {tag for row in rows for tag in row.get("RepoTags") or () if "-" in tag}

    names, engine = tags(node), operation.view.engine(node, "read an image")
    for manager in operation.view.managers:
        if names and manager.name != node.name:
            with suppress(NoAnswer):
                names -= tags(manager)
    contents = {name: content_of(engine.get(f"/images/{segment(name)}/json")) for name in names}
    return {name for name in names if plain_name(name, contents[name]) != name}


def _drain(
    operation: Operation, survey: Survey, node: Node, volumes: Collection[str], wait: float
) -> None:
    """Stop a node's tasks. Those with data wait for the new machine, and the others move."""
    own = survey.nodes[node.name]
    if not own.is_in_swarm or survey.manager is None:
        return
    manager, identity = answering_manager(operation.view, exclude=node), str(own.swarm["NodeID"])
    schedule = survey.manager.schedule
    hosts = {n["ID"]: str((n.get("Description") or {}).get("Hostname", "")) for n in schedule.nodes}
    if identity not in hosts:
        return
    staying = _staying(survey, node.name, volumes)
    homes = {
        service.name: Counter(
            hosts[task.node]
            for task in schedule.tasks
            if task.service == service.name and hosts.get(task.node)
        )
        for service in staying
        if service.mode == "Replicated"
        and service.allowed_on != {node.name}
        and not service.has_home
    }
    pins.pin(operation, manager, homes)
    operation.module(manager, "docker_node", {"hostname": identity, "availability": "drain"})
    operation.progress(f"{node.name}: drained")
    moving = [
        Slot.of(fate.task)
        for fate in fates(survey, node.name)
        if fate.verb == "move" and fate.task.is_running and fate.task.mode == "Replicated"
        if fate.task.service not in homes
    ]
    if reasons := wait_for_moves(
        operation, manager, node, identity, moving, wait, until_empty=True
    ):
        raise MachineError(f"not all its tasks have moved: {'; '.join(reasons)}", host=node.name)


def _destroy(operation: Operation, node: Node, saved: SavedVolumes | None) -> None:
    cluster = operation.cluster
    cluster.driver.destroy(cluster.spec, node.name)
    forget_certificates(cluster, node.name)
    cluster.endpoints.pop(node.name, None)
    cluster.save()
    if saved is not None:
        saved.has_new_machine, saved.has_room = True, False
        saved.write()
    operation.progress(f"{node.name}: destroyed")
