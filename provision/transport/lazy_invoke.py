"""Load Invoke when it is first used, with importlib's LazyLoader.

Paramiko imports Invoke, which takes a tenth of a short playbook run. Only ``raw`` tasks and, on
a machine without ssh, ``Match exec`` use it. The command line calls `defer`; other programs that
import provision are not affected.
"""

import sys
import threading
from importlib.machinery import ModuleSpec, PathFinder
from importlib.util import LazyLoader

_lock = threading.Lock()


class _Finder:
    def find_spec(self, name: str, path: object, target: object = None) -> ModuleSpec | None:
        spec = PathFinder.find_spec(name) if name == "invoke" else None
        if spec is not None and spec.loader is not None:
            spec.loader = LazyLoader(spec.loader)
        return spec


def defer() -> None:
    """Make ``import invoke`` lazy in this process."""
    sys.meta_path.insert(0, _Finder())


def load() -> None:
    """Load Invoke before its first use, in one thread at a time."""
    with _lock:
        import paramiko  # noqa: F401, PLC0415 - it must not import Invoke at the same time
        from invoke import run  # noqa: F401, PLC0415
