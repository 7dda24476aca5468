"""Split a folder into parts to send to hosts, and batch its small files."""

import os
import threading
from collections.abc import Callable, Iterator, Sequence
from pathlib import Path
from typing import NamedTuple

from provision.runner.files.contents import MAX_INLINE_SIZE, Content

BATCH_SIZE = 1024 * 1024
"""The maximum size of a batch of small files, in bytes."""
MAX_BATCHES = 16
"""How many batches stay in memory for hosts that need them later."""


class Part(NamedTuple):
    """A folder, a file or a link inside a folder.

    Parameters:
        below: The path relative to the folder; "" for the folder itself.
        kind: ``folder``, ``file`` or ``link``.
        size: A file's size in bytes.
        stamp: Numbers that change when a file is written or replaced.
    """

    path: str
    below: str
    kind: str
    size: int = 0
    stamp: tuple[int, ...] = ()


Step = Part | tuple[Part, ...]
"""The content of one call: a part, or several small files."""


def _parts(folder: str, follow: bool, below: str, parents: tuple[str, ...]) -> Iterator[Part]:
    """Yield a folder and everything in it, sorted by name.

    Parameters:
        follow: Follow symbolic links, except those without a target and those that form a cycle.

    Raises:
        OSError: A file or folder cannot be read.
    """
    yield Part(folder, below, "folder")
    parents = (*parents, folder)
    with os.scandir(folder) as scan:  # takes a quarter of pathlib's time
        entries = sorted(scan, key=lambda entry: entry.name)
    for entry in entries:
        path = f"{below}/{entry.name}" if below else entry.name
        if entry.is_symlink() and not (follow and _can_follow(Path(entry.path), parents)):
            yield Part(entry.path, path, "link")
        elif entry.is_dir():
            yield from _parts(entry.path, follow, path, parents)
        elif entry.is_file():
            stat = entry.stat()
            stamp = (stat.st_dev, stat.st_ino, stat.st_mtime_ns, stat.st_ctime_ns)
            yield Part(entry.path, path, "file", stat.st_size, stamp)
        else:
            yield Part(entry.path, path, "file")


def _can_follow(link: Path, parents: tuple[str, ...]) -> bool:
    """Return whether a link has a target, other than a folder that contains the link."""
    if not link.exists():
        return False
    target = link.resolve()
    return not any(Path(parent).resolve().is_relative_to(target) for parent in parents)


class Tree:
    """A folder that is sent to a host.

    Attributes:
        has_one_file: The folder has exactly one file, whose result becomes the task's result.
        steps: Its parts in order, with small files combined.

    Raises:
        OSError: A file or folder cannot be read.
    """

    def __init__(self, folder: str, follow: bool) -> None:
        all_parts = list(_parts(folder, follow, "", ()))
        self.has_one_file = sum(part.kind == "file" for part in all_parts) == 1
        self.steps: Sequence[Step] = all_parts if self.has_one_file else list(_steps(all_parts))


def _steps(parts: Sequence[Part]) -> Iterator[Step]:
    """Group consecutive small files into batches."""
    batch: list[Part] = []
    size = 0
    for part in parts:
        is_small = part.kind == "file" and part.size <= MAX_INLINE_SIZE
        if batch and (not is_small or size + part.size > BATCH_SIZE):
            yield tuple(batch)
            batch, size = [], 0
        if is_small:
            batch.append(part)
            size += part.size
        else:
            yield part
    if batch:
        yield tuple(batch)


class Batches:
    """Small files that are sent together, read and hashed once for all hosts.

    With 2,000 files this halves the controller's work for all hosts but the first. A file that has
    changed has a different stamp, so it is read again.
    """

    def __init__(self) -> None:
        self._lock = threading.Lock()
        self._batches: dict[tuple[object, ...], _Batch] = {}

    def get(
        self, files: tuple[Part, ...], decrypt: bool, read: Callable[[Part], Content]
    ) -> Sequence[Content]:
        """Return the contents of files. Errors from ``read`` are passed on."""
        with self._lock:
            batch = self._batches.pop((files, decrypt), None) or _Batch()
            self._batches[files, decrypt] = batch
            if len(self._batches) > MAX_BATCHES:
                del self._batches[next(iter(self._batches))]
        with batch.reading:
            if not batch.contents:
                batch.contents = [read(file) for file in files]
            return batch.contents


class _Batch:
    def __init__(self) -> None:
        self.reading = threading.Lock()
        self.contents: list[Content] = []
