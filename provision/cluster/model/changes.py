"""The lines of a plan: changes to nodes, and their effects on what users keep there."""

from dataclasses import dataclass
from enum import StrEnum

from provision.notices import Notice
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


class Verb(StrEnum):
    """What happens to something. The values appear in messages and in JSON."""

    STOP = "stop"
    RESTART = "restart"
    MOVE = "move"
    DELETE = "delete"
    REPLACE = "replace"
    KEEP = "keep"
    CREATE = "create"
    UPDATE = "update"
    CHANGE = "change"
    EXPIRE = "expire"
    """An old version of a secret or config is removed, which nothing uses or can roll back to."""


class Kind(StrEnum):
    """What an effect concerns. The values precede its name in messages, and appear in JSON."""

    CLUSTER = "cluster"
    MACHINE = "machine"
    NODE = "node"
    PROGRAM = "program"
    STACK = "stack"
    SERVICE = "service"
    CONTAINER = "container"
    VOLUME = "volume"
    FOLDER = "folder"
    IMAGE = "image"
    NETWORK = "network"
    SECRET = "secret"
    CONFIG = "config"
    ALL = "all"
    """Several things that are not listed one by one. The name is a plural, such as "volumes"."""
    PART = ""
    """Any other part of the cluster. The name says what it is, such as "Consul's state"."""


@dataclass(frozen=True, slots=True)
class Effect:
    """What a command does to something on a node.

    Parameters:
        node: "" for something that belongs to the whole cluster.
        loses_data: whether data that a service or container uses is lost, or may be.
    """

    verb: Verb
    kind: Kind
    name: str
    node: str = ""
    details: str = ""
    loses_data: bool = False

    @property
    def destroys(self) -> bool:
        return self.verb in (Verb.DELETE, Verb.REPLACE)

    @property
    def subject(self) -> str:
        """Return a phrase such as "volume shop_data on n4 (used by service shop_db)"."""
        place = f" on {self.node}" if self.node else ""
        details = f" ({self.details})" if self.details else ""
        return " ".join(clean(f"{self.kind} {self.name}{place}{details}").split())

    def __str__(self) -> str:
        return f"will {_FUTURE.get(self.verb, self.verb)}: {self.subject}"


_FUTURE = {Verb.DELETE: "be deleted", Verb.REPLACE: "be replaced", Verb.KEEP: "be kept"}


RESTART_NOTE = Notice.note("a restart of Docker also starts services that stopped with their node")
