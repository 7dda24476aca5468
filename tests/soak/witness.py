"""Write keys to Consul continuously, even if nodes restart, fail or get new tokens."""

import contextlib
import threading
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager

from provision.cluster.cluster import Cluster
from provision.cluster.commands.drills.writers import KvWriter
from provision.errors import ProvisionError
from provision.verify.checks.base import ClusterView, Finding, Node

PREFIX = "provision/soak/"
PAUSE = 0.25
"""Seconds between two writes of a writer."""

STALL_TIMEOUT = 20.0
"""Seconds without an acknowledged write after which a writer is replaced.

Its node may have failed, or its token may have changed."""


class RestartingWriter:
    """Write through one node's agent, and start a new writer whenever the current one stalls.

    Parameters:
        open_cluster: a function that opens the cluster with its current addresses and tokens.
        number: the number of the node.
    """

    def __init__(self, open_cluster: Callable[[], Cluster], number: int) -> None:
        self._open_cluster = open_cluster
        self._number = number
        self._writers: list[KvWriter] = []

    @property
    def acknowledged(self) -> int:
        """The number of acknowledged writes so far."""
        return sum(writer.acknowledged for writer in self._writers)

    @property
    def failed(self) -> int:
        """Stop all writers, and return the number of refused writes."""
        return sum(writer.stop().failed for writer in self._writers)

    def restart_if_stalled(self) -> None:
        """Replace the active writer if it has ended or its writes are no longer acknowledged."""
        if (
            self._writers
            and not self._writers[-1].has_ended
            and self._writers[-1].current_pause < STALL_TIMEOUT
        ):
            return
        if self._writers:
            self._writers[-1].stop()
        cluster = self._open_cluster()
        node = next(
            (
                candidate
                for candidate in cluster.nodes
                if candidate.name.endswith(f"-{self._number}")
            ),
            None,
        )
        if node is not None:
            self._writers.append(KvWriter(cluster, node, prefix=PREFIX, pause=PAUSE))

    def stop(self) -> None:
        for writer in self._writers:
            writer.stop()

    def lost(self, view: ClusterView, readers: Sequence[Node]) -> list[Finding]:
        """Read the acknowledged writes through another server, and return the missing ones."""
        return [
            finding
            for writer in self._writers
            for finding in writer.lost(
                view, next(reader for reader in readers if reader != writer.node)
            )
        ]


@contextmanager
def writing(
    open_cluster: Callable[[], Cluster], numbers: Sequence[int]
) -> Iterator[Sequence[RestartingWriter]]:
    """Write on several nodes, and replace writers that have ended, until the block ends."""
    writers = [RestartingWriter(open_cluster, number) for number in numbers]
    stopped = threading.Event()

    def supervise() -> None:
        while not stopped.wait(2):
            for writer in writers:
                # Another command may be changing the cluster's state at this moment.
                with contextlib.suppress(ProvisionError, OSError):
                    writer.restart_if_stalled()

    thread = threading.Thread(target=supervise, daemon=True)
    thread.start()
    try:
        yield writers
    finally:
        stopped.set()
        thread.join()
        for writer in writers:
            writer.stop()
