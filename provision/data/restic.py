"""Store streams in a restic repository, which encrypts, deduplicates and verifies them."""

import json
import math
import os
import re
import shutil
import signal
import subprocess
import tempfile
import threading
import time
from collections import deque
from collections.abc import Callable, Iterator, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager, suppress
from dataclasses import dataclass, field
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import IO, Any

from provision import processes
from provision.cluster.nodes.data.last_backup import LastBackup, used_repositories
from provision.errors import MachineError, ProvisionError, UsageError
from provision.machines.installing import how_to_install
from provision.machines.store import ClusterStore
from provision.notices import Notice
from provision.terminal import clean

OPEN_TIMEOUT = 300.0
"""Seconds for the first answer of a server or disk, which may have to wake up."""
OPEN_NOTE = 30.0
"""Seconds of that wait before it is reported."""
LOCK_TIMEOUT = 35 * 60.0
"""Seconds to wait for a lock. An abandoned lock of another host becomes stale after 30 minutes."""

_POSITION = "position="
"""Begins the tag with the time at which a snapshot is sorted, if its own would be too early."""

_CREDENTIALS = re.compile(r"(?<=//)[^/@\s]*:[^/\s]*@")
_HIDDEN = "***@"
_BACKEND = re.compile(r"[a-z0-9]+:")
_IGNORED_VARIABLES = ("RESTIC_REPOSITORY", "RESTIC_FROM_", "RESTIC_HOST", "RESTIC_PROGRESS_FPS")

# restic has these exit codes since 0.17. Earlier versions have only the messages.
_EXIT_MISSING, _EXIT_LOCKED, _EXIT_PASSWORD = 10, 11, 12
_MISSING = re.compile(
    r"(unable to open config file|Stat\(<config/>\)).*(config: no such file|\b404:"
    r"|(<config/>|file|specified (key|bucket|blob|container)) does not exist"
    r"|object doesn't exist|Object Not Found)"
)
_LOCKED = re.compile(r"repository is already locked.*?( by PID \d+ on \S+|$)", re.MULTILINE)
_FULL = re.compile("no space left|quota exceeded")
_DENIED = re.compile(
    "(permission|access) denied|read-only file system|unauthorized|forbidden", re.IGNORECASE
)
_RETRY = re.compile(r" returned error, retrying after \S+(?=:)")
_NOISE = re.compile(r"\s|$|(github|golang|main|runtime)\.")


class NoRepository(UsageError):
    """The repository has not been created."""


class RepositoryError(MachineError):
    """The repository cannot be reached, read or written."""


class EmptyInput(MachineError):
    """There was nothing to store."""


class _Locked(RepositoryError):
    """Another process has a lock. restic has neither read its input nor changed anything."""


def location(store: ClusterStore, named: str | None) -> str:
    """Return the repository to use. The default one outlasts `down` and the project's folder.

    Raises:
        UsageError: restic is not installed, or the repository's name cannot be read.
    """
    if shutil.which("restic") is None:
        raise UsageError(
            "backups need restic, which is not installed", hint=how_to_install("restic")
        )
    named = named or os.environ.get("RESTIC_REPOSITORY") or _named_in_file()
    text = named or _earlier_place(store)
    if _HIDDEN in text:
        raise UsageError(
            f"the credentials for {text} are not stored",
            hint="set $RESTIC_REPOSITORY to the whole URL",
        )
    return str(_folder(text) or text)


def _earlier_place(store: ClusterStore) -> str:
    if last := LastBackup.read(store):
        return last.repository
    base = os.environ.get("XDG_DATA_HOME") or "~/.local/share"
    return f"{base}/provision/backups/{store.name}"


def _named_in_file() -> str | None:
    if not (file := os.environ.get("RESTIC_REPOSITORY_FILE")):
        return None
    reason = "it must have one line of text"
    try:
        text = Path(file).read_text(encoding="utf-8-sig", errors="surrogateescape").strip()
        if len(text.splitlines()) == 1 and "\0" not in text:
            return text
    except OSError as error:
        reason = str(error.strerror)
    raise UsageError(
        f"cannot read the repository's name from {file}: {reason}",
        hint="correct $RESTIC_REPOSITORY_FILE, or use --repository",
    )


def _folder(text: str) -> Path | None:
    """Return the folder of a repository on this machine."""
    if _BACKEND.match(text) and not text.startswith("local:"):
        return None
    return Path(text.removeprefix("local:")).expanduser().absolute()


