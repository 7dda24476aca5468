"""Restore the data of one service, or one volume or folder, in a running cluster."""

from __future__ import annotations

import posixpath
from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass, replace

from provision.access import homes
from provision.access.homes import Home
from provision.agent.cluster.data import STACK_FOLDERS
from provision.cluster.steps.operation import Operation
from provision.cluster.steps.step import Action
from provision.data.contents import Backup, Item, Result
from provision.data.planning.placement import Group, Plan, around, switch
from provision.data.snapshot import Snapshot
from provision.data.steps.placing import SetHomes, Unpack
from provision.errors import UsageError
from provision.stacks.specs import stack_folder


@dataclass(frozen=True, slots=True)
class Request:
    """What to restore.

    Parameters:
        volume: a source, or a path of a project, such as ``./data``.
        origin, node: the node from which it was saved, and the one that gets it.
    """

    service: str | None = None
    volume: str | None = None
    origin: str | None = None
    node: str | None = None

    def matches(self, source: str) -> bool:
        if self.volume and self.volume.startswith(".") and source.startswith(f"{STACK_FOLDERS}/"):
            stack = source.removeprefix(f"{STACK_FOLDERS}/").partition("/")[0]
            return source == stack_folder(stack, posixpath.normpath(self.volume))
        return self.volume is None or posixpath.normpath(self.volume) == source

    def __str__(self) -> str:
        subject = f"volume {self.volume}" if self.volume else "data"
        service = f" of service {self.service}" if self.service else ""
        return subject + service + (f" from {self.origin}" if self.origin else "")


def select(snapshot: Snapshot, backup: Backup, request: Request) -> dict[str, list[str]]:
    """Return the requested sources that a backup has, by the node from which they were saved."""
    service, selected = request.service, dict[str, list[str]]()
    spec = snapshot.specs.get(service or "")
    written = homes.data_of(spec) if spec else {}
    parts = [part for part in backup.parts("data") if request.origin in (None, part.node)]
    shared = {source for other in snapshot.specs.values() for source in homes.data_of(other)}
    is_known = any(service in part.services for part in parts)
    for part in parts:
        sources = list(part.services.get(service, ()) if service else part.paths)
        # The service may have had another name.
        if service and not is_known and not part.services.keys() & snapshot.specs.keys():
            sources = [source for source in part.paths if source in written]
        if not request.volume:  # A reader's copy of another service's data may be outdated.
            sources = [s for s in sources if not (s in part.read_only and (written or s in shared))]
        for source in filter(request.matches, sources):
            selected.setdefault(part.node, []).append(source)
    return selected


def gaps(snapshot: Snapshot, backup: Backup, request: Request) -> list[str]:
    """Return the requested data that was missing at a backup. Other copies may be outdated."""
    home = snapshot.places.get(request.service or "")
    shared = Group.of(snapshot, home).sources if home else ()
    return [
        f"{item.name} from {item.node}"
        for item in (Item(**fields) for fields in backup.manifest["items"])
        if item.result == Result.MISSING and item.kind in ("volume", "folder") and item.node
        if request.matches(item.name) and request.origin in (None, item.node)
        if request.service is None or item.users.get(request.service) or item.name in shared
    ]


def plan_restore(snapshot: Snapshot, backup: Backup, request: Request) -> Plan:
    """Return the plan for a backup in which ``select`` finds something."""
    selected = select(snapshot, backup, request)
    names = sorted({source for sources in selected.values() for source in sources})
    if request.volume and len(names) > 1:
        raise UsageError(
            f"{backup.entry} has {request.volume} for several stacks",
            hint=f"use one of: {', '.join(names)}",
        )
    if home := _home(snapshot, backup, request, names):
        saved = (
            p.node for p in backup.parts("data") if {*names} & {*p.homes.get(home.service, ())}
        )
        origin = _origin(backup, selected, [*saved, home.node])
        plan = _at_home(snapshot, backup, request, home, origin)
    else:
        targets = {node: node for node in selected}
        if request.node:
            targets = {_origin(backup, selected, [request.node]): request.node}
        plan = _per_node(
            snapshot, backup, request, {o: (n, selected[o]) for o, n in targets.items()}
        )
    sources = dict.fromkeys(
        s for step in plan.steps if isinstance(step, Unpack) for s in step.sources
    )
    lacks = [f"warning: the backup lacks {text}" for text in gaps(snapshot, backup, request)]
    question = f"Return {', '.join(sources)} to the state of {backup.entry.time}?"
    return Plan(plan.steps, [str(backup.entry), *lacks, *plan.notes], question)


