"""The pytest plugin that measures what tests reach, or runs them with one mutant at a time.

Each mutant runs in a fork. cosmic-ray's own runner would start Python and all tests each time.
"""

import gc
import importlib
import json
import mmap
import os
import signal
import time
import zlib
from collections import defaultdict
from contextlib import suppress
from itertools import groupby, zip_longest
from pathlib import Path
from types import CodeType, FunctionType

import pytest
from _pytest.runner import runtestprotocol

from tests.mutation import probes, records
from tests.mutation.records import Mutant, Reach
from tests.mutation.sandbox import SHARED
from tests.mutation.scope import ROOT, SOURCES, files

_JOB = json.loads((SHARED / "job.json").read_text())
_PLACES = []
_RELIABLE = set()
"""The tests that have failed with some mutant, and then passed without it."""


def pytest_load_initial_conftests():
    """Add the probes before anything imports the code."""
    if "measured" in _JOB:
        for file in files(SOURCES):
            _write(file, probes.instrumented(file, (ROOT / file).read_text(), _PLACES))
        Path(probes.PROBES).write_bytes(bytes(len(_PLACES)))


@pytest.hookimpl(tryfirst=True)
def pytest_runtestloop(session):
    if "measured" in _JOB:
        _measure(session.items)
    else:
        _mutate({item.nodeid: item for item in session.items})
    return True


def _write(file, source):
    """Replace a file. Python tells outdated byte code by the time, so it depends on the content."""
    (ROOT / file).write_text(source)
    os.utime(ROOT / file, (0, zlib.crc32(source.encode()) // 4))


def _claim(name):
    """Return whether this worker is the first to ask for a piece of work."""
    with suppress(FileExistsError):
        (SHARED / "claims" / records.digest(name)).mkdir()
        return True
    return False


def _passes(item, next_item):
    reports = runtestprotocol(item, log=False, nextitem=next_item)
    return all(report.passed or report.skipped for report in reports)


def _cpu_seconds():
    return time.process_time() + os.times().children_user + os.times().children_system


def _measure(items):
    with Path(probes.PROBES).open("r+b") as file:
        hits = mmap.mmap(file.fileno(), 0)
    measured = set(_JOB["measured"])
    for path, group in groupby(items, lambda item: item.path):
        if not _claim(path):
            continue
        tests, version = list(group), records.digest(path.read_text())
        missing = [item for item in tests if item.nodeid not in measured]
        for item, next_item in zip_longest(missing, missing[1:]):
            hits[:], start = bytes(len(hits)), _cpu_seconds()
            has_passed = _passes(item, next_item)
            seconds, functions = _cpu_seconds() - start, defaultdict(int)
            for (function, statement), hit in zip(_PLACES, hits[:], strict=True):
                if hit:
                    functions[function] |= 1 << statement
            reach = Reach(item.nodeid, version, len(tests), has_passed, seconds, functions)
            records.append(SHARED / "reach", reach)


def _mutate(items):
    for file in files(SOURCES):
        if file.startswith("provision/"):  # Tests load the programs of playbooks from their files.
            importlib.import_module(file.removesuffix(".py").replace("/", "."))
    gc.unfreeze()
    functions = defaultdict(list)
    for function in gc.get_objects():
        if type(function) is FunctionType:
            functions[_identity(function.__code__)].append(function)
    gc.freeze()
    for fields, tests in _JOB["mutants"]:
        mutant = Mutant(*fields)
        if _claim(mutant.key):
            runs = [(items[test], *rest) for test, *rest in tests if test in items]
            _try(mutant, runs, functions)


def _identity(code):
    return code.co_filename, code.co_qualname, code.co_firstlineno


def _try(mutant, runs, functions):
    """Run tests until one fails with the mutant, and passes without it."""
    source = (ROOT / mutant.file).read_text()
    codes = [compile(mutant.apply(source), str(ROOT / mutant.file), "exec")]
    for code in codes:  # The list grows.
        codes += [inner for inner in code.co_consts if isinstance(inner, CodeType)]
    named = [code for code in codes if "<" not in code.co_qualname]
    planted = [(function, code) for code in named for function in functions[_identity(code)]]

    def record(key, is_noticed=False):
        records.append(SHARED / _JOB["results"], [mutant.key, key, is_noticed])

    while runs:
        _write(mutant.file, mutant.apply(source))  # for the processes that tests start
        passed = _count_passes(runs, planted, record)
        _write(mutant.file, source)
        if passed == len(runs):
            return
        item, key, _ = failed = runs[passed]
        if item in _RELIABLE or _count_passes([failed], [], lambda key: None):
            _RELIABLE.add(item)
            record(key, is_noticed=True)
            return
        record(key)
        runs = runs[passed + 1 :]


def _count_passes(runs, planted, on_pass):
    """Run tests in a fork until one fails or hangs, and return how many have passed."""
    count = memoryview(mmap.mmap(-1, 4)).cast("i")
    if not (child := os.fork()):
        try:
            os.setpgid(0, 0)
            for function, code in planted:
                function.__code__ = code
            next_items = [item for item, *_ in runs[1:]]
            for (item, key, seconds), next_item in zip_longest(runs, next_items):
                signal.setitimer(signal.ITIMER_PROF, 10 + 3 * seconds)
                signal.alarm(round(90 + 30 * seconds))
                if not _passes(item, next_item):
                    break
                on_pass(key)
                count[0] += 1
        finally:
            os._exit(0)
    os.waitpid(child, 0)
    with suppress(ProcessLookupError):
        os.killpg(child, signal.SIGKILL)
    return count[0]
