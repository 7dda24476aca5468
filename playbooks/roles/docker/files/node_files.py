"""Read and replace the node's files, and keep what is needed to put them back."""

from __future__ import annotations

import base64
import contextlib
import hashlib
import json
import os
import tempfile

TYPE_CHECKING = False
if TYPE_CHECKING:
    from typing import Optional, TypedDict  # novermin

    Texts = dict[str, Optional[str]]
    """The text of each file by path. None stands for no file."""

    class Saved(TypedDict):
        content: str | None
        mode: int
        digests: list[str]


# Tests put a node's files into a folder.
ROOT = ""

DAEMON_JSON = "/etc/docker/daemon.json"
ORIGINAL = DAEMON_JSON + ".before-provision"
STATE = "/var/lib/provision/docker"
RECORD = STATE + "/record.json"
PREVIOUS = STATE + "/previous.json"

_PRIVATE_FOLDERS = (STATE, "/etc/docker/tls")


class Failure(Exception):
    """An error whose message is meant for users."""


def read(path: str) -> str | None:
    """Return the text of a file, or None if it does not exist."""
    try:
        with open(ROOT + path, "rb") as file:
            return file.read().decode("utf-8", "surrogateescape")
    except (FileNotFoundError, NotADirectoryError):
        return None


def names(folder: str) -> list[str]:
    """Return the entries of a folder, which may be missing."""
    return sorted(os.listdir(ROOT + folder)) if os.path.isdir(ROOT + folder) else []


def mode_of(path: str, default: int = 420) -> int:
    return os.stat(ROOT + path).st_mode & 0o777 if os.path.exists(ROOT + path) else default


def digest(text: str | None) -> str:
    return hashlib.sha256(_bytes(text or "")).hexdigest()


def make_folder(folder: str) -> None:
    os.umask(0o022)
    os.makedirs(ROOT + folder, 0o700 if folder in _PRIVATE_FOLDERS else 0o755, exist_ok=True)


def write(path: str, text: str | None, mode: int = 384) -> None:
    """Replace a file atomically, or remove it if the text is None. A symbolic link stays."""
    folder = os.path.dirname(path)
    if text is None:
        with contextlib.suppress(FileNotFoundError):
            os.unlink(ROOT + path)
            if folder.endswith((".d", "/tls")) and not names(folder):
                os.rmdir(ROOT + folder)
        return
    make_folder(folder)
    target = os.path.realpath(ROOT + path)
    descriptor, temporary = tempfile.mkstemp(dir=os.path.dirname(target), prefix=".provision-")
    with os.fdopen(descriptor, "wb") as file:
        if os.path.exists(target):
            os.fchown(descriptor, os.stat(target).st_uid, os.stat(target).st_gid)
        os.fchmod(descriptor, mode)
        file.write(_bytes(text))
        file.flush()
        os.fsync(descriptor)
    os.replace(temporary, target)


def remember(files: Texts) -> None:
    """Save the present state of the files that are about to get new texts.

    Until Docker has started, the oldest state stays, because Docker ran with that one.
    """
    previous = _previous()
    for path, text in files.items():
        if path not in previous:
            old = read(path)
            content = None if old is None else base64.b64encode(_bytes(old)).decode()
            previous[path] = {"content": content, "mode": mode_of(path), "digests": [digest(old)]}
        previous[path]["digests"].append(digest(text))
    write(PREVIOUS, json.dumps(previous))


def put_back() -> bool:
    """Restore the files that ``remember`` saved. Return whether there were any."""
    previous = _previous()
    for path, entry in reversed(list(previous.items())):
        content = entry["content"]
        text = content and base64.b64decode(content).decode("utf-8", "surrogateescape")
        write(path, text, entry["mode"])
    write(PREVIOUS, None)
    return bool(previous)


def _previous() -> dict[str, Saved]:
    """Return the saved state, unless restoring it would discard a later edit of daemon.json."""
    previous: dict[str, Saved] = json.loads(read(PREVIOUS) or "{}")
    if (
        DAEMON_JSON in previous
        and digest(read(DAEMON_JSON)) not in previous[DAEMON_JSON]["digests"]
    ):
        return {}
    return previous


def _bytes(text: str) -> bytes:
    return text.encode("utf-8", "surrogateescape")
