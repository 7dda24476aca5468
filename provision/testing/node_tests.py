"""Tell tests for nodes from an application's own tests, by asking pytest for their fixtures.

This file runs as a program, because collecting tests imports them. The source text only adds files:
those that reach nodes without a fixture, and those whose fixtures pytest cannot know.
"""

import ast
import builtins
import inspect
import json
import os
import re
import sys
from collections.abc import Iterable, Iterator, Sequence
from contextlib import suppress
from itertools import product
from pathlib import Path
from typing import Any

import pytest

from provision.verify import plugin as node_fixtures
from provision.verify.configuration import find_configuration
from provision.verify.imports import ProjectImports
from provision.verify.run import PYTEST_OPTIONS

_FIXTURES = {
    name for name, value in vars(node_fixtures).items() if type(value) is type(node_fixtures.host)
}
_PACKAGES = ("provision", "testinfra")
_COMMAND = re.compile(r"provision( |$)|PROVISION_CLUSTER$|ANSIBLE_INVENTORY$")
_Fixture = pytest.FixtureDef[Any]


class _Missing:
    """Stands for a module that is not installed, and for everything in it."""

    def __getattr__(self, name: str) -> _Missing:
        if name.startswith(("_", "pytest")):
            raise AttributeError(name)
        return self

    def __call__(self, *arguments: Any, **keywords: Any) -> Any:
        is_decorator = len(arguments) == 1 and callable(arguments[0])
        return arguments[0] if is_decorator else self

    def __mro_entries__(self, bases: object) -> tuple[type]:
        return (type("Missing", (_MissingBase,), {}),)


class _MissingBase:
    """The base class of classes whose real one is not installed."""


def _tolerate_missing_modules(folder: Path) -> None:
    """Let the files in a folder be imported without the application's dependencies."""
    real_import = builtins.__import__

    def import_or_replace(*arguments: Any, **keywords: Any) -> Any:
        try:
            return real_import(*arguments, **keywords)
        except ModuleNotFoundError:
            if Path(sys._getframe(1).f_code.co_filename).is_relative_to(folder):
                return _Missing()
            raise

    builtins.__import__ = import_or_replace


class _Collection:
    """A pytest plugin that keeps the tests and fixtures of a folder.

    pytest has no public way to get the definitions of fixtures. If the private one changes, this
    program fails, and the source text decides.
    """

    def __init__(self, folder: Path) -> None:
        self._folder = folder
        self._tests: dict[Path, list[pytest.Function]] = {}
        self._conftests: set[Path] = set()
        self._collectors: list[pytest.Collector] = []
        self._incomplete: set[Path] = set()

    def pytest_plugin_registered(self, plugin: object) -> None:
        if inspect.ismodule(plugin) and plugin.__file__:
            self._conftests.add(Path(plugin.__file__))

    def pytest_collectstart(self, collector: pytest.Collector) -> None:
        self._collectors.append(collector)

    def pytest_exception_interact(self, node: pytest.Collector) -> None:
        self._incomplete.add(node.path)

    def pytest_itemcollected(self, item: pytest.Item) -> None:
        if isinstance(item, pytest.Function):
            self._tests.setdefault(item.path, []).append(item)

    def is_for_nodes(self, file: Path) -> bool:
        """Return whether a file uses nodes, or may do so."""
        try:
            trees = _with_helpers([file], self._folder)
            tests = self._tests.get(file, [])
            return (
                any(map(_calls_provision, trees))
                or any(self._uses_nodes(test, trees) for test in tests)
                or self._inherits_unknown_tests(file)
                or ((not tests or file in self._incomplete) and self._names_nodes(file))
            )
        except SyntaxError, ValueError, OSError:
            return True  # The run reports the mistake. Skipping the file would let the test pass.

    def _uses_nodes(self, test: pytest.Function, trees: list[ast.Module]) -> bool:
        fixtures = [
            fixture
            for definitions in test._fixtureinfo.name2fixturedefs.values()
            for fixture in _in_effect(definitions)
        ]
        if any(map(self._reaches_nodes, fixtures)):
            return True
        undefined = {*test.fixturenames} - {"request", *test._fixtureinfo.name2fixturedefs}
        if not undefined.isdisjoint(vars(test.module)):  # A missing module would define it.
            return True
        files = [_file_of(fixture) for fixture in fixtures if "request" in fixture.argnames]
        own_files = [file for file in files if self._is_own(file)]
        if not own_files and "request" not in test.fixturenames:
            return False
        names = _requested_later([*trees, *_with_helpers(own_files, self._folder)], test)
        return names is None or self._leads_to_nodes(names, test)

    def _is_own(self, file: Path) -> bool:
        return file.is_relative_to(self._folder.parent) and "site-packages" not in file.parts

    def _reaches_nodes(self, fixture: _Fixture) -> bool:
        """Return whether a fixture is provision's, or uses provision or testinfra by itself."""
        function = inspect.unwrap(fixture.func)
        if function.__module__ == node_fixtures.__name__:
            return True
        if not self._is_own(_file_of(fixture)):
            return False
        source = inspect.getsource(function)
        tree = ast.parse(f"if True:\n{source}" if source[0].isspace() else source)
        values = map(function.__globals__.get, function.__code__.co_names)
        modules = filter(None, map(inspect.getmodule, values))
        return _calls_provision(tree) or any(
            module.__name__.partition(".")[0] in _PACKAGES for module in modules
        )

    def _leads_to_nodes(self, names: Iterable[str], place: pytest.Item | pytest.Collector) -> bool:
        """Return whether any fixture with one of these names depends on nodes."""
        pending = list(names)
        for name in pending:  # The list grows.
            definitions = place.session._fixturemanager.getfixturedefs(name, place)
            for fixture in _in_effect(definitions or ()):
                if self._reaches_nodes(fixture):
                    return True
                pending += set(fixture.argnames) - set(pending)
        return False

    def _inherits_unknown_tests(self, file: Path) -> bool:
        """Return whether a class has all its tests from a module that is missing."""
        with_tests = {test.cls for test in self._tests.get(file, ())}
        return any(
            issubclass(collector.obj, _MissingBase) and collector.obj not in with_tests
            for collector in self._collectors
            if isinstance(collector, pytest.Class) and collector.path == file
        )

    def _names_nodes(self, file: Path) -> bool:
        """Return whether a file that pytest could not collect names a fixture for nodes."""
        folders = [path for path in file.parents if path.is_relative_to(self._folder)]
        unloaded = {path / "conftest.py" for path in folders} - self._conftests
        trees = _with_helpers([file, *filter(Path.exists, unloaded)], self._folder)
        names: set[str] = set()
        for tree in trees:
            if re.search(r"pytest|def test", ast.unparse(tree)):  # not the application itself
                names.update(node.arg for node in ast.walk(tree) if isinstance(node, ast.arg))
                names.update(_strings(tree))
        if any(map(_calls_provision, trees)):
            return True
        places = [place for place in self._collectors if file.is_relative_to(place.path)]
        if not places:
            return not names.isdisjoint(_FIXTURES)
        place = max(places, key=lambda place: len(place.path.parts))
        names.update(place.session._fixturemanager._getautousenames(place))
        return self._leads_to_nodes(names, place)


