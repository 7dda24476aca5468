"""Read, compare, back up and atomically replace files on the node."""

from __future__ import annotations

import contextlib
import errno
import os
import shlex
import stat
import time
from typing import BinaryIO, Callable, Dict, Iterable, Optional, Tuple, Union

from provision.agent import temporary_files
from provision.agent.filesystem import safe_path
from provision.agent.spec import Param
from provision.agent.task import ModuleFailed, ModuleTask

_ACL = "system.posix_acl_access"

MAX_DIFF_SIZE = 100 * 1024
"""The largest file in bytes whose content appears in a diff."""

WRITEBACK_SIZE = 8 << 20
"""The number of bytes of streamed content to write to disk at a time."""

FALLBACK_TEMP_FOLDER = "/tmp"
"""The folder for temporary files if the file's own folder is not writable."""

_CANNOT_REPLACE_ERRNOS = (errno.EACCES, errno.EBUSY, errno.EPERM, errno.EXDEV)

CHECKSUM_ALGORITHM = Param(
    "checksum_algorithm",
    "The checksum's algorithm.",
    default="sha1",
    choices=("md5", "sha1", "sha224", "sha256", "sha384", "sha512"),
    aliases=("checksum", "checksum_algo"),
)

BACKUP = Param("backup", "Keep a copy of the previous file beside it.", type="bool", default=False)
VALIDATE = Param(
    "validate",
    "A command that must accept the new file before it is put in place; %s is its path.",
)
UNSAFE_WRITES = Param(
    "unsafe_writes",
    "Write in place where a file cannot be replaced, such as one mounted into a container. The "
    "default is the environment variable ANSIBLE_UNSAFE_WRITES.",
    type="bool",
)


def umask() -> int:
    """Return the process's umask, without changing it if /proc is available."""
    with contextlib.suppress(OSError), open("/proc/self/status") as status:
        for line in status:
            if line.startswith("Umask:"):
                return int(line.split()[1], 8)
    value = os.umask(0o022)
    os.umask(value)
    return value


def digest(path: str, algorithm: str = "sha1") -> str:
    """Return the hex digest of a file. Raises OSError, or ModuleFailed for an unknown algorithm."""
    with open(path, "rb") as file:
        if algorithm == "sha1" and os.fstat(file.fileno()).st_size < MAX_BUILTIN_SHA1_SIZE:
            return sha1(file.read())
        import hashlib

        try:
            hasher = hashlib.new(algorithm)
        except ValueError:
            raise ModuleFailed(
                f"the digest algorithm '{algorithm}' is not available here"
            ) from None
        for chunk in iter(lambda: file.read(1 << 20), b""):
            hasher.update(chunk)
    return hasher.hexdigest()


def md5sum(content: Union[bytes, str]) -> Optional[str]:
    """Return the MD5 of bytes, or of the file at a path; None where MD5 is forbidden (FIPS)."""
    import hashlib

    try:
        if isinstance(content, str):
            return digest(content, "md5")
        return hashlib.md5(content).hexdigest()
    except (ValueError, ModuleFailed):
        return None


def read_bytes(path: str) -> bytes:
    """Return a file's content. Raises ModuleFailed if it cannot be read."""
    try:
        with safe_path.pinned(path) as pinned, open(pinned, "rb") as file:
            return file.read()
    except OSError as error:
        raise ModuleFailed(f"cannot read {path}: {error.strerror}") from None


def diff_text(content: Optional[bytes]) -> str:
    """Return content for a diff: text, or one line that describes binary or large content."""
    if not content:
        return ""
    if b"\0" in content[:8192]:
        return f"(binary, {len(content)} bytes, sha1 {sha1(content)})\n"
    if len(content) > MAX_DIFF_SIZE:
        return f"({len(content)} bytes, sha1 {sha1(content)})\n"
    return content.decode("utf-8", "replace")


def content_diff(
    path: str,
    before: Optional[bytes],
    after: Optional[bytes],
    after_header: Optional[str] = None,
) -> Dict[str, str]:
    """Return the ``diff`` of a file's content."""
    return {
        "before": diff_text(before),
        "after": diff_text(after),
        "before_header": path,
        "after_header": after_header or path,
    }


