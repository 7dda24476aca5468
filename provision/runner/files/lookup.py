"""Find and read the files that tasks name, for example in ``src``."""

import os
from collections.abc import Sequence
from pathlib import Path
from typing import Any

from provision.errors import Location, TaskFailed, did_you_mean
from provision.templating.reads import note_secret

_READ_SIZE = 1 << 16


def find(
    search: Sequence[Path],
    kind: str,
    name: str,
    *,
    at: Location | None = None,
    directory: bool | None = False,
    error: type[TaskFailed] = TaskFailed,
) -> Path:
    """Return the path of a task's file.

    Parameters:
        search: The folders of the role, the task file and the playbook.
        kind: The subfolder to search first in each of them: ``files``, ``templates`` or ``vars``.
        directory: Whether the path must be a folder. None accepts both.
        error: The kind of the error.

    Raises:
        TaskFailed: There is no such file. The hint names a similar one, or the searched folders.
    """
    path = Path(name).expanduser()
    candidates = [path] if path.is_absolute() else []
    if not candidates:
        for folder in search:
            candidates += [folder / kind / name, folder / name]
    for candidate in candidates:
        if directory is None and candidate.exists():
            return candidate
        if directory and candidate.is_dir():
            return candidate
        if directory is False and candidate.is_file():
            return candidate
    folders = list(dict.fromkeys(candidate.parent for candidate in candidates))
    file_names = [entry.name for folder in folders if folder.is_dir() for entry in folder.iterdir()]
    raise error(
        f"Could not find or access '{name}'",
        at=at,
        hint=did_you_mean(path.name, file_names) or f"looked in: {', '.join(map(str, folders))}",
    )


def read(path: Path | str, vault: Any, decrypt: bool, at: Location | None) -> bytes:
    """Return a file's content, decrypted if it is a vault file.

    Raises:
        TaskFailed: The file cannot be read.
        DataError: The file is encrypted, and no password decrypts it.
    """
    try:
        content = _read(path)
    except OSError as error:
        raise TaskFailed(f"cannot read {path}: {error.strerror or error}", at=at) from None
    if decrypt and content.startswith(b"$ANSIBLE_VAULT;"):
        if vault is None:
            raise TaskFailed(
                f"{path} is encrypted with Ansible Vault",
                at=at,
                hint="use --vault-password-file FILE or --ask-vault-pass",
            )
        note_secret()
        return bytes(vault.decrypt_file(Path(path), content))
    return content


def _read(path: Path | str) -> bytes:
    """Read a file. For small files this takes a fifth of the time of ``Path.read_bytes``."""
    handle = os.open(path, os.O_RDONLY)
    try:
        size = max(_READ_SIZE, os.fstat(handle).st_size + 1)
        return b"".join(iter(lambda: os.read(handle, size), b""))
    finally:
        os.close(handle)
