"""Look at the tasks once more after a move or a restore."""

from collections.abc import Collection, Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field

from provision.access import homes
from provision.access.swarm import answering_manager
from provision.access.swarm_reader import SwarmReader, rows_of
from provision.access.view import Node
from provision.cluster.steps.operation import Operation
from provision.cluster.steps.step import Step
from provision.data.snapshot import DataSnapshot, declared_mounts
from provision.docker_types import ServiceSpec
from provision.errors import ProvisionError
from provision.notices import Notice
from provision.stacks import final_look
from provision.stacks.final_look import Sight
from provision.stacks.observe import read_container
from provision.stacks.snapshot import Container, Mount
from provision.stacks.specs import mounts
from provision.terminal import clean


@dataclass(frozen=True)
class LookAgain(Step[Operation]):
    """Fail if tasks lack the files that were put in place, or others that the plan has not named.

    Parameters:
        switched: the sources that have got other files, by node.
        named: the nodes and sources that the plan has named. Their parts count too.
    """

    before: DataSnapshot = field(repr=False)
    services: Sequence[str]
    switched: Mapping[str, Sequence[str]]
    named: Collection[tuple[str, str]]

    def describe(self) -> str:
        return f"check what the tasks of {', '.join(self.services)} mount"

    def run(self, operation: Operation) -> None:
        snapshot = self.before
        earlier = [container for container in snapshot.containers if container.is_running]
        before = Sight(earlier, snapshot.copies, snapshot.specs)
        after = self._look(operation)
        for node in sorted(self.switched.keys() - after.copies.keys()):
            operation.progress(clean(Notice.warning(f"cannot check the data on {node}")))
        unseen = [
            files
            for files in final_look.abandoned(before, after, self.services)
            if not self._is_named(files.node, files.source)
        ]
        for node, sources in self.switched.items():
            expected = {
                name: list(_mounts_of(snapshot.specs[name], sources)) for name in self.services
            }
            unseen += final_look.ignored(after, node, expected)
        final_look.require_none(
            unseen, "stop the service, and compare these files with those that its tasks mount"
        )

    def _is_named(self, node: str, source: str) -> bool:
        """Return whether the plan has named a source, or one that contains it."""
        named_here = [outer for named_node, outer in self.named if named_node == node]
        return any(self.before.contains(node, outer, source) for outer in named_here)

    def _look(self, operation: Operation) -> Sight:
        view = operation.view
        containers: dict[str, list[Container]] = {}

        def ask(node: Node) -> None:
            with suppress(ProvisionError):
                rows = view.engine(node, "list its containers").get("/containers/json")
                containers[node.name] = [read_container(node.name, row) for row in rows]

        examined_before = [node for node in view.nodes if node.name in self.before.copies]
        view.ask_each(examined_before, ask)
        listed = [container for own in containers.values() for container in own]
        running = [container for container in listed if container.service in self.services]
        reader = SwarmReader(view.engine(answering_manager(view), "list the tasks"))
        tasks = final_look.without_leaving(running, rows_of(reader.tasks()))
        sources = final_look.sources_of(tasks).union(*self.switched.values())
        copies = homes.find_copies(view, sources, partly=True)
        answers = {node: own for node, own in copies.items() if node in containers}
        return Sight(tasks, answers, self.before.specs)


def _mounts_of(spec: ServiceSpec, sources: Collection[str]) -> Iterator[Mount]:
    """Yield the mounts of these sources that all tasks of a service should have."""
    for mount in declared_mounts(spec):
        is_template = "{{" in mounts(spec)[mount.target]["Source"]
        if mount.source in sources and not is_template:
            yield mount
