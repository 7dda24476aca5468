"""The interface of sessions: requests to a host's agent, and replies."""

import itertools
from collections.abc import Callable, Mapping
from concurrent.futures import Future
from contextlib import AbstractContextManager
from dataclasses import dataclass, field
from typing import Any, NamedTuple, Protocol

from provision.transport.target import Become, Target

chains = itertools.count(1)
"""Numbers for ``Request.chain``."""


@dataclass(frozen=True, slots=True)
class Request:
    """A call of a module.

    Parameters:
        module: a name in provision.agent.modules.
        args: arguments that the module's Spec has validated.
        timeout: seconds, or None for no limit.
        blob: bytes for the module (file content).
        on_output: receives text while the module runs, from another thread.
        chain: a number for requests that are sent before the results of earlier ones are known. If
            one fails, the node drops the rest of its chain.
        job_directory: run the module in the background for at most ``timeout``. The reply only says
            that it has started, and a file in this folder receives the result.
        as_ansible, nothing_pending: see ``provision.agent.task.ModuleTask``.
        as_new_login: replace the agent first if its code, its Python or its folder has changed.
        outlives_connection: let the module end if the connection is lost. ``close`` still stops it.
    """

    module: str
    args: Mapping[str, Any]
    check: bool = False
    diff: bool = False
    timeout: float | None = None
    env: Mapping[str, str] = field(default_factory=dict)
    blob: bytes = b""
    on_output: Callable[[str], None] | None = None
    chain: int | None = None
    job_directory: str | None = None
    as_ansible: bool = False
    nothing_pending: bool = False
    as_new_login: bool = False
    outlives_connection: bool = False


class Reply(NamedTuple):
    """A module's result. ``failed`` is set in ``result`` as Ansible does.

    A module that failed, timed out or crashed gives a Reply with ``result["failed"]`` and ``msg``,
    not an exception. ``crash`` then contains the node's traceback for -vvv. A broken session raises
    provision.errors.Unreachable.

    Parameters:
        dropped: the module did not run, because an earlier one in its chain failed.
        seconds: how long the module ran on the node.
    """

    result: dict[str, Any]
    blob: bytes = b""
    crash: str | None = None
    dropped: bool = False
    seconds: float = 0.0


class Session(Protocol):
    """One user on one host. The node runs requests one after another, in order."""

    @property
    def target(self) -> Target: ...

    @property
    def facts(self) -> dict[str, Any]:
        """The facts in the agent's hello, without the prefix ``ansible_``."""
        ...

    def submit(self, request: Request) -> Future[Reply]:
        """Send a request without waiting for the reply. The future can fail with Unreachable."""
        ...

    def call(self, request: Request) -> Reply:
        """Send a request and wait for the reply. Raises Unreachable."""
        ...

    def together(self) -> AbstractContextManager[None]:
        """Batch the requests of a ``with`` block. The block must not wait for their replies."""
        ...

    def close(self) -> None: ...


class Sessions(Protocol):
    """Sessions by host and user. They are opened when needed, and shared by threads."""

    def get(self, target: Target, become: Become | None = None) -> Session:
        """Return this target's session. Raises Unreachable, or TaskFailed if sudo refuses."""
        ...

    def raw(
        self,
        target: Target,
        command: str,
        become: Become | None = None,
        timeout: float | None = None,
    ) -> tuple[int, str, str]:
        """Run a shell command without the agent. Return status, stdout and stderr."""
        ...

    def reset(self, target: Target) -> None:
        """Close all sessions with this target (meta: reset_connection)."""
        ...

    def close(self) -> None: ...
