"""Read the files that users write, in the encodings in which editors save them."""

import json
import stat
import threading
from pathlib import Path

from provision.errors import DataError, Location

MAX_BYTES = 50 * 2**20
"""The size limit of playbooks, inventories and other files that are parsed. YAML needs up to 400
times its size in memory."""

_pipe_contents: dict[tuple[int, int], bytes] = {}
_pipe_lock = threading.Lock()


def read_bytes(path: Path) -> bytes:
    """Return the content of a file that will be parsed. A pipe gives the same content each time.

    Raises:
        DataError: the file is larger than MAX_BYTES.
        OSError: the file cannot be read.
    """
    status = path.stat()
    if not stat.S_ISFIFO(status.st_mode):
        return _read(path)
    pipe = (status.st_dev, status.st_ino)
    with _pipe_lock:
        if pipe not in _pipe_contents:
            _pipe_contents[pipe] = _read(path)
        return _pipe_contents[pipe]


def _read(path: Path) -> bytes:
    with path.open("rb") as file:
        # One read of MAX_BYTES would allocate that much for every small file.
        content = file.read(2**16)
        if len(content) == 2**16:
            content += file.read(MAX_BYTES)
    check_size(len(content), str(path))
    return content


def check_size(size: int, file: str) -> None:
    """Raise DataError if a file of this size is too large to be parsed."""
    if size > MAX_BYTES:
        raise DataError(
            f"this file is larger than the limit of {MAX_BYTES // 2**20} MiB",
            at=Location(file),
            hint="split it, or leave bulk data in a file of its own and send that with `copy`",
        )


def decode(content: bytes, file: str, *, escape: bool = False) -> str:
    """Return the text of a file in UTF-8, UTF-16 or UTF-32, without its byte order mark.

    Parameters:
        escape: keep bytes that are not UTF-8 as surrogates, for formats whose comments are dropped.

    Raises:
        DataError: the file has another encoding.
    """
    errors = "surrogateescape" if escape else "strict"
    try:
        return content.decode(json.detect_encoding(content), errors)
    except UnicodeDecodeError as error:
        line = error.object[: error.start].count(b"\n") + 1
        raise not_text(Location(file, line), error.encoding) from None


def not_text(at: Location, encoding: str = "utf-8") -> DataError:
    """Return the error for a line that is not in its file's encoding."""
    return DataError(
        f"this file is not {encoding.upper()} text",
        at=at,
        hint="save it as UTF-8; this line is damaged, or has another encoding, such as Latin-1",
    )
