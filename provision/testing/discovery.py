"""Find the tests and the Molecule scenarios of a role or a project."""

import glob
import itertools
import json
import os
import shlex
import subprocess
import sys
import tempfile
from collections.abc import Callable, Sequence
from contextlib import suppress
from pathlib import Path

from provision import grouping, processes
from provision.errors import UsageError
from provision.galaxy.checkout import is_role
from provision.verify.configuration import find_configuration
lazy from provision.testing.node_tests import may_use_nodes

SCENARIO_FILE = "molecule.yml"

_OF_MODULES = ("unit", "units", "integration", "sanity")
"""The folders in tests/ in which roles test their own modules."""
_COLLECTION_TIMEOUT = 120.0


def find_tests(
    subject: Path | None,
    given: Sequence[str],
    note: Callable[[str], object] = str,
    leave_out: Callable[[Sequence[Path]], object] = list,
) -> Sequence[Path | str]:
    """Return the given tests, or else those in tests/ of the role or the project.

    If a project has none there, this searches the ``testpaths`` of its pytest configuration.

    Parameters:
        note: is told about the project's tests that are not meant for nodes.
        leave_out: gets the files for nodes that pytest's configuration leaves out.

    Raises:
        UsageError: a given path contains no tests, or the configuration leaves out all files for
            nodes or cannot be read.
    """
    paths = _given(given) or _find(subject, note, leave_out)
    if paths:
        files = [Path(str(path).partition("::")[0]) for path in paths]
        find_configuration(files).require_readable()
    return paths


def _given(paths: Sequence[str]) -> Sequence[Path | str]:
    for path in paths:
        if not (Path(path.partition("::")[0]).is_file() or files_in(Path(path))):
            _left_out_files(Path(path), selected=[])
            raise UsageError(
                f"there are no tests in {path}",
                hint="name a Python file, or a folder with files such as test_web.py",
            )
    return paths


def _find(
    subject: Path | None,
    note: Callable[[str], object],
    leave_out: Callable[[Sequence[Path]], object],
) -> list[Path]:
    if subject is not None and subject.is_dir():
        folder = subject / "tests"
        files = files_in(folder)
        of_modules = [file for file in files if file.relative_to(folder).parts[0] in _OF_MODULES]
        selected = sorted({*files} - {*of_modules} | {*_for_nodes(of_modules, folder, note)})
        leave_out(_left_out_files(folder, selected))
        return [folder] if files and selected == files else selected
    project = (subject or Path()).parent
    usual_folders = list(dict.fromkeys([project / "tests", Path("tests")]))
    for folder in usual_folders:
        if selected := _of_project(folder, note, leave_out):
            return selected
    folders = [f for f in _testpaths(project) if not any(map(f.is_relative_to, usual_folders))]
    return [path for folder in folders for path in _of_project(folder, note, leave_out)]


def _testpaths(project: Path) -> list[Path]:
    """Return the configured folders, except those with scenarios, whose tests need Molecule."""
    configuration = find_configuration([project])
    folders = (
        Path(os.path.relpath(configuration.root / name))
        for pattern in configuration.get("testpaths")
        for name in sorted(glob.glob(pattern, root_dir=configuration.root, recursive=True))  # noqa: PTH207 - may be absolute
    )
    return [
        folder
        for folder in dict.fromkeys(folders)
        if any(folder.resolve().is_relative_to(root.resolve()) for root in (project, Path()))
        and not any("molecule" in file.parts for file in files_in(folder))
    ]


def _of_project(
    folder: Path, note: Callable[[str], object], leave_out: Callable[[Sequence[Path]], object]
) -> list[Path]:
    """Return the files in a folder that are meant for nodes, or the folder if all are."""
    files = files_in(folder)
    selected = _for_nodes(files, folder, note)
    leave_out(_left_out_files(folder, selected))
    if others := [str(file) for file in files if file not in selected]:
        note(
            f"skipping tests that use no node: {grouping.names(others)}; "
            f"`--tests {folder}` runs them too"
        )
    return [folder] if selected and not others else selected


