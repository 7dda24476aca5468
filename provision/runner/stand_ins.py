"""Hosts that are in their plays and in ``hostvars``, but on which no task runs.

A rehearsal of a large inventory has machines for only a few hosts. The others borrow what a host
with a machine has collected.
"""

from collections.abc import Sequence
from typing import Any, Protocol


class StandIns(Protocol):
    """The hosts without a machine. It also learns what a run wants from them."""

    def __contains__(self, host: object) -> bool: ...

    @property
    def present(self) -> Sequence[str]:
        """The hosts that have a machine."""

    def model_of(self, host: str) -> str | None:
        """Return a host of the same kind that has a machine."""

    def followers_of(self, host: str) -> Sequence[str]:
        """Return the hosts whose model a host is."""

    def translated(self, value: Any, host: str, model: str, address: str) -> Any:
        """Return a value of a model, whose facts have an address, as a host would have it."""

    def note_read(self, host: str, name: str) -> None:
        """Learn that a template has asked for a variable of a host."""

    def skips(self, delegate: str, *, gathers_facts: bool) -> bool:
        """Return whether the target of ``delegate_to`` is one of these hosts, and learn that."""
