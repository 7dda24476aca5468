"""Choose the node of a new home, as "The choice of a home" in docs/reference/data-rules.md says."""

from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass

from provision.access.homes import (
    DISPOSABLE,
    SETTING,
    Copies,
    Copy,
    data_of,
    has_home,
    listing,
    read_only,
)
from provision.agent.cluster.data import STACK_FOLDERS
from provision.cluster.placement.rules import candidates
from provision.docker_types import ServiceSpec, replicas
from provision.errors import UsageError
from provision.stacks.planning.known_data import KnownData, other_homes_to_follow
from provision.stacks.planning.plan import StackPlan
from provision.stacks.planning.volumes import has_only_kept_volumes
from provision.stacks.specs import is_within, overlapping
from provision.terminal import clean


@dataclass(frozen=True, slots=True)
class ServiceData:
    """A service that is to have a home, and what the nodes have of its data.

    Parameters:
        sources: the volumes and paths on the nodes' own disks to which it writes.
        copies: what each node that answers has of the service's volumes and paths.
        permitted: the nodes that meet its constraints.
    """

    spec: ServiceSpec
    sources: Sequence[str]
    copies: Copies
    permitted: Sequence[str]

    @property
    def name(self) -> str:
        return str(self.spec["Name"])

    @property
    def permitted_copies(self) -> Copies:
        return _copies_on(self.permitted, self.copies)

    def answers(self, node: str) -> bool:
        return node in self.copies

    def is_tied_to_nodes(self, source: str) -> bool:
        """Return whether a source has files somewhere, or is a path that nodes may lack."""
        if source.startswith("/") and not is_within(source, STACK_FOLDERS):
            return True
        return any(not own.get(source, Copy()).is_empty for own in self.copies.values())

    def missing_on(self, node: str) -> list[str]:
        """Return the sources that a node is known to lack. One that does not answer lacks none."""
        if not self.answers(node):
            return []
        return [source for source in self.sources if source not in self.copies[node]]


def choose(
    service: str, copies: Copies, permitted: Collection[str], preferred: Sequence[str]
) -> str:
    """Return the node that has a service's data, or else the best one for new data, or "".

    Parameters:
        permitted: the nodes that meet its constraints.
        preferred: the nodes to choose from, the best one first.

    Raises:
        UsageError: several nodes have different data.
    """
    copies = _copies_on(permitted, copies)
    contents = {node: _contents(node, copies[node]) for node in copies}
    all_contents = set[_Content]().union(*contents.values())
    if not all_contents:
        # No node has files, so the first one with the most empty copies wins: a folder has to
        # exist, and an empty volume may be that of a service which shares it.
        return max(preferred, key=lambda node: len(copies.get(node, ())), default="")

    holders = [node for node in contents if contents[node] == all_contents]
    if not holders:
        raise _unclear_home(service, copies, f"several nodes have data of service {service}")
    for node in preferred:
        if node in holders:
            return node
    return holders[0]


@dataclass(frozen=True, slots=True)
class _Content:
    """The files of a volume or path. Copies with the same fingerprint have the same files."""

    source: str
    fingerprint: str


def _contents(node: str, node_copies: Mapping[str, Copy]) -> set[_Content]:
    """Return the contents of a node's copies that have files."""
    contents = set()
    for source, copy in node_copies.items():
        if not copy.is_empty:
            # A large copy has no digest. With its node's name instead, it equals no other copy.
            contents.add(_Content(source, copy.digest or node))
    return contents


def _copies_on(nodes: Collection[str], copies: Copies) -> Copies:
    return {node: copies[node] for node in nodes if node in copies}


def _has_files(copies: Copies) -> bool:
    return bool(listing(copies))


def keeps_data(wanted: ServiceSpec, running: ServiceSpec | None) -> bool:
    """Return whether a single replica without a home already writes to all the wanted data."""
    if running is None or has_home(running):
        return False
    if replicas(running) not in (0, 1):
        return False
    return data_of(wanted).keys() <= data_of(running).keys()