def _left_out_files(folder: Path, selected: Sequence[Path]) -> list[Path]:
    """Return the files for nodes that pytest's configuration leaves out, without importing them.

    Raises:
        UsageError: there are such files, and no ``selected`` ones.
    """
    configuration = find_configuration([folder])
    files = configuration.left_out(folder)
    files = files and _by_text(files, folder)
    if files and not selected:
        raise UsageError(
            f"no test for nodes would run, because {configuration.file} leaves out "
            f"{grouping.names(list(map(str, files)))}",
            hint=f"name the files to run, as in `--tests {files[0]}`, or add --no-tests",
        )
    return files


def _by_text(files: list[Path], folder: Path) -> list[Path]:
    """Return the files whose text may use nodes."""
    root = folder.resolve()
    return [file for file in files if may_use_nodes(root, root / file.relative_to(folder))]


def _for_nodes(files: list[Path], folder: Path, note: Callable[[str], object]) -> list[Path]:
    """Return the files that are meant for nodes, or may be."""
    if not files:
        return []
    selected = _ask_pytest(files, folder)
    if selected is None:  # The application's own code may hang or crash when it is imported.
        note(f"pytest cannot list the tests in {folder}, so their text decides which of them run")
        return _by_text(files, folder)
    return selected


def _ask_pytest(files: list[Path], folder: Path) -> list[Path] | None:
    """Return the files whose tests use nodes, or None if pytest gives no answer."""
    root = folder.resolve()
    with tempfile.TemporaryDirectory(prefix="provision-test-") as scratch:
        answer = Path(scratch, "answer.json")
        paths = [root, answer, *(root / file.relative_to(folder) for file in files)]
        # Code that runs on import must not reach the user's selected cluster.
        no_cluster = {"PROVISION_CLUSTER": "not-yet-created", "ANSIBLE_INVENTORY": os.devnull}
        with suppress(subprocess.TimeoutExpired):
            processes.run(
                [sys.executable, "-P", "-m", "provision.testing.node_tests", *map(str, paths)],
                env=os.environ | no_cluster,
                stdout=subprocess.DEVNULL,
                stderr=subprocess.DEVNULL,
                timeout=_COLLECTION_TIMEOUT,
            )
        if answer.exists():
            return list(itertools.compress(files, json.loads(answer.read_bytes())))
    return None


def files_in(folder: Path) -> list[Path]:
    """Return the files that `provision verify FOLDER` collects."""
    return find_configuration([folder]).files_in(folder)


def scenarios_in(project: Path) -> list[Path]:
    """Return the folders of a project's scenarios."""
    patterns = (f"molecule/*/{SCENARIO_FILE}", f"extensions/molecule/*/{SCENARIO_FILE}")
    return [file.parent for pattern in patterns for file in sorted(project.glob(pattern))]


def scenario_at(path: Path) -> Path | None:
    """Return the folder of the scenario that a path names, or None for a playbook or a role.

    Raises:
        UsageError: the path is a folder of scenarios.
    """
    path = path.parent if path.name == SCENARIO_FILE else path
    if (path / SCENARIO_FILE).is_file() and (
        path.resolve().parent.name == "molecule" or not is_role(path)
    ):
        return path
    if not is_role(path) and (hints := unused_scenarios(path)):
        raise UsageError(f"{path} is neither a role nor a scenario", hint=hints[0])
    return None


def unused_scenarios(folder: Path) -> list[str]:
    """Return a note about the Molecule scenarios in a folder, if there are any."""
    paths = sorted(scenarios_in(folder), key=lambda path: path.name != "default")
    names = [shlex.quote(str(path)) for path in paths]
    return [
        f"this does not run {grouping.names(names)}; `provision test {name}` runs that scenario"
        for name in names[:1]
    ]
