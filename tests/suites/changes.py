"""Decide which tests the changed files can affect."""

import subprocess
from dataclasses import dataclass
from pathlib import PurePosixPath

import grimp

from tests.suites.declared import ROOT, Suite, all_test_files, gate, is_within, named_suites


@dataclass(frozen=True)
class Decision:
    """The files of a suite that have to run, and the reason."""

    suite: Suite
    files: list[str]
    reason: str


def changed_files(base, checkout=ROOT):
    """Return the files that differ from the commit where HEAD left ``base``, also untracked ones.

    Raises:
        subprocess.CalledProcessError: ``base`` is no commit.
    """

    def git(*arguments):
        return subprocess.check_output(["git", *arguments], cwd=checkout, text=True)

    fork = git("merge-base", "HEAD", base).strip()
    tracked = git("diff", "-z", "--name-only", "--no-renames", fork)
    untracked = git("ls-files", "-z", "--others", "--exclude-standard")
    return sorted(set(filter(None, (tracked + untracked).split("\0"))))


def decide(changed):
    """Return a decision for each named suite."""
    suites = named_suites()
    named = [entry for suite in (gate(), *suites) for entry in suite.depends_on]
    in_tests = [path for path in changed if path.startswith("tests/")]
    unknown = [path for path in changed if path not in in_tests and not is_within(path, named)]
    affected_tests = _users_of(in_tests) if in_tests else set()
    return [_decide(suite, changed, unknown, affected_tests) for suite in suites]


def _decide(suite, changed, unknown, affected_tests):
    if causes := [path for path in changed if is_within(path, suite.depends_on)]:
        return Decision(suite, suite.files, f"it depends on {_some(causes)}")
    if unknown:
        return Decision(suite, suite.files, f"{_some(unknown)} may affect any test")
    if files := [path for path in suite.files if path in affected_tests]:
        return Decision(suite, files, "these tests or their helpers have changed")
    return Decision(suite, [], "nothing that it depends on has changed")


def _some(paths):
    return paths[0] if len(paths) == 1 else f"{paths[0]} and {len(paths) - 1} more"


def _users_of(changed):
    """Return the test files that are among some files in tests/, or that import or read them."""
    graph = grimp.build_graph("tests", cache_dir=None)
    modules = {module for path in changed for module in _modules_of(path, graph)}
    for module in list(modules):
        modules |= graph.find_downstream_modules(module)
    paths = [module.replace(".", "/") + ".py" for module in modules]
    paths += [path.removesuffix("/conftest.py") for path in paths if path.endswith("/conftest.py")]
    return {path for path in all_test_files() if is_within(path, paths)}


def _modules_of(path, graph):
    """Return the module in a file. Any module of the nearest package may read another file."""
    file = PurePosixPath(path)
    module = ".".join(file.with_suffix("").parts)
    if file.suffix == ".py" and module in graph.modules:
        return {module}
    if file.name == "README.md":
        return set()
    packages = (".".join(folder.parts) for folder in file.parents)
    package = next(name for name in packages if name in graph.modules)
    return {package, *graph.find_children(package)}
