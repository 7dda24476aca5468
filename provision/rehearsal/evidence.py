"""Note which task has touched what, and which values a report must not show."""

import os
import re
import threading
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import replace
from typing import Any

from provision.errors import Location
from provision.rehearsal.secrecy import Secrets, words_of
from provision.report.record import TaskRecord
from provision.runner import private_values
from provision.runner.events import Turn
from provision.runner.masking import all_text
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
_RENDERING = ("assemble", "copy", "get_url", "synchronize", "template", "unarchive")
_PRIVATE_FACTS = re.compile(r"(ansible_)?(env|facter.*|local|ohai.*)")
_WORD = re.compile(r"[^\s'\"=:,;()<>|&]{6,}")
_PATH = re.compile(r"/[^\s\0'\"=:,;()<>|&]+")


class Evidence:
    """A witness of a run; see ``Turn``.

    Attributes:
        tasks: the place of the last task that has changed something, by host, kind and name.
        masked_units: those of ``MASKED_ON_CONTAINERS`` that a task has named.
        stopped_units: the hosts and names of the units that the last task for them has stopped.
    """

    def __init__(self) -> None:
        self.tasks: dict[tuple[str, str, str], str] = {}
        self.masked_units: set[str] = set()
        self.stopped_units: set[tuple[str, str]] = set()
        self._secrets = Secrets()
        self._parameters: set[str] = set()
        self._lock = threading.Lock()

    def __call__(self, turn: Turn) -> None:
        with self._lock:
            self._secrets.values.update(_spelled(turn.secrets))
            self._parameters.update(turn.secrets)
            if turn.no_log:
                self._add_hidden(turn)
            if turn.has_read_secret:
                self._add_derived(turn)
            self._add_words(turn)
            self._add_units(turn)
            if turn.result.get("changed") and turn.task.at:
                place = f"{os.path.relpath(turn.task.at.file)}:{turn.task.at.line}"
                self.tasks |= {(turn.host, kind, name): place for kind, name in _subjects(turn)}

    def secrets(self) -> Secrets:
        known = private_values.known()
        secrets = self._secrets | Secrets({*known.texts, *known.passwords})
        wholes = [*private_values.whole_values(), *self._parameters]
        return replace(secrets, secret_words=words_of(wholes))

    def identities(self, task: TaskRecord, host: str) -> list[str]:
        """Return texts for a task on a host, of which one stays if it is moved or rewritten."""
        at = Location.parse(task.location)
        place = f"{os.path.relpath(at.file)}:{at.line}" if at else ""
        subjects = [key for key, own in self.tasks.items() if own == place and key[0] == host]
        return [f"{host} {task.module} {task.path}", *map(" ".join, subjects)]

    def _add_words(self, turn: Turn) -> None:
        module = turn.task.action.rpartition(".")[2]
        self._secrets.passed_words |= words_of(_texts(turn.arguments))
        if module in _RENDERING:
            self._secrets.rendered.update(name for kind, name in _subjects(turn) if kind == "file")
        if module in ("gather_facts", "setup"):
            facts = turn.result.get("ansible_facts", {}).items()
            public = [value for name, value in facts if not _PRIVATE_FACTS.fullmatch(name)]
            self._secrets.public_words |= words_of(_texts(public))

    def _add_units(self, turn: Turn) -> None:
        units = {name for kind, name in _subjects(turn) if kind == "unit"}
        self.masked_units |= units & MASKED_ON_CONTAINERS
        if turn.arguments.get("state") == "stopped":
            self.stopped_units |= {(turn.host, name) for name in units}
        elif turn.arguments.get("state"):
            self.stopped_units -= {(turn.host, name) for name in units}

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
