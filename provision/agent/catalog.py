"""List the modules in their folder, and import them one at a time.

The same code serves the controller (a checkout or an installed wheel) and the node (the
unpacked payload).
"""

from __future__ import annotations

import functools
import importlib
import os
from typing import Any, Dict, List, Optional, Tuple

from provision.agent import modules
from provision.agent.spec import Spec

LEGACY_COLLECTION = "ansible.legacy"
INTERNAL_MODULES = ("foreign", "probe")
"""Modules in the agent's own folder that provision uses internally. Playbooks cannot call them."""
ALIASES = {"systemd_service": "systemd", "yum": "dnf", "dnf5": "dnf"}
"""Aliases of modules. They are repeated here so that looking one up does not import all modules."""


class UnknownModule(LookupError):
    """There is no such module. ``args[0]`` is the requested name."""


@functools.lru_cache(maxsize=None)
def _names() -> Tuple[str, ...]:
    files = os.listdir(os.path.dirname(modules.__file__))
    return tuple(sorted(name[:-3] for name in files if name.endswith(".py")))


def module_names() -> List[str]:
    """Return the short names of all modules, sorted, without importing them."""
    return [name for name in _names() if not name.startswith("_")]


def load_module(name: str) -> Any:
    """Import and return the Python module with ``SPEC`` and ``run(task)``.

    Raises:
        UnknownModule: there is no such module.
    """
    if name in INTERNAL_MODULES:
        return importlib.import_module("provision.agent." + name)
    if name.startswith("_") or name not in _names():
        raise UnknownModule(name)
    return importlib.import_module(modules.__name__ + "." + name)


def spec(name: str) -> Spec:
    """Return the declaration of the module with this short name. Raises UnknownModule."""
    declaration = load_module(name).SPEC
    assert isinstance(declaration, Spec)
    return declaration


def all_specs() -> Dict[str, Spec]:
    """Return all declarations by short name. This imports all modules."""
    return {name: spec(name) for name in module_names()}


@functools.lru_cache(maxsize=None)
def resolve(name: str) -> Optional[str]:
    """Return the short name for a short name, FQCN or alias (``copy``, ``ansible.builtin.copy``).

    Return None if there is no such module. This imports at most that one module.
    """
    collection, _, base_name = name.rpartition(".")
    module = ALIASES.get(base_name, base_name)
    if module in module_names() and collection in ("", LEGACY_COLLECTION, spec(module).collection):
        return module
    return None
