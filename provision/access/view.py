"""The nodes of a cluster, and the commands and HTTP requests that read them."""

from __future__ import annotations

import json
import shlex
import threading
from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from typing import Any, NamedTuple, Protocol, Self, TypeVar, TypeVarTuple

from provision import deprecation
from provision.access.consul_tokens import ConsulTokens
from provision.access.repairs import (
    BOOTSTRAP,
    BOOTSTRAP_CONSUL,
    BOOTSTRAP_SWARM,
    CONNECT,
    Repair,
    by_hand,
)
from provision.agent.engine_api import Body, Engine, Query, query_string
from provision.terminal import clean
from provision.threads import ThreadPool

Arguments = TypeVarTuple("Arguments")
Result = TypeVar("Result")

UNREACHABLE = 255
"""The exit status of a command on a node that cannot be reached. `ssh` uses the same one."""

TIMED_OUT = "no answer in time"
CONNECTION_REFUSED = "connection refused"

HTTP_TIMEOUT = 30
"""Timeout in seconds for one HTTP request. A manager whose swarm has no leader waits 20 s for one
before it answers even ``/info`` (Docker 20.10), and an emulated VM that runs many checks at once
can need more than 10 s to list Consul's members. An Engine that rejects an unlock key or a new
swarm answers within this time. An Engine that accepts them answers only once there is a leader,
which can take 40 s."""

CLUSTER = "the cluster"
"""The subject of findings that are not about a single node."""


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


@deprecation.keywords(expected="problem", found="reason")
@dataclass(frozen=True, slots=True)
class Finding:
    """Something that is wrong, as a sentence: "n1 has no Consul leader; run `...`".

    Parameters:
        node: the node at fault, or CLUSTER.
        problem: the rest of the sentence, beginning with a verb.
        reason: an error message or a detail, if there is one.
        hint: the fix as text. The default describes ``repair`` or ``choices``.
        unreachable: whether the node cannot be reached at all.
        repair: the command that fixes it, and needs no decision.
        choices: what a person can do, if no such command exists.
        is_final: whether it is certain that waiting does not help.
        is_cause: whether other repairs fail until this is fixed.
        is_deliberate: whether somebody has set this on purpose, and the cluster works despite it.
    """

    node: str
    problem: str
    reason: str = ""
    hint: str = ""
    unreachable: bool = False
    repair: Repair | None = None
    choices: tuple[Repair, ...] = ()
    is_final: bool = False
    is_cause: bool = False
    is_deliberate: bool = False

    @property
    def expected(self) -> str:
        deprecation.warn("Finding.expected", "Finding.problem")
        return self.problem.removeprefix("cannot provide ")

    found = deprecation.attribute("reason")

    def __str__(self) -> str:
        reason = " ".join(self.reason.split())  # tools print several lines
        sentence = f"{self.node} {self.problem}" + (f": {reason}" if reason else "")
        return clean(f"{sentence}; {self.advice}" if self.advice else sentence)

    @property
    def advice(self) -> str:
        """Return the fix as text."""
        if self.hint or not self.choices:
            return self.hint or (f"run `{self.repair.line}`" if self.repair else "")
        return f"you have to decide: {'; or '.join(map(str, self.choices))}"

    def with_remedy(self, default: Repair) -> Finding:
        """Return this finding with a repair or choices. Its own hint counts as a choice."""
        if self.repair or self.choices:
            return self
        if self.unreachable:
            return replace(self, repair=CONNECT)
        if default.command and not self.hint:
            return replace(self, repair=default)
        hint = self.hint or default.purpose
        return replace(self, hint=hint, choices=(by_hand(hint),))


NO_CONSUL_LEADER = Finding(
    CLUSTER,
    "has no Consul leader",
    "most of its servers must be running",
    "run `provision bootstrap consul` to start them, or `provision recover consul` if most are "
    "permanently lost",
    repair=BOOTSTRAP_CONSUL,
)
NO_SWARM_LEADER = Finding(
    CLUSTER,
    "has no swarm leader",
    "most of its managers must be running",
    "run `provision bootstrap swarm` to start them, or `provision recover swarm` if most are "
    "permanently lost",
    repair=BOOTSTRAP_SWARM,
)

_NO_LEADER = {
    "No cluster leader": NO_CONSUL_LEADER,
    "The swarm does not have a leader": NO_SWARM_LEADER,
}
"""Findings for errors of Consul and Docker that make every request fail."""


