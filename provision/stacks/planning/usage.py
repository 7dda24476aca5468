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
    origins = {name: own for name, own in recorded.files.items() if name in outcome.specs}
    for name in outcome.nodes:
        if files and mounts(outcome.specs[name]):
            origins[name] = list(files)
    usage = Usage(snapshot.stack, _nodes(snapshot, recorded, outcome), origins)
    if usage != recorded:
        yield RecordUsage(usage)


def _nodes(snapshot: Snapshot, recorded: Usage, outcome: Outcome) -> dict[str, list[str]]:
    earlier = defaultdict(set, {source: set(own) for source, own in recorded.nodes.items()})
    for name, spec in snapshot.running.items():
        for source in _homeless_data(spec):
            earlier[source] |= snapshot.nodes_of(name)
    nodes = defaultdict[str, set[str]](set)
    for source, own in earlier.items():
        nodes[source] = {node for node in own if _may_have_files(snapshot, node, source)}
    for name, own_nodes in outcome.nodes.items():
        for source in _homeless_data(outcome.specs[name]):
            nodes[source] |= set(own_nodes).difference(snapshot.silent)
    return {source: sorted(own) for source, own in nodes.items() if own}


def _homeless_data(spec: Row) -> Collection[str]:
    return () if has_home(spec) else data_of(spec)


def _may_have_files(snapshot: Snapshot, node: str, source: str) -> bool:
    if node in snapshot.copies:
        return snapshot.has_files(node, source)
    return node in snapshot.engines or node in snapshot.silent
