"""Warnings and notes: the lines of a command that stay visible, and that reach its reports."""

import sys
from collections.abc import Callable, Iterable, Iterator
from contextlib import contextmanager
from contextvars import ContextVar
from enum import StrEnum
from typing import Self


class Severity(StrEnum):
    """How much attention a notice needs."""

    WARNING = "warning"
    NOTE = "note"


class Notice(str):
    """A warning or a note.

    It is also the line that is printed, such as ``warning: the disk is full``, because programs
    receive it as text in their ``progress`` functions. ``+`` and ``rewritten`` keep the fields,
    whereas f-strings and the other methods of ``str`` return ordinary text.

    Attributes:
        message: the line without its severity.
    """

    __slots__ = ("message", "severity")

    severity: Severity
    message: str

    def __new__(cls, severity: Severity, message: str) -> Self:
        notice = super().__new__(cls, f"{severity}: {message}")
        notice.severity = severity
        notice.message = message
        return notice

    def __reduce__(self) -> tuple[type[Self], tuple[Severity, str]]:
        """Tell ``copy`` and ``pickle`` how to create the notice again."""
        return type(self), (self.severity, self.message)

    def __add__(self, text: str, /) -> Notice:
        """Return the notice with more text at the end of its message."""
        return Notice(self.severity, self.message + text)

    @classmethod
    def warning(cls, message: str) -> Self:
        """Return a notice about something that the user may have to act on."""
        return cls(Severity.WARNING, message)

    @classmethod
    def note(cls, message: str) -> Self:
        """Return a notice about something that the user should know."""
        return cls(Severity.NOTE, message)

    @property
    def is_warning(self) -> bool:
        """Return whether this is a warning, and not a note."""
        return self.severity is Severity.WARNING

    def rewritten(self, rewrite: Callable[[str], str]) -> Notice:
        """Return a notice of the same severity, whose message has passed through a function."""
        return Notice(self.severity, rewrite(self.message))

    def document(self) -> dict[str, str]:
        """Return the fields as an object of a JSON report."""
        return {"severity": self.severity.value, "message": self.message}

    def about(self, machine: str) -> Notice:
        """Return the notice with a machine's name before its message, unless that name is ""."""
        return Notice(self.severity, f"{machine}: {self.message}") if machine else self


_keeper: ContextVar[Callable[[Notice], None] | None] = ContextVar("keeper", default=None)


@contextmanager
def kept_by(keep: Callable[[Notice], None]) -> Iterator[None]:
    """Pass the notices that this thread announces to a function too, until the block ends."""
    token = _keeper.set(keep)
    try:
        yield
    finally:
        _keeper.reset(token)


def announce(line: str) -> None:
    """Print a line on stderr, for code that has no output. A notice also reaches the reports."""
    keep = _keeper.get()
    notice = as_notice(line)
    if keep and notice:
        keep(notice)
    sys.stderr.write(f"{line}\n")


def as_notice(line: str) -> Notice | None:
    """Return a line as a notice, or None if it is ordinary progress.

    Only this function reads a severity from text. Such text comes from the messages of playbooks,
    and from drivers.
    """
    if isinstance(line, Notice):
        return line
    for severity in Severity:
        prefix = Notice(severity, "")
        if line.startswith(prefix):
            return Notice(severity, line.removeprefix(prefix))
    return None


def notices_in(lines: Iterable[str]) -> list[Notice]:
    """Return the warnings and notes among lines."""
    return [notice for line in lines if (notice := as_notice(line))]


def rewrite_line(line: str, rewrite: Callable[[str], str]) -> str:
    """Pass a line through a function. A notice stays a notice."""
    return line.rewritten(rewrite) if isinstance(line, Notice) else rewrite(line)
