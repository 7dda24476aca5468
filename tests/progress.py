"""Record the result of each file, so that a later run can continue with the others.

The unit is the file, because the tests of a file share a cluster.
"""

import json
from collections import Counter
from pathlib import Path

import pytest

NOT_RUN = "not run"
"""A test that is skipped with a reason that begins so has not passed."""

_RESULTS = ("passed", NOT_RUN, "failed")


def pytest_addoption(parser):
    parser.addoption("--progress", type=Path, metavar="FILE", help="record each file's result")
    parser.addoption(
        "--again",
        choices=("all", "unfinished", "failed"),
        default="all",
        help="with --progress, run all files, those that have not passed, or those that failed",
    )


def pytest_configure(config):
    if config.getoption("progress"):
        config.pluginmanager.register(Progress(config))


def file_of(test):
    return test.partition("::")[0]


class FileResults:
    """A base for plugins that need each file's worst result, and the moment at which it ends."""

    def __init__(self):
        self.remaining = Counter()
        self.worst = {}

    def pytest_collection_finish(self, session):
        self.pytest_xdist_node_collection_finished([item.nodeid for item in session.items])

    @pytest.hookimpl(optionalhook=True)
    def pytest_xdist_node_collection_finished(self, ids):
        if not self.remaining:
            self.remaining.update(map(file_of, ids))
            self.begin(list(self.remaining))

    def begin(self, files):
        """Receive the files that will run."""

    def count(self, report):
        """Add a report to the result of its file, and return the file."""
        file = file_of(report.nodeid)
        was_not_run = report.skipped and f"Skipped: {NOT_RUN}" in str(report.longrepr)
        result = "failed" if report.failed else NOT_RUN if was_not_run else "passed"
        self.worst[file] = max(self.worst.get(file, result), result, key=_RESULTS.index)
        if report.when == "teardown":
            self.remaining[file] -= 1
        return file


class Progress(FileResults):
    def __init__(self, config):
        super().__init__()
        self.path = config.rootpath / config.getoption("progress")
        self.again = config.getoption("again")
        self.is_worker = hasattr(config, "workerinput")
        stored = json.loads(self.path.read_text()) if self.path.exists() else {}
        # A worker that replaces a crashed one has to select the same tests.
        self.earlier = config.workerinput["progress"] if self.is_worker else stored
        self.results = dict(self.earlier)

    @pytest.hookimpl(optionalhook=True)
    def pytest_configure_node(self, node):
        node.workerinput["progress"] = self.earlier

    def pytest_sessionstart(self):
        if self.again != "all" and not self.is_worker:
            passed = list(self.earlier.values()).count("passed")
            print(f"continuing without the {passed} files that have passed in {self.path.name}")

    def pytest_collection_modifyitems(self, items):
        if self.again == "unfinished":
            items[:] = [i for i in items if self.earlier.get(file_of(i.nodeid)) != "passed"]
        elif self.again == "failed":
            items[:] = [i for i in items if self.earlier.get(file_of(i.nodeid)) == "failed"]

    def begin(self, files):
        waiting = [file for file in files if self.earlier.get(file) != "failed"]
        self.save(dict.fromkeys(waiting, "unfinished"))

    def pytest_runtest_logreport(self, report):
        file = self.count(report)
        if report.failed or not self.remaining[file]:
            self.save({file: self.worst[file]})
        if report.failed and not self.is_worker:
            # pytest prints failures at the end, which an interrupted run does not reach.
            with self.path.with_suffix(".log").open("a", encoding="utf-8") as log:
                sections = (text for _, text in report.sections)
                print(f"FAILED {report.nodeid}", report.longreprtext, *sections, sep="\n", file=log)

    def pytest_sessionfinish(self, session):
        if self.again != "all" and session.exitstatus == pytest.ExitCode.NO_TESTS_COLLECTED:
            session.exitstatus = pytest.ExitCode.OK if self.results else session.exitstatus

    def pytest_terminal_summary(self, terminalreporter):
        counts = ", ".join(f"{n} {result}" for result, n in Counter(self.results.values()).items())
        terminalreporter.section(f"files in {self.path.name}: {counts or 'none'}")
        for file, result in sorted(self.results.items()):
            if result not in ("passed", "unfinished"):
                terminalreporter.line(f"{result}: {file}")
        if set(self.results.values()) - {"passed"}:
            terminalreporter.line("to continue, add AGAIN=unfinished to the same make command")

    def save(self, results):
        self.results.update(results)
        if not self.is_worker:
            self.path.parent.mkdir(parents=True, exist_ok=True)
            draft = self.path.with_suffix(".new")
            draft.write_text(json.dumps(self.results, indent=1, sort_keys=True))
            draft.replace(self.path)