def _home(
    snapshot: Snapshot, backup: Backup, request: Request, sources: Sequence[str]
) -> Home | None:
    """Return the home whose data is requested, or None for data that belongs to its nodes."""
    saved = {
        service: Home(service, "", "", data)
        for part in backup.parts("data")
        for service, data in part.homes.items()
        if service not in snapshot.specs
    }
    present = {name: home for name, home in snapshot.places.items() if home.data}
    for name in saved.keys() & snapshot.places.keys():  # It may have a reservation.
        saved[name] = replace(saved[name], node=snapshot.places[name].node)
    if not request.volume:
        return (saved | present).get(request.service or "")
    for known in (present, saved):
        owners = [
            home
            for home in sorted(known.values(), key=lambda home: home.service not in snapshot.specs)
            if request.service in (None, home.service)
            and sources[0] in Group.of(snapshot, home).sources
        ]
        if len({home.node for home in owners}) > 1:
            raise UsageError(
                f"several services have a volume {sources[0]} of their own",
                hint=f"add --service with one of: {', '.join(home.service for home in owners)}",
            )
        if owners:
            return owners[0]
    return None


def _origin(backup: Backup, nodes: Collection[str], preferred: Sequence[str]) -> str:
    for node in nodes if len(nodes) == 1 else (node for node in preferred if node in nodes):
        return node
    raise UsageError(
        f"{backup.entry} has this data from several nodes",
        hint=f"add --from with one of: {', '.join(nodes)}",
    )


def _unpacking(backup: Backup, origin: str, node: str, sources: Collection[str]) -> list[Unpack]:
    return [
        Unpack(backup, part, node, own)
        for part in backup.parts("data")
        if part.node == origin and (own := [source for source in part.paths if source in sources])
    ]


def _at_home(snapshot: Snapshot, backup: Backup, request: Request, home: Home, origin: str) -> Plan:
    group = Group.of(snapshot, home)
    parts = [part for part in backup.parts("data") if part.node == origin]
    saved = {source for part in parts for source in part.paths}
    read = {source for spec in group.specs for source in homes.read_only(spec)}
    inputs = [s for part in parts for s in part.read_only if s in read and not request.volume]
    node = group.destination(request.node, provided=inputs)
    sources = [source for source in group.sources if source in saved and request.matches(source)]
    others = [s for s in group.sources if not any(snapshot.contains(node, r, s) for r in sources)]
    is_at_home = node == group.node and _has_the_rest(snapshot, home, sources)
    if not sources or (request.volume and others and not is_at_home):
        raise UsageError(
            f"nothing was changed, because service {home.service} needs {', '.join(others)} on "
            f"{node}",
            hint=f"use --service {home.service} without --volume, and a backup that has its data",
        )
    emptied = [] if is_at_home else others
    # Emptying a folder would also take the files that were unpacked inside it.
    emptied = [source for source in emptied if not snapshot.overlap(node, [source], sources)]
    sources += [s for s in inputs if snapshot.copy(node, s).is_empty and s not in sources]
    unpacking = _unpacking(backup, origin, node, sources)
    switches = [switch(snapshot, node, step.sources) for step in unpacking]
    notes = []
    if emptied:
        switches.insert(0, switch(snapshot, node, emptied, empty=True))
        notes = [
            f"warning: {group.names} starts without {', '.join(emptied)}, which the backup lacks"
        ]
    return Plan([*unpacking, *group.restart_on(node, switches)], notes)


def _has_the_rest(snapshot: Snapshot, home: Home, restored: Collection[str]) -> bool:
    rest = [s for s in home.data if not any(snapshot.contains(home.node, r, s) for r in restored)]
    return snapshot.is_intact(replace(home, data=rest))


def _per_node(
    snapshot: Snapshot,
    backup: Backup,
    request: Request,
    targets: Mapping[str, tuple[str, Sequence[str]]],
) -> Plan:
    unpacking, members, notes = list[Unpack](), list[Home](), []
    spec = snapshot.specs.get(request.service or "")
    for origin, (node, sources) in targets.items():
        if node not in snapshot.copies:
            raise UsageError(
                f"nothing was changed, because {node} does not answer or is not in the cluster",
                hint=f"restore one node at a time, as with `--from {origin} --node NODE`",
            )
        if remote := [source for source in sources if not snapshot.copy(node, source).is_local]:
            raise UsageError(
                f"nothing was changed, because {remote[0]} is no longer on the disk of {node}",
                hint="name another node with --node, and copy the files from there",
            )
        for home in snapshot.places.values():
            if home.node == node and snapshot.overlap(node, home.data, sources):
                if not _has_the_rest(snapshot, home, sources):
                    raise UsageError(
                        f"nothing was changed, because service {home.service} shares this data, "
                        "and lacks other data",
                        hint=f"use --service {home.service} first",
                    )
                members.append(home)
        users = {container.service for container, _ in snapshot.users(node, sources)}
        if spec and spec["Name"] not in users:
            notes.append(f"note: no task of {spec['Name']} uses {', '.join(sources)} on {node} now")
        unpacking += _unpacking(backup, origin, node, sources)
    steps: list[Action[Operation]] = [switch(snapshot, s.node, s.sources) for s in unpacking]
    steps += [SetHomes(members, {})] if members else []
    return Plan([*unpacking, *around(snapshot, members, steps)], notes)
