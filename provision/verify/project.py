"""Apply a project's configuration and hooks to its own tests, and never to the built-in checks.

Many projects hide their tests for nodes from plain pytest, which has no cluster. So a setting that
leaves nothing to run does not apply, and a note names the tests that any other one leaves out.
"""

from __future__ import annotations

import inspect
import sys
from collections.abc import Generator, Iterable, Sequence
from fnmatch import fnmatch
from pathlib import Path
from typing import Any

import pytest

from provision import grouping
from provision.terminal import clean, quantity
from provision.verify.configuration import DEFAULTS, find_configuration
from provision.verify.failures import shown_path
from provision.verify.imports import ProjectImports
from provision.verify.results import SUITE

_PYTEST_PLUGINS = ("main", "mark", "funcmanage")
"""The parts of pytest that select and order tests."""


class ProjectTests:
    """A pytest plugin that selects a project's tests.

    Parameters:
        paths: one or more files, folders or ``FILE::TEST``.

    Attributes:
        configuration: the project's settings.
        imports: a second plugin that the run needs.
    """

    def __init__(self, paths: Sequence[Path | str]) -> None:
        self._paths = [Path(str(path).partition("::")[0]).resolve() for path in paths]
        self.configuration = configuration = find_configuration(self._paths)
        self.imports = ProjectImports(configuration, self._paths)
        self._source = shown_path(configuration.file or ".")
        self._messages: list[str] = []
        self._with_tests: set[Path] = set()
        self._skipped: set[Path] = set()
        if configuration.problem:
            self._messages.append(f"warning: ignoring {self._source}: {configuration.problem}")
        left_out = {path: configuration.left_out(path) for path in self._paths}
        if emptied := [p for p in self._paths if left_out[p] and not configuration.files_in(p)]:
            self.configuration = configuration.with_default_files()
            self._note(f"all tests in {_names(emptied)}; running them anyway")
        elif files := [file for files in left_out.values() for file in files]:
            self._note(_names(files))

    def _note(self, tests: str) -> None:
        self._messages.append(f"note: {self._source} leaves out {tests}")

    @pytest.hookimpl(tryfirst=True)
    def pytest_pycollect_makeitem(
        self, collector: pytest.Collector, name: str
    ) -> list[pytest.Item] | None:
        """Keep the project's patterns from turning the suite's helpers into tests."""
        return [] if collector.path.parent == SUITE and not name.startswith("test_") else None

    @pytest.hookimpl(tryfirst=True)
    def pytest_generate_tests(self, metafunc: pytest.Metafunc) -> None:
        """Keep the project's autouse fixtures from the suite, which may be in its .venv."""
        if metafunc.definition.path.parent == SUITE:
            needed = {"request", "pytestconfig", *inspect.signature(metafunc.function).parameters}
            metafunc.fixturenames[:] = [name for name in metafunc.fixturenames if name in needed]

    @pytest.hookimpl(wrapper=True)
    def pytest_make_collect_report(self, collector: pytest.Collector) -> Generator[None, Any, Any]:
        report = yield
        if report.skipped:
            self._skipped.add(collector.path)
        return report

    @pytest.hookimpl(wrapper=True, tryfirst=True)
    def pytest_collection_modifyitems(
        self, session: pytest.Session, items: list[pytest.Item]
    ) -> Generator[None, Any, Any]:
        builtin = [item for item in items if item.path.parent == SUITE]
        items[:] = [item for item in items if item.path.parent != SUITE]
        if session.config.option.keyword:  # -k may leave a path without tests on purpose.
            self._with_tests.update(item.path for item in items)
        builtin = _selected_by_pytest(session, builtin)
        result = yield
        selected = self._selected(session, items)
        if left_out := {*items} - {*selected}:
            files = _names(item.path for item in left_out)
            self._note(
                f"{quantity(len(left_out), 'test')} in {files}"
                if selected
                else f"all tests in {files}; running them anyway"
            )
        tests = selected or items
        self._with_tests.update(item.path for item in tests)
        items[:] = [*builtin, *tests]
        return result

    def _selected(self, session: pytest.Session, items: list[pytest.Item]) -> list[pytest.Item]:
        """Return the tests that the configuration selects. Given options replace its own."""
        options = session.config.option
        given = options.keyword, options.markexpr
        options.keyword = options.keyword or "".join(self.configuration.get("-k")[-1:])
        options.markexpr = options.markexpr or "".join(self.configuration.get("-m")[-1:])
        try:
            matching = set(_selected_by_pytest(session, items))
        except pytest.UsageError as error:
            self._messages.append(f"warning: ignoring -k and -m in {self._source}: {error}")
            matching = set(items)
        finally:
            options.keyword, options.markexpr = given
        return [item for item in items if item in matching and self._is_named(item)]

    def _is_named(self, item: pytest.Item) -> bool:
        """Return whether a test matches the project's patterns for names, and no --deselect."""
        nodes = [n for n in item.listchain() if isinstance(n, pytest.Class | pytest.Function)]
        test = "::".join([str(item.path), *(node.name for node in nodes)])
        root = self.configuration.root
        if any(test.startswith(f"{root}/{text}") for text in self.configuration.get("--deselect")):
            return False
        return not any(map(self._has_only_default_name, nodes))

    def _has_only_default_name(self, node: pytest.Class | pytest.Function) -> bool:
        # Subclasses, such as those for unittest, have their own rules for names.
        settings = {pytest.Class: "python_classes", pytest.Function: "python_functions"}
        setting = settings.get(type(node))
        if setting is None or setting not in self.configuration.values:
            return False
        name = getattr(node, "originalname", node.name)
        return _matches(name, DEFAULTS[setting]) and not _matches(
            name, self.configuration.get(setting)
        )

    def pytest_collection_finish(self, session: pytest.Session) -> None:
        for name, reason in self.imports.failed_plugins.items():
            self._messages.append(f"warning: ignoring -p {name} in {self._source}: {reason}")
        has_results = bool(session.items or self._skipped)  # Otherwise, an error follows.
        if has_results and not session.testsfailed:
            patterns = " or ".join(self.configuration.get("python_files"))
            for path in filter(self._is_empty, dict.fromkeys(self._paths)):
                hint = f"; test files are named {patterns}" if path.is_dir() else ""
                self._messages.append(f"warning: there are no tests in {shown_path(path)}{hint}")
        sys.stderr.writelines(clean(f"{message}\n") for message in self._messages)
        # Fixtures find the project's files through `rootpath`, which has no setter. --rootdir
        # would also change the names of the tests in JUnit reports.
        session.config._rootpath = self.configuration.root

    def _is_empty(self, path: Path) -> bool:
        return not any(file.is_relative_to(path) for file in self._with_tests | self._skipped)


def _selected_by_pytest(session: pytest.Session, items: list[pytest.Item]) -> list[pytest.Item]:
    """Return the tests that pytest's options select, without the hooks of other plugins."""
    manager, selected = session.config.pluginmanager, list(items)
    others = manager.get_plugins() - {manager.get_plugin(name) for name in _PYTEST_PLUGINS}
    hook = manager.subset_hook_caller("pytest_collection_modifyitems", others)
    hook(session=session, config=session.config, items=selected)
    return selected


def _matches(name: str, patterns: Sequence[str]) -> bool:
    return any(name.startswith(pattern) or fnmatch(name, pattern) for pattern in patterns)


def _names(paths: Iterable[Path]) -> str:
    return grouping.names(sorted({shown_path(path) for path in paths}))
