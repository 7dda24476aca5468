"""Plan `cluster backup`."""

from collections import defaultdict
from collections.abc import Collection, Hashable, Iterator, Mapping, Sequence
from itertools import chain
from typing import Any

from provision.access import homes
from provision.access.swarm_reader import SwarmNode
from provision.agent.docker.service_state import is_job
from provision.cluster.placement.rejoin import user_labels
from provision.cluster.steps.step import Step
from provision.data.contents import DUMP, Item, Part, Result
from provision.data.inventory.images import account_images
from provision.data.inventory.mounts import READ_ONLY, account
from provision.data.snapshot import DataSnapshot
from provision.data.steps.saving import BackupRun, SaveData, SaveDump, SaveImages, SaveIndex
from provision.docker_types import replicas
from provision.notices import Notice
from provision.verify.checks.swarm import LABEL

_DATA_KINDS = ("volume", "folder")


def inventory(snapshot: DataSnapshot) -> list[Item]:
    """Return the table of all mounts, dumps and images, and of a swarm that cannot come back."""
    items = [*account(snapshot), *_account_dumps(snapshot), *account_images(snapshot)]
    if snapshot.has_autolock:
        reason = "Docker cannot restore it with autolock; run `provision swarm autolock off`"
        items.append(Item("swarm", "state", "", {}, Result.MISSING, reason))
    return items


def _account_dumps(snapshot: DataSnapshot) -> Iterator[Item]:
    """Yield a row for each service with the label ``provision.dump``."""
    running = [container for container in snapshot.containers if container.is_running]
    for service, spec in sorted(snapshot.specs.items()):
        if not homes.setting(spec, DUMP):
            continue
        nodes = [container.node for container in running if container.service == service]
        if nodes:
            yield Item("dump", service, nodes[0], {}, Result.SAVED)
        else:
            reason = f"no task runs; start the service, or remove its label {DUMP}"
            yield Item("dump", service, "", {}, Result.MISSING, reason)


def plan_backup(snapshot: DataSnapshot, items: Sequence[Item]) -> list[Step[BackupRun]]:
    """Return the steps that save a table's items: data, dumps, images, and last the index."""
    saved = [item for item in items if item.result is Result.SAVED]
    data = [item for item in saved if item.kind in _DATA_KINDS]
    dumps = [item for item in saved if item.kind == "dump"]
    images = [item for item in saved if item.kind == "image"]
    save_index = SaveIndex(
        _manifest(snapshot, items, data),
        _folders_to_create(snapshot, items),
        items,
        notes=_warnings(items),
    )
    return [
        *(_save_data(snapshot, group) for group in _consistency_groups(snapshot, data)),
        *(_save_dump(snapshot, dump) for dump in dumps),
        *_save_images(snapshot, images),
        save_index,
    ]


def _consistency_groups(snapshot: DataSnapshot, items: Sequence[Item]) -> Iterator[list[Item]]:
    """Yield the groups of one node's volumes and paths that have to be saved at the same moment.

    Two of them are in one group if they share a writer or files, also by way of a third one.
    """
    for node in snapshot.nodes:
        pending = [item for item in items if item.node == node]
        writers = {item.name: _writers(snapshot, item) for item in pending}
        while pending:
            group = [pending.pop(0)]
            for member in group:  # The loop also visits the members that it appends.
                for item in list(pending):
                    shares_writer = bool(writers[member.name] & writers[item.name])
                    if shares_writer or snapshot.overlap(node, [member.name], [item.name]):
                        pending.remove(item)
                        group.append(item)
            yield sorted(group, key=lambda item: item.name)


def _writers(snapshot: DataSnapshot, item: Item) -> set[str]:
    """Return the services and containers that write to an item, or that have their home with it."""
    writers = {user for user, writes in item.users.items() if writes}
    for home in snapshot.places.values():
        if home.node == item.node and item.name in home.data:
            writers.add(home.service)
    return writers


def _save_data(snapshot: DataSnapshot, items: Sequence[Item]) -> SaveData:
    """Return the step that saves a consistency group as one archive."""
    node = items[0].node
    sources = [item.name for item in items]
    sources_by_home = _sources_by_home(snapshot, node, sources)
    sources_of_homes = set(chain.from_iterable(sources_by_home.values()))
    only_read = [item.name for item in items if item.is_read_only]
    read_only = [source for source in only_read if source not in sources_of_homes]
    sources_by_service = _sources_by_service(snapshot, items, sources_by_home, read_only)
    writers = [user for item in items for user, writes in item.users.items() if writes]
    part = Part(
        "data",
        _archive_name(node, list(sources_by_home), [*sources_by_service, *writers]),
        node,
        paths={source: snapshot.copy(node, source).path for source in sources},
        labels={source: snapshot.labels(node, source) for source in sources},
        services=dict(sorted(sources_by_service.items())),
        homes=sources_by_home,
        read_only=read_only,
    )
    return SaveData(
        part,
        _names_on_node(snapshot, node, sources),
        may_be_busy=all(item.reason == READ_ONLY for item in items),
    )


def _sources_by_home(
    snapshot: DataSnapshot, node: str, sources: Sequence[str]
) -> dict[str, list[str]]:
    """Return the services with an intact home on a node, each with those sources that it owns."""
    # Services that exist come before removed ones, because the first one names the archive.
    existing = [service for service in snapshot.places if service in snapshot.specs]
    removed = [service for service in snapshot.places if service not in snapshot.specs]
    sources_by_home = {}
    for service in (*existing, *removed):
        home = snapshot.places[service]
        if home.node != node or not snapshot.is_intact(home):
            continue
        data = set(home.data)
        if service in snapshot.specs:  # It may have got further mounts since its home was recorded.
            data.update(homes.data_of(snapshot.specs[service]))
        owned_sources = [source for source in sources if source in data]
        if owned_sources:
            sources_by_home[service] = owned_sources
    return sources_by_home


