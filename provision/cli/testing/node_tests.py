"""Tell tests for nodes from an application's own tests, which cannot even be imported here."""

from __future__ import annotations

import ast
import re
from collections.abc import Iterator
from itertools import product
from pathlib import Path

_FIXTURES = frozenset({"host", "cluster", "checks", "plan", "ahead", "_testinfra_host"})
_PACKAGES = ("provision", "testinfra")
_COMMAND = re.compile(r"provision( |$)|PROVISION_CLUSTER$|ANSIBLE_INVENTORY$")

_Function = ast.FunctionDef | ast.AsyncFunctionDef


def is_for_nodes(file: Path, folder: Path) -> bool:
    """Return whether a test file uses nodes, by itself or through files below ``folder``."""
    conftests = [path / "conftest.py" for path in file.parents if path.is_relative_to(folder)]
    try:
        own = _with_helpers([file], folder)
        trees = [*own, *_with_helpers([path for path in conftests if path.exists()], folder)]
    except (SyntaxError, ValueError, OSError):
        return True  # pytest reports the mistake. Skipping the file would let the test pass.
    fixtures = {
        function.name: function
        for tree in reversed(trees)
        for function in _functions(tree)
        if "fixture(" in _decorators(function) or _decorators(function).endswith("fixture")
    }

    def needs_nodes(function: _Function, seen: frozenset[str] = frozenset()) -> bool:
        return _calls_provision(function) or any(
            needs_nodes(fixtures[name], seen | {name})
            if name in fixtures and name not in seen
            else name in _FIXTURES
            for name in _requested(function)
        )

    tests = [f for tree in own for f in _functions(tree) if f.name.startswith("test")]
    automatic = [function for function in fixtures.values() if "autouse" in _decorators(function)]
    return any(map(_calls_provision, own)) or any(map(needs_nodes, [*tests, *automatic]))


def _with_helpers(files: list[Path], folder: Path) -> list[ast.Module]:
    """Parse files, and the modules of the project that they import."""
    trees = []
    for file in files:  # The list grows.
        trees.append(ast.parse(file.read_bytes()))
        roots = [path for path in file.parents if path.is_relative_to(folder.parent)]
        for root, name, suffix in product(roots, _imported(trees[-1]), (".py", "/__init__.py")):
            path = root / (name.strip(".").replace(".", "/") + suffix)
            if path not in files and path.is_file():
                files.append(path)
    return trees


def _imported(tree: ast.AST) -> Iterator[str]:
    for node in ast.walk(tree):
        match node:
            case ast.Import(names=names):
                yield from (alias.name for alias in names)
            case ast.ImportFrom(module=module, names=names):
                yield module or "__init__"
                yield from (f"{module or ''}.{alias.name}" for alias in names)
            case ast.Assign(targets=[ast.Name(id="pytest_plugins")], value=value):
                yield from re.findall(r"\w[\w.]*", ast.unparse(value))


def _functions(tree: ast.AST) -> Iterator[_Function]:
    return (node for node in ast.walk(tree) if isinstance(node, _Function))


def _decorators(function: _Function) -> str:
    return " ".join(map(ast.unparse, function.decorator_list))


def _requested(function: _Function) -> set[str]:
    """Return the names of the fixtures that a test or a fixture asks for."""

    def words(pattern: str) -> set[str]:
        return set(re.findall(r"\w+", " ".join(re.findall(pattern, _decorators(function)))))

    names = {argument.arg for argument in (*function.args.args, *function.args.kwonlyargs)}
    return names - words(r"parametrize\(('.*?'|[(\[].*?[)\]])") | words(r"usefixtures\((.*?)\)")


def _calls_provision(node: ast.AST) -> bool:
    match node:
        case ast.Expr(value=ast.Constant()):  # a docstring
            return False
        case ast.Import(names=names):
            return any(alias.name.partition(".")[0] in _PACKAGES for alias in names)
        case ast.ImportFrom(module=str(module), level=0):
            return module.partition(".")[0] in _PACKAGES
        case ast.Constant(value=str(text)):
            return bool(_COMMAND.match(text))
        case ast.Name(id="testinfra_hosts"):
            return True
    return any(map(_calls_provision, ast.iter_child_nodes(node)))
