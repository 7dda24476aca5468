"""Store streams in a restic repository, which encrypts, deduplicates and verifies them."""

from __future__ import annotations

import json
import os
import re
import shutil
import subprocess
import tempfile
import threading
from collections import deque
from collections.abc import Callable, Iterator, Sequence
from contextlib import ExitStack, contextmanager, suppress
from dataclasses import dataclass, field
from datetime import datetime
from pathlib import Path
from typing import IO, Any

from provision import processes
from provision.cluster.data.last_backup import LastBackup
from provision.errors import MachineError, ProvisionError, UsageError
from provision.machines.installing import how_to_install
from provision.machines.store import ClusterStore
from provision.terminal import clean

_CREDENTIALS = re.compile(r"(?<=//)[^/@\s]*:[^/\s]*@")
_HIDDEN = "***@"
_FULL = re.compile("no space left|quota exceeded")
_TRACE = re.compile(r"\s|(github|golang|main|runtime)\.")
_BACKEND = re.compile(r"[a-z0-9]+:")


def location(store: ClusterStore, named: str | None) -> str:
    """Return the repository to use. The default one outlasts `down` and the project's folder.

    Raises:
        UsageError: restic is not installed.
    """
    if shutil.which("restic") is None:
        raise UsageError(
            "backups need restic, which is not installed", hint=how_to_install("restic")
        )
    last = LastBackup.read(store)
    base = os.environ.get("XDG_DATA_HOME") or "~/.local/share"
    named = named or os.environ.get("RESTIC_REPOSITORY")
    text = named or (last.repository if last else f"{base}/provision/backups/{store.name}")
    if _HIDDEN in text:
        raise UsageError(
            f"the credentials for {text} are not stored",
            hint="set $RESTIC_REPOSITORY to the whole URL",
        )
    return text if _BACKEND.match(text) else str(Path(text).expanduser().absolute())


class NoRepository(UsageError):
    """The repository has not been created."""


@dataclass(frozen=True, slots=True)
class Repository:
    """A repository. All methods raise UsageError or MachineError.

    Parameters:
        password: None leaves it to restic's own variables.
    """

    location: str = field(repr=False)
    password: str | None = field(repr=False)

    def __str__(self) -> str:
        return _CREDENTIALS.sub(_HIDDEN, self.location)

    def run(self, *arguments: str) -> bytes:
        with self._running(*arguments) as child:
            assert child.stdout is not None
            output: bytes = child.stdout.read()
        return output

    def snapshots(self, *tags: str) -> list[dict[str, Any]]:
        """Return the snapshots that have all these tags, the oldest first."""
        rows = json.loads(self.run("snapshots", "--no-lock", "--json", "--tag", ",".join(tags)))
        return sorted(rows or (), key=lambda row: datetime.fromisoformat(row["time"]))

    def store(
        self,
        name: str,
        host: str,
        tags: Sequence[str],
        source: Callable[[IO[bytes]], object] | IO[bytes],
    ) -> str:
        """Store a file, or what a function writes, and return the ID of its snapshot.

        If this process is killed, restic takes the end of the pipe for the end of the data. Only a
        returned ID therefore shows that a function's snapshot is complete.
        """
        options = [
            "--stdin",
            f"--stdin-filename={name}",
            f"--host={host}",
            f"--tag={','.join(tags)}",
        ]
        stdin = subprocess.PIPE if callable(source) else source
        with tempfile.TemporaryFile() as report:
            with self._running(
                "backup", "--json", "--quiet", *options, stdin=stdin, stdout=report
            ) as child:
                if callable(source) and child.stdin:
                    with suppress(BrokenPipeError):  # restic says why it has ended.
                        source(child.stdin)
                    _close(child.stdin)
            report.seek(0)
            return next(
                str(json.loads(line)["snapshot_id"]) for line in report if b'"snapshot_id"' in line
            )

    def fetch(self, snapshot: str, name: str, target: IO[bytes]) -> None:
        """Write a stored file."""
        with self._running("dump", "--no-lock", "--", snapshot, f"/{name}") as child:
            assert child.stdout is not None
            shutil.copyfileobj(child.stdout, target)

    @contextmanager
    def _running(self, *arguments: str, **streams: Any) -> Iterator[processes.Child]:
        replaced = (
            ("RESTIC_REPOSITORY", "RESTIC_PASSWORD") if self.password else "RESTIC_REPOSITORY"
        )
        environment = {
            name: text for name, text in os.environ.items() if not name.startswith(replaced)
        }
        environment["RESTIC_REPOSITORY"] = self.location
        if self.password:
            environment["RESTIC_PASSWORD"] = self.password
        streams.setdefault("stdout", subprocess.PIPE)
        with ExitStack() as stack:
            child = processes.start(
                ["restic", *arguments],
                mode="background",
                env=environment,
                stderr=subprocess.PIPE,
                **streams,
            )
            for pipe in filter(None, (child.stdin, child.stdout, child.stderr)):
                stack.callback(_close, pipe)
            stack.callback(processes.stop, child)  # first, so that it sees no end of its input
            lines: deque[str] = deque(maxlen=20)
            watcher = threading.Thread(target=_watch, args=(child, lines), daemon=True)
            watcher.start()
            yield child
            child.wait()
            watcher.join()
        if child.returncode:
            raise self._error(arguments[0], clean(_CREDENTIALS.sub(_HIDDEN, "".join(lines))))

    def _error(self, command: str, text: str) -> ProvisionError:
        if "wrong password" in text:
            return UsageError(
                f"the password does not open the backups in {self}",
                hint="use the password of the first backup there, or another --repository",
            )
        if "Is there a repository" in text and re.search("no such file|not exist|404", text):
            return NoRepository(
                f"there are no backups in {self}", hint="name their place with --repository"
            )
        if _FULL.search(text):
            return MachineError(
                f"the disk of the backups in {self} is full; earlier backups are unchanged",
                hint="free space there, or use another --repository",
            )
        reason = "; ".join(text.splitlines()[-3:])
        if command == "dump":
            return MachineError(
                f"the backup in {self} is damaged or cannot be read: {reason}",
                hint="run `restic check --read-data` on it, or choose another one with --backup",
            )
        return MachineError(
            f"`restic {command}` failed for {self}: {reason}",
            hint="correct the cause, and run the same command again",
        )


def _close(pipe: IO[bytes]) -> None:
    with suppress(BrokenPipeError):
        pipe.close()


def _watch(child: processes.Child, lines: deque[str]) -> None:
    """Keep restic's last messages, and end it on a full disk, where it would retry for minutes."""
    with suppress(ValueError):  # The pipe was closed after an interruption.
        for line in child.stderr or ():
            text = line.decode(errors="replace")
            if not _TRACE.match(text):
                lines.append(text)
            if _FULL.search(text):
                child.terminate()
