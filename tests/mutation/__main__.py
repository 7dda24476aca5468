"""Plant a random sample of mistakes in the safeguards, and list those that no test notices.

A run continues where an earlier one with the same seed has stopped.
"""

import argparse
import ast
import fcntl
import json
import os
import random
import shutil
import subprocess
import sys
from collections import Counter, defaultdict
from itertools import accumulate
from pathlib import Path

from tests.mutation import probes, records, sandbox
from tests.mutation.records import Reach, digest
from tests.mutation.scope import ROOT, SOURCES, TESTS, files

CACHE = Path(os.environ.get("XDG_CACHE_HOME") or Path.home() / ".cache", "provision-mutants")
SHARED = CACHE / "records"
WORKERS = 2
_PYTEST = (
    *("-m", "pytest", "-p", "tests.mutation.plugin", "-p", "no:cacheprovider", "-m", "not long"),
    *("-q", "--tb=native", "--hypothesis-profile=fast", "--hypothesis-seed=0"),
)


def main():
    options = _options()
    sandbox.require()
    SHARED.mkdir(parents=True, exist_ok=True)
    with (CACHE / "lock").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        population = _mutants([file for file in files(SOURCES) if file.startswith(options.only)])
        size = min(options.sample, len(population))
        sample = random.Random(options.seed).sample(population, size)
        print(f"seed {options.seed}: {size} of {len(population)} mutants", flush=True)
        coverage = _measure(options.tests)
        if failing := sum(not reach.has_passed for reach in coverage):
            print(f"{failing} of {len(coverage)} tests fail in the sandbox, and are left out")
        reaching = {mutant: _likeliest_first(mutant, coverage) for mutant in sample}
        _report(reaching, _mutate(reaching, options.seconds))


def _options():
    parser = argparse.ArgumentParser(prog="python -m tests.mutation", description=__doc__)
    parser.add_argument("--sample", type=_positive, default=100, help="the number of mutants")
    parser.add_argument("--seed", type=int, default=random.randrange(10**6))
    parser.add_argument("--only", nargs="+", default=[""], metavar="PATH", help="files or folders")
    parser.add_argument(
        "--tests", nargs="+", default=TESTS, metavar="PATH", help="measure no others"
    )
    parser.add_argument(
        "--seconds", type=_positive, help="give up on a mutant after tests of this CPU time"
    )
    options = parser.parse_args()
    for path in options.only:
        if not any(file.startswith(path) for file in files(SOURCES)):
            parser.error(f"{path} is not among the sources in tests/mutation/scope.py")
    options.only = tuple(options.only)
    return options


def _positive(text):
    if not text.isdigit() or int(text) == 0:
        raise argparse.ArgumentTypeError(f"{text} is not a positive number")
    return int(text)


def _mutants(sources):
    """Install cosmic-ray outside the project's environment, and return all mutants."""
    pins = Path(__file__).with_name("requirements.txt")
    tool = CACHE / f"tool-{digest(pins.read_text())}"
    if not tool.exists():
        draft = tool.with_suffix(".new")
        install = ["install", "--quiet", "--no-deps", "--upgrade", "--target", draft, "-r", pins]
        subprocess.run([sys.executable, "-m", "pip", *install], check=True)
        draft.rename(tool)
    sys.path.append(str(tool))
    from tests.mutation.mutants import mutants

    return [mutant for file in sources for mutant in mutants(file, (ROOT / file).read_text())]


def _coverage():
    """Return the runs of tests whose file and reached functions have not changed since."""
    versions = {file: digest((ROOT / file).read_text()) for file in files(TESTS, "test_*.py")}
    functions = set()
    for file in files(SOURCES):
        places = probes.statements(file, ast.parse((ROOT / file).read_text()))
        functions |= {function for function, _ in places.values()}
    current = {}
    for fields in records.read(SHARED / "reach"):
        reach = Reach(*fields)
        if versions.get(reach.file) == reach.version and reach.functions.keys() <= functions:
            current[reach.test] = reach
    return list(current.values())


