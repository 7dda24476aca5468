"""Stop and start the services and containers that use some data, while its files are replaced."""

from collections import Counter
from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass

from provision import docker_types
from provision.access import homes
from provision.access.homes import Home
from provision.agent.cluster.survey.stored import ANONYMOUS
from provision.agent.docker.service_state import is_job
from provision.cluster.model.changes import Effect, Kind, Verb
from provision.cluster.placement import rules
from provision.cluster.steps.operation import Operation
from provision.cluster.steps.step import Step
from provision.cluster.swarm.drain import DRAIN_TIMEOUT
from provision.data.snapshot import DataSnapshot
from provision.data.steps.looking import LookAgain
from provision.data.steps.placing import Follow, SetHomes, Start, Stop, Switch, Tie
from provision.data.steps.waiting import AwaitServices
from provision.docker_types import constraints, starts_first
from provision.errors import UsageError
from provision.stacks.snapshot import Container
from provision.stacks.specs import SCRATCH, is_disposable, mounts


@dataclass(frozen=True)
class _DataChange:
    """What some steps do to data.

    Parameters:
        switched: by node, the sources that get other files.
        outdated: by node, the copies that no longer count, because their home is now elsewhere.
        new_homes: the homes that the steps record.
    """

    switched: Mapping[str, Sequence[str]]
    outdated: Mapping[str, Sequence[str]]
    new_homes: Sequence[Home]

    @classmethod
    def of(cls, steps: Sequence[Step[Operation]]) -> _DataChange:
        switched: dict[str, list[str]] = {}
        outdated: Mapping[str, Sequence[str]] = {}
        new_homes: list[Home] = []
        for step in steps:
            if isinstance(step, Switch):
                switched.setdefault(step.node, []).extend(step.sources)
            elif isinstance(step, SetHomes):
                new_homes = list(step.homes)
                outdated = step.outdated
        return cls(switched, outdated, new_homes)

    @property
    def sources(self) -> dict[str, Sequence[str]]:
        """Return by node the sources to which nothing may write during the steps."""
        return {**self.switched, **self.outdated}

    @property
    def leaves_a_copy(self) -> bool:
        """Return whether the home moves away from a node that answers."""
        return bool(self.outdated)


@dataclass(frozen=True)
class _Users:
    """The services and containers that a change of data interrupts.

    Parameters:
        at_home: the services that run only at the homes of the data, and so stop with these.
        others: all other services that have to restart, because they mount the data.
        other_writers: those of them that write to it.
        containers: the running tasks and plain containers that mount the switched sources.
    """

    at_home: Sequence[str]
    others: Sequence[str]
    other_writers: Collection[str]
    containers: Sequence[Container]

    @property
    def services(self) -> list[str]:
        return [*self.at_home, *self.others]


def with_restarts(
    snapshot: DataSnapshot,
    members: Sequence[Home],
    steps: Sequence[Step[Operation]],
    *,
    following: Sequence[str] = (),
    verb: Verb = Verb.RESTART,
    wait: float = DRAIN_TIMEOUT,
) -> list[Step[Operation]]:
    """Stop the writers before these steps, and let every user see the new files after them.

    Parameters:
        members: the homes whose data changes.
        following: readers that run at the first one's home from now on.
        verb: ``move`` if the steps copy the data while its services are down, or else ``restart``.
        wait: seconds to wait for the services. With 0, the plan waits only to remove its pins.

    Raises:
        UsageError: something writes to the data, and cannot be stopped.
    """
    change = _DataChange.of(steps)
    users = _find_users(snapshot, members, following, change)
    tie = _keep_in_place(snapshot, members, users)
    # A pin leaves no room for a new task beside the old one, so the old one has to stop.
    start_first = [name for name in tie.replicas if starts_first(snapshot.specs[name])]
    services = [name for name in users.services if not is_job(snapshot.specs[name])]
    lost_volumes = _lost_anonymous_volumes(snapshot, services)
    stop = Stop(
        homes=[home.service for home in members],
        others=sorted({*users.other_writers, *start_first}),
        sources=change.sources,
        expected=_restart_effects(snapshot, members, users, change, verb),
        losses=list(dict.fromkeys(lost_volumes.values())),
    )
    homes_of_services = [home for home in change.new_homes if home.service in snapshot.specs]

    plan: list[Step[Operation]] = []
    if tie.homes or tie.replicas or tie.volumes:
        plan.append(tie)
    if following:
        plan.append(Follow(following, leader=members[0].service))
    plan.append(stop)
    plan.extend(steps)
    plan.append(Start(homes_of_services or change.new_homes))
    must_wait = bool(wait or tie.replicas)  # A pin is removed only once its service runs again.
    if services and must_wait:
        # A move changes no files, and must not keep a node from leaving for a broken service.
        required = [home.service for home in members] if verb == Verb.RESTART else []
        plan.append(_await_services(services, required, users, tie, wait or DRAIN_TIMEOUT))
        plan.append(_final_look(snapshot, services, change, lost_volumes))
    return plan