class NodeChoice:
    """The choice of nodes for the new homes of one plan.

    Attributes:
        staying: the nodes of running services whose homes the user has yet to choose.
    """

    def __init__(self, plan: StackPlan, known: KnownData) -> None:
        self._plan = plan
        self._layout = plan.snapshot.layout
        self._known = known
        self.staying: dict[str, str] = {}

    def node_for(self, service: ServiceData) -> str:
        """Return the node for a new home, or "". A service is not moved from data that it uses.

        Raises:
            UsageError: it is unclear which copy is right, and the service uses none of them yet.
        """
        spec = service.spec
        if self._has_replicas_without_home(service):
            return self._best_node_for_replicas(service)
        if not keeps_data(spec, self._known.old_spec(spec)):
            return self._best_node(service)
        last_node = self._known.last_node(spec)
        can_stay = last_node in service.permitted and not service.missing_on(last_node)
        is_scaled_to_zero = not replicas(spec)
        if not (can_stay or is_scaled_to_zero):
            return self._best_node(service)

        # The service can go on as it is, so unclear data is no reason to refuse the deployment.
        try:
            node = self._best_node(service)
        except UsageError:
            self._postpone(service, last_node, can_stay=can_stay)
            return ""
        if can_stay and node != last_node:
            self._postpone(service, last_node, can_stay=True)
            return ""
        return node

    def _has_replicas_without_home(self, service: ServiceData) -> bool:
        """Return whether several replicas of a service write to their own nodes' copies."""
        running = self._layout.specs.get(service.name)
        if running is None or has_home(running):
            return False
        return (replicas(running) or 0) > 1 and bool(data_of(running))

    def _best_node_for_replicas(self, service: ServiceData) -> str:
        """Return ``_best_node``. `cluster home` chooses a copy only once the replicas are gone."""
        try:
            return self._best_node(service)
        except UsageError as error:
            stop = f"run `provision docker service scale {service.name}=0`"
            error.hint = f"{stop}, and then {error.hint}"
            raise

    def _postpone(self, service: ServiceData, last_node: str, *, can_stay: bool) -> None:
        """Leave a service where it is, and ask the user to choose among the copies."""
        if can_stay:
            self.staying[service.name] = last_node
            state = f"on {last_node}"
        else:
            state = "stopped"
        self._plan.warn(
            f"service {service.name} stays {state}, and its home is still to be chosen, because "
            f"its data differs between nodes; {_how_to_choose(service.name)}"
        )
        for line in listing(service.copies):
            self._plan.say(f"  {line}")

    def _best_node(self, service: ServiceData) -> str:
        """Return the node that has a service's data, or else the best one for new data, or "".

        Raises:
            UsageError: it is unclear which copy of the data is the right one.
        """
        name = service.name
        last_node = self._known.last_node(service.spec)
        if last_node in service.permitted and not service.answers(last_node):
            if _has_files(service.permitted_copies):
                reason = f"{last_node}, where {name} last ran, does not answer"
                raise _unclear_home(name, service.permitted_copies, reason)
            return last_node

        if self._is_new_data(service) or not last_node:
            # Further volumes that are empty everywhere can be on any node.
            placed = [source for source in service.sources if service.is_tied_to_nodes(source)]
            for home in self._known.homes_of(placed or service.sources):
                if home.node in service.permitted:  # That home settles which copy is right.
                    return home.node

        self._refuse_outdated_copies(service)
        node = choose(name, service.copies, service.permitted, self._preferred_nodes(service))
        silent = [other for other in service.permitted if not service.answers(other)]
        if silent:
            self._plan.warn(f"cannot ask {', '.join(silent)} for data of service {name}")
        obstacle = _why_no_home_on(node, service)
        if obstacle:
            self._plan.warn(f"service {name} gets no home yet and can move, because {obstacle}")
            return ""
        return node

    def _is_new_data(self, service: ServiceData) -> bool:
        """Return whether a service does not write to any of its sources yet."""
        old = self._known.old_spec(service.spec)
        if not old:
            return True
        return not overlapping(service.sources, data_of(old, disposable=True))

    def _refuse_outdated_copies(self, service: ServiceData) -> None:
        """Raise UsageError if a removed service returns, and has files only beside its old home.

        The old home has not settled the choice, so its node no longer has that data.
        """
        name = service.name
        if name in self._layout.specs:
            return
        old_home = self._layout.records.get(name)
        if old_home is None or set(old_home.data).isdisjoint(service.sources):
            return
        other_nodes = [node for node in service.permitted if node != old_home.node]
        if _has_files(_copies_on(other_nodes, service.copies)):
            reason = f"the data of {name} on {old_home.node} is gone"
            raise _unclear_home(name, service.permitted_copies, reason)

    def _preferred_nodes(self, service: ServiceData) -> list[str]:
        """Return the nodes that meet a service's constraints, the best one first."""
        planned_homes = self._known.planned_homes.values()
        mounted = {*service.sources, *read_only(service.spec)}
        sharing = [home.node for home in planned_homes if mounted.intersection(home.data)]
        if has_only_kept_volumes(service.spec):
            deployed = {service.name, *self._known.planned_homes}
            homes = other_homes_to_follow(self._known, service.spec, deployed)
            sharing += [home.node for home in homes]

        planned_nodes = [home.node for home in planned_homes]
        available = candidates(
            self._layout, self._plan.snapshot.tasks, [service.spec], planned_nodes
        )
        answering = [node for node in available if service.answers(node)]
        silent = [node for node in available if not service.answers(node)]

        last_node = self._known.last_node(service.spec)
        # Only for new data does a service leave its node to join those that share the data.
        ranking = [*sharing, last_node] if self._is_new_data(service) else [last_node, *sharing]
        ranking += [*answering, *silent, *service.permitted]
        return [node for node in ranking if node in service.permitted]


def _why_no_home_on(node: str, service: ServiceData) -> str:
    """Return why the result of ``choose`` cannot become a service's home yet, or ""."""
    if not node:
        return "no node can run it"
    for source in service.missing_on(node):
        # Docker creates volumes, and provision the stack's folders. Any other missing path may be
        # a disk that is not mounted.
        is_path = source.startswith("/")
        if is_path and not is_within(source, STACK_FOLDERS):
            return f"{source} has to be created on a node first"
    return ""


def _unclear_home(service: str, copies: Copies, reason: str) -> UsageError:
    """Return the refusal that lists a service's copies, and says how to choose one."""
    lines = "".join(f"\n  {clean(line)}" for line in listing(copies))
    return UsageError(
        f"nothing was changed, because {reason}, and these copies may be outdated:{lines}",
        hint=_how_to_choose(service),
    )


def _how_to_choose(service: str) -> str:
    return (
        f"run `provision cluster home {service} --node NODE` to choose one, which deletes "
        f"nothing; or add the label `{SETTING}: {DISPOSABLE}` to the service"
    )
