"""Notified handlers that have not run yet, kept in a file from one run to the next.

A task that has changed something does not change it again in the next run, so it would not notify
its handler again. If a run fails or is killed before the handler runs, the next run must run it.
"""

import json
import os
from collections.abc import Iterable, Iterator, Mapping
from contextlib import suppress
from pathlib import Path
from typing import Any

from provision import whole_file
from provision.playbook.model import Play

Notifications = Mapping[int, list[str]]
"""Handler names by the section that notified them. Sections count from the end of the play."""

# The key under which a line of the file has its handlers. After a run, only the first is left.
_REPLACE, _ADD, _REMOVE = "notified", "added", "removed"


def play_key(play: Play) -> str:
    """Return the text that identifies a play from one run to the next."""
    number = f" ({play.occurrence + 1})" if play.occurrence else ""
    return f"{play.file.absolute()}: {play.name}{number}"


class PendingHandlers:
    """The notified handlers that hosts have not run, by play.

    Every change is appended to the file at once, so that a killed process loses nothing. ``close``
    keeps only the entries that are still pending, and removes the file if there are none.

    Parameters:
        file: The file to keep them in, or None to save nothing.
        forget: Ignore the handlers of earlier runs.
        read_only: Do not write to the file (check mode).

    Attributes:
        write_error: Why the file cannot be written, or None.
    """

    def __init__(self, file: Path | None, *, forget: bool = False, read_only: bool = False) -> None:
        self._file = file
        self._forget = forget
        self._writes = file is not None and not read_only
        self._pending: dict[tuple[str, str], dict[int, dict[str, None]]] = {}
        self.write_error: str | None = None
        for play, host, change, notifications in _read(file):
            self._apply(play, host, change, notifications)

    def resume(self, play: str, host: str) -> dict[int, list[str]]:
        """Return the handlers that earlier runs left for a host at the start of a play."""
        if self._forget:
            self.save(play, host, {})
        pending = self._pending.get((play, host), {})
        return {section: list(names) for section, names in pending.items()}

    def save(self, play: str, host: str, notifications: Notifications) -> None:
        """Replace the pending handlers of a host in a play."""
        if not notifications and (play, host) not in self._pending:
            return
        self._change(play, host, _REPLACE, notifications)

    def add(self, play: str, host: str, section: int, names: Iterable[str]) -> None:
        """Add to the pending handlers of a host in a play."""
        self._change(play, host, _ADD, {section: list(names)})

    def remove(self, play: str, host: str, section: int, names: Iterable[str]) -> None:
        """Remove handlers that have run."""
        self._change(play, host, _REMOVE, {section: list(names)})

    def names(self) -> dict[tuple[str, str], list[str]]:
        """Return the names of all pending handlers by play and host."""
        return {
            key: [name for names in sections.values() for name in names]
            for key, sections in self._pending.items()
        }

    def close(self) -> None:
        """Leave only pending handlers in the file, or remove it if there are none."""
        file = self._file
        if file is None or not self._writes or not file.exists():
            return
        with suppress(OSError):
            if not self._pending:
                file.unlink()
                # Remove the folders that were created for the file, if they are empty.
                for folder in list(file.parents)[:2]:
                    folder.rmdir()
                return
            lines = (_line(*key, _REPLACE, names) for key, names in self._pending.items())
            whole_file.write(file, "".join(lines))

    def _change(self, play: str, host: str, change: str, notifications: Notifications) -> None:
        self._apply(play, host, change, notifications)
        if self._writes:
            self._append(_line(play, host, change, notifications))

    def _apply(self, play: str, host: str, change: str, notifications: Notifications) -> None:
        sections = self._pending.setdefault((play, host), {})
        if change == _REPLACE:
            sections.clear()
        for section, names in notifications.items():
            pending = sections.setdefault(section, {})
            for name in names:
                if change == _REMOVE:
                    pending.pop(name, None)
                else:
                    pending[name] = None
            if not pending:
                del sections[section]
        if not sections:
            del self._pending[play, host]

    def _append(self, line: str) -> None:
        assert self._file is not None
        try:
            self._file.parent.mkdir(parents=True, exist_ok=True, mode=0o700)
            with open(_open_private(self._file), "a", encoding="utf-8") as stream:
                stream.write(line)
        except OSError as error:
            self._writes = False
            self.write_error = f"{self._file}: {error.strerror}"


def _open_private(path: Path) -> int:
    return os.open(path, os.O_WRONLY | os.O_CREAT | os.O_APPEND | os.O_CLOEXEC, 0o600)


def _line(play: str, host: str, change: str, notifications: Mapping[int, Iterable[str]]) -> str:
    sections = {str(section): list(names) for section, names in notifications.items()}
    return json.dumps({"play": play, "host": host, change: sections}) + "\n"


def _read(file: Path | None) -> Iterator[tuple[str, str, str, Notifications]]:
    """Yield the file's entries. Skip lines that a crash or an editor left unreadable."""
    if file is None:
        return
    try:
        lines = file.read_text(encoding="utf-8", errors="replace").splitlines()
    except OSError:
        return
    for line in lines:
        with suppress(ValueError, KeyError, TypeError, AttributeError):
            entry: Any = json.loads(line)
            (change,) = entry.keys() & {_REPLACE, _ADD, _REMOVE}
            names = {int(s): [str(name) for name in n] for s, n in entry[change].items()}
            yield str(entry["play"]), str(entry["host"]), change, names
