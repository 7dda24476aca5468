"""Tell a missing file from one that this user may not see."""

from pathlib import Path


def is_missing(path: str | Path) -> bool:
    """Return whether nothing is at a path. Use this before you treat a file's contents as gone.

    ``Path.exists`` is also false if a parent folder denies access, or if its disk fails.
    """
    try:
        Path(path).stat()
    except FileNotFoundError, NotADirectoryError, ValueError:  # No name contains a null byte.
        return True
    except OSError:
        return False
    return False
