"""Ask the nodes of a cluster, and turn their failures into findings."""

import json
import shlex
import threading
from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from typing import Any, cast

from provision import grouping
from provision.access.consul_tokens import ConsulTokens
from provision.access.findings import CLUSTER, NO_CONSUL_LEADER, NO_SWARM_LEADER, Finding, NoAnswer
from provision.access.nodes import (
    HTTP_TIMEOUT,
    UNREACHABLE,
    Answer,
    HttpRequest,
    HttpResponse,
    Node,
    Nodes,
)
from provision.access.shapes import mismatch
from provision.agent.docker.engine_api import Body, Engine, Query, query_string
from provision.agent.web.http_request import CONNECTION_REFUSED, TIMED_OUT
from provision.threads import ThreadPool

__all__ = [
    "CLUSTER", "CONNECTION_REFUSED", "HTTP_TIMEOUT", "NO_CONSUL_LEADER", "NO_SWARM_LEADER",
    "TIMED_OUT", "UNREACHABLE", "Answer", "ClusterView", "Finding", "HttpRequest", "HttpResponse",
    "NoAnswer", "Node", "Nodes", "checked_answer",
]  # fmt: skip

_GET_RESPONSE = "get an HTTP response"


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
        registry: the address of the cluster's own registry, or "".
    """

    nodes: Sequence[Node]
    access: Nodes
    consul: ConsulTokens | None = None
    is_lasting: Callable[[str, str], bool] = lambda check, node: False
    given_up: threading.Event = field(default_factory=threading.Event)
    unformed: Sequence[str] = ()
    all_pairs: bool = False
    variables: Callable[[str], Mapping[str, Any]] = lambda node: {}
    registry: str = ""

    def __repr__(self) -> str:
        # pytest prints this for a failed test, and the fields lead to secret variables.
        return f"<cluster of {grouping.names([node.name for node in self.nodes])}>"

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

    def output(self, node: Node, *command: str, action: str = "", stdin: str = "") -> str:
        """Run a program on a node and return its standard output.

        Parameters:
            action: what the program does, for errors.

        Raises:
            NoAnswer: its exit status is not 0.
        """
        return _output(self.run(node, *command, stdin=stdin), node, action or f"run {command[0]}")

    def probe(self, node: Node, function: str, *arguments: Any, action: str) -> Any:
        """Call a function of ``provision.agent.probe`` on a node and return its result.

        Parameters:
            action: what the function does, for errors.

        Raises:
            NoAnswer: the function failed.
        """
        return json.loads(_output(self.access.probe(node.name, function, arguments), node, action))

    def call[*Arguments, Result](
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
        self,
        node: Node,
        request: HttpRequest,
        *,
        action: str = _GET_RESPONSE,
        any_status: bool = False,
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

    def json(self, node: Node, request: HttpRequest, *, action: str = _GET_RESPONSE) -> Any:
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

    def ask_each[Result](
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

    def malformed(self, reason: str) -> NoAnswer:
        return NoAnswer.for_action(self._action, self._node, reason)


def checked_answer[Result](node: Node, action: str, shape: type[Result], answer: object) -> Result:
    """Return a node's answer if it fits a type. Raises NoAnswer."""
    if problem := mismatch(shape, answer):
        raise NoAnswer.for_action(action, node, f"its answer cannot be read: {problem}")
    return cast(Result, answer)


def _output(answer: Answer, node: Node, action: str) -> str:
    if answer.rc != 0:
        reason = (answer.stderr or answer.stdout).strip() or f"exit status {answer.rc}"
        raise NoAnswer.for_action(action, node, reason, unreachable=answer.rc == UNREACHABLE)
    return answer.stdout


def _with_reporters(finding: Finding, reporters: Sequence[str]) -> Finding:
    finding = replace(finding, reporters=tuple(reporters))
    if finding.node in (CLUSTER, *reporters):
        return finding
    reporters_text = ", ".join(reporters) if len(reporters) <= 3 else f"{len(reporters)} nodes"
    return replace(finding, problem=f"{finding.problem} according to {reporters_text}")


def _message(body: str) -> str:
    """Return the error message in a Docker Engine's response, or else the whole body."""
    try:
        return str(json.loads(body)["message"])
    except ValueError, KeyError, TypeError:
        return body
