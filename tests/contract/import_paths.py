"""Record the modules and top-level names of releases, also the internal ones.

    python -m tests.contract.import_paths COMMIT

adds those of a commit to ``import_paths.txt``, unless they cannot be imported today.
"""

from __future__ import annotations

import ast
import io
import subprocess
import sys
import tarfile
from collections.abc import Iterable, Iterator
from importlib import import_module
from pathlib import Path

RECORD = Path(__file__).with_name("import_paths.txt")
DELETED = Path(__file__).with_name("deleted_names.txt")
_HEADER = "# A module of a release, and its top-level names. import_paths.py writes this file.\n"

Paths = dict[str, set[str]]
"""The names of each module."""


def load(file: Path) -> Paths:
    paths: Paths = {}
    for line in file.read_text().splitlines():
        if line and not line.startswith("#"):
            module, *names = line.split()
            paths.setdefault(module, set()).update(names)
    return paths


def missing(module: str, names: Iterable[str]) -> set[str] | None:
    """Return the names that cannot be imported from a module, or None if the module cannot."""
    try:
        imported = import_module(module)
    except ImportError:
        return None
    return {name for name in names if not hasattr(imported, name)}


def of_commit(commit: str) -> Paths:
    archive = subprocess.check_output(["git", "archive", commit, "provision"])
    paths = {}
    with tarfile.open(fileobj=io.BytesIO(archive)) as files:
        for member in files:
            module = member.name.removesuffix(".py").removesuffix("/__init__").replace("/", ".")
            is_importable = all(part.isidentifier() for part in module.split("."))
            if member.name.endswith(".py") and is_importable and not module.endswith("__main__"):
                names = _top_level_names(ast.parse(files.extractfile(member).read()))
                paths[module] = {name for name in names if not name.startswith("_")}
    return paths


def _top_level_names(tree: ast.Module) -> Iterator[str]:
    """Yield the names that a module defines, lists in ``__all__``, or imports as ``x as x``."""
    for node in tree.body:
        if isinstance(node, ast.FunctionDef | ast.ClassDef):
            yield node.name
        elif isinstance(node, ast.ImportFrom):
            yield from (alias.name for alias in node.names if alias.asname == alias.name)
        elif isinstance(node, ast.Assign | ast.AnnAssign):
            targets = node.targets if isinstance(node, ast.Assign) else [node.target]
            parts = [part for target in targets for part in ast.walk(target)]
            names = [
                p.id for p in parts if isinstance(p, ast.Name) and isinstance(p.ctx, ast.Store)
            ]
            yield from names
            if names == ["__all__"]:
                yield from (c.value for c in ast.walk(node.value) if isinstance(c, ast.Constant))


def record(commit: str) -> None:
    paths = load(RECORD)
    for module, names in of_commit(commit).items():
        if (lost := missing(module, names)) is not None:
            paths.setdefault(module, set()).update(names - lost)
    lines = [" ".join([module, *sorted(paths[module])]) + "\n" for module in sorted(paths)]
    RECORD.write_text(_HEADER + "".join(lines))


if __name__ == "__main__":
    record(sys.argv[1])