class NoAnswer(Exception):
    """A command or request on a node failed, or the node cannot be reached.

    Attributes:
        status: the HTTP status of the response; 0 if there was none.
    """

    status = 0

    def __init__(self, finding: Finding) -> None:
        super().__init__(str(finding))
        self.finding = finding

    @classmethod
    def for_action(cls, action: str, node: Node, reason: str, *, unreachable: bool = False) -> Self:
        """Return the exception for an action that failed.

        Parameters:
            action: such as "list the swarm's nodes".
        """
        for text, finding in _NO_LEADER.items():
            if text in reason:
                return cls(finding)
        problem = "cannot be reached" if unreachable else f"cannot {action}"
        if reason == CONNECTION_REFUSED and not unreachable:
            hint = "run `provision bootstrap` to start the service"
            return cls(Finding(node.name, problem, reason, hint, repair=BOOTSTRAP))
        return cls(Finding(node.name, problem, reason, unreachable=unreachable))


@dataclass(frozen=True)
class ClusterView:
    """The declared cluster and access to its nodes.

    Parameters:
        access: runs commands and sends HTTP requests on the nodes.
        consul: the ACL tokens; None if Consul runs without TLS and ACLs.
        is_lasting: takes the names of a check and a node, and returns whether the finding will
            persist despite waiting, for example because the node is stopped.
        given_up: set when checks must stop waiting.
        unformed: the parts, ``consul`` and ``swarm``, that are known never to have been formed.
        all_pairs: whether checks between nodes test every pair, instead of a few peers per node.
        variables: returns a node's inventory variables by its name. This is slow.
    """

    nodes: Sequence[Node]
    access: Nodes
    consul: ConsulTokens | None = None
    is_lasting: Callable[[str, str], bool] = lambda check, node: False
    given_up: threading.Event = field(default_factory=threading.Event)
    unformed: Sequence[str] = ()
    all_pairs: bool = False
    variables: Callable[[str], Mapping[str, Any]] = lambda node: {}

    @property
    def has_consul(self) -> bool:
        """Return whether the cluster is declared with Consul."""
        return any(node.consul for node in self.nodes)

    @property
    def managers(self) -> list[Node]:
        return [node for node in self.nodes if node.swarm == "manager"]

    @property
    def servers(self) -> list[Node]:
        return [node for node in self.nodes if node.consul == "server"]

    @property
    def working(self) -> list[Node]:
        """Return the nodes to which the swarm may assign tasks."""
        return [node for node in self.nodes if node.availability == "active"]

    def run(self, node: Node, *command: str, stdin: str = "") -> Answer:
        """Run a program on a node."""
        return self.access.run(node.name, shlex.join(command), stdin)

    def output(self, node: Node, *command: str, action: str, stdin: str = "") -> str:
        """Run a program on a node and return its standard output.

        Parameters:
            action: what the program does, for errors.

        Raises:
            NoAnswer: its exit status is not 0.
        """
        return _output(self.run(node, *command, stdin=stdin), node, action)

    def probe(self, node: Node, function: str, *arguments: Any, action: str) -> Any:
        """Call a function of ``provision.agent.probe`` on a node and return its result.

        Parameters:
            action: what the function does, for errors.

        Raises:
            NoAnswer: the function failed.
        """
        return json.loads(_output(self.access.probe(node.name, function, arguments), node, action))

    def call(
        self,
        node: Node,
        function: Callable[[*Arguments], Result],
        *arguments: *Arguments,
        action: str,
    ) -> Result:
        """Call a function of ``provision.agent`` on a node. Arguments and result travel as JSON.

        Raises:
            NoAnswer: the function failed.
        """
        module = function.__module__.removeprefix("provision.agent.")
        result: Result = self.probe(
            node, "call", module, function.__name__, arguments, action=action
        )
        return result

    def check_connection(self, node: Node) -> list[Finding]:
        """Return a finding if commands cannot be run on a node."""
        try:
            self.output(node, "true", action="run commands")
        except NoAnswer as error:
            return [error.finding]
        return []

    def http(
        self, node: Node, request: HttpRequest, *, action: str, any_status: bool = False
    ) -> str:
        """Send an HTTP request from a node to itself and return the response's body.

        Parameters:
            action: what the request does, for errors.

        Raises:
            NoAnswer: there is no response, or its status is 400 or higher and ``any_status`` is
                off.
        """
        response = self.access.request(node.name, request)
        if not response.status:
            raise NoAnswer.for_action(
                action, node, response.error, unreachable=response.unreachable
            )
        if response.status >= 400 and not any_status:
            text = _message(response.body).strip()[:200]
            reason = f"HTTP status {response.status}: {text}".rstrip(": ")
            error = NoAnswer.for_action(action, node, reason)
            error.status = response.status
            raise error
        return response.body

    def json(self, node: Node, request: HttpRequest, *, action: str) -> Any:
        """Like ``http``, but decode the body. Also raises NoAnswer if the body is not JSON."""
        body = self.http(node, request, action=action)
        try:
            return json.loads(body)
        except ValueError:
            raise NoAnswer.for_action(
                action, node, f"the answer is not JSON: {body[:200]!r}"
            ) from None

    def engine(self, node: Node, action: str, *, timeout: int = HTTP_TIMEOUT) -> Engine:
        """Return a client of a node's Docker Engine. Its requests raise NoAnswer if they fail.

        Parameters:
            action: what the requests do, for errors.
        """
        return _SessionEngine(self, node, action, timeout)

    def ask_each(
        self, nodes: Sequence[Node], ask: Callable[[Node], Result]
    ) -> tuple[dict[Node, Result], list[Finding]]:
        """Call ``ask`` for nodes in parallel. Return the answers in order, and the failures."""
        answers: dict[Node, Result] = {}

        def collect(node: Node) -> tuple[()]:
            answers[node] = ask(node)
            return ()

        failures = self.for_each(nodes, collect)
        return {node: answers[node] for node in nodes if node in answers}, failures

    def for_each(
        self, nodes: Sequence[Node], check_node: Callable[[Node], Iterable[Finding]]
    ) -> list[Finding]:
        """Call ``check_node`` for nodes in parallel, and return the findings in their order.

        A node may report findings about others. If several nodes report the same finding, it is
        returned once, with the names of these nodes.
        """

        def findings_of(node: Node) -> list[Finding]:
            try:
                return list(check_node(node))
            except NoAnswer as error:
                return [error.finding]

        if not nodes:
            return []
        with ThreadPool(min(len(nodes), 16)) as pool:
            findings = list(pool.map(findings_of, nodes))
        reporters: dict[Finding, list[str]] = {}
        for node, node_findings in zip(nodes, findings, strict=True):
            for finding in dict.fromkeys(node_findings):
                reporters.setdefault(finding, []).append(node.name)
        return [_with_reporters(finding, names) for finding, names in reporters.items()]