def backup(path: str) -> str:
    """Copy a file beside itself with its ownership, mode and times; return the copy's path."""
    stamp = time.strftime("%Y-%m-%d@%H:%M:%S~", time.localtime())
    copy = f"{path}.{os.getpid()}.{stamp}"
    serial = 0
    while os.path.lexists(copy):
        serial += 1
        copy = f"{path}.{os.getpid()}.{serial}.{stamp}"
    import shutil

    try:
        with safe_path.pinned(path) as original, safe_path.pinned_name(copy) as name:
            info = os.stat(original)
            # Only the owner can read the copy until it has the original's owner and mode.
            handle = os.open(name, os.O_WRONLY | os.O_CREAT | os.O_EXCL, 0o600)
            with os.fdopen(handle, "wb") as target:
                with open(original, "rb") as source:
                    shutil.copyfileobj(source, target, 1 << 20)
                target.flush()
                mode = _inherit(handle, info, (-1, -1))
                shutil.copystat(original, safe_path.of_descriptor(handle, name))
                if (info.st_uid, info.st_gid) != (os.geteuid(), os.getegid()):
                    os.fchmod(handle, _without_set_id(mode))  # as in Ansible
    except OSError as error:
        raise ModuleFailed(f"cannot back up {path}: {error.strerror}") from None
    return copy


def validator(task: ModuleTask, command: Optional[str]) -> Optional[Callable[[str], None]]:
    """Return a function that runs the ``validate`` command on a path.

    The function raises ModuleFailed if the command fails.
    """
    if not command:
        return None
    if "%s" not in command:
        raise task.fail(f"validate must contain %s where the file's path goes: {command}")
    words = shlex.split(command)

    def check(path: str) -> None:
        completed = task.run([word.replace("%s", path) for word in words])
        if completed.rc != 0:
            raise task.fail(
                f"failed to validate: {command}: exit status {completed.rc}: "
                f"{(completed.stderr or completed.stdout).strip()[-2000:]}",
                **completed._asdict(),
            )

    return check


def replace(
    path: str,
    content: Union[bytes, "os.PathLike[str]", str, Iterable[bytes]],
    mode: Optional[int] = None,
    owner: Tuple[int, int] = (-1, -1),
    check: Optional[Callable[[str], None]] = None,
    unsafe_writes: bool = False,
    times: Optional[Tuple[int, int]] = None,
) -> None:
    """Replace a file atomically: readers see the old or the new content, never a part.

    Parameters:
        content: bytes, the path of a file to copy, or an iterable of bytes.
        mode: permission bits. None keeps the current file's, or uses 0666 less the umask.
        owner: the user ID and group ID. -1 keeps the current file's, if this user may set it.
        check: called with the temporary file's path before the file is replaced.
        unsafe_writes: write in place if the file cannot be replaced.
        times: the access time and the modification time in nanoseconds. None is now.

    Raises:
        ModuleFailed: the file cannot be written, or ``check`` fails. The old file is untouched.
    """
    old_status = safe_path.status(path)
    # Some validators look at a file's suffix. Without a validator, use ".tmp" so that no program
    # mistakes the temporary file for configuration.
    suffix = os.path.splitext(path)[1] if check else ".tmp"
    try:
        with safe_path.pinned_name(path) as name, temporary_files.temporary(
            _folder_for_temporary(name, unsafe_writes and old_status is not None), suffix
        ) as (handle, temporary):
            with os.fdopen(handle, "wb") as file:
                _write(content, file)
                file.flush()
                if check:
                    in_same_folder = os.path.dirname(temporary) != FALLBACK_TEMP_FOLDER
                    folder = os.path.dirname(path) if in_same_folder else FALLBACK_TEMP_FOLDER
                    check(os.path.join(folder, os.path.basename(temporary)))
                inherited_mode = _inherit(handle, old_status, owner)
                if old_status:
                    # Without its ACL, the file's group would get the permissions of the ACL's mask.
                    with contextlib.suppress(OSError, AttributeError):  # macOS has no setxattr
                        os.setxattr(handle, _ACL, os.getxattr(name, _ACL, follow_symlinks=False))
                os.fchmod(file.fileno(), inherited_mode if mode is None else mode)
                if times:
                    os.utime(file.fileno(), ns=times)
                os.fsync(file.fileno())
            _move(temporary, name, unsafe_writes)
    except OSError as error:
        raise ModuleFailed(f"cannot write {path}: {error.strerror or error}") from None


