"""Read the part of a project's pytest configuration that finds and selects its tests.

pytest does not get the file itself. Its other settings would apply to the built-in checks too, and
often need plugins that are installed only in the project's own environment.
"""

import argparse
import configparser
import os
import shlex
import tomllib
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from fnmatch import fnmatch
from pathlib import Path
from typing import Any

from provision.errors import UsageError

_FILES = (
    "pytest.toml", ".pytest.toml", "pytest.ini", ".pytest.ini", "pyproject.toml", "tox.ini",
    "setup.cfg",
)  # fmt: skip
DEFAULTS: Mapping[str, Sequence[str]] = {
    "python_files": ("test_*.py", "*_test.py"),
    "python_classes": ("Test",),
    "python_functions": ("test",),
    "norecursedirs": (
        "*.egg", ".*", "_darcs", "build", "CVS", "dist", "node_modules", "venv", "{arch}",
    ),
}  # fmt: skip
_SWITCHES = ("collect_imported_tests", "consider_namespace_packages")
_FILE_SETTINGS = ("python_files", "norecursedirs")
_IGNORES = ("--ignore", "--ignore-glob")
_OPTIONS = ("-k", "-m", "-p", "--deselect", *_IGNORES)
_FLAGS = ("-l", "-q", "-s", "-v", "-x")
"""The flags that can share a word with an option, as in ``-vm EXPRESSION``."""


@dataclass(frozen=True, slots=True)
class Configuration:
    """A project's settings for pytest.

    Parameters:
        file: the file that has them, if any.
        values: the words of each setting, and the values of each option in ``addopts``.
        problem: why the file cannot be read.
    """

    file: Path | None = None
    values: Mapping[str, Sequence[str]] = field(default_factory=dict)
    problem: str = ""

    @property
    def root(self) -> Path:
        """Return the folder to which the settings' paths are relative."""
        return self.file.parent if self.file else Path.cwd()

    def get(self, name: str) -> Sequence[str]:
        """Return the values of a setting or an option, or pytest's default."""
        return self.values.get(name, DEFAULTS.get(name, ()))

    def is_off(self, switch: str) -> bool:
        """Return whether the project has turned a switch off."""
        return "".join(self.get(switch)).lower() in ("n", "no", "f", "false", "off", "0")

    def require_readable(self) -> None:
        """Raise UsageError if it is unknown which tests the file leaves out."""
        if self.problem:
            raise UsageError(
                f"cannot tell which tests {self.file} leaves out: {self.problem}",
                hint="correct that file",
            )

    def arguments(self) -> list[str]:
        """Return the arguments that make pytest collect the project's tests."""
        settings = {"markers": "\n".join(self.get("markers"))} if self.get("markers") else {}
        for name in self.values.keys() & {"consider_namespace_packages", *_FILE_SETTINGS}:
            settings[name] = shlex.join(self.get(name))
        # The built-in checks need the default names. ProjectTests drops other tests with them.
        for name in self.values.keys() & {"python_classes", "python_functions"}:
            settings[name] = shlex.join([*self.get(name), *DEFAULTS[name]])
        return [
            *(f"--override-ini={name}={value}" for name, value in settings.items()),
            *(f"{option}={path}" for option in _IGNORES for path in self.get(option)),
        ]

    def files_in(self, folder: Path) -> list[Path]:
        """Return the test files that pytest collects in a folder, without importing anything."""
        files: list[Path] = []
        for parent, subfolders, names in os.walk(folder):
            subfolders[:] = [name for name in subfolders if self._enters(Path(parent, name))]
            files += filter(self._is_test_file, (Path(parent, name) for name in names))
        return sorted(file for file in files if not self._ignores(file))

    def left_out(self, folder: Path) -> list[Path]:
        """Return the files that have a configured or default name for tests, but do not run."""
        names = [*self.get("python_files"), *DEFAULTS["python_files"]]
        everything = Configuration(values={"python_files": names}).files_in(folder)
        return sorted({*everything} - {*self.files_in(folder)})

    def _is_test_file(self, file: Path) -> bool:
        return file.suffix == ".py" and self._matches("python_files", file)

    def _enters(self, folder: Path) -> bool:
        if self._matches("norecursedirs", folder) or self._ignores(folder):
            return False
        return not os.access(folder / "pyvenv.cfg", os.F_OK)

    def _matches(self, setting: str, path: Path) -> bool:
        return any(
            fnmatch(str(path.resolve()), str(Path("*", pattern)))
            if "/" in pattern
            else fnmatch(path.name, pattern)
            for pattern in self.get(setting)
        )

    def _ignores(self, path: Path) -> bool:
        paths, globs = ([str(Path(text).resolve()) for text in self.get(o)] for o in _IGNORES)
        absolute = str(path.resolve())
        return absolute in paths or any(fnmatch(absolute, glob) for glob in globs)


def find_configuration(paths: Sequence[Path]) -> Configuration:
    """Return the configuration that pytest uses for one or more paths."""
    absolute = [path.resolve() for path in paths]
    starts = [Path(os.path.commonpath(absolute)), *absolute]
    folders = dict.fromkeys(folder for start in starts for folder in (start, *start.parents))
    for file in (folder / name for folder in folders for name in _FILES):
        try:
            section = _section(file) if file.is_file() else None
            if section is not None:
                return Configuration(file, _values(section))
        except (
            OSError, ValueError, TypeError, AttributeError, configparser.Error,
            argparse.ArgumentError,
        ) as error:  # fmt: skip
            return Configuration(file, problem=" ".join(str(error).split()))
    return Configuration()


def _section(file: Path) -> Mapping[str, Any] | None:
    """Return pytest's settings in a file, or None if the file is only for other tools."""
    text = file.read_text(encoding="utf-8-sig")
    if file.name == "pyproject.toml":
        table = tomllib.loads(text).get("tool", {}).get("pytest")
        return dict(table.get("ini_options", table)) if table else None
    if file.suffix == ".toml":
        return dict(tomllib.loads(text).get("pytest", {}))
    parser = configparser.ConfigParser(interpolation=None, strict=False, default_section="")
    parser.read_string(text, file.name)
    name = "tool:pytest" if file.name == "setup.cfg" else "pytest"
    if name in parser:
        return parser[name]
    return {} if file.name.endswith("pytest.ini") else None


def _values(section: Mapping[str, Any]) -> dict[str, Sequence[str]]:
    parser = argparse.ArgumentParser(add_help=False, allow_abbrev=False, exit_on_error=False)
    for option in _OPTIONS:
        parser.add_argument(option, dest=option, action="append", default=[])
    parser.add_argument(*_FLAGS, dest="flags", action="count")
    parser.add_argument("-o", "--override-ini", dest="-o", action="append", default=[])
    addopts = _words(section.get("addopts", ""))
    values = vars(parser.parse_known_args(addopts)[0]) | {"addopts": addopts}
    del values["flags"]
    settings = {**section, **dict(text.split("=", 1) for text in values.pop("-o"))}
    for name in settings.keys() & {*DEFAULTS, *_SWITCHES, "pythonpath", "testpaths"}:
        values[name] = _words(settings[name])
    markers = settings.get("markers", [])
    values["markers"] = markers.splitlines() if isinstance(markers, str) else _words(markers)
    return values


def _words(value: object) -> list[str]:
    return list(map(str, value)) if isinstance(value, list) else shlex.split(str(value))
