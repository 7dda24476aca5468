"""Apply a project's configuration and hooks to its own tests, and not to the built-in checks.

The tests run as root on the nodes, so a test that plain pytest leaves out must not run here either.
"""

import inspect
import sys
from collections.abc import Callable, Generator, Iterable, Sequence
from fnmatch import fnmatch
from functools import partial
from pathlib import Path
from typing import Any

import pytest

from provision import grouping
from provision.errors import UsageError
from provision.notices import Notice
from provision.terminal import clean, quantity
from provision.verify.configuration import Configuration, find_configuration
from provision.verify.failures import shown_path
from provision.verify.imports import ProjectImports
from provision.verify.results import SUITE

_PYTEST_PLUGINS = ("main", "mark", "funcmanage")
"""The parts of pytest that select and order tests."""
_OWN_FOLDER = (
    "move the tests for nodes into a folder with an empty pytest.ini, and name that folder"
)


class ProjectTests:
    """A pytest plugin that selects a project's tests.

    Parameters:
        paths: one or more files, folders or ``FILE::TEST``.

    Attributes:
        configuration: the project's settings.
        imports: a second plugin that the run needs.
        notices: the warnings and notes about the project's files.
        refusal: why no test and no check has run, if the configuration is the reason.

    Raises:
        UsageError: the configuration cannot be read.
    """

    def __init__(self, paths: Sequence[Path | str]) -> None:
        self._paths = [Path(str(path).partition("::")[0]).resolve() for path in paths]
        self.configuration = configuration = find_configuration(self._paths)
        configuration.require_readable()
        self.imports = ProjectImports(configuration, self._paths)
        self._source = shown_path(configuration.file) if configuration.file else "a conftest.py"
        self.notices: list[Notice] = []
        self.refusal: UsageError | None = None
        self._with_tests: set[Path] = set()
        self._skipped: set[Path] = set()
        self._left_out_tests: set[pytest.Item] = set()
        collected = {file for path in self._paths for file in (path, *configuration.files_in(path))}
        left_out = {file for path in self._paths for file in configuration.left_out(path)}
        self._left_out_files = left_out - collected
        if self._left_out_files:
            self._note(_names(self._left_out_files))

    @property
    def left_out(self) -> str:
        """Return a clause such as "pytest.ini leaves out 2 tests", or "" if nothing is left out."""
        counts = {"test": len(self._left_out_tests), "test file": len(self._left_out_files)}
        parts = [quantity(count, noun) for noun, count in counts.items() if count]
        return f"{self._source} leaves out {' and '.join(parts)}" if parts else ""

    def _note(self, tests: str) -> None:
        self.notices.append(Notice.note(f"{self._source} leaves out {tests}"))

    def _protect_builtin_checks(self, session: pytest.Session) -> None:
        """Keep the project's plugins and conftest.py files from skipping a built-in check."""
        hooks: Sequence[Any] = session.config.hook.pytest_runtest_setup.get_hookimpls()
        for hook in hooks:
            is_conftest = hook.plugin_name.endswith("conftest.py")
            is_of_project = is_conftest or hook.plugin in self.imports.plugins
            if is_of_project and not (hook.wrapper or hook.hookwrapper):
                # pluggy can only wrap all implementations of a hook at once.
                hook.function = partial(_set_up_own_test, hook.function, hook.argnames)
                hook.argnames = ("item",)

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
        collected, options = list(items), session.config.option
        if options.keyword:  # -k may leave a path without tests on purpose.
            self._with_tests.update(item.path for item in items)
        # The checks have no markers, so -m is meant for the project's tests.
        builtin = _selected_by_pytest(session, builtin, options.keyword, "")
        result = yield
        tests = self._selected(session, items)
        is_chosen_by_user = bool(options.keyword or options.markexpr)
        self._left_out_tests = {*(items if is_chosen_by_user else collected)} - {*tests}
        if self._left_out_tests:
            files = _names(item.path for item in self._left_out_tests)
            self._note(f"{quantity(len(self._left_out_tests), 'test')} in {files}")
        self._with_tests.update(item.path for item in tests)
        self.refusal = (
            self.refusal or self._refusal_of_plugins() or self._refusal_without_tests(session)
        )
        items[:] = [] if self.refusal else [*builtin, *tests]
        return result

    def _refusal_of_plugins(self) -> UsageError | None:
        for name, reason in self.imports.failed_plugins.items():
            return UsageError(
                f"cannot tell which tests {self._source} leaves out, because -p {name} cannot be "
                f"loaded: {reason}",
                hint=_OWN_FOLDER,
            )
        return None

    def _refusal_without_tests(self, session: pytest.Session) -> UsageError | None:
        if self._with_tests or self._skipped or session.testsfailed:
            return None
        paths = _names(self._paths)
        if self.left_out:
            return UsageError(
                f"no test in {paths} would run, because {self.left_out}",
                hint=_OWN_FOLDER,
            )
        patterns = " or ".join(self.configuration.get("python_files"))
        return UsageError(
            f"there are no tests in {paths}",
            hint=f"start the names of test functions with test_, and name their files {patterns}",
        )

    def _selected(self, session: pytest.Session, items: list[pytest.Item]) -> list[pytest.Item]:
        """Return the tests that the configuration selects. Given options replace its own."""
        options = session.config.option
        keyword = options.keyword or "".join(self.configuration.get("-k")[-1:])
        markers = options.markexpr or "".join(self.configuration.get("-m")[-1:])
        try:
            matching = set(_selected_by_pytest(session, items, keyword, markers))
        except pytest.UsageError as error:
            self.refusal = UsageError(
                f"cannot tell which tests {self._source} leaves out: {error}",
                hint="correct -k or -m in its addopts",
            )
            return items
        return [item for item in items if item in matching and self._is_named(item)]

    def _is_named(self, item: pytest.Item) -> bool:
        """Return whether a test matches the project's patterns for names, and no --deselect."""
        configuration, nodes = self.configuration, _definitions(item)
        test = "::".join([str(item.path), *(node.name for node in nodes)])
        deselected = (f"{configuration.root}/{text}" for text in configuration.get("--deselect"))
        if test.startswith(tuple(deselected)):
            return False
        if nodes and configuration.is_off("collect_imported_tests") and _is_imported(nodes[0]):
            return False
        return _has_configured_name(item, configuration)

    def pytest_collection_finish(self, session: pytest.Session) -> None:
        self._protect_builtin_checks(session)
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


