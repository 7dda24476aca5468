"""Read suites.toml."""

import os
import tomllib
from dataclasses import dataclass
from fnmatch import fnmatchcase
from functools import cache
from pathlib import Path

ROOT = Path(__file__).parents[2]
GATE = "gate"


def is_within(path, patterns):
    """Return whether a pattern names a path or one of its folders. ``*`` matches within a name."""
    parts = path.split("/")
    for pattern in patterns:
        names = pattern.split("/")
        if len(names) <= len(parts) and all(map(fnmatchcase, parts, names, strict=False)):
            return True
    return False


@cache
def all_test_files():
    """Return the paths of all test files. Hidden folders have the environments of Ansible."""
    paths = []
    for folder, subfolders, names in os.walk(ROOT / "tests"):
        subfolders[:] = [name for name in subfolders if not name.startswith(".")]
        paths += [Path(folder, name) for name in names if fnmatchcase(name, "test_*.py")]
    return sorted(path.relative_to(ROOT).as_posix() for path in paths)


@dataclass(frozen=True)
class Suite:
    """Test files that run together.

    Parameters:
        without: the files among ``tests`` that belong only to other suites.
        depends_on: the folders and files whose changes can make these tests fail.
        needs: what they need apart from a Docker Engine, or "".
        command: the command that runs a suite with such needs.
    """

    name: str
    tests: tuple[str, ...]
    depends_on: tuple[str, ...]
    needs: str = ""
    command: str = ""
    without: tuple[str, ...] = ()

    @property
    def files(self):
        files = (path for path in all_test_files() if is_within(path, self.tests))
        return [path for path in files if not is_within(path, self.without)]


@cache
def _document():
    return tomllib.loads(Path(__file__).with_name("suites.toml").read_text())


def _expanded(entries):
    for entry in entries:
        if entry.startswith("@"):
            yield from _expanded(_document()["lists"][entry[1:]])
        else:
            yield entry


def _suite(name, table):
    return Suite(
        name,
        tests=tuple(_expanded(table["tests"])),
        depends_on=tuple(dict.fromkeys(_expanded(table["depends_on"]))),
        needs=table.get("needs", ""),
        command=table.get("command", ""),
        without=tuple(_expanded(table.get("without", ()))),
    )


def gate():
    """Return the suite whose short tests `make test` runs."""
    return _suite(GATE, _document()[GATE])


def budget():
    """Return the largest share of the durations that the gate may have, in percent."""
    return _document()[GATE]["budget"]


def named_suites():
    return [_suite(name, table) for name, table in _document()["suites"].items()]


def local_files():
    """Return the test files that need neither VMs nor the internet."""
    suites = [gate(), *(suite for suite in named_suites() if not suite.needs)]
    return sorted({path for suite in suites for path in suite.files})
