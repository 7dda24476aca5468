"""The modules and names of earlier releases, which stand for today's.

``table.txt`` and ``moved`` say where each one is now, and the other modules have those
without an exact successor.
``provision.old_imports`` imports this package when a program asks for something that is missing.
"""

from __future__ import annotations

import functools
import re
import sys
from importlib import import_module
from importlib.abc import Loader
from importlib.machinery import ModuleSpec
from operator import attrgetter
from pathlib import Path
from types import ModuleType
from typing import Any, NamedTuple

from provision import deprecation
from provision.old_names.moved import MOVED

_ENTRY = re.compile(r"(?P<old>\w+)(?:=(?P<new>[\w.]+))?(?:\((?P<keywords>[\w=,]+)\))?")


class Successor(NamedTuple):
    """Today's place of an old name. ``keywords`` maps its renamed arguments to their new names."""

    module: str
    name: str
    keywords: dict[str, str]


@functools.cache
def table() -> dict[str, dict[str, Successor]]:
    """Return the successors by old module and old name."""
    modules: dict[str, dict[str, Successor]] = {}
    for line in Path(__file__).with_name("table.txt").read_text().splitlines():
        if not line or line.startswith("#"):
            continue
        old_module, new_module, *entries = line.split()
        names = modules.setdefault(f"provision.{old_module}", {})
        for text in entries:
            entry = _ENTRY.fullmatch(text)
            assert entry is not None, line
            keywords = dict(re.findall(r"(\w+)=(\w+)", entry["keywords"] or ""))
            name = entry["new"] or entry["old"]
            names[entry["old"]] = Successor(f"provision.{new_module}", name, keywords)
    return modules


def find_module(name: str) -> ModuleSpec | None:
    """Return the spec of a module or package that only an earlier release had."""
    if name in MOVED:
        return ModuleSpec(name, _MovedModuleLoader())
    if any(f"{module}.".startswith(f"{name}.") for module in table()):
        return ModuleSpec(name, _OldModuleLoader(), is_package=True)
    return None


@functools.cache
def find_name(module: str, name: str) -> Any:
    """Return what an old name stands for, and warn. Raises AttributeError if it never existed."""
    if f"{module}.{name}" in MOVED:
        return import_module(f"{module}.{name}")
    module = next((old for old, new in MOVED.items() if new == module), module)
    successor = table().get(module, {}).get(name)
    if successor is None:
        raise AttributeError(f"module {module!r} has no attribute {name!r}")
    value = attrgetter(successor.name)(import_module(successor.module))
    deprecation.warn(f"{module}.{name}", f"{successor.module}.{successor.name}")
    return deprecation.keywords(**successor.keywords)(value) if successor.keywords else value


class _OldModuleLoader(Loader):
    def exec_module(self, module: ModuleType) -> None:
        vars(module).update(
            __all__=list(table().get(module.__name__, ())),
            __getattr__=functools.partial(find_name, module.__name__),
        )


class _MovedModuleLoader(Loader):
    def exec_module(self, module: ModuleType) -> None:
        deprecation.warn(module.__name__, MOVED[module.__name__])
        sys.modules[module.__name__] = import_module(MOVED[module.__name__])
