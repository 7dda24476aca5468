"""The messages between the controller and Dask workers."""

from __future__ import annotations

import json
import pickle
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field, fields
from typing import Any

from provision.transport.route import Hop
from provision.transport.session import Reply, Request
from provision.transport.target import Become, Target

_NON_JSON_FIELDS = ("on_output", "blob")


@dataclass(frozen=True, slots=True)
class HostAccess:
    """The settings and files for connecting to a host, so that a worker needs no local files.

    Parameters:
        hops: the SSH servers with all settings of ssh_config.
        files: private keys and pinned host keys, by path on the controller.
    """

    target: Target
    hops: Sequence[Hop]
    files: Mapping[str, bytes] = field(repr=False)


@dataclass(frozen=True, slots=True)
class Open:
    """Log in and start the agent. ``lane`` is the session's number."""

    number: int
    lane: int
    access: HostAccess
    become: Become | None


@dataclass(frozen=True, slots=True)
class Call:
    """A module call.

    Parameters:
        request: a Request as JSON, without ``blob`` and ``on_output``.
        stream: return output while the module runs.
    """

    number: int
    lane: int
    request: str = field(repr=False)
    blob: bytes = field(repr=False)
    stream: bool = False


@dataclass(frozen=True, slots=True)
class Raw:
    """A shell command without the agent."""

    number: int
    lane: int
    access: HostAccess
    command: str = field(repr=False)
    become: Become | None = None
    timeout: float | None = None


@dataclass(frozen=True, slots=True)
class Reset:
    """Close all sessions with a target."""

    number: int
    lane: int
    target: Target


Order = Open | Call | Raw | Reset


@dataclass(frozen=True, slots=True)
class Opened:
    """The result of Open.

    Parameters:
        user: the name of the user who logged in.
    """

    facts: Mapping[str, Any] = field(repr=False)
    user: str = ""


@dataclass(frozen=True, slots=True)
class Update:
    """The result of an order, or output of an order that is still running.

    Parameters:
        content: a string for output. A result is a Reply, Opened, a tuple (for Raw), None (for
            Reset) or an exception.
    """

    number: int
    content: Reply | Opened | tuple[int, str, str] | Exception | str | None = field(repr=False)


class Envelope:
    """A wrapper that hides secrets in messages, because Dask logs the arguments of failed calls."""

    def __init__(self, content: Any) -> None:
        self.data = pickle.dumps(content)

    def open(self) -> Any:
        return pickle.loads(self.data)  # nosec B301 # Dask itself unpickles workers' data

    def __repr__(self) -> str:
        return f"Envelope({len(self.data)} bytes)"


def as_json(request: Request) -> str:
    """Encode a request without its blob. Raises TypeError for values that are not JSON."""
    values = {field.name: getattr(request, field.name) for field in fields(request)}
    values.update(args=dict(request.args), env=dict(request.env))
    return json.dumps(
        {name: value for name, value in values.items() if name not in _NON_JSON_FIELDS}
    )


def from_json(text: str, blob: bytes, on_output: Callable[[str], None] | None) -> Request:
    return Request(**json.loads(text), blob=blob, on_output=on_output)
