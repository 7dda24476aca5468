"""End the process without freeing each module and object, which takes 15 ms or more.

This happens in the last exit handler. Python has then waited for all threads, and the other
handlers have removed their temporary files.
"""

import atexit
import os
import stat
import sys
from collections.abc import Iterator
from contextlib import contextmanager, suppress


@contextmanager
def after_system_exit() -> Iterator[None]:
    """Skip Python's teardown if the block raises SystemExit, which the caller must not catch."""
    codes: list[object] = []
    # Handlers run in reverse order, so one that a tool such as coverage has added would be lost.
    if hasattr(atexit, "_ncallbacks") and atexit._ncallbacks() == 0:
        atexit.register(_exit, codes, _open_files())
    try:
        yield
    except SystemExit as request:
        codes.append(request.code)
        raise


def _exit(codes: list[object], inherited_files: set[int] | None) -> None:
    if not codes or not isinstance(codes[0], int):
        return
    # Plugins may rely on finalizers, and a file that is still open may have buffered data.
    if any(name.startswith("ansible") for name in list(sys.modules)):
        return
    if inherited_files is None or _open_files() != inherited_files:
        return
    with suppress(OSError, ValueError):  # Python's own exit handles a stream that fails.
        for stream in filter(None, (sys.stdout, sys.stderr, sys.__stdout__, sys.__stderr__)):
            stream.flush()
        os._exit(codes[0])


def _open_files() -> set[int] | None:
    """Return the descriptors of regular files, or None if this system does not list them."""
    try:
        descriptors = [int(name) for name in os.listdir("/dev/fd")]  # noqa: PTH208 - a slow import
    except OSError:
        return None
    files = set()
    for descriptor in descriptors:
        with suppress(OSError):  # The listing's own descriptor is closed by now.
            if stat.S_ISREG(os.fstat(descriptor).st_mode):
                files.add(descriptor)
    return files
