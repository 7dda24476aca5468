"""The steps that copy images to nodes. They stop no task, and delete no image."""

from collections.abc import Callable, Sequence
from dataclasses import dataclass

from provision.cluster.images import push
from provision.cluster.images.registry import Registry, publish
from provision.cluster.images.source import ImageSource
from provision.cluster.steps.caller import progress
from provision.cluster.steps.operation import Operation
from provision.cluster.steps.step import CheckableStep, Step


@dataclass(frozen=True, slots=True)
class CopyImages(Step[Operation]):
    def describe(self) -> str:
        return "copy images to the nodes"

    def run(self, operation: Operation, /) -> None:
        push.copy_to_new_nodes(operation.cluster)


@dataclass(frozen=True, slots=True)
class PushImages(CheckableStep[Operation]):
    """Send images to a registry or to nodes. ``report`` gets the results, including failures."""

    source: ImageSource
    target: Registry | Sequence[str]
    force: bool
    report: Callable[[list[push.Pushed]], None]

    def describe(self) -> str:
        return f"push {', '.join(self.source.images)}"

    def run(self, operation: Operation, /) -> None:
        cluster, source, target = operation.cluster, self.source, self.target
        for name in source.images:
            progress("", f"{name} from {source.location}")
        if isinstance(target, Registry):
            self.report(publish(cluster, target, source))
        else:
            self.report(push.push(cluster, source, target, force=self.force))
