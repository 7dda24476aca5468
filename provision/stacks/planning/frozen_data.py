"""Let data that a service has written stay its data after the files have added ``:ro``."""

import json
import posixpath
from collections.abc import Collection, Mapping
from dataclasses import dataclass

from provision.access import homes
from provision.cluster.placement.rules import allowed
from provision.docker_types import ServiceSpec, constraints, replicas, service_labels, set_label
from provision.stacks.planning.home_rules import why_one_per_node
from provision.stacks.planning.known_data import is_part_of_any
from provision.stacks.snapshot import StackSnapshot


@dataclass(frozen=True, slots=True)
class _EarlierData:
    """The volumes and paths that a service has had on one node."""

    node: str
    sources: Collection[str]


def freeze(
    snapshot: StackSnapshot,
    spec: ServiceSpec,
    former: str,
    specs: Mapping[str, ServiceSpec],
    orphans: Collection[str],
) -> None:
    """Label a service with those of its read-only mounts that have been its data.

    Parameters:
        former: the name under which it runs, if it does.
        specs: all wanted services.
        orphans: the running services that the files lack.
    """
    service_labels(spec).pop(homes.FROZEN, None)  # A release has the label of its time.
    earlier = _data_of_former_writer(snapshot, former, specs) or _earlier_data(snapshot, former)
    if earlier is None and former not in snapshot.running:
        earlier = _data_of_former_reader(snapshot, spec, orphans)
    if earlier is None or not _may_stay(snapshot, spec, earlier.node):
        return
    written = homes.data_of(spec, disposable=True)
    frozen = set()
    for source in map(posixpath.normpath, homes.read_only(spec)):
        was_data = is_part_of_any(snapshot, source, earlier.sources)
        is_still_written = is_part_of_any(snapshot, source, written)
        if was_data and not is_still_written:
            frozen.add(source)
    if frozen:
        set_label(spec, homes.FROZEN, json.dumps(sorted(frozen)))


def _earlier_data(snapshot: StackSnapshot, service: str) -> _EarlierData | None:
    """Return the data of a service that has a home or one replica, or has left its home behind."""
    old = snapshot.running.get(service)
    home = snapshot.layout.records.get(service)
    if old and home and homes.has_home(old):
        return _EarlierData(home.node, homes.data_of(old))
    if old and home and _was_kept_away(snapshot, old, home):
        return _EarlierData(home.node, home.data)
    if old:
        is_single = replicas(old) == 1
        return _EarlierData(snapshot.last_node(service), homes.data_of(old)) if is_single else None
    if home and (home.node in snapshot.silent or home.is_on(home.node, snapshot.copies)):
        return _EarlierData(home.node, home.data)
    return None


def _data_of_former_writer(
    snapshot: StackSnapshot, service: str, specs: Mapping[str, ServiceSpec]
) -> _EarlierData | None:
    """Return the data that a reader has followed to another's home, which no longer includes it."""
    old = snapshot.running.get(service)
    if old is None or homes.has_home(old):
        return None
    for writer, home in snapshot.layout.records.items():
        if writer in specs and homes.constraint(writer) in constraints(old):
            still_mounted = [*homes.data_of(specs[writer], disposable=True)]
            still_mounted += homes.read_only(specs[writer])
            given_up = set(home.data).difference(snapshot.overlapping(home.data, still_mounted))
            if snapshot.overlapping(given_up, homes.read_only(old)):
                return _EarlierData(home.node, given_up)
    return None


def _data_of_former_reader(
    snapshot: StackSnapshot, spec: ServiceSpec, orphans: Collection[str]
) -> _EarlierData | None:
    """Return the frozen data that a new service reads, of a service that it may replace.

    Readers can run side by side, so no rename is recognized between them.
    """
    for name in sorted(orphans):
        old = snapshot.running[name]
        if homes.has_home(old) and snapshot.overlapping(homes.frozen(old), homes.read_only(spec)):
            return _EarlierData(snapshot.layout.records[name].node, homes.frozen(old))
    return None


def _was_kept_away(snapshot: StackSnapshot, spec: ServiceSpec, home: homes.Home) -> bool:
    """Return whether a reader's settings have cost it a home that still has the data."""
    if homes.data_of(spec) or _may_stay(snapshot, spec, home.node):
        return False
    return home.is_on(home.node, snapshot.copies)


def _may_stay(snapshot: StackSnapshot, spec: ServiceSpec, node: str) -> bool:
    """Return whether the files let a service run on one node. A reader is free to leave it."""
    count = replicas(spec)
    if count is None or not node:
        return False
    if count > 1 and why_one_per_node(spec):
        return False
    is_in_swarm = node in dict(snapshot.layout.entries)
    return not is_in_swarm or node in allowed(snapshot.layout, spec)
