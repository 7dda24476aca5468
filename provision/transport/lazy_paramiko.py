"""Make ``import paramiko`` faster by delaying the parts that most commands never use.

Paramiko's ``__init__`` imports all of Paramiko: its SFTP client and server, Invoke (only needed
for ``Match exec``; it loads unittest.mock and asyncio), and importlib.metadata (for Paramiko's own
version number). Without this module, the import takes 250 ms of CPU time instead of 120 ms, which
makes every ``provision play`` with an SSH host 15% slower.

The placeholders in ``sys.modules`` are necessary because Python has no lazy imports for code of
other packages, and importlib's LazyLoader loads a module at its ``import`` on Python 3.11. A
placeholder for Invoke alone would be simpler, but the import would take 30 ms longer.

Import this module before Paramiko.
"""

from __future__ import annotations

import importlib
import importlib.util
import sys
import threading
import types
from typing import Any

_init_lock = threading.RLock()


class LazyModule(types.ModuleType):
    """A placeholder that imports the real module when it is first used."""

    def __getattr__(self, attribute: str) -> Any:
        if sys.modules.get(self.__name__) is self:
            del sys.modules[self.__name__]
        return getattr(importlib.import_module(self.__name__), attribute)


class LazyPackage(types.ModuleType):
    """A package whose ``__init__`` only runs if a requested name is in none of its modules.

    Classes are first searched in the module with their name: ``paramiko.Ed25519Key`` is in
    ``paramiko.ed25519key``.
    """

    def __getattr__(self, attribute: str) -> Any:
        name = f"{self.__name__}.{attribute.lower()}"
        if attribute.startswith("__"):
            raise AttributeError(attribute)
        if importlib.util.find_spec(name) is not None:
            module = importlib.import_module(name)
            value = module if name.endswith(attribute) else getattr(module, attribute, None)
            if value is not None:
                return value
        with _init_lock:  # several threads connect at the same time
            if "_has_run" not in vars(self):
                self._has_run = True
                spec = self.__spec__
                assert spec is not None
                assert spec.loader is not None
                spec.loader.exec_module(self)
            if attribute not in vars(self):
                raise AttributeError(f"module '{self.__name__}' has no attribute '{attribute}'")
            return vars(self)[attribute]


def _prepare() -> None:
    sys.modules.setdefault("invoke", LazyModule("invoke"))
    if "paramiko" in sys.modules:
        return
    spec = importlib.util.find_spec("paramiko")
    assert spec is not None
    package = sys.modules["paramiko"] = LazyPackage("paramiko")
    # Paramiko sends its version to servers. Reading the real one is slow.
    vars(package).update(
        __spec__=spec,
        __file__=spec.origin,
        __path__=spec.submodule_search_locations,
        __version__="provision",
    )


_prepare()
