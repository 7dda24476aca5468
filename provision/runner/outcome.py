"""The outcome of a task on a host: its result, status and effects on the play."""

from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Any
lazy import traceback

from provision.agent.guard.refusal import Refused
from provision.agent.spec import ArgumentError, Spec
from provision.errors import Location, ProvisionError, TaskFailed
from provision.located import LocatedStr
from provision.runner.events import Status
from provision.runner.play.cursor import IncludedTasks
from provision.runner.variables.collected import VariableUpdate

Result = dict[str, Any]
"""The dictionary that a module returns and a task registers, for example with ``changed``."""

PARSED = "ansible_parsed"
"""The key that marks the result of a module. Tasks register it, but the output lacks it."""

NO_TRACEBACK = "(traceback unavailable)"
"""The ``exception`` of failures that have no traceback."""

_FIRST_KEYS = (
    "changed", "failed", "unreachable", "skipped", "warnings", "deprecations", "ansible_facts",
    PARSED, "exception", "finished", "msg", "rc", "attempts", "diff",
)  # fmt: skip
"""Ansible's own keys of a result, which it leaves out if they are null."""


@dataclass(eq=False, repr=False)
class Outcome:
    """The outcome of a task on a host. The task's action and the executor fill it in.

    Attributes:
        result: The result that the task registers. It may contain secrets.
        shown: The result without secrets, for events.
        ignored: The task failed or lost its host, but ``ignore_errors`` or
            ``ignore_unreachable`` applies.
        missing_file: An include names a file or role that does not exist. ``ignore_errors`` does
            not apply, and the recap counts a failure even if a block rescues it.
        notify: The handlers that the task notifies.
        included: The tasks that an include adds.
        meta: The operation of a ``meta`` task that the strategy applies to the play.
        updates: The variables that the task sets on hosts.
        delegate: The host that ran the task instead of the task's own host.
        duration: How long the task took, in seconds.
        on_node: How long its modules ran on nodes, in seconds.
        secret_source: The task has failed, and its source lines contain a secret.
        projected: The variables that ``register`` sets if it is a mapping.
    """

    status: Status = Status.OK
    result: Result = field(default_factory=dict)
    shown: Result = field(default_factory=dict)
    ignored: bool = False
    missing_file: bool = False
    notify: list[str] = field(default_factory=list)
    included: list[IncludedTasks] = field(default_factory=list)
    meta: str | None = None
    updates: list[VariableUpdate] = field(default_factory=list)
    delegate: str | None = None
    duration: float = 0.0
    on_node: float = 0.0
    secret_source: bool = False
    projected: dict[str, Any] = field(default_factory=dict)

    @property
    def failed(self) -> bool:
        """Whether the task failed and the failure is not ignored."""
        return self.status is Status.FAILED and not self.ignored

    @property
    def unreachable(self) -> bool:
        """Whether the host was unreachable and ``ignore_unreachable`` does not apply."""
        return self.status is Status.UNREACHABLE and not self.ignored


def status_of(result: Mapping[str, Any]) -> Status:
    """Return the status that a result stands for."""
    if result.get("unreachable"):
        return Status.UNREACHABLE
    if _has_failed(result):
        return Status.FAILED
    if result.get("skipped"):
        return Status.SKIPPED
    return Status.CHANGED if result.get("changed") else Status.OK


def _has_failed(result: Mapping[str, Any]) -> bool:
    """Return whether a result is a failure.

    As in Ansible, the verdict of ``failed_when`` counts even if ``until`` gave up afterwards.
    """
    items = result.get("results")
    verdicts = [
        part["failed_when_result"]
        for part in (result, *(items if isinstance(items, list) else ()))
        if isinstance(part, Mapping) and "failed_when_result" in part
    ]
    return any(verdicts) if verdicts else bool(result.get("failed"))


def add_reason(result: Result) -> Result:
    """Add a message to a failed result that has none, and return the result."""
    if result.get("failed") and "msg" not in result:
        rc = result.get("rc")
        if rc not in (None, 0):
            result["msg"] = f"exit status {rc}"
        elif result.get("failed_when_result") is True:
            result["msg"] = "failed_when is true"
        else:
            result["msg"] = "failed without a message"
    return result


def add_lines(result: Result) -> None:
    """Add ``stdout_lines`` and ``stderr_lines`` to a result with ``stdout`` or ``stderr``."""
    for name in ("stdout", "stderr"):
        text = result.get(name)
        if isinstance(text, str) and name + "_lines" not in result:
            result[name + "_lines"] = text.splitlines()


def failure(error: BaseException) -> Result:
    """Return the result of a task that failed with an error."""
    result: Result = {"changed": False, "failed": True, "msg": str(error)}
    if isinstance(error, ProvisionError):
        if error.at is not None:
            # The type distinguishes this location from text that a node returned.
            result["location"] = LocatedStr(str(error.at), error.at, unsafe=True)
        if error.hint:
            result["hint"] = error.hint
    return result


def as_registered(result: Result) -> Result:
    """Return a result with Ansible's order of keys, and the ``exception`` of every failure."""
    if isinstance(items := result.get("results"), list):  # in a loop, only the items have it
        items = [as_registered(item) if _is_item(item) else item for item in items]
        result = {**result, "results": items}
    elif result.get("failed"):
        result = {"exception": NO_TRACEBACK, **result}
    first = {key: result[key] for key in _FIRST_KEYS if result.get(key) is not None}
    return first | {key: value for key, value in result.items() if key not in _FIRST_KEYS}


def _is_item(value: Any) -> bool:
    return isinstance(value, dict) and "ansible_loop_var" in value


def failure_at(error: Exception, at: Location) -> Result:
    """Return the result of a task that failed with any error, including a bug in provision."""
    if isinstance(error, ArgumentError):
        error = TaskFailed(error.message, at=at, hint=error.hint)
    if isinstance(error, Refused):
        error = TaskFailed(str(error), at=at)
    if isinstance(error, ProvisionError):
        if error.at is None:
            error.at = at
        return failure(error)
    result = failure(error)
    result["msg"] = f"unexpected {type(error).__name__}: {error}"
    result["exception"] = "".join(traceback.format_exception(error))
    return result


def unreachable(error: ProvisionError) -> Result:
    """Return the result of a task whose host cannot be reached."""
    result: Result = {"changed": False, "unreachable": True, "msg": str(error)}
    if error.hint:
        result["hint"] = error.hint
    return result


def skipped_by(condition: Any) -> Result:
    """Return the result of a task that a condition of ``when`` skips."""
    return {
        "changed": False,
        "skipped": True,
        "skip_reason": "Conditional result was False",
        "false_condition": condition,
    }


def skipped_in_check_mode(spec: Spec) -> Result:
    """Return the result of a module that does not support check mode."""
    return {
        "changed": False,
        "skipped": True,
        "failed": False,
        PARSED: True,
        "msg": f"{spec.name} cannot predict its changes, so it is skipped in check mode",
    }
