"""Tell a measurement what a run asks the controller, apart from the files that it opens."""

from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from typing import Any, NamedTuple

PATH_TEST, PROGRAM = "a test of a path", "an inventory script or plugin"


class Question(NamedTuple):
    """One call of a lookup, or of something similar.

    Parameters:
        source: the lookup's name, or one of this module's constants.
    """

    source: str
    terms: Sequence[Any] = ()
    answers: Sequence[Any] = ()


_watchers: list[Callable[[Question], object]] = []


def note(source: str, terms: Sequence[Any] = (), answers: Sequence[Any] = ()) -> None:
    for watcher in _watchers:
        watcher(Question(source, terms, answers))


@contextmanager
def watched(watcher: Callable[[Question], object]) -> Iterator[None]:
    """Pass on the questions of all threads during a block."""
    _watchers.append(watcher)
    try:
        yield
    finally:
        _watchers.remove(watcher)
