"""Give nodes that join the swarm again their own labels, and the homes whose data they have."""

from __future__ import annotations

from collections.abc import Collection, Mapping
from contextlib import suppress
from dataclasses import replace

from provision.access.homes import (
    Home,
    Homes,
    constraint,
    constraints,
    data_of,
    find_copies,
    has_home,
    label,
    replicas,
)
from provision.access.swarm import answering_manager, members, swarm_of
from provision.access.view import NoAnswer
from provision.agent.cluster import data as agent
from provision.agent.docker.engine_api import Engine, segment
from provision.agent.docker.service_state import assess, by_replica
from provision.cluster import journal
from provision.cluster.placement import remounts
from provision.cluster.placement.homes import record
from provision.cluster.placement.updates import replace_tasks, set_labels
from provision.cluster.steps.operation import Operation
from provision.cluster.survey.answers import meets
from provision.terminal import clean
from provision.waiting import attempts

_SCHEDULE_TIMEOUT = 5.0
_STOP_TIMEOUT = 120.0


def user_labels(labels: Mapping[str, str]) -> dict[str, str]:
    """Return the labels that users have set."""
    return {key: text for key, text in labels.items() if not key.startswith("provision.")}


def save_labels(operation: Operation, labels: Mapping[str, Mapping[str, str]]) -> None:
    """Save the labels of nodes for ``restore_labels``. Those of an interrupted run are kept."""
    if labels:
        store = operation.cluster.store
        journal.LABELS.write(store, {**labels, **journal.LABELS.read(store)})


def remember_labels(operation: Operation, leaving: Collection[str] = ()) -> None:
    """Keep the undeclared labels of nodes that have lost their membership, or are about to."""
    view, declaration, kept = operation.view, operation.cluster.declaration, {}
    with suppress(NoAnswer):  # There is no swarm.
        for entry in members(view, answering_manager(view)):
            labels = user_labels(entry.labels)
            if (
                entry.name in declaration.names
                and labels.keys() - declaration.node(entry.name).labels.keys()
                and (entry.name in leaving or _identity(operation, entry.name) != entry.id)
            ):
                kept[entry.name] = labels
    save_labels(operation, kept)


def restore_labels(operation: Operation) -> None:
    """Label the nodes after they have joined, and name the services that still wait."""
    declaration = operation.cluster.declaration
    for name, labels in journal.LABELS.read(operation.cluster.store).items():
        if labels and (identity := _identity(operation, name)):
            homes = Homes.read(operation.view)
            keys = labels.keys() - declaration.node(name).labels.keys()
            safe = {key: labels[key] for key in keys if not _misleads(operation, homes, name, key)}
            set_labels(homes.engine, identity, safe)
    journal.LABELS.clear(operation.cluster.store)
    label_homes(operation)
    warn_of_waiting(operation)


def _misleads(operation: Operation, homes: Homes, node: str, key: str) -> bool:
    """Return whether a label would start a service without a home on a node that lacks its data."""
    for name, spec in homes.specs.items():
        if not has_home(spec) and any(f"node.labels.{key}" in text for text in constraints(spec)):
            data = data_of(spec)
            if missing := data.keys() - find_copies(operation.view, data).get(node, {}).keys():
                operation.progress(
                    clean(
                        f"warning: {node} stays without its label {key}, because service {name} "
                        f"would start without {', '.join(sorted(missing))}"
                    )
                )
                return True
    return False


def label_homes(operation: Operation) -> None:
    """Make the labels of the nodes that answer agree with the data that they have."""
    view = operation.view
    for fields in journal.MOVE.read(operation.cluster.store):
        record(Homes.read(view), Home(**fields))
    homes = Homes.read(view)
    copies = find_copies(view, {source for home in homes.records.values() for source in home.data})
    known = {row["ID"] for _, row in homes.entries}
    identities = {name: _identity(operation, name) for name in copies}
    ready = []
    for service, home in homes.records.items():
        holders = [name for name in copies if home.is_on(name, copies)]
        holder = home.node if home.node in holders else ""
        if len(holders) == 1 and home.node not in operation.cluster.declaration.names:
            holder = holders[0]  # The machine has a new name.
            record(homes, replace(home, node=holder))
        labeled = {row["ID"] for _, row in homes.labeled(service)}
        for name, identity in identities.items():
            if identity in known and (name == holder) != (identity in labeled):
                if name == holder and journal.MOVE.exists(operation.cluster.store):
                    _await_stop(operation, name, home)
                set_labels(
                    homes.engine, identity, {label(service): "true" if name == holder else None}
                )
        for name, spec in homes.specs.items():
            if holder and replicas(spec) and constraint(service) in constraints(spec):
                _revive(homes, name)
                ready += [name] if replicas(spec) == 1 else []
    remounts.resume(operation, homes)
    reschedule(homes.engine, ready)
    journal.MOVE.clear(operation.cluster.store)


def _await_stop(operation: Operation, node: str, home: Home) -> None:
    """Wait for the task that a move has begun to stop. Swarm would start the next one beside it."""
    target, action = operation.cluster.node(node), "list its containers"
    for _ in attempts(_STOP_TIMEOUT):
        rows = operation.view.call(
            target, agent.users, home.data, ["running"], False, action=action
        )
        if not any(row["service"] == home.service for row in rows):
            return


def _revive(homes: Homes, service: str) -> None:
    """Replace a task that lost its label, if its restart policy does so late or never."""
    tasks = homes.engine.get("/tasks", {"filters": {"service": [service]}})
    health = assess(homes.engine.get(f"/services/{segment(service)}"), tasks)
    # Unlike ``stalled``, this includes a successor that Swarm has not placed yet.
    histories = by_replica(task for task in tasks if task not in health.delayed)
    if health.missing and any(
        last["DesiredState"] == "shutdown" and "constraints" in last["Status"].get("Err", "")
        for last, *_ in histories
    ):
        replace_tasks(homes.engine, service)


def reschedule(engine: Engine, services: Collection[str]) -> None:
    """Replace the tasks that stay without a node, although one meets their constraints.

    Swarm's scheduler forgets a task whose service is updated while no node can take it.
    """
    stuck = []
    for _ in attempts(_SCHEDULE_TIMEOUT) if services else ():
        nodes = [
            row
            for row in engine.get("/nodes")
            if (row["Spec"]["Availability"], row["Status"]["State"]) == ("active", "ready")
        ]
        waiting = {
            task["ServiceID"]
            for task in engine.get("/tasks", {"filters": {"desired-state": ["running"]}})
            if task["Status"]["State"] == "pending" and not task.get("NodeID")
        }
        stuck = [
            row["Spec"]["Name"]
            for row in (engine.get("/services") if waiting else ())
            if row["ID"] in waiting and row["Spec"]["Name"] in services
            if any(all(meets(node, text) for text in constraints(row["Spec"])) for node in nodes)
        ]
        if not stuck:
            return
    for name in stuck:
        replace_tasks(engine, name)


def warn_of_waiting(operation: Operation) -> bool:
    """Name the services that wait for their data, and return whether there are any."""
    findings = Homes.read(operation.view).waiting(operation.view)
    for finding in findings.values():
        operation.progress(f"warning: {finding}")
    return bool(findings)


def _identity(operation: Operation, name: str) -> str:
    if name in operation.cluster.endpoints:
        with suppress(NoAnswer):
            return str(swarm_of(operation.view, operation.cluster.node(name)).get("NodeID") or "")
    return ""
