"""Let ``monkeypatch`` also replace a name in the modules that import it lazily.

A lazy import binds its name at the first use. Without this, a module would miss a replacement if
an earlier test has used the name, or keep the replacement for all later tests.
"""

import importlib
import re
from collections import defaultdict
from functools import cache
from pathlib import Path
from types import ModuleType

import pytest

ROOT = Path(__file__).parents[1]
LAZY_IMPORT = re.compile(r"^lazy from (\S+) import (\([^)]*|.*)", re.M)

_setattr = pytest.MonkeyPatch.setattr


@cache
def _importers():
    """Return the full names that lazy imports bind, by the full name that they import."""
    importers = defaultdict(list)
    for path in (ROOT / "provision").rglob("*.py"):
        module = ".".join(path.relative_to(ROOT).with_suffix("").parts).removesuffix(".__init__")
        for source, names in LAZY_IMPORT.findall(path.read_text()):
            for name, alias in re.findall(r"(\w+)(?: as (\w+))?", names):
                importers[f"{source}.{name}"].append((module, alias or name))
    return importers


def _setattr_everywhere(patch, target, *arguments, **options):
    if isinstance(target, ModuleType):
        full_name, value = f"{target.__name__}.{arguments[0]}", arguments[1]
    else:
        full_name, value = target if isinstance(target, str) else "", arguments[0]
    for module, name in _importers().get(full_name, ()):
        _setattr(patch, importlib.import_module(module), name, value)
    _setattr(patch, target, *arguments, **options)


pytest.MonkeyPatch.setattr = _setattr_everywhere