def _comparable(text: str) -> str:
    folder = _folder(text)
    return os.path.realpath(folder) if folder else text.replace(_HIDDEN, "").rstrip("/")


def needs_creation(repository: Repository, store: ClusterStore, *, init: bool = False) -> bool:
    """Return whether a backup has to create the repository first. This changes nothing.

    Parameters:
        init: allow a new repository in the place of one that has vanished.

    Raises:
        UsageError: the password is wrong.
        RepositoryError: the repository cannot be opened, or it has vanished.
    """
    with suppress(NoRepository):
        repository.open()
        return False
    is_used = _comparable(str(repository)) in map(_comparable, used_repositories(store))
    if init or not is_used:
        return True
    raise RepositoryError(
        f"the repository {repository} has vanished since an earlier backup of this cluster",
        hint="mount its disk or bring it back, or add --init to start an empty one",
    )


@dataclass(frozen=True, slots=True)
class Repository:
    """A repository. All methods raise UsageError or RepositoryError.

    Parameters:
        password: None leaves it to restic's own variables.
        progress: shows a line about waiting or a retry. Other threads call it too.
    """

    location: str = field(repr=False)
    password: str | None = field(repr=False)
    progress: Callable[[str], object] = field(default=lambda line: None, repr=False, compare=False)
    _has_answered: threading.Event = field(
        default_factory=threading.Event, init=False, repr=False, compare=False
    )

    def __str__(self) -> str:
        return _CREDENTIALS.sub(_HIDDEN, self.location)

    def open(self) -> None:
        """Require that the repository answers, and that the password opens it."""
        with self._running(["cat", "--no-lock", "config"], timeout=OPEN_TIMEOUT) as child:
            try:
                child.wait(min(OPEN_NOTE, OPEN_TIMEOUT))
            except subprocess.TimeoutExpired:
                self.progress(
                    Notice.note(f"waiting up to {OPEN_TIMEOUT:g} s for an answer of {self}")
                )

    def run(self, *arguments: str) -> bytes:
        """Return the output of a command. Remove stale locks in its way, and wait for others."""
        if arguments[0] != "init":
            self._require_server()
        return self._run(arguments, threading.Event())

    def snapshots(self, *tags: str) -> list[dict[str, Any]]:
        """Return the snapshots that have all these tags, the oldest first."""
        rows = json.loads(self.run("snapshots", "--no-lock", "--json", "--tag", ",".join(tags)))
        return sorted(rows or (), key=_position)

    def expired(self, tags: Sequence[str], keep: Mapping[str, int]) -> list[str]:
        """Return the IDs of the snapshots with all these tags that a policy would forget.

        Parameters:
            keep: maps restic's periods, such as ``daily``, to numbers. Without any, none expires.
        """
        if not (rules := [f"--keep-{period}={count}" for period, count in keep.items() if count]):
            return []
        options = ["--dry-run", "--no-lock", "--json", "--group-by=", f"--tag={','.join(tags)}"]
        groups = json.loads(self.run("forget", *options, *rules).strip() or "[]")
        return [row["id"] for group in groups or () for row in group["remove"] or ()]

    def store(
        self,
        name: str,
        host: str,
        tags: Sequence[str],
        source: Callable[[IO[bytes]], object] | IO[bytes],
    ) -> str:
        """Store a file, or what a function writes to a pipe, and return the ID of its snapshot.

        The function is called once. Its errors pass through, unless the repository failed first.
        If this process is killed, restic takes the end of the pipe for the end of the data. Only a
        returned ID therefore shows that a function's snapshot is complete.

        Raises:
            EmptyInput: there was no data. Newer versions of restic keep a snapshot without files.
        """
        self._require_server()
        arguments = ["backup", "--json", "--quiet", "--stdin", f"--stdin-filename={name}"]
        arguments += [f"--host={host}", f"--tag={','.join(tags)}"]
        if callable(source):
            report = self._feed(arguments, source)
        else:
            report = self._run(arguments, threading.Event(), source)
        summary = next(line for line in report.splitlines() if b'"snapshot_id"' in line)
        return str(json.loads(summary)["snapshot_id"])

    def fetch(self, snapshot: str, name: str, target: IO[bytes]) -> None:
        """Write a stored file."""
        self._require_server()
        arguments = ["dump", "--no-lock", "--", snapshot, f"/{name}"]
        with self._running(arguments, stdout=subprocess.PIPE) as child:
            assert child.stdout is not None
            shutil.copyfileobj(child.stdout, target)

    def _require_server(self) -> None:
        """Detect a server that hangs, before a command whose duration has no limit."""
        if not (self._has_answered.is_set() or _folder(self.location)):
            self.open()

    def _feed(self, arguments: Sequence[str], write: Callable[[IO[bytes]], object]) -> bytes:
        """Run a command on a pipe, which keeps its content while restic waits for a lock."""
        reading, writing = os.pipe()
        canceled = threading.Event()
        with ExitStack() as stack:
            pipe = os.fdopen(writing, "wb")
            stack.callback(_close, pipe)  # last, or restic would save incomplete data
            pool = stack.enter_context(ThreadPoolExecutor(1))
            stack.callback(canceled.set)
            report = pool.submit(self._run, arguments, canceled, reading)
            report.add_done_callback(lambda _: os.close(reading))
            try:
                write(pipe)
            except Exception:
                if not (report.done() and report.exception()):
                    raise
            _close(pipe)
            return report.result()

    def _run(
        self,
        arguments: Sequence[str],
        canceled: threading.Event,
        stdin: IO[bytes] | int = subprocess.DEVNULL,
    ) -> bytes:
        deadline, pause, reported = time.monotonic() + LOCK_TIMEOUT, 0, ""
        while True:
            try:
                with tempfile.TemporaryFile() as output:
                    with self._running(arguments, canceled, stdin=stdin, stdout=output):
                        pass
                    output.seek(0)
                    return output.read()
            except _Locked as error:
                if pause and time.monotonic() >= deadline:
                    raise
                if pause and reported != error.message:
                    reported = error.message
                    self.progress(f"waiting up to {LOCK_TIMEOUT / 60:.0f} minutes: {reported}")
                if canceled.wait(pause):
                    raise
            pause = min(2 * pause + 1, 30)
            with self._running(["unlock"], canceled):  # This removes only stale locks.
                pass

    def _environment(self) -> dict[str, str]:
        ignored = (*_IGNORED_VARIABLES, *(["RESTIC_PASSWORD"] if self.password else []))
        environment = {
            name: text for name, text in os.environ.items() if not name.startswith(ignored)
        }
        environment["RESTIC_REPOSITORY"] = self.location
        if self.password:
            environment["RESTIC_PASSWORD"] = self.password
        with suppress(RuntimeError):  # A systemd unit has no HOME, which restic's cache needs.
            environment.setdefault("HOME", str(Path.home()))
        return environment

    @contextmanager
    def _running(
        self,
        arguments: Sequence[str],
        canceled: threading.Event | None = None,
        timeout: float = math.inf,
        **streams: Any,
    ) -> Iterator[processes.Child]:
        """Start restic, and wait for its success after the block."""
        streams.setdefault("stdout", subprocess.DEVNULL)
        deadline = time.monotonic() + timeout
        lines: deque[str] = deque(maxlen=20)
        child = processes.start(
            ["restic", *arguments],
            mode="background",
            env=self._environment(),
            stderr=subprocess.PIPE,
            **streams,
        )
        watcher = threading.Thread(target=self._watch, args=(child, lines), daemon=True)
        try:
            watcher.start()
            yield child
            while child.poll() is None and not (canceled and canceled.is_set()):
                if time.monotonic() > deadline:
                    raise RepositoryError(
                        "; ".join([f"{self} has not answered within {timeout:g} s", *lines]),
                        hint="check its address, the network and the server",
                    )
                with suppress(subprocess.TimeoutExpired):
                    child.wait(0.03)
        finally:
            _stop(child)
            if child.stdout:
                child.stdout.close()
        watcher.join(5)  # An ssh that restic has started can keep the pipe open.
        # restic 0.18 exits with 0 although `forget` was refused, as by an append-only server.
        if child.returncode != 0 or any("unable to remove snapshot" in line for line in lines):
            raise self._error(arguments[0], child.returncode, list(lines))
        self._has_answered.set()

    def _watch(self, child: processes.Child, lines: deque[str]) -> None:
        """Keep restic's last messages, and end retries that would fail for 15 minutes."""
        assert child.stderr is not None
        futile = 0
        with child.stderr:
            for message in _messages(child.stderr):
                text, is_retry = _RETRY.subn("", message)
                is_new = text not in lines
                if is_new:
                    lines.append(text)
                is_opening = "(<config/" in text and not self._has_answered.is_set()
                futile += bool(is_retry and (is_opening or _DENIED.search(text)))
                if futile == 3 or _FULL.search(text) or (is_retry and _MISSING.search(text)):
                    _stop(child)
                    return
                if is_retry and is_new:
                    self.progress(f"retrying after an error of {self}: {text}")

    def _error(self, command: str, code: int, lines: Sequence[str]) -> ProvisionError:
        text = "\n".join(lines)
        if code == _EXIT_PASSWORD or "wrong password" in text:
            return UsageError(
                f"the password does not open the backups in {self}",
                hint="use the password of the first backup there, or another --repository",
            )
        if code == _EXIT_MISSING or _MISSING.search(text):
            return self._missing()
        if (holder := _LOCKED.search(text)) or code == _EXIT_LOCKED:
            return _Locked(
                f"{self} is locked{holder[1] if holder else ''}",
                hint="run the same command again when that process has ended",
            )
        if re.search("snapshot is empty|no data read", text):
            return EmptyInput("the output is empty")
        causes = text.partition("Is there a repository at")[0].splitlines()
        reason = "; ".join(causes[-3:]) or f"exit code {code}"
        message = f"`restic {command}` failed for {self}: {reason}"
        hint = "correct the cause, and run the same command again"
        if _FULL.search(text) and "restic-temp-pack" in text:
            hint = "free space for temporary files, or set $TMPDIR to another folder"
        elif _FULL.search(text):
            message = f"the disk of the backups in {self} is full; earlier backups are unchanged"
            hint = "free space there, or use another --repository"
        elif "Resolving password failed" in text:
            hint = "correct $RESTIC_PASSWORD_FILE or $RESTIC_PASSWORD_COMMAND"
        elif command in ("forget", "prune") and _DENIED.search(text):
            hint = "allow deletions there, or leave out the --keep options"
        elif command == "cat" or "<config/" in text:
            message = f"cannot open the backups in {self}: {reason}"
            hint = "check the repository's address and credentials"
            if self.location.startswith("sftp:"):
                hint = "check that `ssh` logs in there without asking anything"
        elif command == "dump":
            message = f"the backup in {self} is damaged or cannot be read: {reason}"
            hint = "run `restic check --read-data` on it, or choose another one with --backup"
        return RepositoryError(message, hint=hint)

    def _missing(self) -> ProvisionError:
        # restic 0.14 would add a second master key, and then pick one of them at random.
        if (folder := _folder(self.location)) and any(folder.glob(f"keys/{'[0-9a-f]' * 64}")):
            return RepositoryError(
                f"the repository {self} has a key, but its file `config` is missing",
                hint="restore that file, or use another --repository"
                if any(folder.glob("snapshots/*"))
                else f"remove {folder / 'keys'}, which an interrupted first backup has left",
            )
        return NoRepository(
            f"there are no backups in {self}", hint="name their place with --repository"
        )


