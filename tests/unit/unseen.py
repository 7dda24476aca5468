"""Hide files from the code under test."""

import errno
import io
import os
from contextlib import contextmanager
from functools import partial
from pathlib import Path

import pytest


@contextmanager
def denied(folder):
    """Deny access to everything in a folder, and to links to it. Modes do not stop root."""

    def refuse(real, path, *arguments, **options):
        if not isinstance(path, int) and folder in Path(os.path.realpath(path)).parents:
            raise PermissionError(errno.EACCES, "Permission denied", str(path))
        return real(path, *arguments, **options)

    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(os, "stat", partial(refuse, os.stat))
        patch.setattr(io, "open", partial(refuse, io.open))
        yield