def default_mode(old_status: Optional[os.stat_result], owner: Tuple[int, int]) -> int:
    """Return the mode of a file that replaces one with this status, or of a new file.

    As with chown, a new owner or group does not inherit the set-ID bits of a program.
    """
    if not old_status:
        return 0o666 & ~umask()
    mode = stat.S_IMODE(old_status.st_mode)
    if owner[0] in (-1, old_status.st_uid) and owner[1] in (-1, old_status.st_gid):
        return mode
    return _without_set_id(mode)


def _without_set_id(mode: int) -> int:
    return mode & ~stat.S_ISUID & ~(stat.S_ISGID if mode & stat.S_IXGRP else 0)


def _inherit(handle: int, old_status: Optional[os.stat_result], owner: Tuple[int, int]) -> int:
    """Give a new file ``owner``, or else the old file's; return the mode that it inherits.

    Only root can give a file away. Another user keeps it, and if the old group is not one of
    that user's, the new group gets no more access than everybody had.
    """
    if owner != (-1, -1):
        os.fchown(handle, *owner)
    if not old_status:
        return default_mode(None, owner)
    if owner[0] == -1:
        with contextlib.suppress(PermissionError):
            os.fchown(handle, old_status.st_uid, -1)
    withheld = 0
    if owner[1] == -1:
        try:
            os.fchown(handle, -1, old_status.st_gid)
        except PermissionError:
            withheld = stat.S_IRWXG & ~(old_status.st_mode << 3)
    new_status = os.fstat(handle)
    return default_mode(old_status, (new_status.st_uid, new_status.st_gid)) & ~withheld


def _folder_for_temporary(name: str, unsafe_writes: bool) -> str:
    """Return the file's own folder, or the fallback if only the file itself can be written."""
    folder = os.path.dirname(name)
    return FALLBACK_TEMP_FOLDER if unsafe_writes and not os.access(folder, os.W_OK) else folder


def _write(content: Union[bytes, "os.PathLike[str]", str, Iterable[bytes]], file: BinaryIO) -> None:
    if isinstance(content, bytes):
        file.write(content)
    elif isinstance(content, (str, os.PathLike)):
        import shutil

        with safe_path.pinned(os.fspath(content)) as pinned, open(pinned, "rb") as source:
            shutil.copyfileobj(source, file, 1 << 20)
    else:
        _write_pieces(content, file)


def _write_pieces(pieces: Iterable[bytes], file: BinaryIO) -> None:
    """Start writing to the disk while more data arrives, so that the final fsync is fast.

    posix_fadvise(2) with POSIX_FADV_DONTNEED starts the write. macOS does not have it.
    """
    start = end = 0
    for piece in pieces:
        file.write(piece)
        end += len(piece)
        if end - start >= WRITEBACK_SIZE and hasattr(os, "posix_fadvise"):
            os.posix_fadvise(file.fileno(), start, end - start, os.POSIX_FADV_DONTNEED)
            start = end


def _move(temporary: str, path: str, unsafe_writes: bool) -> None:
    try:
        os.replace(temporary, path)
    except OSError as error:
        if not unsafe_writes or error.errno not in _CANNOT_REPLACE_ERRNOS:
            raise
        import shutil

        with safe_path.pinned(path) as pinned, open(pinned, "wb") as target, open(
            temporary, "rb"
        ) as source:
            shutil.copyfileobj(source, target, 1 << 20)
        os.unlink(temporary)


def existing_parent(task: ModuleTask, path: str) -> bool:
    """Return whether the folder of ``path`` exists.

    In check mode, assume that an earlier task would have created a missing folder.

    Raises:
        ModuleFailed: the folder does not exist, and the task is not in check mode.
    """
    folder = os.path.dirname(path) or "."
    if os.path.isdir(folder):
        return True
    if not task.check or task.nothing_pending:
        raise task.fail(
            f"the directory {folder} of {path} does not exist; create it first with the file "
            "module, state=directory"
        )
    return False


MAX_BUILTIN_SHA1_SIZE = 1 << 20
"""The size up to which Python's own SHA-1 is faster than loading OpenSSL, which takes 5 ms."""


def sha1(content: bytes) -> str:
    """Return the hex digest of bytes."""
    if len(content) < MAX_BUILTIN_SHA1_SIZE:
        try:
            from _sha1 import sha1 as builtin_sha1  # type: ignore[import-not-found]
        except ImportError:  # a Python may be built without it
            pass
        else:
            return str(builtin_sha1(content).hexdigest())
    import hashlib

    return hashlib.sha1(content).hexdigest()
