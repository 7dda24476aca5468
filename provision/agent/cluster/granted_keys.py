"""Read and remove the SSH keys that the role access has written."""

from __future__ import annotations

import os
import pwd
from typing import Iterator, List, Tuple

from provision.agent.filesystem import files

_BEGIN = b"# BEGIN people granted access by provision"
_END = b"# END people granted access by provision"


def read() -> List[str]:
    """Return the granted keys of all accounts as ``type base64``."""
    return sorted({_key(line) for path in _key_files() for line in _split(path)[1]} - {""})


def remove(keys: List[str], released: List[str]) -> None:
    """Remove granted keys. Lines outside of the role's block stay.

    Parameters:
        released: keys that move out of the block, so that the role never removes them.
    """
    for path in _key_files():
        before, block, after = _split(path)
        moved = [line for line in block if _key(line) in released]
        kept = [line for line in block if _key(line) not in keys + released]
        if kept != block:
            marked = [_BEGIN + b"\n", *kept, _END + b"\n"] if kept else []
            files.replace(path, b"".join(before + moved + marked + after))


def _key_files() -> Iterator[str]:
    """Yield the files of all accounts, because the login user may have changed since a grant."""
    homes = sorted({account.pw_dir for account in pwd.getpwall()})
    for path in (home + "/.ssh/authorized_keys" for home in homes):
        if os.path.isfile(path) and os.access(path, os.R_OK):
            yield path


def _split(path: str) -> Tuple[List[bytes], List[bytes], List[bytes]]:
    """Return the lines before the role's block, those between its markers, and those after it."""
    lines = files.read_bytes(path).splitlines(keepends=True)
    texts = [line.strip() for line in lines]
    if _BEGIN not in texts or _END not in texts[texts.index(_BEGIN) :]:
        return lines, [], []
    begin = texts.index(_BEGIN)
    end = texts.index(_END, begin)
    return lines[:begin], lines[begin + 1 : end], lines[end + 1 :]


def _key(line: bytes) -> str:
    return " ".join(line.decode(errors="replace").split()[:2])
