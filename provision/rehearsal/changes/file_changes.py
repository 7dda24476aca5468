"""Compare the files of two records. These functions change nothing."""

import difflib
import posixpath
import re
from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from fnmatch import fnmatchcase

from provision.agent.record.files import File
from provision.rehearsal.changes.record import MachineRecord
from provision.rehearsal.secrecy import Screen, Trust
from provision.report.changes import Change
from provision.terminal import quantity

PACKAGES, PROJECT = "of packages", "by the project's list"
RUNTIME, GENERATED = "of logs, caches and programs' data", "with generated values"

_RUNTIME = re.compile(
    r"/var/(backups|cache|mail)/.*|/var/spool/(?!cron/).*|/opt/consul/.*|/var/log/journal/.*"
    r"|.*/(__pycache__|\.ansible|\.ansible_async|\.cache|\.npm)(/.*)?|.*/\.git/.*"
    r"|.*/\.(\w+_history|lesshst|sudo_as_admin_successful|viminfo|wget-hsts)|.*\.(log|pid|pyc)"
    r"|/etc/(\.pwd\.lock|\.updated|ld\.so\.cache|machine-id)|/var/\.updated|/\.dockerenv"
    r"|/etc/docker/key\.json"  # the identity that Docker up to 20.10 creates at its first start
)
_IN_SECTIONS = re.compile(
    r"/etc/(passwd|group|g?shadow|sub[ug]id)-?|/etc/rc.\.d/[KS]\d\d.*"
    r"|/etc/systemd/system/[^/]*\.(wants|requires)(/.*)?"
)
"""The users, groups and units of a record say what these files say."""
_BACKUP = re.compile(r"(.+)\.(\d+\.\d{4}-\d\d-\d\d@\d\d:\d\d:\d\d~|\d{8}_\d{6})")
"""The names that `backup: true` and `ufw reset` give to copies. They differ on each machine."""
_DATABASES = ("PG_VERSION", "ibdata1", "WiredTiger", "dump.rdb", "appendonlydir")
_MOST_SINGLE_FILES, _MOST_LINES = 5, 2000


@dataclass(frozen=True, slots=True)
class Sides:
    """Two states of a host, and how to compare them.

    Parameters:
        is_same_machine: false for two machines, which have each generated their own values.
        tasks: the place of the task that has changed something, by kind and name.
        ignored_paths: the project's patterns.
        shows_content: false if the secrets are not known.
        ignored: gets the number of differences that do not count, by the reason.
    """

    old: MachineRecord
    new: MachineRecord
    screen: Screen
    is_same_machine: bool = True
    tasks: Mapping[tuple[str, str], str] = field(default_factory=dict)
    ignored_paths: Sequence[str] = ()
    shows_content: bool = True
    ignored: Counter[str] = field(default_factory=Counter)


def compare(sides: Sides) -> list[Change]:
    """Return the files that differ, without those that do not count."""
    old, new = sides.old.files, sides.new.files
    differing = [path for path in sorted(old.keys() | new.keys()) if _differs(sides, path)]
    judge, paths = _Judge(sides, differing), []
    for path in differing:
        if reason := judge.why_ignored(path):
            sides.ignored[reason] += 1
        elif not judge.is_told_elsewhere(path):
            paths.append(path)
    backups = [path for path in paths if _original(path) and _sign(sides, path) != "~"]
    others = sorted(set(paths).difference(backups))
    return [*_folded(sides, others), *_of_backups(sides, backups)]


def _differs(sides: Sides, path: str) -> bool:
    old, new = sides.old.files.get(path), sides.new.files.get(path)
    return old is None or new is None or old[:3] != new[:3]


def _above(path: str) -> Iterator[str]:
    """Yield the folders above a path, the nearest first."""
    while (path := posixpath.dirname(path)) != "/":
        yield path


def _original(path: str) -> str:
    """Return the path of which this is a backup, or ""."""
    match = _BACKUP.fullmatch(path)
    is_of_ufw = path.startswith("/etc/ufw/")
    return match[1] if match and (path.endswith("~") or is_of_ufw) else ""


def _is_folder(file: File) -> bool:
    return file.mode.startswith("d")


