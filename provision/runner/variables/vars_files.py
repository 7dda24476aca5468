"""Load the ``vars_files`` of a play."""

import threading
from collections.abc import Callable, Mapping
from contextlib import suppress
from dataclasses import replace
from pathlib import Path
from typing import Any, NamedTuple

from provision.errors import DataError, TaskFailed, TemplateError
from provision.inventory import load_variables
from provision.located import location_of
from provision.playbook.model import Play
from provision.playbook.search import find_vars_file, missing_vars_file
from provision.runner.files.lookup import read
from provision.templating import OMIT, Scope, Templar, is_template

_Layers = tuple[Mapping[str, Any], ...]
_Paths = tuple[Path, ...]


class _File(NamedTuple):
    """The variables of a file, and the content from which they were read."""

    content: bytes
    variables: Mapping[str, Any]


class VarsFiles:
    """The variables of a play's files by host, because file names can contain variables.

    A file whose name contains a fact is read as soon as the fact is known. A missing file is read
    as soon as it exists, and a file that a task has changed is read again.

    Parameters:
        directory: The playbook's directory.
        scope: Returns the variables of a host, with which the names are rendered.
        warn: Called once for each entry whose file is missing, or has become invalid.
    """

    def __init__(
        self,
        play: Play,
        directory: Path,
        templar: Templar,
        scope: Callable[[str], Scope],
        warn: Callable[[DataError], None] = lambda error: None,
    ) -> None:
        self._play = play
        self._directory = directory
        self._templar = templar
        self._scope = scope
        self._warn = warn
        self._missing: set[str] = set()
        self._entries = [entry for entry in play.vars_files if entry != []]
        self._constant = not any(
            is_template(name) for entry in self._entries for name in _names(entry)
        )
        self._shared: _Paths | None = () if not self._entries else None
        self._hosts: dict[str, _Paths] = {}
        self._loading: dict[tuple[int, str], _Paths] = {}
        self._files: dict[Path, _File] = {}

    def of(self, host: str) -> _Layers:
        """Return the variables of each file for a host, the last file first."""
        paths = self._hosts.get(host, self._shared)
        if paths is None:
            paths = self._find(host)
        return tuple(map(self._read, paths))

    def _find(self, host: str) -> _Paths:
        """Return a host's existing files, the last one first."""
        key = (threading.get_ident(), host)  # the threads of other hosts look ahead at this one
        if key in self._loading:  # a name in vars_files uses the host's variables
            return self._loading[key]
        self._loading[key] = ()
        try:
            paths, complete = self._load(host)
        finally:
            del self._loading[key]
        if complete and self._constant:
            self._shared = paths
        elif complete:
            self._hosts[host] = paths
        return paths

    def _read(self, path: Path) -> Mapping[str, Any]:
        """Return the current variables of a file, or its last ones if it has become unusable."""
        known = self._files.get(path)
        try:
            content = read(path, None, False, None)
        except TaskFailed:
            return known.variables if known else self._parse(path)
        if known is not None and known.content == content:
            return known.variables
        variables: Mapping[str, Any]
        try:
            variables = self._parse(path)
        except DataError as error:  # Another host's task may be writing it.
            if known is None:
                raise
            self._warn(replace(error, message=f"vars_files keeps its last values: {error.message}"))
            variables = known.variables
        self._files[path] = _File(content, variables)
        return variables

    def _parse(self, path: Path) -> Mapping[str, Any]:
        return load_variables(path, self._templar.vault, may_be_list=True)

    def are_missing(self, host: str) -> bool:
        """Return whether a file is missing, which a task may still create."""
        self.of(host)
        return bool(self._missing)

    def _load(self, host: str) -> tuple[_Paths, bool]:
        """Return the existing files, and whether all files exist."""
        paths: list[Path] = []
        complete = True
        for entry in self._entries:
            path = None
            with suppress(TemplateError):
                path = self._find_first(host, _names(entry))
            if path is None:
                complete = False
            else:
                paths.append(path)
                self._loading[threading.get_ident(), host] = tuple(reversed(paths))
        return tuple(reversed(paths)), complete

    def _find_first(self, host: str, names: list[Any]) -> Path | None:
        """Return the first file that exists, or warn that there is none."""
        missing_names = []
        for name in names:
            text = name
            if is_template(name):
                text = self._templar.render(name, self._scope(host))
            if text is OMIT:
                continue
            path = find_vars_file(str(text), self._directory)
            if path is not None:
                return path
            missing_names.append(str(text))
        if not missing_names:
            return None
        at = location_of(names[0]) or self._play.at
        error = missing_vars_file(missing_names, self._directory, at)
        if error.message not in self._missing:
            self._missing.add(error.message)
            self._warn(error)
        return None


def _names(entry: Any) -> list[Any]:
    return list(entry) if isinstance(entry, list) else [entry]
