"""Note which task has touched what, and which values a report must not show."""

import os
import re
import threading
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass, field
from typing import Any

from provision.runner import private_values
from provision.runner.events import Turn
from provision.runner.masking import HIDDEN, all_text
from provision.runner.private_values import MIN_LENGTH, spellings

MASKED_ON_CONTAINERS = frozenset(
    (
        *("binfmt-support.service", "console-getty.service", "e2scrub_all.timer"),
        *("e2scrub_reap.service", "systemd-binfmt.service", "systemd-firstboot.service"),
        *("systemd-journald-audit.socket", "systemd-remount-fs.service"),
        *("systemd-udev-settle.service", "systemd-udev-trigger.service", "systemd-udevd.service"),
        *("systemd-udevd-control.socket", "systemd-udevd-kernel.socket"),
    )
)
"""The services, sockets and timers that images/node/setup.sh masks, and a server does not."""

_PATH_ARGUMENTS = ("dest", "path", "creates", "sysctl_file")
_KINDS = {
    "package": ("apt", "package", "dpkg_selections"),
    "user": ("user",),
    "group": ("group",),
    "unit": ("service", "systemd", "systemd_service"),
    "kernel setting": ("sysctl",),
    "service": ("docker_swarm_service",),
}
_DESCRIPTIONS = ("changed", "failed", "gid", "group", "mode", "owner", "rc", "size", "state", "uid")
"""These keys of arguments and results have no secrets, and their values occur in many files."""
_WORD = re.compile(r"[^\s'\"=:,;()<>|&]{6,}")
_PATH = re.compile(r"/[^\s\0'\"=:,;()<>|&]+")


@dataclass(slots=True)
class Secrets:
    """What a report must not show.

    Parameters:
        values: must not appear anywhere.
        in_files: must not appear in the lines of files. A file whose path is in one shows no lines.
        files: the paths of files that tasks with a secret have named. They show no lines.
    """

    values: set[str] = field(default_factory=set)
    in_files: set[str] = field(default_factory=set)
    files: set[str] = field(default_factory=set)

    def __or__(self, other: Secrets) -> Secrets:
        return Secrets(
            self.values | other.values, self.in_files | other.in_files, self.files | other.files
        )

    def within(self, text: str) -> Secrets:
        """Return only the secrets that a text has, so that no others are stored with it."""
        lower_text = text.lower()

        def occurring(secrets: set[str]) -> set[str]:
            return {secret for secret in secrets if secret.lower() in lower_text}

        return Secrets(occurring(self.values), occurring(self.in_files), self.files)

    def masked(self, text: str) -> str:
        """Return a text without the values, also if a filter has changed their case."""
        for value in sorted(self.values, key=len, reverse=True):
            if value.lower() in text.lower():
                text = re.sub(re.escape(value), HIDDEN, text, flags=re.IGNORECASE)
        return text

    def masked_line(self, line: str) -> str:
        has_secret = any(secret.lower() in line.lower() for secret in self.in_files)
        return HIDDEN if has_secret else self.masked(line)


class Evidence:
    """A witness of a run; see ``Turn``.

    Attributes:
        tasks: the place of the last task that has changed something, by host, kind and name.
        masked_units: those of ``MASKED_ON_CONTAINERS`` that a task has named.
    """

    def __init__(self) -> None:
        self.tasks: dict[tuple[str, str, str], str] = {}
        self.masked_units: set[str] = set()
        self._secrets = Secrets()
        self._lock = threading.Lock()

    def __call__(self, turn: Turn) -> None:
        with self._lock:
            self._secrets.values.update(_spelled(turn.secrets))
            if turn.no_log:
                self._add_hidden(turn)
            if turn.has_read_secret:
                self._add_derived(turn)
            units = {name for kind, name in _subjects(turn) if kind == "unit"}
            self.masked_units |= units & MASKED_ON_CONTAINERS
            if turn.result.get("changed") and turn.task.at:
                place = f"{os.path.relpath(turn.task.at.file)}:{turn.task.at.line}"
                self.tasks |= {(turn.host, kind, name): place for kind, name in _subjects(turn)}

    def secrets(self) -> Secrets:
        known = private_values.known()
        return self._secrets | Secrets({*known.texts, *known.passwords})

    def _add_derived(self, turn: Turn) -> None:
        """Hide what a task may have made of a secret, such as its hash or its encoding."""
        arguments = all_text(list(_texts(turn.arguments)))
        self._secrets.values.update(w for w in private_values.known().words if w in arguments)
        files = {name for kind, name in _subjects(turn) if kind == "file"}
        self._secrets.files |= files
        if files and "creates" not in turn.arguments:
            return
        # A command may write anywhere.
        self._secrets.files.update(map(os.path.normpath, _PATH.findall(arguments)))
        written = repr([turn.task.args, turn.task.loop])
        words = {word for text in _texts(turn.arguments) for word in _WORD.findall(text)}
        derived = {word for word in words if word not in written and not word.isalpha()}
        self._secrets.in_files |= derived

    def _add_hidden(self, turn: Turn) -> None:
        texts = set(_texts([turn.arguments, turn.result]))
        words = {word for text in texts for word in _WORD.findall(text)}
        self._secrets.in_files.update(_spelled(texts), words)
        written = repr([turn.task.args, turn.task.loop])
        # A path or a name that stands in the task itself is in the repository anyway.
        self._secrets.values.update(_spelled(text for text in texts if text not in written))


def _subjects(turn: Turn) -> Iterator[tuple[str, str]]:
    module = turn.task.action.rpartition(".")[2]
    for source in (turn.arguments, turn.result):
        for path in (source.get(key) for key in _PATH_ARGUMENTS):
            if isinstance(path, str) and path.startswith("/"):
                yield "file", os.path.normpath(path)
    for kind in (kind for kind, modules in _KINDS.items() if module in modules):
        for name in _texts(turn.arguments.get("name") or turn.arguments.get("package")):
            is_short = kind == "unit" and not name.endswith((".service", ".timer", ".socket"))
            yield kind, f"{name}.service" if is_short else name.partition("=")[0]
    if module in ("iptables", "ufw"):
        yield "firewall rule", ""


def _spelled(values: Iterable[str]) -> set[str]:
    texts = {text for value in values for text in spellings(value)}
    return {text for text in texts if len(text) >= MIN_LENGTH}


def _texts(value: Any) -> Iterator[str]:
    if isinstance(value, Mapping):
        value = [part for key, part in value.items() if key not in _DESCRIPTIONS]
    if isinstance(value, list | tuple):
        for part in value:
            yield from _texts(part)
    elif isinstance(value, str | int) and not isinstance(value, bool):
        yield str(value)
