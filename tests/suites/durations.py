"""Keep the duration of each test file as a share of the whole.

Shares do not depend on the speed of a machine. They order the files, and hold the gate's budget.
"""

import json
import re
import statistics
from dataclasses import dataclass, replace
from pathlib import Path

from tests.suites.declared import ROOT, all_test_files

FILE = Path(__file__).with_name("durations.txt")
MEASURED = ROOT / "reports" / "durations.json"
"""The seconds that this machine has needed for each file, by the form ``short`` or ``long``."""

HEADER = """\
# The duration of each test file, in percent of all short tests. `make durations` updates it.
# "short" is the time of its tests without the marker `long`, and "long" that of the others.
# "tests" is the number of its test functions when it was measured. A dash was not measured.
#  short     long  tests  file
"""
_SMALL = 0.2
"""A share below this is mostly noise."""
_TOLERANCE = 1.5
"""A measurement has to differ by this factor to replace a share, so that noise makes no diff."""


@dataclass(frozen=True)
class Cost:
    short: float | None = None
    long: float | None = None
    tests: int = 0


def read(file=FILE):
    """Return the cost of each test file."""
    costs = {}
    for line in file.read_text().splitlines():
        if not line.startswith("#"):
            *shares, tests, path = line.split()
            short, long = (None if share == "-" else float(share) for share in shares)
            costs[path] = Cost(short, long, int(tests))
    return costs


def write(costs, file=FILE):
    def cell(share):
        return f"{'-' if share is None else format(share, '.3f'):>8}"

    lines = (
        f"{cell(cost.short)} {cell(cost.long)} {cost.tests:>6}  {path}\n"
        for path, cost in sorted(costs.items())
    )
    file.write_text(HEADER + "".join(lines))


def count_tests(path):
    return len(re.findall(r"^\s*def test_", (ROOT / path).read_text(), re.M))


def has_outgrown(path, cost):
    """Return whether a file has so many new tests that its share says little."""
    return count_tests(path) > cost.tests * _TOLERANCE + 5


def updated(costs, measured):
    """Return the costs of the existing files, with the measurements that differ from them."""
    scale = _percent_per_second(costs, measured)
    result = {path: cost for path, cost in costs.items() if path in all_test_files()}
    for path in measured.keys() & set(all_test_files()):
        cost = result.get(path, Cost())
        for form, seconds in measured[path].items():
            share = seconds * scale
            if _differs(getattr(cost, form), share) or has_outgrown(path, result.get(path, cost)):
                cost = replace(cost, **{form: share}, tests=count_tests(path))
        result[path] = cost
    return result


def _percent_per_second(costs, measured):
    """Return this machine's speed. The median ignores the files that have become slower."""
    ratios = [
        share / seconds
        for path in measured.keys() & costs.keys()
        for form, seconds in measured[path].items()
        if (share := getattr(costs[path], form) or 0) >= _SMALL and seconds
    ]
    if ratios:
        return statistics.median(ratios)
    if costs:
        raise ValueError("none of the measured files has a share to compare with")
    return 100 / sum(forms.get("short", 0) for forms in measured.values())


def _differs(old, new):
    if old is None:
        return True
    return abs(new - old) >= _SMALL and not old / _TOLERANCE <= new <= old * _TOLERANCE


def remember(seconds_by_file):
    """Add the files of a run to this machine's measurements."""
    measured = json.loads(MEASURED.read_text()) if MEASURED.exists() else {}
    for path, seconds in seconds_by_file.items():
        measured[path] = measured.get(path, {}) | seconds
    MEASURED.parent.mkdir(exist_ok=True)
    draft = MEASURED.with_suffix(".new")
    draft.write_text(json.dumps(measured, indent=1, sort_keys=True))
    draft.replace(MEASURED)
