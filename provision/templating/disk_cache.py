"""Keep what Jinja has computed from the text of a file, such as compiled code, for later runs.

Each source file has one cache file, which is named after the file's content and the versions of
provision, Jinja and Python. A text is stored only if it is found in that content. Text that was
decrypted, entered, computed or received is therefore never stored, whatever location it carries.
"""

import atexit
import hashlib
import marshal
import os
import re
import stat
import sys
import threading
import time
from collections.abc import Callable
from contextlib import suppress
from pathlib import Path
from typing import Any

import jinja2

from provision import __version__, whole_file
from provision.inventory.variable_files import EXTRA_VARS_FILES
from provision.inventory.vault import is_encrypted
from provision.located import DecryptedText, location_of

MAX_BYTES = 64 << 20
MAX_FILES = 2000
MAX_UNUSED_SECONDS = 30 * 24 * 3600
MAX_SOURCE_BYTES = 1 << 19
"""Larger source files are not cached, because searching them would cost more than it saves."""

_OWN_FILE = re.compile(r"[0-9a-f]{64}|\.[0-9a-f]{50}\.[0-9a-f]{12}")
"""The names of cache files, and of the temporary files that a killed run leaves."""
_CHECKSUM_SIZE = hashlib.sha256().digest_size
_LAYOUT = b" \t\r\n'\"\\"
"""The characters that YAML's quoting and folding add or remove."""
_OF_OTHERS = stat.S_IRWXG | stat.S_IRWXO


def _versions() -> bytes:
    """Return a digest of all code that decides what the cache holds, even in a changed checkout."""
    digest = hashlib.sha256(repr((__version__, jinja2.__version__, sys.version)).encode())
    for module in sorted(Path(__file__).parent.glob("*.py")):
        with suppress(OSError):  # An editor's lock file is a dangling link.
            digest.update(module.read_bytes())
    return digest.digest()


VERSIONS = _versions()


class _Source:
    """An unencrypted file, and the entries for the texts in it."""

    def __init__(self, content: bytes, folder: Path) -> None:
        self.cache_file = folder / hashlib.sha256(VERSIONS + content).hexdigest()
        self.entries = self._load()
        self.is_changed = False
        self._content = content.translate(None, _LAYOUT)

    def contains(self, text: str) -> bool:
        return text.encode(errors="surrogatepass").translate(None, _LAYOUT) in self._content

    def save(self) -> None:
        with suppress(OSError, ValueError):  # ValueError: marshal refuses deeply nested code.
            data = marshal.dumps(self.entries)
            whole_file.write(self.cache_file, self._checksum(data) + data)

    def _load(self) -> dict[tuple[str, str], Any]:
        try:
            stored = _read_private(self.cache_file)
        except OSError:
            return {}
        checksum, data = stored[:_CHECKSUM_SIZE], stored[_CHECKSUM_SIZE:]
        if checksum != self._checksum(data):
            return {}
        entries: dict[tuple[str, str], Any] = marshal.loads(data)  # nosec B302 # only the user can write it
        return entries

    def _checksum(self, data: bytes) -> bytes:
        return hashlib.sha256(self.cache_file.name.encode() + data).digest()


_sources: dict[str | bytes, _Source | None] = {}
"""The sources that this process has used, by their path or their content."""
_lock = threading.RLock()


def file_of(text: str) -> str | None:
    """Return the file in which a text is written, or None if it has none or was encrypted."""
    location = location_of(text)
    if location is None or isinstance(text, DecryptedText):
        return None
    return str(location.file)


def cached[T](
    purpose: str,
    text: str,
    file: str | None,
    compute: Callable[[], T],
    is_valid: Callable[[T], bool] = lambda value: True,
) -> T:
    """Return the stored value for a text, or compute and store it. Errors are not stored.

    Parameters:
        purpose: everything besides the text that the value depends on.
        file: the file in which the text is written.
        compute: returns a value that ``marshal`` can write.
        is_valid: returns whether a value can be used again.
    """
    source = None if file is None else _source(file)
    return _entry(source, purpose, text, compute, is_valid)


def cached_by_content[T](purpose: str, content: bytes, compute: Callable[[], T]) -> T:
    """Return the stored value for the whole content of a file that holds no secrets."""
    with _lock:
        if content not in _sources:
            _sources[content] = _with_content(content)
        source = _sources[content]
    return _entry(source, purpose, "", compute, lambda value: True)