def _measure(tests):
    """Run the tests that have no valid record, and return the records of all tests."""
    coverage = [reach for reach in _coverage() if reach.has_passed]  # A failure may not repeat.
    counts = Counter(reach.file for reach in coverage)
    complete = {reach.file for reach in coverage if counts[reach.file] >= reach.tests_in_file}
    if missing := [file for file in files(tests, "test_*.py") if file not in complete]:
        print(f"measuring what the tests in {len(missing)} files reach", flush=True)
        _run_workers(missing, {"measured": [reach.test for reach in coverage]})
        return _coverage()
    return coverage


def _likeliest_first(mutant, coverage):
    """Return the tests that reach a mutant, the cheapest for each path in its function first."""
    paths = defaultdict(list)
    for reach in sorted(coverage, key=lambda reach: reach.seconds):
        if reach.has(mutant):
            paths[reach.functions[mutant.function], reach.file].append(reach)
    costs = []
    for tests in paths.values():
        costs += zip(accumulate(reach.seconds for reach in tests), tests, strict=True)
    return [reach for _, reach in sorted(costs, key=lambda entry: entry[0])]


def _results(name):
    """Return for each mutant whether each test that has run notices it."""
    results = defaultdict(dict)
    for mutant, test, is_noticed in records.read(SHARED / name):
        results[mutant][test] = is_noticed
    return results


def _mutate(reaching, seconds):
    """Run the mutants that are still open, and return the results of all."""
    code = [file for file in files(["provision", "tests"]) if "/.venv" not in file]
    code = [file for file in code if not file.startswith("tests/") or "/test_" not in file]
    name = f"results-{digest(*((ROOT / file).read_bytes() for file in code))}"
    results, job, test_files = _results(name), [], set()
    for mutant, tests in reaching.items():
        known = results[mutant.key]
        if any(known.get(reach.key) for reach in tests):
            continue
        starts = accumulate((reach.seconds for reach in tests), initial=0)
        allowed = [r for r, s in zip(tests, starts, strict=False) if not seconds or s < seconds]
        if remaining := [reach for reach in allowed if reach.key not in known]:
            job.append((mutant, [(reach.test, reach.key, reach.seconds) for reach in remaining]))
            test_files |= {reach.file for reach in remaining}
    if job:
        print(f"testing {len(job)} mutants", flush=True)
        _run_workers(sorted(test_files), {"mutants": job, "results": name})
    return _results(name)


def _run_workers(test_files, job):
    (SHARED / "job.json").write_text(json.dumps(job))
    shutil.rmtree(SHARED / "claims", ignore_errors=True)
    (SHARED / "claims").mkdir()
    workers = {}
    for number in range(WORKERS):
        start = sandbox.command(CACHE / f"copy-{number}", SHARED)
        log = CACHE / f"worker-{number}.log"
        with log.open("w") as output:
            command = [*start, sys.executable, *_PYTEST, *test_files]
            workers[log] = subprocess.Popen(
                command, stdin=subprocess.DEVNULL, stdout=output, stderr=output
            )
    for log, worker in workers.items():
        if worker.wait() not in (0, 5):  # With 5, a file has only long tests.
            sys.exit(f"error: pytest has failed in the sandbox\n{log.read_text()}")


def _report(reaching, results):
    survivors = 0
    for mutant, tests in sorted(reaching.items()):
        known = results[mutant.key]
        verdicts = [known[reach.key] for reach in tests if reach.key in known]
        if any(verdicts):
            continue
        survivors += 1
        state = f"passes {len(verdicts)} of {len(tests)} tests" if tests else "no test reaches it"
        lines = mutant.apply((ROOT / mutant.file).read_text()).splitlines()
        changed = lines[mutant.line - 1 : mutant.line + mutant.text.count("\n")]
        print(f"{mutant.file}:{mutant.line}: {state}: {' '.join(map(str.strip, changed))}")
    print(f"{len(reaching) - survivors} of {len(reaching)} noticed, {survivors} survived")


if __name__ == "__main__":
    main()