class _SessionEngine(Engine):
    """A node's Engine, reached through the node's session. Paths have no API version.

    Every failure raises NoAnswer, even status 404 in ``find``. Nodes are untrusted, so the answer
    to a GET must be exactly one JSON value.
    """

    def __init__(self, view: ClusterView, node: Node, action: str, timeout: int) -> None:
        # With this scheme, ``open`` fails instead of connecting to this machine's own Engine.
        super().__init__(f"session://{node.name}", timeout)
        self._view, self._node, self._action, self._seconds = view, node, action, timeout

    def fetch(
        self,
        method: str,
        path: str,
        query: Query | None = None,
        body: Body = None,
        headers: Mapping[str, str] | None = None,
    ) -> tuple[str, bytes]:
        url, socket = f"http://localhost{path}{query_string(query)}", "/var/run/docker.sock"
        request = HttpRequest(url, method, body, headers or {}, socket, self._seconds)
        if method == "GET":
            text = json.dumps(self._view.json(self._node, request, action=self._action))
        else:
            text = self._view.http(self._node, request, action=self._action)
        return "application/json", text.encode(errors="replace")


def _output(answer: Answer, node: Node, action: str) -> str:
    if answer.rc != 0:
        reason = (answer.stderr or answer.stdout).strip() or f"exit status {answer.rc}"
        raise NoAnswer.for_action(action, node, reason, unreachable=answer.rc == UNREACHABLE)
    return answer.stdout


def _with_reporters(finding: Finding, reporters: Sequence[str]) -> Finding:
    if finding.node in (CLUSTER, *reporters):
        return finding
    reporters_text = ", ".join(reporters) if len(reporters) <= 3 else f"{len(reporters)} nodes"
    return replace(finding, problem=f"{finding.problem} according to {reporters_text}")


def _message(body: str) -> str:
    """Return the error message in a Docker Engine's response, or else the whole body."""
    try:
        return str(json.loads(body)["message"])
    except (ValueError, KeyError, TypeError):
        return body
