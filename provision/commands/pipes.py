"""Give child processes the input that the command line names as a pipe, such as `-e @<(command)`.

A pipe can be read only once, so each child gets a new one with the same content.
"""

import fcntl
import os
import re
import stat
import threading
from collections.abc import Iterator, Sequence
from contextlib import ExitStack, contextmanager, suppress
from pathlib import Path

from provision import text_files

_PASSWORD_OPTION = re.compile(r"--(become|conn|connection)-pass(word)?-file")
_DESCRIPTOR = re.compile(r"(^(?:-\w)?|[=@])(/dev/stdin|/(?:dev|proc/self)/fd/(\d+))$")


def contents(words: Sequence[str]) -> list[bytes]:
    """Return the content of each pipe that the words name."""
    return [content for content in map(_content, _without_dashes(words)) if content is not None]


@contextmanager
def copied(words: Sequence[str]) -> Iterator[tuple[list[str], list[int]]]:
    """Yield the words with copies in place of pipes, and the descriptors that a child needs."""
    with ExitStack() as stack:
        new_words, descriptors = [], []
        for word in _without_dashes(words):
            content = _content(word)
            if content is None:
                new_words.append(word)
                continue
            readable, writable = os.pipe()
            stack.callback(os.close, readable)
            threading.Thread(target=_fill, args=(writable, content), daemon=True).start()
            descriptors.append(readable)
            new_words.append(_DESCRIPTOR.sub(rf"\1/dev/fd/{readable}", word))
        yield new_words, descriptors


def _without_dashes(words: Sequence[str]) -> Iterator[str]:
    """Yield the words, with /dev/stdin for a password file that is given as a dash."""
    for earlier, word in zip(["", *words], words, strict=False):
        option = earlier if word == "-" else word.removesuffix("=-")
        is_dash = word.endswith("-") and _PASSWORD_OPTION.fullmatch(option)
        yield f"{word[:-1]}/dev/stdin" if is_dash else word


def _fill(descriptor: int, content: bytes) -> None:
    with suppress(BrokenPipeError), os.fdopen(descriptor, "wb") as pipe:
        pipe.write(content)


def _content(word: str) -> bytes | None:
    """Return the content of the pipe that a word names by its descriptor, or else None."""
    if not (match := _DESCRIPTOR.search(word)):
        return None
    descriptor = int(match[3] or 0)
    try:
        is_output = fcntl.fcntl(descriptor, fcntl.F_GETFL) & os.O_ACCMODE == os.O_WRONLY
        mode = os.fstat(descriptor).st_mode
    except OSError, OverflowError:  # The option's own check reports this.
        return None
    if is_output or descriptor in (1, 2) or not stat.S_ISFIFO(mode):
        return None
    return text_files.read_bytes(Path(match[2]))
