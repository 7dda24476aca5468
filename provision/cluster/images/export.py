"""Copy images from a node, and make sure that they are whole."""

import io
import shlex
from collections.abc import Callable, Iterator, Mapping
from typing import IO, Any

from provision.cluster.cluster import Cluster
from provision.cluster.connections import node_ssh
from provision.cluster.images.oci import relay
from provision.cluster.nodes.data.archives import counter, pipe
from provision.errors import MachineError


def export(
    cluster: Cluster,
    node: str,
    images: Mapping[str, str],
    target: IO[bytes],
    progress: Callable[[str], None] | None = None,
) -> None:
    """Write the archive of some images, given by name or ID, each with its content.

    Raises:
        MachineError: the node has failed, or has left out layers, as the containerd store does
            with those that it had in another compression (moby/moby issue 49473).
    """

    def save(output: IO[bytes]) -> None:
        command = shlex.join(["docker", "save", "--", *images])
        node_ssh.stream(cluster, node, command, root=True, stdout=output, count=counter(progress))

    def checked(source: Any) -> Iterator[bytes]:
        with io.BufferedReader(source) as archive:
            if not (yield from relay(archive.read, len(set(images.values())))):
                raise MachineError(
                    "the node's image store lacks the files of some layers; run `provision image "
                    "push --force` with a complete copy",
                    host=node,
                    hint=f"check {', '.join(images)}; if a registry has the image, `provision ssh "
                    f"{node} docker rmi --force IMAGE` is enough",
                )

    pipe(save, lambda source: target.writelines(checked(source)))
