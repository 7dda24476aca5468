"""Plan the record of where a stack has data, beyond its homes, and of its services' files."""

from collections import defaultdict
from collections.abc import Collection, Iterable, Iterator, Sequence

from provision.access.homes import data_of, has_home, volume_source
from provision.access.usage import Usage
from provision.docker_types import ServiceSpec
from provision.stacks.planning.left_behind import Outcome
from provision.stacks.snapshot import StackSnapshot
from provision.stacks.specs import mounts, volume_sources
from provision.stacks.steps.looking import RecordUsage


def record(
    snapshot: StackSnapshot, outcome: Outcome, files: Sequence[str]
) -> Iterator[RecordUsage]:
    """Yield the step that updates the record, if that is needed.

    Parameters:
        files: the Compose files of a deployment. A rollback has none.
    """
    recorded = snapshot.usage.get(snapshot.stack, Usage(snapshot.stack))
    files_by_service = {
        name: earlier for name, earlier in recorded.files.items() if name in outcome.specs
    }
    for name in outcome.nodes:
        # The files help to recognize a rename, which only a service with mounts can have.
        if files and mounts(outcome.specs[name]):
            files_by_service[name] = list(files)
    nodes = _nodes_by_source(snapshot, recorded, outcome)
    folders = _folders_by_volume(snapshot, recorded, outcome)
    usage = Usage(snapshot.stack, nodes, files_by_service, folders)
    if usage != recorded:
        yield RecordUsage(usage)


def _folders_by_volume(
    snapshot: StackSnapshot, recorded: Usage, outcome: Outcome
) -> dict[str, list[str]]:
    """Return the folders that the stack's volumes bind, for as long as those volumes may exist."""
    earlier = _bound_folders(snapshot.running.values())
    for volume, recorded_folders in recorded.folders.items():
        earlier[volume].update(recorded_folders)
    folders = _bound_folders(outcome.specs.values())
    for volume, earlier_folders in earlier.items():
        for folder in earlier_folders:
            if _may_bind(snapshot, volume, folder):
                folders[volume].add(folder)
    return {volume: sorted(folders[volume]) for volume in folders}


def _bound_folders(specs: Iterable[ServiceSpec]) -> defaultdict[str, set[str]]:
    """Return the folders with data that the volumes of some services bind, by volume."""
    folders: defaultdict[str, set[str]] = defaultdict(set)
    for spec in specs:
        for volume, source in volume_sources(spec).items():
            if source != volume and source in data_of(spec):
                folders[volume].add(source)
    return folders


def _may_bind(snapshot: StackSnapshot, volume: str, folder: str) -> bool:
    """Return whether a node has a volume that binds a folder, or a node cannot tell."""
    if snapshot.silent:
        return True
    rows = [volumes[volume] for volumes in snapshot.volumes.values() if volume in volumes]
    return any(volume_source(volume, row["Driver"], row.get("Options")) == folder for row in rows)


def _nodes_by_source(
    snapshot: StackSnapshot, recorded: Usage, outcome: Outcome
) -> dict[str, list[str]]:
    """Return the nodes that may have files in each source without a home, or can soon get some."""
    nodes: defaultdict[str, set[str]] = defaultdict(set)
    for source, past_nodes in _past_nodes(snapshot, recorded).items():
        nodes[source] = {node for node in past_nodes if _may_have_files(snapshot, node, source)}
    for name, next_nodes in outcome.nodes.items():
        for source in _data_without_home(outcome.specs[name]):
            nodes[source] |= set(next_nodes).difference(snapshot.silent)
    return {source: sorted(nodes[source]) for source in nodes if nodes[source]}


def _past_nodes(snapshot: StackSnapshot, recorded: Usage) -> dict[str, set[str]]:
    """Return where each source was used, according to the record and to Swarm's list of tasks."""
    nodes = {source: set(recorded_nodes) for source, recorded_nodes in recorded.nodes.items()}
    for name, spec in snapshot.running.items():
        for source in _data_without_home(spec):
            nodes.setdefault(source, set()).update(snapshot.nodes_of(name))
    return nodes


def _data_without_home(spec: ServiceSpec) -> Collection[str]:
    return () if has_home(spec) else data_of(spec)


def _may_have_files(snapshot: StackSnapshot, node: str, source: str) -> bool:
    """Return whether a node has files in a source, or is still in the cluster and cannot tell."""
    if node in snapshot.copies:
        return snapshot.has_files(node, source)
    return node in snapshot.engines or node in snapshot.silent