def _entry[T](
    source: _Source | None,
    purpose: str,
    text: str,
    compute: Callable[[], T],
    is_valid: Callable[[T], bool],
) -> T:
    if source is None:
        return compute()
    key = (purpose, str(text))
    stored: T | None = source.entries.get(key)
    if stored is not None and is_valid(stored):
        return stored
    value = compute()
    if source.contains(text) and is_valid(value):
        with _lock:
            source.entries[key] = value
            source.is_changed = True
    return value


@atexit.register
def close() -> None:
    """Write the new entries, remove old files, and forget what has been read."""
    with _lock:
        changed = [source for source in _sources.values() if source and source.is_changed]
        _sources.clear()
        for source in changed:
            source.save()
    for folder in {source.cache_file.parent for source in changed}:
        with suppress(OSError):  # Another run may be removing the same files.
            _prune(folder)


def _source(file: str) -> _Source | None:
    with _lock:
        if file not in _sources:
            if len(_sources) >= MAX_FILES:  # A program can run playbooks for weeks.
                close()
            _sources[file] = _open(file)
        return _sources[file]


def _open(file: str) -> _Source | None:
    try:
        if not _is_ordinary(file):
            return None
        content = Path(file).read_bytes()
    except OSError, ValueError:  # ValueError: the name contains a null byte.
        return None
    return None if is_encrypted(content) else _with_content(content)


def _with_content(content: bytes) -> _Source | None:
    try:
        folder = private_folder()
    except OSError, RuntimeError:  # RuntimeError: the user has no home.
        return None
    return _Source(content, folder) if folder else None


def _is_ordinary(file: str) -> bool:
    """Return whether a file can be read again, and nothing suggests that it holds secrets."""
    status = Path(file).stat()
    if not stat.S_ISREG(status.st_mode) or status.st_size > MAX_SOURCE_BYTES:
        return False
    is_private = not status.st_mode & _OF_OTHERS
    return not is_private and file not in EXTRA_VARS_FILES


def private_folder() -> Path | None:
    """Return the cache's folder, and create it if needed. Return None if the cache is not used."""
    chosen = os.environ.get("PROVISION_TEMPLATE_CACHE")
    if chosen:
        folders = [Path(chosen)]
    else:
        caches = Path(os.environ.get("XDG_CACHE_HOME") or Path.home() / ".cache")
        folders = [caches, caches / "provision", caches / "provision" / "templates"]
    if not folders[-1].is_absolute():  # such as "off"
        return None
    for folder in folders:
        if folder.exists():
            continue
        # Under sudo, a folder of root in the user's home would lock the user out of it.
        if os.geteuid() == 0 and folder.parent.stat().st_uid != 0:
            return None
        folder.mkdir(0o700, exist_ok=True)
    return folders[-1] if _is_private(folders[-1].stat()) else None


def _is_private(status: os.stat_result) -> bool:
    return status.st_uid == os.geteuid() and not status.st_mode & _OF_OTHERS


def _read_private(file: Path) -> bytes:
    """Return a cache file's content, and mark the file as used.

    The open file is checked too, because others may be able to replace a folder above it.
    """

    def open_without_waiting(path: str, flags: int) -> int:
        return os.open(path, flags | os.O_NOFOLLOW | os.O_NONBLOCK)

    with open(file, "rb", opener=open_without_waiting) as stream:
        status = os.fstat(stream.fileno())
        if not stat.S_ISREG(status.st_mode) or not _is_private(status):
            raise PermissionError(file)
        with suppress(OSError):  # A read-only cache is still useful.
            os.utime(stream.fileno())
        return stream.read()


def _prune(folder: Path) -> None:
    """Keep the most recently used files within the limits."""
    files = [(path.lstat(), path) for path in folder.iterdir() if _OWN_FILE.fullmatch(path.name)]
    files.sort(key=lambda file: file[0].st_mtime, reverse=True)
    size, oldest = 0, time.time() - MAX_UNUSED_SECONDS
    for count, (status, path) in enumerate(files, start=1):
        size += status.st_size
        if count > MAX_FILES or size > MAX_BYTES or status.st_mtime < oldest:
            path.unlink(missing_ok=True)
