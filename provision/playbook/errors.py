"""Errors in playbooks, collected so that one run reports all of them."""

from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field

from provision.errors import DataError, PlaybookError


@dataclass(eq=False)
class PlaybookErrors(PlaybookError):
    """The first error found while loading a playbook. ``others`` holds the remaining errors."""

    others: tuple[PlaybookError, ...] = field(default=(), kw_only=True)

    def render(self, *, ansible_layout: bool = False) -> str:
        parts = [
            PlaybookError.render(error, ansible_layout=ansible_layout)
            for error in (self, *self.others)
        ]
        return "\n\n".join(parts)


class IgnoredKeyword(PlaybookError):
    """A keyword has no effect here, or a variable hides a function, but the task still runs."""


class ErrorCollector:
    """Collect errors while loading continues.

    Parameters:
        deferred: receives errors that fail a task only when a host reaches that task. If
            ``deferred`` is None, these errors count as errors in the playbook itself.
    """

    def __init__(self, deferred: list[PlaybookError] | None = None) -> None:
        self.errors: list[PlaybookError] = []
        self.deferred = deferred
        self._reported: set[tuple[str, str]] = set()

    def add(self, error: DataError) -> None:
        """Add an error, unless it is a duplicate, for example from a role that is used twice."""
        if not self._is_new(error):
            return
        if isinstance(error, PlaybookErrors):
            self.errors += [_as_single_error(error), *error.others]
        else:
            self.errors.append(_as_single_error(error))

    def warn(self, *warnings: PlaybookError) -> None:
        """Add warnings to ``deferred``, or drop them if it is None. They never fail a task."""
        if self.deferred is not None:
            self.deferred += filter(self._is_new, warnings)

    @contextmanager
    def collect(self) -> Iterator[None]:
        """Record any error that the ``with`` block raises, and continue after the block."""
        try:
            yield
        except DataError as error:
            self.add(error)

    @contextmanager
    def defer(self, keyword_errors: list[PlaybookError] | None = None) -> Iterator[None]:
        """Defer an error that the ``with`` block raises until a host reaches the task.

        Parameters:
            keyword_errors: also receives the error, for a task that would not fail otherwise.

        Raises:
            PlaybookError: the block raised an error, and ``deferred`` is None.
        """
        try:
            yield
        except PlaybookError as error:
            if self.deferred is None:
                raise
            if keyword_errors is not None:
                keyword_errors.append(error)
            if self._is_new(error):
                self.deferred.append(error)

    def raise_errors(self) -> None:
        """Raise one PlaybookError for all errors, if there are any."""
        if not self.errors:
            return
        first, *others = self.errors
        if not others:
            raise first
        raise PlaybookErrors(first.message, at=first.at, hint=first.hint, others=tuple(others))

    def _is_new(self, error: DataError) -> bool:
        key = (str(error.at), error.message)
        if key in self._reported:
            return False
        self._reported.add(key)
        return True


def _as_single_error(error: DataError) -> PlaybookError:
    if isinstance(error, PlaybookError) and not isinstance(error, PlaybookErrors):
        return error
    return PlaybookError(error.message, at=error.at, hint=error.hint)