def _in_effect(definitions: Sequence[_Fixture]) -> Iterator[_Fixture]:
    """Yield the last definition of a name, and those that it extends."""
    for fixture in reversed(definitions):
        yield fixture
        if fixture.argname not in fixture.argnames:
            return


def _file_of(fixture: _Fixture) -> Path:
    return Path(inspect.getfile(inspect.unwrap(fixture.func)))


def _requested_later(trees: list[ast.Module], test: pytest.Function) -> set[str] | None:
    """Return the names that ``getfixturevalue`` may get, or None if they can be any."""
    parameters = test.callspec.params if hasattr(test, "callspec") else {}
    names = set()
    for node in (node for tree in trees for node in ast.walk(tree)):
        if isinstance(node, ast.Call) and getattr(node.func, "attr", "") == "getfixturevalue":
            match node.args:
                case [ast.Constant(value=str(name))]:
                    names.add(name)
                case [ast.Name(id=name)] if name in parameters:
                    names.add(str(parameters[name]))
                case [ast.Attribute(attr="param")]:
                    names.update(map(str, parameters.values()))
                case _:
                    return None
    return names


def _strings(tree: ast.AST) -> Iterator[str]:
    return (str(node.value) for node in ast.walk(tree) if isinstance(node, ast.Constant))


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


def may_use_nodes(folder: Path, file: Path) -> bool:
    """Return whether a file in a folder of tests may use nodes, without importing anything."""
    return _Collection(folder).is_for_nodes(file)


def main(folder: Path, answer: Path, *files: Path) -> None:
    """Write a JSON list that says for each file whether it is meant for nodes."""
    sys.path += map(str, dict.fromkeys([folder.parent, folder, *(file.parent for file in files)]))
    _tolerate_missing_modules(folder)
    collection = _Collection(folder)
    with suppress(Exception, SystemExit):  # The remaining files count as not collected.
        configuration = find_configuration([folder])
        arguments = [str(folder), "--collect-only", *PYTEST_OPTIONS]
        arguments += configuration.arguments()
        imports = ProjectImports(configuration, [folder])
        code = pytest.main(arguments, plugins=[collection, node_fixtures, imports])
        if code == pytest.ExitCode.INTERNAL_ERROR:
            return
    answer.write_text(json.dumps(list(map(collection.is_for_nodes, files))), encoding="utf-8")


if __name__ == "__main__":
    main(*map(Path, sys.argv[1:]))
    os._exit(0)  # An import may have started threads.