def services_at_homes(snapshot: DataSnapshot, members: Sequence[Home]) -> set[str]:
    """Return the services of these homes, and the readers that a constraint keeps there."""
    owners = {home.service for home in members}
    home_constraints = {homes.constraint(service) for service in owners}
    services = set()
    for service, spec in snapshot.specs.items():
        is_constrained = any(text in home_constraints for text in constraints(spec))
        if service in owners or is_constrained:
            services.add(service)
    return services


def _find_users(
    snapshot: DataSnapshot, members: Sequence[Home], following: Sequence[str], change: _DataChange
) -> _Users:
    """Return what a change interrupts. Raises UsageError if a writer cannot be stopped."""
    at_home = services_at_homes(snapshot, members) | set(following)
    other_writers = _other_writers(snapshot, change, at_home)
    containers = []
    for node, sources in change.switched.items():
        for container, _ in snapshot.users(node, sources):
            containers.append(container)
    readers = {task.service for task in containers if _is_restartable(snapshot, task)}
    others = (readers | other_writers) - at_home
    return _Users(sorted(at_home), sorted(others), other_writers, containers)


def _other_writers(
    snapshot: DataSnapshot, change: _DataChange, at_home: Collection[str]
) -> set[str]:
    """Return the services that write to the data, and that do not stop with its homes.

    Raises:
        UsageError: a writer cannot be restarted, or it would go on writing to an outdated copy.
    """
    services = set[str]()
    for node, sources in change.sources.items():
        writers = [container for container, writes in snapshot.users(node, sources) if writes]
        other_writers = [container for container in writers if container.service not in at_home]
        blocking = []
        for container in other_writers:
            if change.leaves_a_copy or not _is_restartable(snapshot, container):
                blocking.append(container.name)
        if blocking:
            raise UsageError(
                f"nothing was changed, because other containers on {node} write to "
                f"{', '.join(sources)}: {', '.join(blocking)}",
                hint="stop them, and run the same command again",
            )
        services.update(container.service for container in other_writers)
    return services


def _is_restartable(snapshot: DataSnapshot, container: Container) -> bool:
    """Return whether a container is the task of an existing service that is not a job."""
    if container.service not in snapshot.specs:
        return False
    return not is_job(snapshot.specs[container.service])


def _keep_in_place(snapshot: DataSnapshot, members: Sequence[Home], users: _Users) -> Tie:
    """Return the step that keeps services on their nodes and with their volumes at the restart."""
    new_homes = []
    for home in members:
        spec = snapshot.specs.get(home.service)
        if spec and not homes.has_home(spec):
            new_homes.append(home)
    replicas = {}
    for service in users.others:
        counts = _replicas_to_pin(snapshot, service)
        if counts:
            replicas[service] = counts
    unnamed = {name: kept for name, kept in snapshot.unnamed.items() if name in users.services}
    return Tie(new_homes, replicas, unnamed)