def _selected_by_pytest(
    session: pytest.Session, items: list[pytest.Item], keyword: str, markers: str
) -> list[pytest.Item]:
    """Return the tests that values of -k and -m select, without the hooks of other plugins."""
    manager, options, selected = session.config.pluginmanager, session.config.option, list(items)
    others = manager.get_plugins() - {manager.get_plugin(name) for name in _PYTEST_PLUGINS}
    hook = manager.subset_hook_caller("pytest_collection_modifyitems", others)
    given = options.keyword, options.markexpr
    options.keyword, options.markexpr = keyword, markers
    try:
        hook(session=session, config=session.config, items=selected)
    finally:
        options.keyword, options.markexpr = given
    return selected


def _set_up_own_test(hook: Callable[..., Any], parameters: Sequence[str], item: pytest.Item) -> Any:
    if item.path.parent == SUITE:
        return None
    return hook(item) if parameters else hook()


def _definitions(item: pytest.Item) -> list[pytest.Class | pytest.Function]:
    return [node for node in item.listchain() if isinstance(node, pytest.Class | pytest.Function)]


def _is_imported(node: pytest.Class | pytest.Function) -> bool:
    return bool(getattr(node.obj, "__module__", None) != node.module.__name__)


def _has_configured_name(item: pytest.Item, configuration: Configuration) -> bool:
    """Return False for a test or a class that only pytest's default patterns have collected."""
    # Subclasses, such as those for unittest, have their own rules for names.
    settings = {pytest.Class: "python_classes", pytest.Function: "python_functions"}
    for node in _definitions(item):
        setting, name = settings.get(type(node), ""), getattr(node, "originalname", node.name)
        has_default_name = _matches(name, Configuration().get(setting))
        if has_default_name and not _matches(name, configuration.get(setting)):
            return False
    return True


def _matches(name: str, patterns: Sequence[str]) -> bool:
    return any(name.startswith(pattern) or fnmatch(name, pattern) for pattern in patterns)


def _names(paths: Iterable[Path]) -> str:
    return grouping.names(sorted({shown_path(path) for path in paths}))
