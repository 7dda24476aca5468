"""Tell the executor for whom it works: whether this is a dry run, and what the user allows.

The caller applies to a whole block, so a command cannot turn a dry run into a change by forgetting
to pass an argument on.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from contextlib import contextmanager
from contextvars import ContextVar
from dataclasses import dataclass, field, replace
from functools import wraps
from typing import Any, TypeVar, cast

from provision.cluster.executor.other_project import Selection
from provision.cluster.steps.consent import Consent

Command = TypeVar("Command", bound=Callable[..., Any])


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


def accepts_check(command: Command) -> Command:
    """Keep the argument ``check`` of earlier releases, which starts a dry run that returns."""

    @wraps(command)
    def call(*arguments: Any, check: bool = False, **options: Any) -> Any:
        caller = current()
        if check and not caller.check:
            caller = replace(caller, check=True, reports_dry_run=True)
        with calling(caller):
            return command(*arguments, **options)

    return cast(Command, call)