def tags_to_follow(earlier: Sequence[Mapping[str, Any]]) -> list[str]:
    """Return the tags that sort a new snapshot after earlier ones, whatever their clocks said."""
    now = datetime.now(UTC)
    latest = max(map(_position, earlier), default=None)
    if latest is None or latest < now:
        return []
    return [f"{_POSITION}{(latest + timedelta(microseconds=1)).isoformat()}"]


def _position(row: Mapping[str, Any]) -> datetime:
    times = [datetime.fromisoformat(row["time"])]
    for tag in row.get("tags") or ():
        with suppress(ValueError):
            if tag.startswith(_POSITION):
                times.append(datetime.fromisoformat(tag.removeprefix(_POSITION)).astimezone(UTC))
    return max(times)


def _close(pipe: IO[bytes]) -> None:
    with suppress(BrokenPipeError):
        pipe.close()


def _stop(child: processes.Child) -> None:
    """Let restic remove its lock, which 0.14 does not do after SIGTERM."""
    processes.stop(child, signal.SIGINT, grace=3)


def _messages(stream: IO[bytes]) -> Iterator[str]:
    """Yield the lines of restic's errors, plain or JSON, without credentials and stack traces."""
    for raw in stream:
        text = raw.decode(errors="replace")
        with suppress(ValueError, KeyError, TypeError, AttributeError):
            fields = json.loads(text)
            text = str(fields.get("error", fields)["message"])
        for line in text.splitlines():
            if not _NOISE.match(line):
                yield clean(_CREDENTIALS.sub(_HIDDEN, line)).removeprefix("Fatal: ")
