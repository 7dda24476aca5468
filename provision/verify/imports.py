"""Let a project's tests import their helpers, as in pytest's default import mode.

That mode itself refuses two test files with the same name. It also puts the project's folders
first, where a file such as secrets.py would replace a module that provision imports later.
"""

import sys
from collections.abc import Generator, Sequence
from pathlib import Path
from types import ModuleType
from typing import Any

import pytest

from provision.verify.configuration import Configuration
from provision.verify.results import SUITE
from provision.verify.stops import forget_modules


class ProjectImports:
    """A pytest plugin that adds the folders of tests to the end of ``sys.path`` for one run.

    Parameters:
        paths: the absolute paths of the project's tests.

    Attributes:
        plugins: the plugins that only ``addopts`` has loaded.
        failed_plugins: the reason for each plugin in ``addopts`` that cannot be loaded.
        failed_conftest: a conftest.py above the configuration that cannot be imported.
    """

    def __init__(self, configuration: Configuration, paths: Sequence[Path]) -> None:
        self._configuration = configuration
        self._paths = paths
        self._folders: list[str] = []
        self._earlier_modules = set(sys.modules)
        self._parser: pytest.Parser | None = None
        self._pytests_options: set[str] = set()
        self.plugins: set[object] = set()
        self.failed_plugins: dict[str, str] = {}
        self.failed_conftest: Path | None = None

    @pytest.hookimpl(wrapper=True, trylast=True)
    def pytest_load_initial_conftests(
        self, early_config: pytest.Config, parser: pytest.Parser
    ) -> Generator[None, Any, Any]:
        self._parser, self._pytests_options = parser, set(vars(parser.parse_known_args([])))
        early_config.add_cleanup(self._restore)
        root = self._configuration.root
        for entry in reversed(self._configuration.get("pythonpath")):
            self._add(root / entry)
        self._load_plugins(early_config.pluginmanager)
        for path in self._paths:
            for folder in (*path.glob("test*/"), *reversed(path.parents), path):
                self._add_for(folder / "conftest.py")
        try:
            return (yield)
        except Exception as error:
            conftest = Path(getattr(error, "path", None) or root / "conftest.py")
            if not self._configuration.file or conftest.parent not in root.parents:
                raise
        # pytest itself loads no conftest.py above the configuration, so tests do not need this one.
        forget_modules({str(conftest)})
        self.failed_conftest = conftest
        early_config.known_args_namespace.confcutdir = str(root)
        early_config.pytest_load_initial_conftests(early_config)
        return []

    @pytest.hookimpl(tryfirst=True)
    def pytest_cmdline_main(self, config: pytest.Config) -> None:
        """Apply the project's own options in ``addopts``, because they may skip tests."""
        assert self._parser is not None
        defaults = vars(self._parser.parse_known_args([]))
        if own_options := defaults.keys() - self._pytests_options:
            configured = vars(self._parser.parse_known_args(self._configuration.get("addopts")))
            for name in own_options:
                is_given = config.getoption(name, defaults[name]) != defaults[name]
                if not is_given:
                    setattr(config.option, name, configured[name])

    def _load_plugins(self, manager: pytest.PytestPluginManager) -> None:
        earlier_plugins = manager.get_plugins()
        for name in self._configuration.get("-p"):
            if name.startswith("no:") or sys.modules.get(name) in manager.get_plugins():
                continue
            try:
                manager.import_plugin(name)
            except Exception as error:  # noqa: BLE001 - ProjectTests refuses to run without it
                self.failed_plugins[name] = str(error.__cause__ or error)
        self.plugins = manager.get_plugins() - earlier_plugins

    def pytest_plugin_registered(self, plugin: object, plugin_name: str) -> None:
        """Keep `from conftest import NAME` from executing the file again."""
        file = Path(plugin_name)
        is_conftest = file.name == "conftest.py" and _import_root(file) == file.parent
        if is_conftest and isinstance(plugin, ModuleType):
            sys.modules["conftest"] = plugin

    def pytest_collectstart(self, collector: pytest.Collector) -> None:
        if isinstance(collector, pytest.Directory):
            self._add_for(collector.path / "conftest.py")
        elif isinstance(collector, pytest.Module) and collector.path.parent != SUITE:
            self._add_for(collector.path)
            self._forget_namesake(collector.path)

    def _forget_namesake(self, file: Path) -> None:
        """Forget another package with this module, whose tests pytest would run in its place."""
        parts = file.relative_to(_import_root(file)).with_suffix("").parts
        loaded_file = getattr(sys.modules.get(".".join(parts)), "__file__", str(file))
        if len(parts) > 1 and loaded_file != str(file):
            for name in set(sys.modules) - self._earlier_modules:
                if name.partition(".")[0] == parts[0]:
                    del sys.modules[name]

    def _add_for(self, file: Path) -> None:
        if file.is_file():
            self._add(_import_root(file))

    def _add(self, folder: Path) -> None:
        """Search a folder before the project's other ones, and after the installed packages."""
        others = [entry for entry in sys.path if entry not in self._folders]
        if str(folder) not in others:
            self._folders = list(dict.fromkeys([str(folder), *self._folders]))
            sys.path[:] = [*others, *self._folders]

    def _restore(self) -> None:
        """Forget the helpers, because a program may verify another project, or after an edit."""
        sys.path[:] = [entry for entry in sys.path if entry not in self._folders]
        for name in set(sys.modules) - self._earlier_modules:
            file = getattr(sys.modules.get(name), "__dict__", {}).get("__file__") or ""
            package = name.partition(".")[0]
            prefixes = (f"{folder}/{package}{end}" for folder in self._folders for end in "./")
            if package != "provision" and file.startswith(tuple(prefixes)):
                del sys.modules[name]
        for folder in self._folders:
            sys.path_importer_cache.pop(folder, None)


def _import_root(file: Path) -> Path:
    """Return the first folder above a file that is not a package."""
    folder = file.parent
    while folder.name.isidentifier() and (folder / "__init__.py").is_file():
        folder = folder.parent
    return folder
