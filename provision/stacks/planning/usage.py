"""Plan the record of where a stack's services without a home have data, and of their files."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Collection, Iterator, Sequence

from provision.access.homes import data_of, has_home
from provision.access.usage import Usage
from provision.stacks.planning.left_behind import Outcome
from provision.stacks.snapshot import Snapshot
from provision.stacks.specs import Row, mounts
from provision.stacks.steps.looking import RecordUsage


def record(snapshot: Snapshot, outcome: Outcome, files: Sequence[str]) -> Iterator[RecordUsage]:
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
    usage = Usage(snapshot.stack, _nodes_by_source(snapshot, recorded, outcome), files_by_service)
    if usage != recorded:
        yield RecordUsage(usage)


def _nodes_by_source(snapshot: Snapshot, recorded: Usage, outcome: Outcome) -> dict[str, list[str]]:
    """Return the nodes that may have files in each source without a home, or can soon get some."""
    nodes: defaultdict[str, set[str]] = defaultdict(set)
    for source, past_nodes in _past_nodes(snapshot, recorded).items():
        nodes[source] = {node for node in past_nodes if _may_have_files(snapshot, node, source)}
    for name, next_nodes in outcome.nodes.items():
        for source in _data_without_home(outcome.specs[name]):
            nodes[source] |= set(next_nodes).difference(snapshot.silent)
    return {source: sorted(nodes[source]) for source in nodes if nodes[source]}


def _past_nodes(snapshot: Snapshot, recorded: Usage) -> dict[str, set[str]]:
    """Return where each source was used, according to the record and to Swarm's list of tasks."""
    nodes = {source: set(recorded_nodes) for source, recorded_nodes in recorded.nodes.items()}
    for name, spec in snapshot.running.items():
        for source in _data_without_home(spec):
            nodes.setdefault(source, set()).update(snapshot.nodes_of(name))
    return nodes


def _data_without_home(spec: Row) -> Collection[str]:
    return () if has_home(spec) else data_of(spec)


def _may_have_files(snapshot: Snapshot, node: str, source: str) -> bool:
    """Return whether a node has files in a source, or is still in the cluster and cannot tell."""
    if node in snapshot.copies:
        return snapshot.has_files(node, source)
    return node in snapshot.engines or node in snapshot.silent
