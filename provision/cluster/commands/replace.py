"""Replace a node: create its machine again, with its name, role, labels and volumes."""

from __future__ import annotations

import dataclasses
import secrets
from collections import Counter
from collections.abc import Callable, Collection, Sequence
from functools import partial
from pathlib import Path

from provision.access.swarm import answering_manager
from provision.access.view import Node
from provision.agent.engine_api import segment
from provision.cluster.act.steps import Step
from provision.cluster.commands.bootstrap import bootstrap
from provision.cluster.data import saved_volumes, volume_copy
from provision.cluster.data.saved_volumes import SavedVolumes
from provision.cluster.data.volume_copy import Cargo
from provision.cluster.gate.passage import Visit, change
from provision.cluster.images.names import names_to_save
from provision.cluster.node_variables import require_readable
from provision.cluster.nodes.removal import forget_certificates, remove_from_clusters
from provision.cluster.nodes.roles import cluster_state
from provision.cluster.operation import Operation, convert_no_answer
from provision.cluster.survey import effects, versions
from provision.cluster.survey.changes import Effect
from provision.cluster.survey.consent import Consent
from provision.cluster.survey.look import look_at_machines
from provision.cluster.survey.model import Service, Survey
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
    """Remove a node, create its machine again, and let it join the cluster with its volumes.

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
        copy: carry the volumes over.

    Raises:
        UsageError: a quorum would be lost, the node does not answer or is an existing server, or
            the replacement is not approved. Nothing was changed.
        MachineError: a step failed.
    """

    def steps(visit: Visit) -> list[Step]:
        operation = visit.operation(Operation)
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
            visit.sessions.close()

        return [
            saving,
            Step(f"destroy the machine of {old.name}", destroy),
            *rebuilding(old, parts),
        ]

    def rebuilding(old: Node, parts: Sequence[str]) -> list[Step]:
        def join() -> None:
            if parts:
                bootstrap(workspace, name, parts, output=output)
            output.progress(old.name, "replaced")

        create = partial(up, workspace, name, {}, driver=None, output=output)
        return [Step(f"create {old.name} again", create), Step("let it join the cluster", join)]

    change(
        workspace,
        name,
        steps,
        destroys=True,
        prepare=require_readable,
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
    """Return the step that saves the node's volumes, with the effects of the replacement."""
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
        images = _local_images(operation, survey, node)
        cargo = volume_copy.measure(operation, node, images)
        carried = set(cargo.sizes)

    def save(saved: SavedVolumes | None) -> None:
        versions.prepare(cluster, operation.sessions, skip=[node.name] if force else [])
        if not cargo.volumes:
            if saved and not has_copy:
                saved.remove()
            return
        mark = f"{data_root(operation, node)}/provision-replacing-{secrets.token_hex(8)}"
        operation.view.output(
            node, "sh", "-ec", 'touch "$0"; sync "$0"', mark, action="write a file"
        )
        folder = saved_volumes.folder_of(cluster.store, node.name)
        saved = SavedVolumes(folder, mark, state.parts, saved.stopped if saved else [])
        saved.write()
        try:
            with convert_no_answer():
                _drain(operation, survey, node, carried, wait)
                volume_copy.save(operation, node, cargo, saved)
        except MachineError as error:
            error.hint = (
                f"{node.name} still has its data, but may be drained; run the same command again, "
                "or `provision bootstrap` to cancel the replacement"
            )
            raise

    return Step(
        f"drain {node.name}, and save the volumes that are kept",
        partial(save, saved),
        plan(survey, node.name, carried, force=force),
        question=f"Replace {node.name}, and destroy its machine?",
    )


def plan(survey: Survey, node: str, carried: Collection[str], *, force: bool) -> list[Effect]:
    """Return the effects of replacing a node.

    Parameters:
        carried: the names of the volumes that the new machine gets.
    """
    volumes = [v for v in effects.volumes_on(survey, node) if v.name in carried]
    staying = {service.name for service in _staying(survey, node, carried)}
    is_down = node not in survey.nodes or survey.nodes[node].engine != "running"
    planned = [effects.volume_effect("keep", v, "copied to the new machine") for v in volumes]
    for effect in effects.of_removal(survey, [node], force=force):
        if effect.kind == "volume" and effect.name in carried:
            continue
        if effect.kind == "service" and (effect.name in staying or effect.verb == "stop"):
            details = "it is down until the new machine has joined"
            planned.append(dataclasses.replace(effect, verb="restart", details=details))
        elif effect.kind == "volume" and effect.loses_data and is_down:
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
        if volume.name in volumes
        for name in volume.services
    }
    return [s for s in survey.services if s.name in names and node in s.running_on]


def _local_images(operation: Operation, survey: Survey, node: Node) -> set[str]:
    """Return the images of the services with a volume on a node, unless a registry has them."""
    images = set()
    for service in {name for v in effects.volumes_on(survey, node.name) for name in v.services}:
        if survey.manager is not None:
            manager = operation.cluster.node(survey.manager.name)
            engine = operation.view.engine(manager, f"read service {service}")
            template = engine.get(f"/services/{segment(service)}")["Spec"]["TaskTemplate"]
            images.add(str(template["ContainerSpec"]["Image"]))
    return names_to_save(images)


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
        saved.has_new_machine = True
        saved.write()
    operation.progress(f"{node.name}: destroyed")
