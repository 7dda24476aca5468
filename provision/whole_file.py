"""Write large files atomically."""

from __future__ import annotations

import os
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from provision.errors import UsageError


@contextmanager
def replacing(file: Path) -> Iterator[Path]:
    """Create a temporary file that replaces ``file`` at the end of the block.

    Only the owner can read the new file. If the block raises an error, ``file`` is unchanged.

    Raises:
        UsageError: the temporary file cannot be created.
    """
    try:
        file.parent.mkdir(parents=True, exist_ok=True)
        descriptor, name = tempfile.mkstemp(dir=file.parent, prefix=f".{file.name}.")
    except OSError as error:
        raise UsageError(f"cannot write {file}: {error.strerror}") from error
    os.close(descriptor)
    temporary = Path(name)
    try:
        yield temporary
        temporary.replace(file)
    finally:
        temporary.unlink(missing_ok=True)
