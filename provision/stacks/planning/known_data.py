"""Find the homes that some data already has, under whatever service's name."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Sequence

from provision.access.homes import Copies, Home, Spec, data_of, read_only
from provision.cluster.placement.rules import allowed
from provision.errors import UsageError
from provision.stacks.planning.volume_options import missing_externals
from provision.stacks.snapshot import Snapshot


def homes_of(
    snapshot: Snapshot, copies: Copies, planned: Iterable[Home], data: Sequence[str]
) -> list[Home]:
    """Return the homes that have all of some data, also those of removed services."""
    layout = snapshot.layout
    removed = [
        home
        for home in layout.records.values()
        if home.service not in layout.specs and home.token and home.is_on(home.node, copies)
        if any(snapshot.has_files(home.node, source) for source in home.data)
    ]
    return [
        home
        for home in (*planned, *layout.in_use(), *removed)
        if all(any(snapshot.contains(own, source) for own in home.data) for source in data)
    ]


def other_leaders(
    snapshot: Snapshot, spec: Spec, former: str, deployed: Collection[str]
) -> list[Home]:
    """Return the homes from other files and stacks that a reader or a job can follow."""
    used, last = [*read_only(spec), *data_of(spec)], snapshot.last_node(former)
    leaders = []
    for home in snapshot.layout.records.values():
        if home.service in deployed or last not in ("", home.node):
            continue
        has_its_data = any(snapshot.contains(own, source) for own in home.data for source in used)
        is_labeled = home.node in dict(snapshot.layout.labeled(home.service))
        may_be_intact = home.node in snapshot.silent or home.is_on(home.node, snapshot.copies)
        if has_its_data and is_labeled and may_be_intact:
            leaders.append(home)
    return leaders


def refuse_silent_holders(snapshot: Snapshot, spec: Spec, former: str, source: str) -> None:
    """Raise UsageError if data is new to a service, and a node that does not answer has it."""
    name, layout = spec["Name"], snapshot.layout
    holders = snapshot.silent_holders(source)
    if source in missing_externals(snapshot, spec):
        holders = holders or list(snapshot.silent)
    holders = [node for node in holders if node in allowed(layout, spec)]
    running = layout.specs.get(former)
    is_in_use = running and snapshot.overlapping([source], data_of(running, disposable=True))
    is_reserved = name in layout.records and not layout.records[name].data
    if not holders or is_in_use or is_reserved:
        return
    hint = "run `provision status` to repair that node, and deploy again"
    if not running:
        hint += (
            f"; to start without that data, run `provision cluster home {name} --node NODE` first"
        )
    raise UsageError(
        f"nothing was changed, because the data of service {name} in {source} may be on "
        f"{', '.join(holders)}, which does not answer",
        hint=hint,
    )
