"""Compose files, and the files and folders that they refer to.

Relative paths of all files start at the folder of the first file, as in ``docker stack deploy``.
Releases up to 0.4.0 used the folder of each file, so stacks that rely on that get a warning.
"""

import posixpath
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, replace
from typing import Any

from provision.errors import DataError, Location

_RULE = "relative paths start at the folder of the first Compose file"


@dataclass(frozen=True, slots=True)
class Source:
    """One compose file, or its content.

    Parameters:
        content: the text, or the parsed data.
        name: the file's name in messages.
        folder: the folder that relative paths start from, with a trailing ``/``.
        read: returns the bytes of another file (env_file, secrets and configs). Raises DataError.
        own_folder: the folder that contains the file, if that is not ``folder``.
        home: returns the folder that ``~`` stands for, if the variable HOME is not set.
    """

    content: Any
    name: str
    folder: str
    read: Callable[[str, Location], bytes]
    own_folder: str | None = None
    home: Callable[[], str | None] | None = None


def in_first_folder(sources: Sequence[Source]) -> list[Source]:
    """Return the sources with the first folder that one of them has."""
    first = next((source.folder for source in sources if source.folder), "")
    return [replace(source, folder=first, own_folder=source.folder or None) for source in sources]


def places_of(source: Source, path: str) -> tuple[str, str]:
    """Return what a path means from the first file's folder, and from that of its own file."""
    return _absolute(path, source.folder), _absolute(path, source.own_folder or source.folder)


def read_file(source: Source, path: str, at: Location, warnings: list[str]) -> bytes:
    """Return the content of a file that a compose file refers to. Raises DataError."""
    absolute, beside = places_of(source, path)
    if beside == absolute:
        return source.read(absolute, at)
    try:
        content_beside = source.read(beside, at)
    except DataError:
        return source.read(absolute, at)
    try:
        content = source.read(absolute, at)
    except DataError:
        warnings.append(
            f"{at}: using {beside}, because {absolute} cannot be read; correct the path: {_RULE}"
        )
        return content_beside
    if content != content_beside:
        warnings.append(f"{at}: using {absolute} and not {beside}, because {_RULE}")
    return content


def bind_source(source: Source, path: str, at: Location, variables: Mapping[str, str]) -> str:
    """Return the absolute path of a folder to mount. Raises DataError."""
    absolute = _absolute(path, source.folder)
    if path.partition("/")[0] == "~":
        home = variables.get("HOME") or (source.home and source.home())
        absolute = f"{home or '~'}{path[1:]}"
    if absolute.startswith("/"):
        return absolute
    raise DataError(
        f"{path} is not an absolute path", at=at, hint="write an absolute path, such as /srv/data"
    )


def earlier_bind_source(source: Source, path: str) -> str | None:
    """Return the folder that earlier releases mounted for a path, if that was another one."""
    absolute, beside = places_of(source, path)
    return None if beside == absolute else beside


def _absolute(path: str, folder: str) -> str:
    return path if path.startswith(("/", "~")) else posixpath.normpath(folder + path)
