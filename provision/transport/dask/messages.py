"""The messages between the controller and Dask workers, including the SSH keys that they need."""

import dataclasses
import json
import pickle
import tempfile
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, field, fields
from pathlib import Path
from typing import Any

from provision.errors import ProvisionError
from provision.transport.route import Hop, route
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


def read_access(target: Target) -> HostAccess:
    """Read the SSH settings and files that are needed to connect to a host.

    Raises:
        UsageError: an ssh_config or jump host is invalid.
    """
    files: dict[str, bytes] = {}
    hops = route(target)
    for path in (path for hop in hops for path in (*hop.key_files, *hop.known_hosts)):
        try:
            files[str(path.absolute())] = path.read_bytes()
        except OSError:
            continue  # The worker reports missing files.
    return HostAccess(target, hops, files)


@contextmanager
def with_access_files(access: HostAccess) -> Iterator[list[Hop]]:
    """Write the hops' files to a private temporary folder, and yield hops that use these copies.

    Error messages show the original paths on the controller.
    """
    with tempfile.TemporaryDirectory(prefix="provision-") as root:
        for name, content in access.files.items():
            path = Path(root + name)
            path.parent.mkdir(parents=True, exist_ok=True)
            path.touch(mode=0o600)
            path.write_bytes(content)
        try:
            yield [_with_copied_files(hop, root) for hop in access.hops]
        except ProvisionError as error:
            error.message = error.message.replace(root, "")
            error.hint = error.hint.replace(root, "") if error.hint else None
            raise


def _with_copied_files(hop: Hop, root: str) -> Hop:
    """Return a hop that only uses copied files, not the worker's own files or ssh-agent."""

    def copies(paths: tuple[Path, ...]) -> tuple[Path, ...]:
        return tuple(Path(f"{root}{path.absolute()}") for path in paths)

    return dataclasses.replace(
        hop, key_files=copies(hop.key_files), known_hosts=copies(hop.known_hosts), use_agent=False
    )
