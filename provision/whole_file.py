"""Write files atomically: a reader sees the old content or the new one, even after a kill."""

import os
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path

from provision.errors import UsageError

PRIVATE = 0o600
"""The mode of a file that only its owner can read."""
ORDINARY = 0o666
"""The mode that other programs give to a new file. The umask applies."""


def write(
    file: Path,
    content: str | bytes,
    *,
    mode: int = PRIVATE,
    durable: bool = False,
    overwrite: bool = True,
) -> None:
    """Replace a file in an existing folder. Text is encoded as UTF-8.

    Parameters:
        mode: the permissions of the new file, before the umask.
        durable: wait until the file is on the disk, so that it survives a power failure.
        overwrite: with False, raise FileExistsError if the file exists.

    Raises:
        OSError: the file cannot be written.
    """
    with _temporary_beside(file, mode) as (descriptor, temporary):
        with open(descriptor, "wb", closefd=False) as stream:
            stream.write(content.encode() if isinstance(content, str) else content)
        if durable:
            os.fsync(descriptor)
        if overwrite:
            temporary.replace(file)
        else:
            os.link(temporary, file)
    if durable:
        _sync_folder(file.parent)


@contextmanager
def replacing(file: Path, *, mode: int = PRIVATE) -> Iterator[Path]:
    """Create a temporary file that replaces ``file`` at the end of the block.

    Use it for content that does not fit into memory. Missing folders are created. If the block
    raises an error, ``file`` is unchanged.

    Raises:
        UsageError: the temporary file cannot be created.
    """
    with ExitStack() as stack:
        try:
            file.parent.mkdir(parents=True, exist_ok=True)
            _, temporary = stack.enter_context(_temporary_beside(file, mode))
        except OSError as error:
            raise UsageError(f"cannot write {file}: {error.strerror}") from error
        yield temporary
        temporary.replace(file)


@contextmanager
def _temporary_beside(file: Path, mode: int) -> Iterator[tuple[int, Path]]:
    # The folder may be /tmp, where others could create a file with a predictable name first.
    # The name is shortened, because the file's own name may already have the maximum length.
    temporary = file.parent / f".{file.name[:50]}.{os.urandom(6).hex()}"
    descriptor = os.open(temporary, os.O_WRONLY | os.O_CREAT | os.O_EXCL, mode)
    try:
        yield descriptor, temporary
    finally:
        os.close(descriptor)
        temporary.unlink(missing_ok=True)


def _sync_folder(folder: Path) -> None:
    descriptor = os.open(folder, os.O_RDONLY)
    try:
        os.fsync(descriptor)
    finally:
        os.close(descriptor)
