"""Find or install the agent's code on a node, and start it. Runs as ``python -c``.

This file is sent at each start, so keep it short. A one-line check runs first and reports
a Python that is too old (see provision.transport.payload).

The loader's two arguments are the hash of the payload and the checksum of the files. It
answers on stdout with one line, ``MAGIC status detail``:

    have          the code is here and imported; frames follow
    need          send the payload: its length (8 bytes, big-endian), then the zip;
                  another line follows
    old 3.5       this Python is too old
    error text    the code can neither be cached nor kept in a temporary directory

The cache is ``~/.cache/provision/agent-HASH/``. Only the user can access it. The payload is
unpacked, so that Python can store byte code. Each directory is renamed into place atomically. The
content is checked at each start, because a node that lost power may have empty files.
"""

from __future__ import annotations

import gc
import os
import sys
import zlib
from typing import List, Optional, Tuple

MAGIC = "\nPROVISION-AGENT-1"
MAX_OLD_PAYLOADS = 3
"""How many payloads of other versions of the controller are kept."""
IN_USE_SECONDS = 3600
"""Seconds after an agent's start during which its payload counts as in use."""


def send_status(status: str, detail: str = "") -> None:
    os.write(1, ("%s %s %s\n" % (MAGIC, status, detail)).encode("utf-8", "replace"))


def checksum(root: str) -> str:
    """Return the checksum of the names and contents of all .py files below a directory."""
    value = 0
    names: List[str] = []
    for folder, _, files in os.walk(root):
        names += [os.path.join(folder, name) for name in files if name.endswith(".py")]
    for name in sorted(name[len(root) + 1 :] for name in names):
        with open(os.path.join(root, name), "rb", buffering=0) as file:
            value = zlib.crc32(name.encode("utf-8") + b"\0" + file.read(), value)
    return "%08x" % (value & 0xFFFFFFFF)


def is_private(path: str, denied: int) -> bool:
    """Return whether this user owns the directory, and others lack these permissions."""
    try:
        info = os.lstat(path)
    except OSError:
        return False
    return (info.st_mode & (0o170000 | denied)) == 0o040000 and info.st_uid == os.geteuid()


def is_intact(path: str, expected: str) -> bool:
    return is_private(path, 0o077) and checksum(path) == expected


def cache_directory() -> Optional[str]:
    """Return ~/.cache/provision, or None if it cannot be created or is not private."""
    import pwd

    try:
        home = pwd.getpwuid(os.geteuid()).pw_dir
    except KeyError:
        return None
    if not home.strip("/") or not os.path.isdir(home):
        return None
    path = os.path.join(home, ".cache", "provision")
    try:
        os.makedirs(path, 0o700)
    except OSError:  # it already exists, or cannot be created
        pass
    return path if is_private(path, 0o022) else None


def receive() -> bytes:
    """Read the payload from stdin, and nothing after it, because frames follow."""

    def read_exactly(size: int) -> bytes:
        data = b""
        while len(data) < size:
            chunk = os.read(0, min(size - len(data), 1 << 20))
            if not chunk:
                os._exit(0)
            data += chunk
        return data

    return read_exactly(int.from_bytes(read_exactly(8), "big"))


def unpack(data: bytes, parent: Optional[str]) -> str:
    import io
    import tempfile
    import zipfile

    path = tempfile.mkdtemp(prefix="tmp-agent-", dir=parent)
    try:
        zipfile.ZipFile(io.BytesIO(data)).extractall(path)
    except BaseException:
        remove(path)
        raise
    return path


def remove(path: str) -> None:
    import shutil

    shutil.rmtree(path, ignore_errors=True)


def install(data: bytes, final: str, expected: str) -> None:
    """Install the payload in the cache. Other agents may do the same at the same time."""
    path = unpack(data, os.path.dirname(final))
    try:
        os.rename(path, final)
    except OSError:
        if is_intact(final, expected):
            remove(path)
        else:
            os.rename(final, path + "-broken")
            remove(path + "-broken")
            os.rename(path, final)
    prune(os.path.dirname(final))


def prune(parent: str) -> None:
    """Remove payloads of older controllers and of interrupted installations."""
    import time

    payloads = []
    for name in os.listdir(parent):
        if not name.startswith(("agent-", "tmp-agent-")):
            continue
        try:
            payloads.append((os.stat(os.path.join(parent, name)).st_mtime, name))
        except OSError:
            pass
    count = 0
    for last_used, name in sorted(payloads, reverse=True):
        count += name.startswith("agent-")
        if last_used < time.time() - IN_USE_SECONDS and (
            count > MAX_OLD_PAYLOADS or name.startswith("tmp-agent-")
        ):
            remove(os.path.join(parent, name))


def unpack_temporary(data: bytes) -> str:
    """Unpack the payload to a temporary directory, which the agent removes when it ends."""
    failure = OSError()
    for parent in (None, "/var/tmp", "/dev/shm", "/run"):
        try:
            return unpack(data, parent)
        except OSError as error:
            failure = error
    raise failure


def load(name: str, expected: str) -> Tuple[str, Optional[str]]:
    """Return the directory with the code, and the directory to remove at the end, if any."""
    parent = cache_directory()
    cache_path = parent and os.path.join(parent, "agent-" + name)
    if cache_path and is_intact(cache_path, expected):
        try:
            os.utime(cache_path, None)
        except OSError:
            pass
        return cache_path, None
    send_status("need")
    data = receive()
    if cache_path:
        try:
            install(data, cache_path, expected)
            if is_intact(cache_path, expected):
                return cache_path, None
        except OSError:
            pass
    path = unpack_temporary(data)
    return path, path


def start(name: str, expected: str) -> None:
    gc.disable()  # Saves 2 ms at startup. The agent enables it again after its hello.
    login_umask = os.umask(0o077)
    # Output of the login shell or sudo must not end up between frames.
    os.dup2(os.open(os.devnull, os.O_RDWR), 2)
    try:
        path, temporary = load(name, expected)
        sys.path.insert(0, path)
        from provision.agent import main
    except Exception as error:  # noqa: BLE001 - the controller reports the error
        send_status("error", "%s: %s" % (type(error).__name__, error))
        return
    os.umask(login_umask)
    send_status("have")
    main.main(temporary)


if __name__ == "__main__":
    start(sys.argv[1], sys.argv[2])