class _Judge:
    """Decide which differing files are no changes of their own."""

    def __init__(self, sides: Sides, differing: Sequence[str]) -> None:
        self._sides, self._files = sides, {**sides.old.files, **sides.new.files}
        old, new = (record.sections.get("package", {}) for record in (sides.old, sides.new))
        self._packages = {
            name for name in old.keys() | new.keys() if old.get(name) != new.get(name)
        }
        self._has_removals = bool(old.keys() - new.keys())
        self._filled_by_dpkg = {
            folder for path in differing if self._files[path].by_dpkg for folder in _above(path)
        }
        self._databases = {
            posixpath.dirname(path) for path in self._files if path.endswith(_DATABASES)
        }
        old, new = (record.sections.get("user", {}) for record in (sides.old, sides.new))
        users = {**old, **new}
        self._homes = {users[name]["home"] for name in old.keys() ^ new.keys()}
        self._backed_up_on_both = {
            _original(path) for path in sides.old.files if _original(path)
        }.intersection(map(_original, sides.new.files))

    def why_ignored(self, path: str) -> str:
        sides = self._sides
        places = [path, *_above(path)]
        if any(fnmatchcase(place, pattern) for place in places for pattern in sides.ignored_paths):
            return PROJECT
        if ("file", path) in sides.tasks and not self._is_rewritten_pid_file(path):
            return ""
        if self._is_of_package(path):
            return PACKAGES
        if self._is_runtime(path):
            return RUNTIME
        return GENERATED if self._is_generated(path) else ""

    def is_told_elsewhere(self, path: str) -> bool:
        if _IN_SECTIONS.fullmatch(path):
            return True
        file, (folder, name) = self._files[path], posixpath.split(path)
        old = self._sides.old.files.get(path)
        if path.endswith("/.ssh/authorized_keys"):
            return old is None or old[:2] == file[:2]
        skeleton = self._files.get(f"/etc/skel/{name}")
        is_skeleton = folder in self._homes and skeleton and skeleton.content == file.content
        return bool(is_skeleton) or (
            path in self._homes and ("file", path) not in self._sides.tasks
        )

    def _is_rewritten_pid_file(self, path: str) -> bool:
        old, new = self._sides.old.files.get(path), self._sides.new.files.get(path)
        return bool(path.endswith(".pid") and old and new and old[:2] == new[:2])

    def _is_generated(self, path: str) -> bool:
        if not self._sides.is_same_machine and _original(path) in self._backed_up_on_both:
            return True
        old, new = self._sides.old.files.get(path), self._sides.new.files.get(path)
        if self._sides.is_same_machine or old is None or new is None or old[:2] != new[:2]:
            return False
        return old.outline == new.outline

    def _is_of_package(self, path: str) -> bool:
        old, new = self._sides.old.files.get(path), self._sides.new.files.get(path)
        if new is None:
            assert old is not None
            is_of_other_machine = old.by_dpkg and not self._sides.is_same_machine
            is_removed = old.package in self._packages or (old.by_dpkg and self._has_removals)
            return is_removed or (is_of_other_machine and bool(self._packages))
        if old is None and _is_folder(new):
            return new.package in self._packages or new.by_dpkg or path in self._filled_by_dpkg
        if self._sides.is_same_machine:
            return new.by_dpkg
        # If dpkg has written only one of two files, a task has written or removed the other.
        return new.by_dpkg and (old.by_dpkg if old else bool(self._packages))

    def _is_runtime(self, path: str) -> bool:
        if _RUNTIME.fullmatch(path):
            return True
        if path.startswith("/var/log/"):
            return not _is_folder(self._files[path])
        folders = list(_above(path))
        if not self._databases.isdisjoint(folders):
            return not path.endswith((".cnf", ".conf"))
        if not path.startswith("/var/lib/") or len(folders) < 3:
            return False
        if any(("file", folder) in self._sides.tasks for folder in folders[:-3]):
            return False
        of_program = self._files[folders[-3]]
        is_packaged = of_program.package or folders[-3] in self._filled_by_dpkg
        return bool(is_packaged or of_program.by_dpkg or not of_program.owner.startswith("root:"))