def _sources_by_service(
    snapshot: DataSnapshot,
    items: Sequence[Item],
    sources_by_home: Mapping[str, Sequence[str]],
    read_only: Collection[str],
) -> dict[str, list[str]]:
    """Return each service's sources: those of its home, those it writes, and read-only ones.

    Data that a service reads, and that others write to, does not count as that of the reader.
    """
    sources_by_service = {service: list(sources) for service, sources in sources_by_home.items()}
    for item in items:
        for user, writes in item.users.items():
            if user not in snapshot.specs:
                continue  # It is a plain container.
            if writes or item.name in read_only:
                earlier_sources = sources_by_service.get(user, [])
                sources_by_service[user] = sorted({*earlier_sources, item.name})
    return sources_by_service


def _archive_name(node: str, services_at_home: Sequence[str], users: Sequence[str]) -> str:
    """Return an archive's name. Without a home, a service may have an archive from each node."""
    if services_at_home:
        return f"{services_at_home[0]}.tar"
    if users:
        return f"{users[0]}@{node}.tar"
    return f"unused@{node}.tar"


def _names_on_node(snapshot: DataSnapshot, node: str, sources: Sequence[str]) -> list[str]:
    """Return the present names of sources. A snapshot lists anonymous volumes by future names."""
    present_names = {}
    for volumes in snapshot.unnamed.values():
        for volume in volumes:
            if volume.node == node:
                present_names[volume.name] = volume.anonymous
    return [present_names.get(source, source) for source in sources]


def _save_dump(snapshot: DataSnapshot, dump: Item) -> SaveDump:
    service = dump.name
    return SaveDump(service, dump.node, command=homes.setting(snapshot.specs[service], DUMP))


def _save_images(snapshot: DataSnapshot, images: Sequence[Item]) -> Iterator[SaveImages]:
    """Yield one step for each node from which images are saved."""
    for node in snapshot.nodes:
        node_images = [image for image in images if image.node == node]
        if not node_images:
            continue
        holders = {image.name: snapshot.images[image.name] for image in node_images}
        in_use = [image.name for image in node_images if image.users]
        # A failed export fails the backup only if no registry offers the image either.
        required = [name for name in in_use if not snapshot.registries.get(name)]
        yield SaveImages(node, holders, required)


def _warnings(items: Sequence[Item]) -> list[str]:
    """Name what is not saved, and fails no backup. Items with equal users and reasons share one."""
    similar_items = defaultdict[Hashable, list[Item]](list)
    for item in items:
        if item.result is Result.UNPROTECTED and not item.is_gap:
            similar_items[tuple(item.users), item.reason].append(item)
    warnings: list[str] = []
    for first, *others in similar_items.values():
        subject = f"{first} and {len(others)} more" if others else str(first)
        warnings.append(Notice.warning(f"not saved: {subject}: {first.reason}"))
    return warnings


def _folders_to_create(snapshot: DataSnapshot, items: Sequence[Item]) -> dict[str, list[str]]:
    """Return by node the unsaved folders that a rebuild creates empty for their writers."""
    folders = defaultdict[str, list[str]](list)
    for item in items:
        if item.kind != "folder":
            continue
        is_disposable = item.result is Result.DISPOSABLE
        is_skipped_log = item.result is Result.SKIPPED and item.name.startswith("/var/log/")
        if not (is_disposable or is_skipped_log):
            continue
        has_writer = any(item.users.values())
        if has_writer and snapshot.copy(item.node, item.name).is_local:
            folders[item.node].append(item.name)
    return folders


def _manifest(
    snapshot: DataSnapshot, items: Sequence[Item], data: Sequence[Item]
) -> Mapping[str, Any]:
    """Return what a rebuild has to know about the nodes and the services.

    Parameters:
        data: those of the items that are saved volumes and paths.
    """
    labels = {}
    architectures = {}
    for node, row in snapshot.layout.entries:
        entry = SwarmNode(row)
        labels[node] = user_labels(entry.labels)
        if entry.architecture:
            architectures[node] = entry.architecture
    mounts = {}
    for service, volumes in snapshot.unnamed.items():
        mounts[service] = [volume.mount for volume in volumes]
    return {
        "labels": labels,
        "architectures": architectures,
        "pulled": _images_to_pull(items),
        "healthy": _healthy_services(snapshot),
        "replicas": _replicas_with_data(snapshot, data),
        "mounts": mounts,
    }


def _images_to_pull(items: Sequence[Item]) -> list[str]:
    """Return the images that services run, and that are saved from no node."""
    images_in_use = [item for item in items if item.kind == "image" and item.users]
    return [image.name for image in images_in_use if not image.node]


def _healthy_services(snapshot: DataSnapshot) -> list[str]:
    """Return the services that have all their replicas now, and so have to run after a rebuild."""
    services = []
    for service, health in sorted(snapshot.health.items()):
        spec = snapshot.specs[service]
        is_active = bool(health.running or health.resting)  # A periodic task rests between runs.
        if not is_active or health.missing:
            continue
        is_probe = bool(homes.setting(spec, LABEL))  # A check has created it for a moment.
        if not is_job(spec) and not is_probe:
            services.append(service)
    return services


def _replicas_with_data(snapshot: DataSnapshot, data: Sequence[Item]) -> dict[str, dict[str, int]]:
    """Return the replicas per node of each replicated service that mounts saved data."""
    users = set(chain.from_iterable(item.users for item in data))
    counts = {}
    for service, spec in snapshot.specs.items():
        if service in users and replicas(spec):
            counts[service] = dict(snapshot.replicas_by_node(service))
    return counts
