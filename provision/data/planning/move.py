"""Give services another home: with their data, with a copy that a node has, or with none."""

from __future__ import annotations

import re
from collections.abc import Collection

from provision.access.homes import data_of, replicas
from provision.cluster.model.changes import Verb
from provision.cluster.steps.operation import Operation
from provision.cluster.steps.step import Action
from provision.cluster.swarm.drain import DRAIN_TIMEOUT
from provision.data.planning.placement import Group, Plan, data_effect, switch
from provision.data.snapshot import Snapshot
from provision.data.steps.placing import Reserve, SetHomes, Start, Transfer
from provision.errors import UsageError, did_you_mean


def similar_name(name: str, known: Collection[str]) -> str | None:
    """Return a hint for a name that is misspelled, or lacks its stack's name."""
    whole = " or ".join(f"'{full}'" for full in sorted(known) if full.endswith(f"_{name}"))
    return f"did you mean {whole}?" if whole else did_you_mean(name, known)


def unknown_service(name: str, known: Collection[str]) -> UsageError:
    return UsageError(
        f"there is no service '{name}' with one replica and local data",
        hint=similar_name(name, known) or "run `provision cluster home` to list them",
    )


def _move(
    group: Group, node: str, wait: float = DRAIN_TIMEOUT, ending: Collection[str] = ()
) -> list[Action[Operation]]:
    """Return the steps that move services with their data. The old node keeps its copy."""
    snapshot, origin = group.snapshot, group.node
    if not snapshot.is_intact(snapshot.places[group.members[0].service]):
        raise UsageError(
            f"the data of {group.names} cannot be moved, because {origin or 'its node'} does "
            "not answer or no longer has it",
            hint="run `provision status` to see the ways out",
        )
    sources = {s: snapshot.labels(origin, s) for s in group.sources if s in snapshot.copies[origin]}
    changes = [data_effect(Verb.MOVE, source, origin, f"to {node}") for source in sources]
    transfer = Transfer(origin, node, sources, expected=changes)
    steps = [transfer, switch(snapshot, node, list(sources))]
    return group.restart_on(node, steps, verb=Verb.MOVE, wait=wait, ending=ending)


def plan_evacuation(snapshot: Snapshot, node: str, wait: float, *, destroyed: bool = False) -> Plan:
    """Move all single replicas with data off a node that is then drained, or even destroyed."""
    ending = ("service", "container") if destroyed else ("service",)
    steps, planned = [], dict[str, str]()
    for service, home in snapshot.places.items():
        if home.node == node and service in snapshot.specs and service not in planned:
            group = Group.of(snapshot, home)
            if group.sources:
                destination = group.destination(None, leaving=True, planned=planned.values())
                planned |= {member.service: destination for member in group.members}
                steps += _move(group, destination, wait, ending)
    return Plan(steps)


def plan_home(
    snapshot: Snapshot, service: str, named: str | None, *, with_data: bool, empty: bool
) -> Plan:
    """Plan `cluster home`."""
    home = snapshot.places.get(service)
    if home is None and (spec := snapshot.specs.get(service)) and replicas(spec) and data_of(spec):
        error = unknown_service(service, ())
        error.hint = (
            f"to choose one of its nodes' copies, stop it with `provision docker service scale "
            f"{service}=0`, run this command again, and deploy it"
        )
        raise error
    if home is None or not home.data:
        is_of_stack = re.fullmatch(r"[a-zA-Z0-9][\w-]*_[\w-]+", service, re.ASCII)
        if with_data or empty or not (named and is_of_stack) or service in snapshot.specs:
            raise unknown_service(service, snapshot.places)
        return Plan([Reserve(service, named)])
    group = Group.of(snapshot, home)
    node, sources = group.destination(named, leaving=with_data), group.sources
    if with_data and node != group.node:
        return Plan(_move(group, node))
    if empty:
        question = f"Start {group.names} on {node} without the data in {', '.join(sources)}?"
        return Plan(
            group.restart_on(node, [switch(snapshot, node, sources, empty=True)]), (), question
        )
    if missing := [source for source in sources if source not in snapshot.copies[node]]:
        raise UsageError(
            f"nothing was changed, because {node} does not have {', '.join(missing)}",
            hint=f"add --move to copy the data there, or run `provision cluster home {service}` to "
            "list the copies",
        )
    is_filled = any(not snapshot.copy(node, source).is_empty for source in sources)
    if not is_filled and not (node == group.node and snapshot.is_intact(home)):
        raise UsageError(
            f"nothing was changed, because {', '.join(sources)} on {node} has no files",
            hint="add --move to copy the data there, or --empty to start without it",
        )
    if node == group.node:
        return Plan([SetHomes(group.members, {}), Start(group.members)])
    question = f"Restart {group.names} with the copy on {node}?"
    return Plan(group.restart_on(node, []), (), question, terminal_only=True)