def _replicas_to_pin(snapshot: DataSnapshot, service: str) -> Counter[str]:
    """Return a service's replicas per node, or none if a restart cannot send them elsewhere."""
    spec = snapshot.specs[service]
    if not docker_types.replicas(spec):  # It is global, or scaled to 0.
        return Counter()
    runs_at_a_home = any(homes.is_constraint(text) for text in constraints(spec))
    is_pinned = bool(homes.setting(spec, rules.PIN))
    if runs_at_a_home or is_pinned:
        return Counter()
    return snapshot.replicas_by_node(service)


def _restart_effects(
    snapshot: DataSnapshot, members: Sequence[Home], users: _Users, change: _DataChange, verb: Verb
) -> list[Effect]:
    """Return an effect for each service and plain container that is interrupted."""
    effects = []
    for service in users.at_home:
        if not is_job(snapshot.specs[service]):
            origin = members[0].node
            details = _restart_details(origin, change, verb)
            effects.append(Effect(verb, Kind.SERVICE, service, origin, details))
        elif change.leaves_a_copy:  # A job runs again only if its data moves.
            details = "Swarm runs this job again beside its data"
            effects.append(Effect(Verb.RESTART, Kind.SERVICE, service, "", details))
    for service in users.others:
        effects.append(Effect(Verb.RESTART, Kind.SERVICE, service, "", "it mounts the data"))
    for container in users.containers:
        if not container.service:
            effects.append(Effect(Verb.RESTART, Kind.CONTAINER, container.name, container.node))
    return effects


def _restart_details(origin: str, change: _DataChange, verb: Verb) -> str:
    """Return what the plan says about a service whose home is on the node ``origin`` so far."""
    if verb == Verb.MOVE:
        return "it is down during the copy"
    destination = change.new_homes[0].node if change.new_homes else origin
    if destination != origin:
        return f"it then runs on {destination}"
    return ""


def _lost_anonymous_volumes(
    snapshot: DataSnapshot, services: Collection[str]
) -> dict[tuple[str, str], Effect]:
    """Return an effect for each anonymous volume whose files a restart loses, by node and name."""
    losses = {}
    for task in snapshot.containers:
        if not task.is_running or task.service not in services:
            continue
        spec = snapshot.specs[task.service]
        for target, source in task.sources.items():
            is_mounted_by_name = bool(mounts(spec).get(target, {}).get("Source"))
            if is_mounted_by_name or not ANONYMOUS.fullmatch(source):
                continue  # The next task gets the same files.
            if SCRATCH.fullmatch(target) or is_disposable(spec, target):
                continue  # The files do not matter.
            if (task.node, source) in snapshot.from_images:
                continue
            if snapshot.copy(task.node, source).is_empty:
                continue
            details = f"anonymous, of service {task.service}, whose next task gets a new one"
            losses[task.node, source] = Effect(
                Verb.DELETE, Kind.VOLUME, target, task.node, details, loses_data=True
            )
    return losses


def _await_services(
    services: Sequence[str], required: Sequence[str], users: _Users, tie: Tie, timeout: float
) -> AwaitServices:
    """Return the step that waits until new tasks have replaced the old ones, and removes pins."""
    old_tasks = {task.id: task.name for task in users.containers if task.service in services}
    pinned = {service: sum(counts.values()) for service, counts in tie.replicas.items()}
    return AwaitServices(services, old_tasks, pinned, timeout, required)


def _final_look(
    snapshot: DataSnapshot,
    services: Sequence[str],
    change: _DataChange,
    lost_volumes: Collection[tuple[str, str]],
) -> LookAgain:
    """Return the step that fails if the new tasks lack files that the plan has not named."""
    named = set(lost_volumes)
    for node, sources in change.sources.items():
        named.update((node, source) for source in sources)
    return LookAgain(snapshot, services, change.switched, named)
