"""The lines of a plan: changes to nodes, and their effects on what users keep there."""

from __future__ import annotations

from dataclasses import dataclass

from provision.terminal import clean


@dataclass(frozen=True, slots=True)
class Change:
    """A planned change to one node.

    Parameters:
        verb: ``create``, ``adopt``, ``start``, ``resize``, ``promote``, ``demote``, ``remove``,
            ``configure`` or ``restart``. `up` does not make the others: ``update`` is a change that
            `bootstrap` makes, ``version`` a declared version that is not installed, and
            ``undeclared`` a server that is no longer in ``provision.yaml``.
        details: a description for users.
        program: ``docker`` or ``consul``, if the change restarts that program; ``machine`` if it
            restarts the whole machine.
        setting: the name of the setting that changes, if it is a single one.
        old, new: its values, which must not be secret; None if it is not set.
    """

    verb: str
    node: str
    details: str
    program: str = ""
    setting: str = ""
    old: object = None
    new: object = None


@dataclass(frozen=True, slots=True)
class Effect:
    """What a command does to something on a node.

    Parameters:
        verb: ``stop``, ``restart``, ``move``, ``delete``, ``replace`` or ``keep``.
        kind: such as ``volume``, ``folder``, ``container``, ``service`` or ``machine``.
        node: "" for something that belongs to the whole cluster.
        loses_data: whether data that a service or container uses is lost, or may be.
    """

    verb: str
    kind: str
    name: str
    node: str = ""
    details: str = ""
    loses_data: bool = False

    @property
    def destroys(self) -> bool:
        return self.verb in ("delete", "replace")

    @property
    def subject(self) -> str:
        """Return a phrase such as "volume shop_data on n4 (used by service shop_db)"."""
        place = f" on {self.node}" if self.node else ""
        details = f" ({self.details})" if self.details else ""
        return " ".join(clean(f"{self.kind} {self.name}{place}{details}").split())

    def __str__(self) -> str:
        return f"will {_FUTURE.get(self.verb, self.verb)}: {self.subject}"


_FUTURE = {"delete": "be deleted", "replace": "be replaced", "keep": "be kept"}
