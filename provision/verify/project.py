"""Apply a project's configuration and hooks to its own tests, and not to the built-in checks.

Many projects hide their tests for nodes from plain pytest, which has no cluster. So the
configuration can add tests, but cannot leave out one that pytest runs without any configuration.
"""

from __future__ import annotations

import inspect
import re
import sys
from collections.abc import Collection, Generator, Iterable, Sequence
from fnmatch import fnmatch
from pathlib import Path
from typing import Any

import pytest

from provision import grouping
from provision.notices import Notice
from provision.terminal import clean, quantity
from provision.verify.configuration import Configuration, find_configuration
from provision.verify.configured_plugins import keep_tests
from provision.verify.failures import shown_path
from provision.verify.imports import ProjectImports
from provision.verify.results import SUITE

_PYTEST_PLUGINS = ("main", "mark", "funcmanage")
"""The parts of pytest that select and order tests."""
_RUNNING_ANYWAY = "running them anyway (to leave tests out, put the option into PYTEST_ADDOPTS)"


class ProjectTests:
    """A pytest plugin that selects a project's tests.

    Parameters:
        paths: one or more files, folders or ``FILE::TEST``.

    Attributes:
        configuration: the project's settings.
        imports: a second plugin that the run needs.
        notices: the warnings and notes about the project's files.
    """

    def __init__(self, paths: Sequence[Path | str]) -> None:
        self._paths = [Path(str(path).partition("::")[0]).resolve() for path in paths]
        self.configuration = configuration = find_configuration(self._paths)
        self.imports = ProjectImports(configuration, self._paths)
        self._source = shown_path(configuration.file or ".")
        self.notices: list[Notice] = []
        self._with_tests: set[Path] = set()
        self._skipped: set[Path] = set()
        if configuration.problem:
            self.notices.append(Notice.warning(f"ignoring {self._source}: {configuration.problem}"))
        self._named = [str(path).partition("::")[2] for path in paths]
        left_out = {path: configuration.left_out(path) for path in self._paths}
        if emptied := [p for p in self._paths if left_out[p] and not configuration.files_in(p)]:
            self.configuration = configuration.with_default_files()
            self._note(f"all tests in {_names(emptied)}; running them anyway")
        elif files := [file for files in left_out.values() for file in files]:
            self._note(_names(files))
        self._usual_files = self._files_of(Configuration())
        self._selected_files = self._files_of(self.configuration)
        self._hidden_files = self._usual_files - self._selected_files
        if self._hidden_files:
            self._note(f"{_names(self._hidden_files)}; {_RUNNING_ANYWAY}")

    def arguments(self) -> list[str]:
        """Return the arguments that make pytest collect the project's tests."""
        return self.configuration.arguments(self._paths)

    def _files_of(self, configuration: Configuration) -> set[Path]:
        files = (file for path in self._paths for file in configuration.selected_files(path))
        return {*files, *self._paths}

    def _note(self, tests: str) -> None:
        self.notices.append(Notice.note(f"{self._source} leaves out {tests}"))

    def pytest_sessionstart(self, session: pytest.Session) -> None:
        keep_tests(session, self.imports.plugins, self._usual_files, self._always_runs)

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
        named = _named_in_conftests(session, builtin)
        items[:] = [*named, *items]
        result = yield
        if dropped := {*named} - {*items}:
            checks = grouping.names(sorted(item.name for item in dropped))
            self.notices.append(Notice.note(f"a conftest.py leaves out the built-in {checks}"))
        tests = self._tests_to_run(session, [item for item in items if item.path.parent != SUITE])
        self._with_tests.update(item.path for item in tests)
        items[:] = [*(item for item in builtin if item not in dropped), *tests]
        return result

    def _tests_to_run(self, session: pytest.Session, items: list[pytest.Item]) -> list[pytest.Item]:
        selected = {*self._selected(session, items)}
        hidden = {*items} - selected
        left_out = {item for item in hidden if selected and not self._always_runs(item)}
        if left_out:
            self._note(_count(left_out))
        if kept := [item for item in hidden - left_out if item.path not in self._hidden_files]:
            self._note(f"{_count(kept)}; {_RUNNING_ANYWAY}")
        return [item for item in items if item not in left_out]

    def _always_runs(self, item: pytest.Item) -> bool:
        """Return whether a test is named, or would be collected without the configuration."""
        name = "::".join(node.name for node in _definitions(item))
        arguments = zip(self._paths, self._named, strict=True)
        tests = [test for path, test in arguments if test and path == item.path]
        if any(name == test or name.startswith((f"{test}::", f"{test}[")) for test in tests):
            return True
        if item.path in self._selected_files and item.path not in self._usual_files:
            return False
        return not _has_name_only_in(item, self.configuration, Configuration())

    def _selected(self, session: pytest.Session, items: list[pytest.Item]) -> list[pytest.Item]:
        """Return the tests that the configuration selects. Given options replace its own."""
        options = session.config.option
        given = options.keyword, options.markexpr
        options.keyword = options.keyword or "".join(self.configuration.get("-k")[-1:])
        options.markexpr = options.markexpr or "".join(self.configuration.get("-m")[-1:])
        try:
            matching = set(_selected_by_pytest(session, items))
        except pytest.UsageError as error:
            self.notices.append(Notice.warning(f"ignoring -k and -m in {self._source}: {error}"))
            matching = set(items)
        finally:
            options.keyword, options.markexpr = given
        return [item for item in items if item in matching and self._is_named(item)]

    def _is_named(self, item: pytest.Item) -> bool:
        """Return whether a test matches the project's patterns for names, and no --deselect."""
        configuration, nodes = self.configuration, _definitions(item)
        test = "::".join([str(item.path), *(node.name for node in nodes)])
        deselected = (f"{configuration.root}/{text}" for text in configuration.get("--deselect"))
        if test.startswith(tuple(deselected)):
            return False
        if item.path in self._hidden_files:
            return False
        if nodes and configuration.is_off("collect_imported_tests") and _is_imported(nodes[0]):
            return False
        return not _has_name_only_in(item, Configuration(), configuration)

    def pytest_collection_finish(self, session: pytest.Session) -> None:
        for name, reason in self.imports.failed_plugins.items():
            self.notices.append(Notice.warning(f"ignoring -p {name} in {self._source}: {reason}"))
        if conftest := self.imports.failed_conftest:
            self.notices.append(
                Notice.warning(f"ignoring {shown_path(conftest)}: its import fails")
            )
        has_results = bool(session.items or self._skipped)  # Otherwise, an error follows.
        if has_results and not session.testsfailed:
            patterns = " or ".join(self.configuration.get("python_files"))
            for path in filter(self._is_empty, dict.fromkeys(self._paths)):
                hint = f"; test files are named {patterns}" if path.is_dir() else ""
                self.notices.append(
                    Notice.warning(f"there are no tests in {shown_path(path)}{hint}")
                )
        sys.stderr.writelines(clean(f"{notice}\n") for notice in self.notices)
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