def _folded(sides: Sides, paths: Sequence[str]) -> Iterator[Change]:
    """Yield a change per file, or per folder with many that belong together."""
    members: dict[str, list[str]] = {}
    for path in paths:
        folders = [folder for folder in _above(path) if _is_whole(sides, folder)]
        is_own = ("file", path) in sides.tasks or not folders
        members.setdefault(path if is_own else folders[-1], []).append(path)
    for folder, group in members.items():
        if len(group) <= _MOST_SINGLE_FILES:
            yield from (_of_file(sides, path) for path in group)
            continue
        inside = [path for path in group if path != folder]
        lines = tuple(
            f"{_sign(sides, path)} {sides.screen.name(path.removeprefix(folder + '/'))}"
            for path in inside
        )
        text = f"{folder}/, {quantity(len(inside), 'file')}"
        yield Change(_sign(sides, folder), "file", folder, text, _task(sides, folder), lines)


def _of_backups(sides: Sides, paths: Sequence[str]) -> Iterator[Change]:
    """Yield a change per original, which is equal on all hosts and repeats none of its lines."""
    counts = Counter((_sign(sides, path), _original(path)) for path in paths)
    for (sign, original), count in counts.items():
        text = f"{quantity(count, 'backup')} of {original}"
        yield Change(sign, "file", f"{original}.*", text, _task(sides, original))


def _is_whole(sides: Sides, folder: str) -> bool:
    return _sign(sides, folder) != "~" or (
        ("file", folder) in sides.tasks and folder.count("/") > 1
    )


def _sign(sides: Sides, path: str) -> str:
    return "+" if path not in sides.old.files else "-" if path not in sides.new.files else "~"


def _task(sides: Sides, path: str) -> str:
    return sides.tasks.get(("file", path), "")


def _of_file(sides: Sides, path: str) -> Change:
    old, new = sides.old.files.get(path), sides.new.files.get(path)
    file = new or old
    assert file is not None
    text, details = path + "/" * _is_folder(file), []
    if file.mode.startswith("l"):
        text += f" -> {file.content}"
    if old and new:
        details += [f"{a} becomes {b}" for a, b in zip(old[:2], new[:2], strict=True) if a != b]
    elif new and not new.mode.startswith("l"):
        is_usual = new[:2] in (("-rw-r--r--", "root:root"), ("drwxr-xr-x", "root:root"))
        details += [] if is_usual else [f"{new.mode} {new.owner}"]
    lines: tuple[str, ...] = ()
    has_new_content = new is not None and new.content != (old.content if old else "")
    if has_new_content and file.mode.startswith("-"):
        reason = _why_withheld(sides, path, [side for side in (old, new) if side])
        if not reason:
            trust = sides.screen.trust_in(path, is_of_package=_is_in_package(sides, path))
            lines = _diff(sides.screen, trust, (old.text or "") if old else "", file.text or "")
        if old and not lines:
            details.append(f"its content changes, {reason or 'in its line endings'}")
    text += f" ({'; '.join(details)})" if details else ""
    return Change(_sign(sides, path), "file", path, text, _task(sides, path), lines)


def _why_withheld(sides: Sides, path: str, files: Sequence[File]) -> str:
    if any(file.is_private for file in files):
        return "and not everybody can read it"
    if path in sides.screen.secrets.in_files or not sides.shows_content:
        return "and may be secret"
    return "and is no small text" if any(file.text is None for file in files) else ""


def _is_in_package(sides: Sides, path: str) -> bool:
    """Return whether a package has a file, or the folder for such files, as it has /etc/ssh."""
    folder = posixpath.dirname(path)
    places = [path, folder] if folder.startswith("/etc/") else [path]
    files = (sides.new.files.get(place) for place in places)
    return any(file.package or file.by_dpkg for file in files if file)


def _diff(screen: Screen, trust: Trust | None, old: str, new: str) -> tuple[str, ...]:
    before, after = old.splitlines(), new.splitlines()
    lines: list[str] = []
    for tag, *bounds in difflib.SequenceMatcher(None, before, after).get_opcodes():
        if tag != "equal":
            removed, added = before[bounds[0] : bounds[1]], after[bounds[2] : bounds[3]]
            lines += [f"- {screen.line(line, trust)}" for line in removed]
            lines += [f"+ {screen.line(line, trust)}" for line in added]
    if len(lines) > _MOST_LINES:
        lines[_MOST_LINES:] = [f"  ... and {quantity(len(lines) - _MOST_LINES, 'more line')}"]
    return tuple(lines)
