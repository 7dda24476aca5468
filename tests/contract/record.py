"""Read and write the record of the last release, and find the promises that are broken.

A promise has a path, such as ``("command", "up", "--nodes")``, and words that must stay true, such
as ``value``. The record has one per line, indented below its parent, with its words after a tab.
"""

from collections.abc import Iterator
from pathlib import Path

type Key = tuple[str, ...]
type Promises = dict[Key, set[str]]

FILE = Path(__file__).with_name("last_release.txt")
HOW_TO_FIX = """
A program that follows the last release's manual would fail. If users gain by the change, edit
tests/contract/last_release.txt, and give the upgrade step in CHANGELOG.md."""

REQUIRED = "required"
"""Marks an option or argument. It may become optional, but not the other way round."""

EMPTY = "empty"
"""Marks a JSON value that is null or an empty list, which hides its type or its items."""


def dump(release: str, promises: Promises) -> str:
    """Return the text of a release's record."""
    lines = [f"# provision {release}"]
    for key in sorted(_with_parents(promises) - {()}):
        words = " ".join(sorted(promises.get(key, set()) - {EMPTY}))
        lines.append(f"{'  ' * (len(key) - 1)}{key[-1]}\t{words}".rstrip())
    return "\n".join(lines) + "\n"


def _with_parents(promises: Promises) -> set[Key]:
    return {key[:length] for key in promises for length in range(len(key) + 1)}


def recorded(*prefix: str) -> Promises:
    """Return the recorded promises whose paths begin with a prefix."""
    promises: Promises = {}
    key: Key = ()
    for line in FILE.read_text().splitlines()[1:]:
        name, _, words = line.lstrip(" ").partition("\t")
        key = (*key[: (len(line) - len(line.lstrip(" "))) // 2], name)
        if key[: len(prefix)] == prefix:
            promises[key] = set(words.split())
    return promises


def breaks(promised: Promises, current: Promises) -> Iterator[str]:
    """Yield a line for each promise that no longer holds."""
    paths = _with_parents(current)
    for key, words in promised.items():
        if key not in paths:
            if key[:-1] in paths and EMPTY not in current.get(key[:-1], ()):
                yield f"{' > '.join(key)} is gone"
        elif (now := current.get(key, set())) != {EMPTY} and (lost := words - now - {REQUIRED}):
            yield f"{' > '.join(key)} has lost: {' '.join(sorted(lost))}"
    for key, words in current.items():
        if REQUIRED in words - promised.get(key, set()) and key[:-1] in promised:
            yield f"{' > '.join(key)} is now required"


def assert_kept(current: Promises, *prefix: str) -> None:
    """Compare the recorded promises below a prefix with the current ones."""
    promised = recorded(*prefix)
    assert promised, f"the record has nothing about {' > '.join(prefix)}"
    lines = list(breaks(promised, current))
    assert not lines, "\n".join(["", *lines, HOW_TO_FIX])
