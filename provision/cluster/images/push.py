"""Copy images to nodes. Each image is read once and sent to all nodes at the same time."""

import queue
import threading
import time
from collections import defaultdict
from collections.abc import Iterable, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from dataclasses import dataclass
from typing import Any, cast

from provision.access.swarm import name_of_host
from provision.access.swarm_reader import SwarmReader
from provision.agent.docker.engine_api import Engine
from provision.agent.docker.images import find_image, find_same, load
from provision.agent.pace import Pace
from provision.agent.task import ModuleFailed
from provision.cluster.cluster import Cluster
from provision.cluster.connections.engines import engine_errors, engine_of, manager_of
from provision.cluster.images.names import add_name, plain_name, version_name
from provision.cluster.images.source import ImageSource, registry_digest, source_on_managers
from provision.cluster.steps.caller import current, progress
from provision.cluster.survey.answers import meets
from provision.docker_types import constraints
from provision.errors import ProvisionError, TaskFailed, Unreachable, UsageError
from provision.machines.driver import Progress
from provision.notices import Notice
from provision.threads import ThreadPool

_PROGRESS_INTERVAL = 3.0
"""Seconds between lines of progress."""


@dataclass(frozen=True, slots=True)
class Pushed:
    """The result for one node.

    Parameters:
        outcome: ``already present``, ``loaded``, ``would be loaded``, or ``failed``.
        error: the reason for a failure.
    """

    node: str
    outcome: str
    seconds: float = 0.0
    error: ProvisionError | None = None


def nodes_of(cluster: Cluster, pattern: str) -> list[str]:
    """Return the nodes that match a pattern, as in `--limit`.

    Raises:
        UsageError: no node matches.
    """
    inventory = cluster.inventory()
    matching_names = {host.name for host in inventory.match(pattern)}
    names = [name for name in cluster.endpoints if name in matching_names]
    if not names:
        raise UsageError(
            f"--nodes {pattern} matches no node of cluster '{cluster.name}'",
            hint=f"use names, groups or wildcards; the nodes are: {', '.join(cluster.endpoints)}",
        )
    return names


def nodes_without(cluster: Cluster, image: str) -> list[str]:
    """Return the nodes whose Engines answer and do not have an image."""

    def lacks(node: str) -> bool:
        with suppress(Unreachable, TaskFailed), engine_errors(node):
            return find_image(engine_of(cluster, node), image) is None
        return False

    with ThreadPool(max(1, min(len(cluster.endpoints), 16))) as pool:
        results = list(pool.map(lacks, cluster.endpoints))
    return [
        node for node, lacks_image in zip(cluster.endpoints, results, strict=True) if lacks_image
    ]


def push(
    cluster: Cluster,
    source: ImageSource,
    nodes: Sequence[str],
    *,
    force: bool = False,
    local: bool = True,
) -> list[Pushed]:
    """Load images on the nodes whose Engines do not have them.

    Parameters:
        force: load the images on all nodes.
        local: make ``registry_digest`` report the images as local on all these nodes.

    Raises:
        ProvisionError: the images could not be read. The nodes are unchanged.
    """
    with ThreadPool(len(nodes)) as pool:
        states = list(pool.map(lambda node: _find_engine(cluster, source, node, force), nodes))
    results = [state for state in states if isinstance(state, Pushed)]
    targets = [state for state in states if not isinstance(state, Pushed)]
    for result in results:
        if result.error is None:
            progress(result.node, "already has the image")
    if current().check:
        results += [Pushed(node, "would be loaded") for node, _ in targets]
    elif targets:
        results += _send(source, targets)
    if local and not current().check:
        used = _used_images(cluster)
        with ThreadPool(len(nodes)) as pool:
            results = list(pool.map(lambda result: _mark(cluster, source, result, used), results))
    return sorted(results, key=lambda result: nodes.index(result.node))


