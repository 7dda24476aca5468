"""Keep what each test reaches and which mutants it notices, so that a later run can continue."""

import hashlib
import json
from contextlib import suppress
from typing import NamedTuple


class Mutant(NamedTuple):
    """A replacement of some characters, and the statement that a test has to reach for it."""

    file: str
    line: int
    start: int
    end: int
    text: str
    function: str
    statement: int

    @property
    def key(self):
        return digest(*self)

    def apply(self, source):
        return source[: self.start] + self.text + source[self.end :]


class Reach(NamedTuple):
    """The run of a test without a mutant.

    Attributes:
        version: the digest of the test's file.
        tests_in_file: tells whether all tests of the file have been measured.
        functions: per function, a number with one bit for each statement that has run.
    """

    test: str
    version: str
    tests_in_file: int
    has_passed: bool
    seconds: float
    functions: dict[str, int]

    @property
    def file(self):
        return self.test.partition("::")[0]

    @property
    def key(self):
        return digest(self.test, self.version)

    def has(self, mutant):
        statements = self.functions.get(mutant.function, 0)
        return self.has_passed and bool(statements >> mutant.statement & 1)


def digest(*values):
    return hashlib.sha256(repr(values).encode()).hexdigest()[:12]


def append(path, record):
    with path.open("a") as file:
        file.write(f"\n{json.dumps(record)}")


def read(path):
    """Return the records in a file, without one that an interruption has cut off."""
    path.touch()
    records = []
    for line in path.read_text().splitlines():
        with suppress(ValueError):
            records.append(json.loads(line))
    return records
