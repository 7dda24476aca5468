"""The modules and names of earlier releases, which stand for today's.

``moved.txt`` lists the modules and packages that have moved, and ``table.txt`` the single names.
Both are followed from one move to the next, so a new move needs only a new line. The other modules
here have the names without an exact successor.
``provision.old_imports`` imports this package when a program asks for something that is missing.
"""

from __future__ import annotations

import functools
import re
import sys
from collections.abc import Iterator
from importlib import import_module
from importlib.abc import Loader
from importlib.machinery import ModuleSpec
from operator import attrgetter
from pathlib import Path
from types import ModuleType
from typing import Any, NamedTuple

from provision import deprecation

_FOLDER = Path(__file__).parent
_ENTRY = re.compile(r"(?P<old>\w+)(?:=(?P<new>[\w.]+))?(?:\((?P<keywords>[\w=,]+)\))?")


class Successor(NamedTuple):
    """The next place of an old name. ``keywords`` maps its renamed arguments to their new names."""

    module: str
    name: str
    keywords: dict[str, str]


@functools.cache
def moves() -> dict[str, str]:
    """Return the next name of each module and package that has moved."""
    return {f"provision.{old}": f"provision.{new}" for old, new in _rows("moved.txt")}


@functools.cache
def table() -> dict[str, dict[str, Successor]]:
    """Return the successors by old module and old name."""
    modules: dict[str, dict[str, Successor]] = {}
    for old_module, new_module, *entries in _rows("table.txt"):
        names = modules.setdefault(f"provision.{old_module}", {})
        for text in entries:
            entry = _ENTRY.fullmatch(text)
            assert entry is not None, text
            keywords = dict(re.findall(r"(\w+)=(\w+)", entry["keywords"] or ""))
            name = entry["new"] or entry["old"]
            names[entry["old"]] = Successor(f"provision.{new_module}", name, keywords)
    return modules


@functools.cache
def current_name(module: str) -> str:
    """Return the name of a module after all its moves, and those of its packages."""
    prefix = module
    while prefix and prefix not in moves():
        prefix = prefix.rpartition(".")[0]
    if not prefix:
        return module
    return current_name(moves()[prefix] + module.removeprefix(prefix))


def find_module(name: str) -> ModuleSpec | None:
    """Return the spec of a module or package that only an earlier release had."""
    if _path(name).with_suffix(".py").is_file():
        return ModuleSpec(name, _MovedModuleLoader())
    # Python would load the files of a moved package again under the old name, which duplicates
    # their classes. So a package is replaced with an empty one, and only its modules are shared.
    is_old = any(f"{module}.".startswith(f"{name}.") for module in (*table(), *moves()))
    if is_old or _is_package(name) or _successors(name):
        return ModuleSpec(name, _OldModuleLoader(), is_package=True)
    return None


@functools.cache
def find_name(module: str, name: str) -> Any:
    """Return what an old name stands for, and warn. Raises AttributeError if it never existed."""
    if name in _successors(module):
        old_module, successor = _successors(module)[name]
        value, new_name = _follow(successor)
        deprecation.warn(f"{old_module}.{name}", new_name)
        return value
    child = f"{module}.{name}"
    if current_name(child) != child and find_module(child):
        return import_module(child)
    is_moved_package = current_name(module) != module and _is_package(module)
    # Tools such as inspect ask every loaded module for __file__, which must not cause a warning.
    if is_moved_package and not name.startswith("_"):
        value = getattr(import_module(current_name(module)), name)
        deprecation.warn(module, current_name(module))
        return value
    raise AttributeError(f"module {module!r} has no attribute {name!r}")


def _follow(successor: Successor) -> tuple[Any, str]:
    """Return the value of a successor, which may have moved on, and its full name today."""
    module = import_module(current_name(successor.module))
    later = _successors(successor.module).get(successor.name)
    if later and successor.name not in vars(module):
        value, full_name = _follow(later[1])
    else:
        value, full_name = attrgetter(successor.name)(module), f"{module.__name__}.{successor.name}"
    if successor.keywords:
        value = deprecation.keywords(**successor.keywords)(value)
    return value, full_name


@functools.cache
def _successors(module: str) -> dict[str, tuple[str, Successor]]:
    """Return the names that a module has lost in any of its places, each with that place."""
    places = [place for place in table() if current_name(place) == current_name(module)]
    return {
        name: (place, successor) for place in places for name, successor in table()[place].items()
    }


def _path(module: str) -> Path:
    """Return where a module is today, without a suffix."""
    return _FOLDER.parent.joinpath(*current_name(module).split(".")[1:])


def _is_package(module: str) -> bool:
    return (_path(module) / "__init__.py").is_file()


def _rows(file: str) -> Iterator[list[str]]:
    for line in (_FOLDER / file).read_text().splitlines():
        if line and not line.startswith("#"):
            yield line.split()


class _OldModuleLoader(Loader):
    def exec_module(self, module: ModuleType) -> None:
        vars(module).update(
            __all__=list(_successors(module.__name__)),
            __getattr__=functools.partial(find_name, module.__name__),
        )


class _MovedModuleLoader(Loader):
    def exec_module(self, module: ModuleType) -> None:
        new_name = current_name(module.__name__)
        deprecation.warn(module.__name__, new_name)
        sys.modules[module.__name__] = import_module(new_name)
