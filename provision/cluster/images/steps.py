"""The step that gives new members of the swarm the images of its services."""

from dataclasses import dataclass

from provision.cluster.act.steps import Action
from provision.cluster.images import push
from provision.cluster.operation import Operation


@dataclass(frozen=True, slots=True)
class CopyImages(Action[Operation]):
    def describe(self) -> str:
        return "copy images to the nodes"

    def run(self, operation: Operation, /) -> None:
        push.copy_to_new_nodes(
            operation.cluster, lambda *parts: operation.progress(": ".join(filter(None, parts)))
        )
