"""Filters for paths. Those that access files use the files of the controller."""

from __future__ import annotations

import ntpath
import os
from collections.abc import Callable
from glob import glob
from typing import Any

# Use os.path, because pathlib would normalize the paths that the user wrote.


def path_join(parts: Any) -> str:
    """Join the parts of a path."""
    return os.path.join(*[str(parts)] if isinstance(parts, str) else map(str, parts))  # noqa: PTH118


def fileglob(pattern: str) -> list[str]:
    """Return the files that match a pattern."""
    return [path for path in glob(pattern) if os.path.isfile(path)]  # noqa: PTH113, PTH207


def relpath(path: str, start: str = ".") -> str:
    """Return a path relative to another."""
    return os.path.relpath(path, start)


def commonpath(paths: Any) -> str:
    """Return the longest common parent of paths."""
    return str(os.path.commonpath(paths))


def _splitext(path: str) -> list[str]:
    return list(os.path.splitext(path))  # noqa: PTH122  - keeps a URL unchanged


def _win_splitdrive(path: str) -> list[str]:
    return list(ntpath.splitdrive(path))


PATHS: dict[str, Callable[..., Any]] = {
    "basename": os.path.basename,
    "dirname": os.path.dirname,
    "splitext": _splitext,
    "expanduser": os.path.expanduser,
    "expandvars": os.path.expandvars,
    "realpath": os.path.realpath,
    "relpath": relpath,
    "normpath": os.path.normpath,
    "commonpath": commonpath,
    "path_join": path_join,
    "fileglob": fileglob,
    "win_basename": ntpath.basename,
    "win_dirname": ntpath.dirname,
    "win_splitdrive": _win_splitdrive,
}
