"""A pytest plugin that starts the longest files first, and measures the files that pass."""

import math
from collections import Counter, defaultdict

import pytest
from xdist.scheduler import LoadFileScheduling

from tests.examples import IS_FULL_SIZE
from tests.progress import FileResults, file_of
from tests.suites import durations

_SELECTIONS = ("", "long", "not long", "long or scaled")
"""The values of -m that select all short or all long tests of a file."""
_SHARED_CLUSTER = "tests/integration/agent/docker/"


def pytest_addoption(parser):
    parser.addoption(
        "--by-duration",
        action="store_true",
        help="start the longest files first, and store the measurements for `make durations`",
    )


def pytest_configure(config):
    is_worker = hasattr(config, "workerinput")
    runs_whole_forms = config.getoption("markexpr") in _SELECTIONS and not config.getoption(
        "keyword"
    )
    if config.getoption("by_duration") and runs_whole_forms and not is_worker:
        partial_files = {file_of(argument) for argument in config.args if "::" in argument}
        config.pluginmanager.register(Stopwatch(partial_files))


def _unit(test):
    """Return the name of the tests that have to run on the same worker as this one."""
    return _SHARED_CLUSTER if test.startswith(_SHARED_CLUSTER) else file_of(test)


def _form(markers):
    return "long" if "long" in markers or ("scaled" in markers and IS_FULL_SIZE) else "short"


def longest_first(tests, costs):
    """Return the position of each unit. One that was never measured may be long, so it is first.

    Parameters:
        tests: the ID and the form of each test.
    """
    shares = Counter()
    for file, form in sorted({(file_of(test), form) for test, form in tests}):
        share = getattr(costs.get(file), form, None)
        shares[_unit(file)] += math.inf if share is None else share
    return {unit: position for position, (unit, _) in enumerate(shares.most_common())}


@pytest.hookimpl(trylast=True)
def pytest_collection_modifyitems(config, items):
    if config.getoption("by_duration"):
        tests = [(item.nodeid, _form(item.keywords)) for item in items]
        positions = longest_first(tests, durations.read())
        items.sort(key=lambda item: positions[_unit(item.nodeid)])


class SharedNodesScheduling(LoadFileScheduling):
    """Run each file on one worker, because its tests share a cluster.

    The files in agent/docker share theirs with each other. Simulated edits share nothing.
    """

    def _split_scope(self, nodeid):
        return nodeid if nodeid.startswith("tests/edits/") else _unit(nodeid)


@pytest.hookimpl(optionalhook=True)
def pytest_xdist_make_scheduler(config, log):
    return SharedNodesScheduling(config, log) if config.getoption("dist") == "loadfile" else None


class Stopwatch(FileResults):
    """Store the duration of each file as soon as all of its tests have passed."""

    def __init__(self, partial_files):
        super().__init__()
        self.partial_files = partial_files
        self.seconds = defaultdict(Counter)

    def pytest_runtest_logreport(self, report):
        file = self.count(report)
        self.seconds[file][_form(report.keywords)] += report.duration
        has_passed = not self.remaining[file] and self.worst[file] == "passed"
        if has_passed and file not in self.partial_files:
            durations.remember({file: dict(self.seconds[file])})
