"""Read and hash files that are sent to hosts, once for all hosts."""

import hashlib
import threading
from concurrent.futures import Future
from pathlib import Path
from typing import Any
from weakref import WeakValueDictionary

from provision.agent.filesystem.files import md5sum
from provision.errors import Location
from provision.runner.files.lookup import read

MAX_INLINE_SIZE = 128 * 1024
"""Content up to this size is always sent. Larger content is only sent if the node needs it."""

MIN_SHARED_SIZE = 1 << 20
"""Files of at least this size are in memory only once for all hosts that receive them."""


class Content:
    """The content of a file.

    Attributes:
        sha1: The SHA-1 digest in hexadecimal.
    """

    __slots__ = ("__weakref__", "_md5_lock", "_md5sum", "data", "sha1")

    def __init__(self, data: bytes) -> None:
        self.data = data
        self.sha1 = hashlib.sha1(data).hexdigest()
        self._md5_lock = threading.Lock()
        self._md5sum: Future[str | None] | None = None

    def md5sum(self) -> Future[str | None]:
        """Start computing the MD5 digest. The result is None if the system forbids MD5."""
        with self._md5_lock:
            if self._md5sum is None:
                self._md5sum = Future()
                threading.Thread(target=self._hash, args=(self._md5sum,), daemon=True).start()
            return self._md5sum

    def _hash(self, future: Future[str | None]) -> None:
        try:
            future.set_result(md5sum(self.data))
        except Exception as error:  # noqa: BLE001  result() raises it
            future.set_exception(error)


class Contents:
    """Returns the contents of files. Large files are kept in memory only once.

    Parameters:
        vault: Decrypts vault files.
    """

    def __init__(self, vault: Any) -> None:
        self._vault = vault
        self._lock = threading.Lock()
        self._large_files: WeakValueDictionary[tuple[object, ...], Content] = WeakValueDictionary()

    def get(self, path: Path, decrypt: bool, at: Location | None) -> Content:
        """Return a file's content. Raises TaskFailed or DataError."""
        try:
            stat = path.stat()
        except OSError:
            return self._read(path, decrypt, at)  # raises an error with the reason
        if stat.st_size < MIN_SHARED_SIZE:
            return self._read(path, decrypt, at)
        key = (path, decrypt, stat.st_ino, stat.st_size, stat.st_mtime_ns, stat.st_ctime_ns)
        with self._lock:
            content = self._large_files.get(key)
            if content is None:
                content = self._large_files[key] = self._read(path, decrypt, at)
        return content

    def _read(self, path: Path, decrypt: bool, at: Location | None) -> Content:
        return Content(read(path, self._vault, decrypt, at))