def copy_to_new_nodes(cluster: Cluster) -> list[str]:
    """Copy the images of services to nodes that lack them and cannot pull them from a registry.

    Otherwise, nodes that were added after `image push` could not run the services' tasks. If a copy
    fails, this only shows a warning.

    Returns:
        The names of the copied images.

    Raises:
        MachineError: no manager answers.
    """
    reader = SwarmReader(manager_of(cluster)[1])
    with engine_errors():
        services = reader.services()
        entries = reader.nodes()
    wanted: defaultdict[str, set[str]] = defaultdict(set)
    for service in services:
        # Labels and roles may change at any time, unlike names.
        rules = [
            r
            for r in constraints(service.spec)
            if r.partition("==")[0].strip() in ("node.hostname", "node.id")
        ]
        others = {
            name_of_host(cluster.nodes, entry.host_name)
            for entry in entries
            if not all(meets(entry.row, rule) for rule in rules)
        }
        if service.image:
            wanted[service.image] |= cluster.endpoints.keys() - others
    copied_images = []
    for image in sorted(wanted):
        nodes = [node for node in nodes_without(cluster, image) if node in wanted[image]]
        source = source_on_managers(cluster, image) if nodes else None
        if source is None or source.is_in_registry():
            continue
        try:
            results = push(cluster, source, nodes)
        except ProvisionError as error:  # The manager has stopped sending the image.
            results = [Pushed(node, "failed", error=error) for node in nodes]
        for result in results:
            if result.error:
                progress(result.node, Notice.warning(f"cannot copy image {image}: {result.error}"))
            else:
                _copy_plain_name(cluster, source, result.node)
        if any(result.outcome == "loaded" for result in results):
            copied_images.append(image)
    return copied_images


def _copy_plain_name(cluster: Cluster, source: ImageSource, node: str) -> None:
    """Give a copied version the name that Compose files use, if it has that name at its source."""
    assert source.engine is not None
    ((version, content),) = source.images.items()
    name = plain_name(version, content)
    with suppress(Unreachable, ModuleFailed):  # The running services do not need this name.
        if name != version and find_same(source.engine, name, content):
            engine = engine_of(cluster, node)
            if find_image(engine, name) is None:
                add_name(engine, version, name)


def _find_engine(
    cluster: Cluster, source: ImageSource, node: str, force: bool
) -> Pushed | tuple[str, Engine]:
    """Return the node and its Engine if the images must be sent, otherwise the final result."""
    try:
        engine = engine_of(cluster, node)
        with engine_errors(node):
            if not force and has_images(engine, source):
                return Pushed(node, "already present")
    except (Unreachable, TaskFailed) as error:
        return Pushed(node, "failed", error=error)
    return node, engine


def has_images(engine: Engine, source: ImageSource) -> bool:
    """Return whether an Engine has all images with the same names and contents."""
    images = source.images.items()
    return bool(images) and all(find_same(engine, name, content) for name, content in images)


def _used_images(cluster: Cluster) -> set[str]:
    with suppress(ProvisionError, ModuleFailed):  # Images can be pushed without a swarm.
        return {service.image for service in SwarmReader(manager_of(cluster)[1]).services()}
    return set()


def _mark(cluster: Cluster, source: ImageSource, result: Pushed, used: set[str]) -> Pushed:
    """Add the version tags that services use, or without which images would count as pulled.

    An Engine loads an image for another CPU without a word, so this also warns of that.
    """
    if result.error:
        return result
    try:
        engine = engine_of(cluster, result.node)
        with engine_errors(result.node):
            for name, content in source.images.items():
                version = version_name(name, content)
                if "@" not in name and (version in used or registry_digest(engine, name)):
                    add_name(engine, name, version)
                cpu = (find_image(engine, name) or {}).get("Architecture")
                if cpu and cpu != (own := engine.get("/version").get("Arch", cpu)):
                    progress(
                        result.node, Notice.warning(f"{name} is for {cpu}, but this node is {own}")
                    )
    except (Unreachable, TaskFailed) as error:
        return Pushed(result.node, "failed", error=error)
    return result


def _send(source: ImageSource, targets: Sequence[tuple[str, Engine]]) -> list[Pushed]:
    pipes = [Pipe() for _ in targets]
    fanout = Fanout(pipes)
    finished, progress = threading.Event(), current().output.progress
    reporter = threading.Thread(
        target=_show_progress, args=(fanout, source.size, finished, progress), daemon=True
    )
    reporter.start()
    try:
        with ThreadPoolExecutor(len(targets)) as pool:
            loads = [
                pool.submit(_load, node, engine, pipe, source, progress)
                for (node, engine), pipe in zip(targets, pipes, strict=True)
            ]
            try:
                with source.chunks() as chunks:
                    fanout.write(chunks)
            except BaseException:
                for pipe in pipes:
                    pipe.fail()
                raise
            return [load.result() for load in loads]
    finally:
        finished.set()
        reporter.join()


