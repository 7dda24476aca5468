"""Find the homes that some data already has, under whatever service's name."""

from collections.abc import Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass, field

from provision.access.homes import Copies, Home, data_of, read_only
from provision.cluster.placement.rules import allowed
from provision.docker_types import ServiceSpec
from provision.errors import UsageError
from provision.stacks.planning.volume_options import missing_externals
from provision.stacks.snapshot import StackSnapshot


@dataclass(frozen=True, slots=True)
class KnownData:
    """What a plan knows about data while it gives one service after another its home.

    Parameters:
        copies: the data of the nodes that answer, once the anonymous volumes have their names.
        renamed: the former names of services.
        planned_homes: the homes that the plan has kept or chosen so far, by service.
    """

    snapshot: StackSnapshot
    copies: Copies
    renamed: Mapping[str, str]
    planned_homes: dict[str, Home] = field(default_factory=dict)

    def former_name(self, spec: ServiceSpec) -> str:
        """Return the name that a service has before the plan runs."""
        return self.renamed.get(spec["Name"]) or str(spec["Name"])

    def old_spec(self, spec: ServiceSpec) -> ServiceSpec | None:
        """Return the version of a service that is in the swarm, also under its former name."""
        return self.snapshot.layout.specs.get(self.former_name(spec))

    def last_node(self, spec: ServiceSpec) -> str:
        """Return the node on which a service last ran, also under its former name, or ""."""
        return self.snapshot.last_node(self.former_name(spec))

    def homes_of(self, data: Sequence[str]) -> list[Home]:
        """Return the homes that have all of some data, also those of removed services."""
        layout = self.snapshot.layout
        leftovers = [home for home in layout.records.values() if self._outlives_service(home)]
        homes = [*self.planned_homes.values(), *layout.in_use(), *leftovers]
        return [home for home in homes if self._has_all(home, data)]

    def _outlives_service(self, home: Home) -> bool:
        """Return whether a home's service is removed, while its node still has the same files."""
        if home.service in self.snapshot.layout.specs:
            return False
        if not home.token:  # Nothing proves that the node's files are those of this home.
            return False
        if not home.is_on(home.node, self.copies):
            return False
        return any(self.snapshot.has_files(home.node, source) for source in home.data)

    def _has_all(self, home: Home, data: Sequence[str]) -> bool:
        return all(is_part_of_any(self.snapshot, source, home.data) for source in data)


def is_part_of_any(snapshot: StackSnapshot, source: str, others: Iterable[str]) -> bool:
    """Return whether a source is one of the others, or lies inside one."""
    return any(snapshot.contains(other, source) for other in others)


def other_homes_to_follow(
    known: KnownData, spec: ServiceSpec, deployed: Collection[str]
) -> list[Home]:
    """Return the homes from other files and stacks that a reader or a job can follow.

    Parameters:
        deployed: the names and former names of the services in this plan.
    """
    snapshot = known.snapshot
    mounted = [*read_only(spec), *data_of(spec)]
    last_node = known.last_node(spec)
    homes = []
    for home in snapshot.layout.records.values():
        if home.service in deployed:
            continue
        if last_node and last_node != home.node:  # The service already runs somewhere else.
            continue
        has_mounted_data = any(is_part_of_any(snapshot, source, home.data) for source in mounted)
        is_labeled = home.node in dict(snapshot.layout.labeled(home.service))
        may_be_intact = home.node in snapshot.silent or home.is_on(home.node, snapshot.copies)
        if has_mounted_data and is_labeled and may_be_intact:
            homes.append(home)
    return homes


def refuse_silent_holders(known: KnownData, spec: ServiceSpec, source: str) -> None:
    """Raise UsageError if data is new to a service, and a node that does not answer has it."""
    snapshot = known.snapshot
    name = spec["Name"]
    holders = _possible_silent_holders(snapshot, spec, source)
    if not holders:
        return
    old = known.old_spec(spec)
    if old and snapshot.overlapping([source], data_of(old, disposable=True)):
        return  # The service already writes to this source.
    record = snapshot.layout.records.get(name)
    if record and not record.data:
        return  # The user has chosen its node in advance, with `provision cluster home`.

    hint = "run `provision status` to repair that node, and deploy again"
    if not old:
        hint += (
            f"; to start without that data, run `provision cluster home {name} --node NODE` first"
        )
    raise UsageError(
        f"nothing was changed, because the data of service {name} in {source} may be on "
        f"{', '.join(holders)}, which does not answer",
        hint=hint,
    )


def _possible_silent_holders(snapshot: StackSnapshot, spec: ServiceSpec, source: str) -> list[str]:
    """Return the nodes that do not answer, may have a source, and meet a service's constraints."""
    holders = snapshot.silent_holders_for(spec, source)
    if not holders and source in missing_externals(snapshot, spec):
        holders = list(snapshot.silent)  # An external volume is expected to exist somewhere.
    permitted = allowed(snapshot.layout, spec)
    return [node for node in holders if node in permitted]
