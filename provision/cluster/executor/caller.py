"""Tell the executor for whom it works: whether this is a dry run, and what the user allows.

The caller applies to a whole block, so a command cannot turn a dry run into a change by forgetting
to pass an argument on.
"""

from collections.abc import Iterator
from contextlib import contextmanager
from contextvars import ContextVar
from dataclasses import dataclass, field

from provision.cluster.executor.other_project import Selection
from provision.cluster.steps.consent import Consent


class DryRunFinished(Exception):
    """The executor has shown the steps, so the command must not go on to report their success."""


@dataclass(frozen=True, slots=True)
class Caller:
    """The command line or program that requests a change.

    Parameters:
        selection: how it has selected the cluster; None if it knows the workspace.
        consent: applies to commands that have no options for it. It also shows the steps.
        check: do a dry run, which shows the steps and changes nothing.
        command: its name without arguments, for those who wait for its lock.
        reports_dry_run: the command goes on after a dry run, and reports the result itself.
            Otherwise, the executor ends it with ``DryRunFinished``.
    """

    selection: Selection | None = None
    consent: Consent = field(default_factory=Consent)
    check: bool = False
    command: str = ""
    reports_dry_run: bool = False


_current: ContextVar[Caller] = ContextVar("caller")


def current() -> Caller:
    return _current.get(Caller())


@contextmanager
def calling(caller: Caller) -> Iterator[None]:
    """Make changes for a caller until the block ends."""
    token = _current.set(caller)
    try:
        yield
    finally:
        _current.reset(token)