def _load(node: str, engine: Engine, pipe: Pipe, source: ImageSource, progress: Progress) -> Pushed:
    began = time.monotonic()
    try:
        with engine_errors(node):
            # The Engine answers after it has unpacked the images, which may take a long time.
            names = load(engine.waiting(), cast(Any, pipe))
            if source.images and not has_images(engine, source):
                loaded_names = ", ".join(names) or "nothing"
                raise ModuleFailed(f"the Engine loaded {loaded_names} instead of the image")
    except TaskFailed as error:
        return Pushed(node, "failed", error=error)
    finally:
        pipe.close_reader()
    seconds = time.monotonic() - began
    progress(node, f"loaded in {seconds:.1f} s")
    return Pushed(node, "loaded", seconds)


def _show_progress(
    fanout: Fanout, size: int, finished: threading.Event, progress: Progress
) -> None:
    reported_bytes, pace = -1, Pace()
    while not finished.wait(_PROGRESS_INTERVAL):
        if fanout.is_complete:
            progress("", "sent everything; the nodes are unpacking the image")
            return
        if fanout.sent != reported_bytes and (reported_bytes < 0 or pace.is_due()):
            reported_bytes = fanout.sent
            # The size is an estimate, and an archive can be larger than its image.
            total = f" of about {size >> 20}" if reported_bytes < size else ""
            progress("", f"sent {reported_bytes >> 20}{total} MiB")


_MAX_BUFFERED_CHUNKS = 16
"""The number of chunks that a pipe can buffer."""
_POLL_INTERVAL = 0.2
"""Seconds after which a waiting thread checks whether the other end still works."""


class Pipe:
    """A file-like object that a thread reads while another one writes to it.

    ``http.client`` sends it as the body of a request.
    """

    def __init__(self) -> None:
        self._chunks: queue.Queue[bytes | None] = queue.Queue(_MAX_BUFFERED_CHUNKS)
        self._buffer = b""
        self._ended = False
        self._reader_closed = threading.Event()
        self._failed = threading.Event()

    def read(self, size: int = -1) -> bytes:
        """Return up to ``size`` bytes, or b"" at the end. Raises OSError if the source failed."""
        while not self._buffer and not self._ended:
            try:
                chunk = self._chunks.get(timeout=_POLL_INTERVAL)
            except queue.Empty:
                if self._failed.is_set():
                    raise OSError("the stream ended too early") from None
                continue
            self._ended = chunk is None
            self._buffer = chunk or b""
        if self._failed.is_set():
            raise OSError("the stream ended too early")
        if size < 0 or size >= len(self._buffer):
            data, self._buffer = self._buffer, b""
        else:
            data, self._buffer = self._buffer[:size], self._buffer[size:]
        return data

    def close_reader(self) -> None:
        """Stop reading. The writer continues without this pipe."""
        self._reader_closed.set()

    def write(self, chunk: bytes | None) -> bool:
        """Write a chunk, or None for the end. Return whether the pipe still has a reader."""
        while not self._reader_closed.is_set():
            try:
                self._chunks.put(chunk, timeout=_POLL_INTERVAL)
            except queue.Full:
                continue
            return True
        return False

    def fail(self) -> None:
        """Report to the reader that the source failed."""
        self._failed.set()


class Fanout:
    """Write one stream to several pipes. The slowest reader determines the speed.

    Attributes:
        sent: the number of bytes written so far.
        is_complete: whether everything was written.
    """

    def __init__(self, pipes: Sequence[Pipe]) -> None:
        self._pipes = pipes
        self.sent = 0
        self.is_complete = False

    def write(self, chunks: Iterable[bytes]) -> None:
        """Write all chunks to the pipes that still have a reader."""
        pipes = list(self._pipes)
        for chunk in chunks:
            pipes = [pipe for pipe in pipes if pipe.write(chunk)]
            self.sent += len(chunk)
            if not pipes:
                return
        self.is_complete = True
        for pipe in pipes:
            pipe.write(None)
