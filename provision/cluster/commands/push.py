"""`provision image push`: send images to nodes, or to the cluster's registry."""

from collections.abc import Callable, Sequence
from functools import partial

from provision.cluster.cluster import Cluster
from provision.cluster.commands.change import change_services
from provision.cluster.executor.lock import nodes_locked
from provision.cluster.images.push import Pushed, nodes_of
from provision.cluster.images.registry import registry_of
from provision.cluster.images.source import ImageSource, image_sources
from provision.cluster.images.steps import PushImages
from provision.cluster.steps.caller import current
from provision.cluster.steps.operation import Operation
from provision.cluster.steps.step import Step


def push_images(
    cluster: Cluster,
    images: Sequence[str],
    report: Callable[[Cluster, ImageSource, list[Pushed]], None],
    *,
    pattern: str,
    to_registry: bool,
    force: bool,
) -> None:
    """Push images or archives.

    Parameters:
        report: gets the results of each source, including failures.
        pattern: selects the nodes, as in `--limit`.
        force: load the images even on nodes that have them.
    """

    def steps(cluster: Cluster) -> list[Step[Operation]]:
        destination = registry_of(cluster) if to_registry else nodes_of(cluster, pattern)
        return [
            PushImages(source, destination, force, partial(report, cluster, source))
            for source in image_sources(cluster, images)
        ]

    pushes = steps(cluster)  # Refuse bad input before any wait.
    if current().check:
        change_services(cluster, pushes)
        return
    with nodes_locked(cluster) as locked:
        if locked is not cluster:
            pushes = steps(locked)
        change_services(locked, pushes)
