"""Find the data that a backup should have, but that no node offers."""

from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, replace

from provision.access import homes
from provision.access.homes import Home
from provision.data.contents import Item, Result, kind_of
from provision.data.snapshot import INCLUDE, DataSnapshot, included_targets


@dataclass(frozen=True, slots=True)
class _Loss:
    """A volume or path that a service writes to, and that cannot be saved from its node."""

    service: str
    node: str
    source: str


def missing_items(snapshot: DataSnapshot, allowed_nodes: Mapping[str, Sequence[str]]) -> list[Item]:
    """Return the rows for data that is missing, and one for each node that does not answer.

    Parameters:
        allowed_nodes: by service, the nodes that meet its constraints.
    """
    items = list(_labels_without_mount(snapshot))

    writers_by_place = defaultdict[tuple[str, str], dict[str, bool]](dict)
    for loss in (*_losses_at_homes(snapshot), *_losses_on_silent_nodes(snapshot, allowed_nodes)):
        writers_by_place[loss.node, loss.source][loss.service] = True
    for (node, source), writers in writers_by_place.items():
        reason = _why_missing(snapshot, node, source)
        items.append(Item(kind_of(source), source, node, writers, Result.MISSING, reason))

    for node in snapshot.silent:  # Only the node knows its volumes and its plain containers.
        reason = f"it does not answer; start it, or run `provision node remove {node} --force`"
        items.append(Item("node", node, "", {}, Result.MISSING, reason))
    return items


def _labels_without_mount(snapshot: DataSnapshot) -> Iterator[Item]:
    """Yield a row for each target in a label ``provision.backup`` that no running task mounts."""
    running = [container for container in snapshot.containers if container.is_running]
    for service, spec in snapshot.specs.items():
        containers = [container for container in running if container.service == service]
        if not containers:
            continue  # Only a running task shows all mounts, including those of its image.
        mounted_targets = set[str]()
        for container in containers:
            mounted_targets.update(mount.target for mount in container.mounts)
        for target in included_targets(homes.setting(spec, INCLUDE)):
            if target not in mounted_targets:
                reason = f"the label {INCLUDE} names it, but it is the target of no mount"
                yield Item("folder", target, "", {service: True}, Result.MISSING, reason)


def _losses_at_homes(snapshot: DataSnapshot) -> Iterator[_Loss]:
    """Yield the data whose node is known, if that node has lost it or does not answer."""
    for service, home in snapshot.places.items():
        # A user may delete the data of a removed service, but a silent node may still have it.
        is_expected = service in snapshot.specs or home.node in snapshot.silent
        has_run = bool(home.node) or service in snapshot.layout.records
        if not (is_expected and has_run):
            continue
        for source in home.data:
            copy = snapshot.copy(home.node, source)
            if not (copy.is_local or copy.missing_disk):
                continue  # It is remote or unreadable, which its own row says.
            if not snapshot.is_intact(replace(home, data=[source])):
                yield _Loss(service, home.node, source)


def _losses_on_silent_nodes(
    snapshot: DataSnapshot, allowed_nodes: Mapping[str, Sequence[str]]
) -> Iterator[_Loss]:
    """Yield the data that global services and several replicas may have on silent nodes."""
    entries = snapshot.layout.entries
    drained_nodes = {node for node, row in entries if row["Spec"]["Availability"] == "drain"}
    silent_nodes = sorted(set(snapshot.silent) - drained_nodes)
    for service, spec in snapshot.specs.items():
        if service in snapshot.places:
            continue  # Its data is on one known node.
        for node in silent_nodes:
            if node in allowed_nodes[service]:
                for source in homes.data_of(spec):
                    yield _Loss(service, node, source)


def _why_missing(snapshot: DataSnapshot, node: str, source: str) -> str:
    if node not in snapshot.copies:
        return "that node does not answer"
    return Home(service="", node=node, token="", data=[source]).loss(snapshot.copies)
