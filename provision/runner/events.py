"""The events of a run. The console and the report files subscribe to them.

Events contain no secrets: ``Censor`` removes those of a task, and ``RunSecrets`` those of the run.

Subscribers share an event and must not change it. The classes are not frozen and have no ``__eq__``
or ``__repr__``, because ``dataclass`` would compile these methods at every start.
"""

import enum
import time
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Any, NamedTuple

from provision.errors import Location

if TYPE_CHECKING:
    from provision.playbook.model import Task

ALWAYS_SHOWN = "_ansible_verbose_always"
"""The key that makes the console show a result even without ``-v``. Registered results omit it."""


class Status(enum.StrEnum):
    OK = "ok"
    CHANGED = "changed"
    SKIPPED = "skipped"
    FAILED = "failed"
    UNREACHABLE = "unreachable"


@dataclass(kw_only=True, eq=False, repr=False)
class Event:
    """The base class of events. ``at`` is the time of the event in seconds since the epoch."""

    at: float = field(default_factory=time.time)


@dataclass(kw_only=True, eq=False, repr=False)
class PlaybookStarted(Event):
    """A playbook begins. ``plays`` is its number of plays."""

    path: str
    plays: int = 0
    play_names: Sequence[str] = ()


@dataclass(kw_only=True, eq=False, repr=False)
class PlayStarted(Event):
    """A play, or one of its batches, begins on these hosts."""

    name: str
    hosts: Sequence[str]
    location: Location | None = None


@dataclass(kw_only=True, eq=False, repr=False)
class NoHosts(Event):
    """The pattern of a play matches no host."""

    play: str
    pattern: str


@dataclass(kw_only=True, eq=False, repr=False)
class TaskStarted(Event):
    """A task begins on its hosts. With the free strategy, it begins on the first of them.

    Parameters:
        path: ``role : task``, as the console shows it.
        module: The module's short name.
        hosts: The hosts on which the task begins; empty if they are not known.
        no_log: The task's source lines may contain secrets and must not be shown.
        task: The task as written, for callback plugins. Reports do not contain it. With ``no_log``
            it has no arguments and no variables.
    """

    task_id: int
    path: str
    module: str
    handler: bool = False
    location: Location | None = None
    hosts: Sequence[str] = ()
    no_log: bool = False
    task: Task | None = None


@dataclass(kw_only=True, eq=False, repr=False)
class ItemFinished(Event):
    """A host has finished one item of a task's loop.

    Parameters:
        secret_source: As in ``HostFinished``.
    """

    task_id: int
    host: str
    label: str
    status: Status
    result: Mapping[str, Any]
    delegate: str | None = None
    secret_source: bool = False


@dataclass(kw_only=True, eq=False, repr=False)
class Included(Event):
    """An include has added tasks to these hosts.

    Parameters:
        source: The path of the task file, or the name of the role.
        label: The loop item for which the tasks were included; "" without a loop.
    """

    task_id: int
    source: str
    hosts: Sequence[str]
    label: str = ""


@dataclass(kw_only=True, eq=False, repr=False)
class MetaFinished(Event):
    """A host has run or skipped a ``meta`` task, which has no other events and no result.

    Parameters:
        message: The task's effect, such as "ending play".
        path: ``role : task``; "" if the console shows no heading, as with the free strategy.
        skipped: A condition excluded the host.
    """

    host: str
    message: str
    path: str
    handler: bool
    location: Location
    skipped: bool


@dataclass(kw_only=True, eq=False, repr=False)
class Retrying(Event):
    """An attempt of a task did not succeed, and another one follows."""

    task_id: int
    host: str
    attempts: int
    retries: int
    result: Mapping[str, Any]


@dataclass(kw_only=True, eq=False, repr=False)
class Polled(Event):
    """The background job of a task is still running."""

    task_id: int
    host: str
    job: str


@dataclass(kw_only=True, eq=False, repr=False)
class Output(Event):
    """A running module has printed output."""

    task_id: int
    host: str
    text: str


@dataclass(kw_only=True, eq=False, repr=False)
class HostFinished(Event):
    """A host has finished a task.

    Parameters:
        ignored: The task failed, and ``ignore_errors`` applies.
        rescued: The task failed in a block that has a rescue.
        delegate: The host that ran the task instead of ``host``.
        notify: The handlers that the task notified.
        duration: How long the task took, in seconds.
        on_node: How long its modules ran on the node, in seconds. They may have run before the task
            began, because tasks can be sent early.
        secret_source: The task has failed, and its source lines contain a secret.
    """

    task_id: int
    host: str
    status: Status
    result: Mapping[str, Any]
    ignored: bool = False
    rescued: bool = False
    delegate: str | None = None
    notify: Sequence[str] = ()
    duration: float = 0.0
    on_node: float = 0.0
    secret_source: bool = False


class Turn(NamedTuple):
    """One call of a module, with its secrets. Only a subscriber's attribute ``witness`` gets it.

    Parameters:
        host: the host on which the module has run, which may be a delegate.
        secrets: the values of its secret parameters.
        has_read_secret: its task has read a value from a vault, a prompt or a password lookup.
        is_local: the module has run on the controller.
    """

    host: str
    task: Task
    arguments: Mapping[str, Any]
    result: Mapping[str, Any]
    no_log: bool
    secrets: Sequence[str]
    has_read_secret: bool = False
    is_local: bool = False


@dataclass(kw_only=True, eq=False, repr=False)
class Warned(Event):
    """There is a problem that does not end the run."""

    message: str
    location: Location | None = None
    deprecation: bool = False


@dataclass(kw_only=True, eq=False, repr=False)
class Traced(Event):
    """The runner has taken an internal step. This event is only published with ``trace``."""

    message: str


@dataclass(kw_only=True, eq=False, repr=False)
class PluginOutput(Event):
    """A callback plugin or an action has printed text.

    Parameters:
        style: The style of the text, as in ``provision.report.narration.Line``.
        error: The text is meant for stderr.
    """

    text: str
    style: str = ""
    error: bool = False


@dataclass(slots=True)
class Tally:
    """A host's line in the recap."""

    ok: int = 0
    changed: int = 0
    unreachable: int = 0
    failed: int = 0
    skipped: int = 0
    rescued: int = 0
    ignored: int = 0


@dataclass(kw_only=True, eq=False, repr=False)
class RunFinished(Event):
    """The run has ended.

    Parameters:
        stats: The values of set_stats by host; the key "" is for the whole run.
        left_out: The hosts that plays select, but that are no nodes of the selected cluster.
    """

    recap: Mapping[str, Tally]
    duration: float
    exit_code: int
    stats: Mapping[str, Mapping[str, Any]] = field(default_factory=dict)
    left_out: Sequence[str] = ()


Subscriber = Callable[[Event], None]
