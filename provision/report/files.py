"""Write report files. A report is either complete or not written at all."""

import os
from pathlib import Path

from provision import whole_file
from provision.errors import ProvisionError


def prepare(path: Path) -> None:
    """Check before the run that a report can be written after it, and create its folder.

    Raises:
        ProvisionError: the folder cannot be created or is not writable.
    """
    try:
        path.parent.mkdir(parents=True, exist_ok=True)
    except OSError as error:
        raise write_error(path, error) from None
    if path.is_dir():
        raise ProvisionError(
            f"cannot write the report {path}: it is a folder", hint="name a file in that folder"
        )
    if not _is_stream(path) and not os.access(path.parent, os.W_OK):
        raise ProvisionError(
            f"cannot write the report {path}: its folder is not writable",
            hint="choose a folder that you can write to",
        )


def write_file(path: Path, text: str) -> None:
    """Replace a file atomically. Raises ProvisionError if it cannot be written."""
    try:
        if _is_stream(path):
            with path.open("a", encoding="utf-8", errors="replace") as stream:
                stream.write(text)
            return
        whole_file.write(path, text.encode(errors="replace"), mode=whole_file.ORDINARY)
    except OSError as error:
        raise write_error(path, error) from None


def _is_stream(path: Path) -> bool:
    """Return whether a path is a device such as /dev/stdout or a pipe, which cannot be replaced."""
    return path.parent in (Path("/dev"), Path("/dev/fd")) or path.is_fifo()


def write_error(path: Path, error: OSError) -> ProvisionError:
    """Return the error for a report that cannot be written."""
    return ProvisionError(f"cannot write the report {path}: {error.strerror or error}")