def _named_in_conftests(session: pytest.Session, builtin: list[pytest.Item]) -> list[pytest.Item]:
    """Return the built-in checks whose full name is in a conftest.py that selects tests.

    A hook that names a check is meant for it. Any other would drop checks by accident.
    """
    hooks = session.config.hook.pytest_collection_modifyitems.get_hookimpls()
    files = [Path(hook.plugin_name) for hook in hooks if hook.plugin_name.endswith("conftest.py")]
    text = "\n".join(file.read_text(encoding="utf-8", errors="replace") for file in files)
    words = set(re.findall(r"\w+(?:\.[\w-]+)*", text))
    return [item for item in builtin if _name_of_check(item) in words]


def _name_of_check(item: pytest.Item) -> str:
    """Return a name such as ``test_clock``, or ``swarm.containers`` for a check of the cluster."""
    function, _, parameter = item.name.removesuffix("]").partition("[")
    return parameter if function == "test_cluster" else function


def _definitions(item: pytest.Item) -> list[pytest.Class | pytest.Function]:
    return [node for node in item.listchain() if isinstance(node, pytest.Class | pytest.Function)]


def _is_imported(node: pytest.Class | pytest.Function) -> bool:
    return bool(getattr(node.obj, "__module__", None) != node.module.__name__)


def _has_name_only_in(item: pytest.Item, first: Configuration, second: Configuration) -> bool:
    """Return whether a test or its class matches the patterns of the first configuration only."""
    # Subclasses, such as those for unittest, have their own rules for names.
    settings = {pytest.Class: "python_classes", pytest.Function: "python_functions"}
    for node in _definitions(item):
        setting, name = settings.get(type(node), ""), getattr(node, "originalname", node.name)
        if _matches(name, first.get(setting)) and not _matches(name, second.get(setting)):
            return True
    return False


def _count(items: Collection[pytest.Item]) -> str:
    return f"{quantity(len(items), 'test')} in {_names(item.path for item in items)}"


def _matches(name: str, patterns: Sequence[str]) -> bool:
    return any(name.startswith(pattern) or fnmatch(name, pattern) for pattern in patterns)


def _names(paths: Iterable[Path]) -> str:
    return grouping.names(sorted({shown_path(path) for path in paths}))
