"""A node, and the commands and HTTP requests that can be sent to it."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Any, NamedTuple, Protocol

UNREACHABLE = 255
"""The exit status of a command on a node that cannot be reached. `ssh` uses the same one."""

HTTP_TIMEOUT = 30
"""Timeout in seconds for one HTTP request. A manager whose swarm has no leader waits 20 s for one
before it answers even ``/info`` (Docker 20.10), and an emulated VM that runs many checks at once
can need more than 10 s to list Consul's members. An Engine that rejects an unlock key or a new
swarm answers within this time. An Engine that accepts them answers only once there is a leader,
which can take 40 s."""


class Answer(NamedTuple):
    """A finished command on a node."""

    rc: int
    stdout: str
    stderr: str


class HttpRequest(NamedTuple):
    """An HTTP request that a node sends to one of its own services.

    Parameters:
        body: text is sent as it is, other data as JSON.
        socket: path of the Unix socket to connect to in place of the URL's host.
        timeout: seconds.
    """

    url: str
    method: str = "GET"
    body: Any = None
    headers: Mapping[str, str] = {}
    socket: str | None = None
    timeout: int = HTTP_TIMEOUT


class HttpResponse(NamedTuple):
    """A service's response.

    Parameters:
        status: the HTTP status, or 0 if there was no response; ``error`` then says why.
        unreachable: whether the node itself cannot be reached.
    """

    status: int
    body: str = ""
    error: str = ""
    unreachable: bool = False


class Nodes(Protocol):
    """Runs commands and sends HTTP requests on nodes, by name. Failures are returned, not raised.

    A command on a node that cannot be reached returns the status 255, with the reason in
    ``stderr``. Secrets belong in ``stdin`` and headers: everyone on the node can read a command
    line.
    """

    def run(self, node: str, command: str, stdin: str = "") -> Answer: ...

    def probe(self, node: str, function: str, arguments: Sequence[Any]) -> Answer:
        """Call a function of ``provision.agent.probe``. ``stdout`` is its result as JSON."""
        ...

    def request(self, node: str, request: HttpRequest) -> HttpResponse: ...


@dataclass(frozen=True, slots=True)
class Node:
    """A node as the inventory declares it.

    Parameters:
        address: the cluster address.
        swarm: ``manager`` or ``worker``.
        consul: ``server`` or ``client``; "" in a cluster without Consul.
        availability: the swarm availability: ``active``, ``pause`` or ``drain``.
        host_name: the host name by which Swarm knows the node, if it differs from ``name``.
    """

    name: str
    address: str
    swarm: str
    consul: str
    availability: str = "active"
    host_name: str = ""

    @property
    def roles(self) -> str:
        """Return the roles as text, such as "manager, consul server"."""
        return f"{self.swarm}, consul {self.consul}" if self.consul else self.swarm
