"""Note what a run reads on the controller: files, the environment, and what cannot be recorded."""

import hashlib
import os
import re
import sys
from collections.abc import Iterable, Iterator
from contextlib import contextmanager, suppress
from functools import cache
from pathlib import Path
from typing import Any

from provision import outside
from provision.galaxy.requirements import is_installed
from provision.outside import Question
from provision.runner.events import Turn
from provision.runner.masking import all_text
from provision.templating.lookups import LOOKUPS
from provision.templating.lookups.external import EXTERNAL

_LARGEST_TEXT = 1 << 20
_WRITING = os.O_WRONLY | os.O_RDWR
_NO_INPUT = re.compile(r"/(dev|proc|run|sys)(/.*)?|.*/__pycache__(/.*)?")
_PLUGINS = re.compile(r"/(action_plugins|vars_plugins|ansible_collections/.*/plugins/vars)/.*\.py")
_SEARCHES = ("first_found", outside.PATH_TEST)
_WAITING_MODULES = ("gather_facts", "setup", "wait_for", "wait_for_connection")
_DOWNLOADING_MODULES = re.compile(r"docker_.*|gem|get_url|git|hg|npm|pipx?|subversion|uri")
_FETCHING_MODULES = ("apt", "command", "raw", "shell", "unarchive")
_VERSION = re.compile(r"(?<![\d.])\d+\.\d+(\.\d+)?(?!\.?\d)|[0-9a-f]{40}")

_recording: list[Inputs] = []


class Inputs:
    """What this process has read during ``recording``.

    Attributes:
        variables: the names that the lookup `env` has asked for.
        unrecorded: the things that can give another answer next time, such as a lookup `pipe`.
    """

    def __init__(self) -> None:
        self.variables: set[str] = set()
        self.unrecorded: set[str] = set()
        self.opened: set[str] = set()

    @contextmanager
    def recording(self) -> Iterator[None]:
        _install_hook()
        _recording.append(self)
        try:
            with outside.watched(self.add_question):
                yield
        finally:
            _recording.remove(self)

    @property
    def paths(self) -> set[str]:
        """Return the real paths of the files and folders, also of those that do not exist."""
        paths = {os.path.realpath(path) for path in self.opened.copy()}
        return {path for path in paths if not _NO_INPUT.fullmatch(path)}

    def reasons(self) -> list[str]:
        """Return why the same files and variables may not lead to the same machines."""
        has_plugin = any(map(_PLUGINS.search, self.opened.copy()))
        return sorted(self.unrecorded | ({"an action or vars plugin"} if has_plugin else set()))

    def add_question(self, question: Question) -> None:
        if question.source == "env":
            self.variables.update(all_text(list(question.terms)).split("\0"))
        elif question.source in _SEARCHES:  # These open no file.
            names = all_text(list(question.terms)).split("\0")
            with suppress(RuntimeError):  # There is no such user.
                self.opened.update(str(Path(name).expanduser().absolute()) for name in names)
        elif question.source == outside.PROGRAM:
            self.unrecorded.add(question.source)
        elif is_external(question):
            self.unrecorded.add(f"the lookup {question.source}")

    def add_turn(self, turn: Turn) -> None:
        module = turn.task.action.rpartition(".")[2]
        if module == "synchronize" or (turn.is_local and module not in _WAITING_MODULES):
            self.unrecorded.add("a task on this machine")
        elif _follows_newest(module, turn):
            self.unrecorded.add(f"a download of {module} without a version")


def is_external(question: Question) -> bool:
    """Return whether a lookup asks something else than the project's files and variables."""
    is_lookup = question.source not in (outside.PATH_TEST, outside.PROGRAM)
    return is_lookup and (question.source in EXTERNAL or question.source not in LOOKUPS)


def _follows_newest(module: str, turn: Turn) -> bool:
    if turn.arguments.get("state") == "latest":
        return True
    if module == "apt" and turn.arguments.get("upgrade") not in (None, False, "no"):
        return True
    if not (_DOWNLOADING_MODULES.fullmatch(module) or module in _FETCHING_MODULES):
        return False
    text = all_text(turn.arguments)
    downloads = module not in _FETCHING_MODULES or "://" in text
    return downloads and not _VERSION.search(text)


@cache
def _install_hook() -> None:
    """Add the audit hook, which cannot be removed."""

    def audit(event: str, arguments: tuple[Any, ...]) -> None:
        if not _recording or event not in ("open", "os.listdir", "os.scandir"):
            return
        is_written = event == "open" and arguments[2] & _WRITING
        if not is_written and isinstance(arguments[0], str | bytes | os.PathLike):
            with suppress(OSError):  # The current folder may be gone.
                path = os.path.abspath(os.fsdecode(arguments[0]))  # noqa: PTH100
                for inputs in _recording:
                    inputs.opened.add(path)

    sys.addaudithook(audit)


def texts(paths: Iterable[str | Path]) -> Iterator[str]:
    """Yield the content of those paths that are small text files."""
    for path in map(Path, paths):
        with suppress(OSError):
            is_small = path.is_file() and path.stat().st_size <= _LARGEST_TEXT
            if is_small and b"\0" not in (content := path.read_bytes()):
                yield content.decode(errors="replace")


def of_requirements(paths: Iterable[str]) -> list[str]:
    """Return the paths that belong to installed roles and collections, which are public."""
    is_root = cache(is_installed)
    return [path for path in paths if any(map(is_root, Path(path).parents))]


def stamps(paths: Iterable[str], variables: Iterable[str]) -> dict[str, str]:
    """Return a text for each path and each $VARIABLE that changes with it."""
    values = {f"${name}": os.environ.get(name) for name in variables}
    return {
        **{path: _stamp(Path(path)) for path in paths},
        **{name: hashlib.sha256(ascii(v).encode()).hexdigest()[:16] for name, v in values.items()},
    }


def _stamp(path: Path) -> str:
    with suppress(OSError, ValueError):
        status = path.stat()
        return f"{status.st_size} {status.st_mtime_ns}"
    return ""
