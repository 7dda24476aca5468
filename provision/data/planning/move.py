"""Give services another home: with their data, with a copy that a node has, or with none."""

import re
from collections.abc import Collection

from provision.access.homes import Home, data_of
from provision.cluster.model.changes import Kind, Verb
from provision.cluster.steps.operation import Operation
from provision.cluster.steps.step import Step
from provision.cluster.swarm.drain import DRAIN_TIMEOUT
from provision.data.planning.placement import DataPlan, Group, data_effect, switch
from provision.data.snapshot import DataSnapshot
from provision.data.steps.placing import Reserve, SetHomes, Start, Transfer
from provision.docker_types import replicas
from provision.errors import UsageError, did_you_mean

_SERVICE_OF_STACK = re.compile(r"[a-zA-Z0-9][\w-]*_[\w-]+", re.ASCII)
"""The form STACK_SERVICE, which the names of all deployed services have."""


def plan_evacuation(
    snapshot: DataSnapshot, node: str, wait: float, *, destroyed: bool = False
) -> DataPlan:
    """Move all single replicas with data off a node that is then drained, or even destroyed."""
    # A drain stops the node's services. Its plain containers end only with the machine.
    ending = (Kind.SERVICE, Kind.CONTAINER) if destroyed else (Kind.SERVICE,)
    steps = []
    destinations: dict[str, str] = {}
    for service, home in snapshot.places.items():
        if home.node != node:
            continue
        if service not in snapshot.specs:
            continue  # The data of a removed service stays where it is.
        if service in destinations:
            continue  # It moves with a service whose data it shares.
        group = Group.of(snapshot, home)
        if not group.sources:
            continue
        destination = group.destination(None, leaving=True, planned=destinations.values())
        for member in group.members:
            destinations[member.service] = destination
        steps += _move(group, destination, wait, ending)
    return DataPlan(steps)


def plan_home(
    snapshot: DataSnapshot, service: str, named: str | None, *, with_data: bool, empty: bool
) -> DataPlan:
    """Plan `cluster home`.

    Parameters:
        named, with_data, empty: the options ``--node``, ``--move`` and ``--empty``.
    """
    home = snapshot.places.get(service)
    if home is None:
        _refuse_replicas_with_data(snapshot, service)
    if home is None or not home.data:
        if with_data or empty:
            raise unknown_service(service, snapshot.places)
        return _plan_reservation(snapshot, service, named)
    group = Group.of(snapshot, home)
    if with_data and not group.sources:  # All of it is on a file server.
        raise unknown_service(service, ())
    node = group.destination(named, leaving=with_data)
    if with_data and node != group.node:
        return DataPlan(_move(group, node))
    if empty:
        return _plan_empty_start(group, node)
    return _plan_existing_copy(group, home, node)


def _refuse_replicas_with_data(snapshot: DataSnapshot, service: str) -> None:
    """Raise UsageError if a service without a home has replicas that write data to their nodes."""
    spec = snapshot.specs.get(service)
    if spec and replicas(spec) and data_of(spec):
        error = unknown_service(service, ())
        error.hint = (
            f"to choose one of its nodes' copies, stop it with `provision docker service scale "
            f"{service}=0`, run this command again, and deploy it"
        )
        raise error


def _plan_reservation(snapshot: DataSnapshot, service: str, node: str | None) -> DataPlan:
    """Reserve a node for a service of a stack that is not deployed yet, or raise UsageError."""
    is_deployed = service in snapshot.specs
    could_be_deployed = bool(_SERVICE_OF_STACK.fullmatch(service))
    if node and could_be_deployed and not is_deployed:
        return DataPlan([Reserve(service, node)])
    raise unknown_service(service, snapshot.places)


def _plan_empty_start(group: Group, node: str) -> DataPlan:
    """Start services on a node without data. Files that are in the way are renamed."""
    group.refuse_devices("emptied")
    empty_sources = switch(group.snapshot, node, group.sources, empty=True)
    question = f"Start {group.names} on {node} without the data in {', '.join(group.sources)}?"
    return DataPlan(group.restart_on(node, [empty_sources]), question=question)


def _plan_existing_copy(group: Group, home: Home, node: str) -> DataPlan:
    """Give services their home with the files that a node already has. Nothing is copied."""
    snapshot = group.snapshot
    sources = group.sources
    missing = [source for source in sources if not snapshot.copy(node, source).path]
    if missing:
        raise UsageError(
            f"nothing was changed, because {node} does not have {', '.join(missing)}",
            hint=f"add --move to copy the data there, or run `provision cluster home "
            f"{home.service}` to list the copies",
        )
    stays = node == group.node
    has_files = any(not snapshot.copy(node, source).is_empty for source in sources)
    is_current_copy = stays and snapshot.is_intact(home)  # It counts even while it is empty.
    if not has_files and not is_current_copy:
        raise UsageError(
            f"nothing was changed, because {', '.join(sources)} on {node} has no files",
            hint="add --move to copy the data there, or --empty to start without it",
        )
    if stays:  # Recording the home restarts nothing.
        return DataPlan([SetHomes(group.members, labels={}), Start(group.members)])
    return DataPlan(group.restart_on(node, []))


def _move(
    group: Group, node: str, wait: float = DRAIN_TIMEOUT, ending: Collection[Kind] = ()
) -> list[Step[Operation]]:
    """Return the steps that move services with their data. The old node keeps its copy.

    Parameters:
        wait, ending: see ``Group.restart_on``.
    """
    snapshot = group.snapshot
    origin = group.node
    group.refuse_devices("moved")
    recorded_home = snapshot.places[group.members[0].service]
    if not snapshot.is_intact(recorded_home):
        raise UsageError(
            f"the data of {group.names} cannot be moved, because {origin or 'its node'} does "
            "not answer or no longer has it",
            hint="run `provision status` to see the ways out",
        )
    sources = [source for source in group.sources if source in snapshot.copies[origin]]
    labels = {source: snapshot.labels(origin, source) for source in sources}
    effects = [data_effect(Verb.MOVE, source, origin, f"to {node}") for source in sources]
    steps = [Transfer(origin, node, labels, expected=effects), switch(snapshot, node, sources)]
    return group.restart_on(node, steps, verb=Verb.MOVE, wait=wait, ending=ending)


def unknown_service(name: str, known: Collection[str]) -> UsageError:
    """Return the error for a name that belongs to no service which can have a home."""
    return UsageError(
        f"there is no service '{name}' with one replica and local data",
        hint=similar_name(name, known) or "run `provision cluster home` to list them",
    )


def similar_name(name: str, known: Collection[str]) -> str | None:
    """Return a hint for a name that is misspelled, or lacks its stack's name."""
    full_names = [full_name for full_name in sorted(known) if full_name.endswith(f"_{name}")]
    if not full_names:
        return did_you_mean(name, known)
    choices = " or ".join(f"'{full_name}'" for full_name in full_names)
    return f"did you mean {choices}?"
