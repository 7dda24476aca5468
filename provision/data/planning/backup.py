"""Plan `cluster backup`."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence
from typing import Any

from provision.access import homes
from provision.agent.docker.service_state import is_job
from provision.cluster.placement.rejoin import user_labels
from provision.cluster.steps.step import Action
from provision.data.contents import DUMP, Item, Part, Result
from provision.data.inventory.images import account_images
from provision.data.inventory.mounts import READ_ONLY, account
from provision.data.snapshot import Snapshot
from provision.data.steps.saving import BackupRun, SaveData, SaveDump, SaveImages, SaveIndex
from provision.verify.checks.swarm import LABEL


def inventory(snapshot: Snapshot) -> list[Item]:
    """Return the table of all mounts, dumps and images."""
    return [*account(snapshot), *_dumps(snapshot), *account_images(snapshot)]


def plan_backup(snapshot: Snapshot, items: Sequence[Item]) -> list[Action[BackupRun]]:
    """Return the steps that save a table's items."""
    saved = [item for item in items if item.result is Result.SAVED]
    data = [item for item in saved if item.kind in ("volume", "folder")]
    steps: list[Action[BackupRun]] = [_save(snapshot, group) for group in _groups(snapshot, data)]
    for item in (item for item in saved if item.kind == "dump"):
        steps.append(SaveDump(item.name, item.node, homes.setting(snapshot.specs[item.name], DUMP)))
    for node in snapshot.nodes:
        if own := [item for item in saved if (item.kind, item.node) == ("image", node)]:
            required = [i.name for i in own if i.users and not snapshot.registries.get(i.name)]
            steps.append(SaveImages(node, {i.name: snapshot.images[i.name] for i in own}, required))
    warnings = defaultdict[str, list[Item]](list)
    for item in (item for item in items if item.result is Result.UNPROTECTED):
        warnings[f"{list(item.users)}{item.kind == 'node' and item.name}{item.reason}"].append(item)
    notes = [
        f"warning: not saved: {first}{f' and {len(rest)} more' if rest else ''}: {first.reason}"
        for first, *rest in warnings.values()
    ]
    if snapshot.has_autolock:
        notes.append("warning: with autolock, a rebuild restores the data, but not the services")
    folders = defaultdict[str, list[str]](list)
    for item in items:
        is_scratch = item.result is Result.DISPOSABLE or (
            item.result is Result.SKIPPED and item.name.startswith("/var/log/")
        )
        is_local = snapshot.copy(item.node, item.name).is_local
        if item.kind == "folder" and is_scratch and is_local and any(item.users.values()):
            folders[item.node].append(item.name)
    return [*steps, SaveIndex(_manifest(snapshot, items, data), folders, items, notes=notes)]


def _dumps(snapshot: Snapshot) -> Iterator[Item]:
    for name, spec in sorted(snapshot.specs.items()):
        if homes.setting(spec, DUMP):
            nodes = (c.node for c in snapshot.containers if c.service == name and c.is_running)
            if node := next(nodes, ""):
                yield Item("dump", name, node, {}, Result.SAVED)
            else:
                result = Result.MISSING if snapshot.health[name].missing else Result.UNPROTECTED
                yield Item("dump", name, "", {}, result, "no task runs")


def _groups(snapshot: Snapshot, items: Sequence[Item]) -> Iterator[list[Item]]:
    """Yield the sources that have to be saved at one moment, since they share writers or files."""

    def writers(item: Item) -> set[str]:
        own = (
            h.service
            for h in snapshot.places.values()
            if item.name in h.data and h.node == item.node
        )
        return {*own, *(name for name, writes in item.users.items() if writes)}

    for node in snapshot.nodes:
        pending = [(item, writers(item)) for item in items if item.node == node]
        while pending:
            group = [pending.pop(0)]
            for member, names in group:  # The list grows.
                for item, others in list(pending):
                    if names & others or snapshot.overlap(node, [member.name], [item.name]):
                        pending.remove((item, others))
                        group.append((item, others))
            yield sorted((item for item, _ in group), key=lambda item: item.name)


def _save(snapshot: Snapshot, items: Sequence[Item]) -> SaveData:
    node, sources = items[0].node, [item.name for item in items]
    owners = {}
    for name, home in sorted(snapshot.places.items(), key=lambda p: p[0] not in snapshot.specs):
        mounted = homes.data_of(snapshot.specs[name]) if name in snapshot.specs else ()
        own = [source for source in sources if source in (*home.data, *mounted)]
        if own and home.node == node and snapshot.is_intact(home):
            owners[name] = own
    owned = {source for own in owners.values() for source in own}
    read_only = [item.name for item in items if item.is_read_only and item.name not in owned]
    services = {name: list(own) for name, own in owners.items()}
    for item in items:
        for name, writes in item.users.items():
            if name in snapshot.specs and (writes or item.name in read_only):
                services[name] = sorted({*services.get(name, ()), item.name})
    part = Part(
        "data",
        f"{next(iter(owners), None) or next(iter(services), 'unused') + '@' + node}.tar",
        node,
        paths={source: snapshot.copy(node, source).path for source in sources},
        labels={source: snapshot.labels(node, source) for source in sources},
        services=dict(sorted(services.items())),
        homes=owners,
        read_only=read_only,
    )
    present = {
        s.name: s.anonymous for own in snapshot.unnamed.values() for s in own if s.node == node
    }
    return SaveData(
        part,
        [present.get(source, source) for source in sources],
        all(item.reason == READ_ONLY for item in items),
    )


def _manifest(snapshot: Snapshot, items: Sequence[Item], data: Sequence[Item]) -> Mapping[str, Any]:
    """Return what a rebuild has to know about the services."""
    entries, with_data = snapshot.layout.entries, {name for item in data for name in item.users}
    return {
        "labels": {name: user_labels(row["Spec"].get("Labels") or {}) for name, row in entries},
        "architectures": {
            name: platform["Architecture"]
            for name, row in entries
            if (platform := (row.get("Description") or {}).get("Platform"))
        },
        "pulled": [i.name for i in items if i.kind == "image" and i.users and not i.node],
        "healthy": [
            name
            for name, health in sorted(snapshot.health.items())
            if (health.running or health.resting)
            and not (health.missing or is_job(snapshot.specs[name]))
            and not homes.setting(snapshot.specs[name], LABEL)
        ],
        "replicas": {
            name: dict(snapshot.replicas_by_node(name))
            for name, spec in snapshot.specs.items()
            if name in with_data and homes.replicas(spec)
        },
        "mounts": {name: [step.mount for step in own] for name, own in snapshot.unnamed.items()},
    }
