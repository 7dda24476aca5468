"""The old names of fixtures, methods and reports, which users' own checks and scripts still use."""

from __future__ import annotations

import json
import math
import re
from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass, fields
from pathlib import Path
from typing import Any, Self

from provision import grouping
from provision.access.consul_tokens import ConsulTokens
from provision.access.view import (
    HTTP_TIMEOUT,
    ClusterView,
    Finding,
    HttpRequest,
    NoAnswer,
    Node,
    Nodes,
)
from provision.deprecation import keywords, warn
from provision.verify.checks.base import Check
from provision.verify.parallel import ParallelChecks
from provision.verify.results import CheckResult

OLD_TEST_NAMES = {
    "test_clock_agrees_with_this_machine": "test_clock_agrees_with_ours",
    "test_secrets_are_private": "test_secrets_are_not_for_everyone",
    "test_socket_is_private": "test_socket_is_not_for_everyone",
}
"""The old names of the suite's tests, by their current names."""


@dataclass(frozen=True, slots=True)
class Plan:
    """The value of the fixture ``plan``.

    Parameters:
        cluster: the cluster's name.
        ssh_config: the file with which `ssh -F` reaches each node by its name.
        consul: the ACL tokens; None if Consul runs without TLS and ACLs.
        areas: the parts of the suite that run.
        settle: total seconds to wait for all checks to pass.
    """

    cluster: str
    nodes: Sequence[Node]
    ssh_config: Path
    consul: ConsulTokens | None = None
    areas: Sequence[str] = ("machine", "docker", "consul", "swarm")
    settle: float = 30.0


class Ahead:
    """The value of the fixture ``ahead``."""

    def __init__(self, checks: ParallelChecks) -> None:
        self._checks = checks

    def ask(self, probes: Iterable[Check]) -> None:
        """Start checks."""
        self._checks.start(probes)

    def findings(self, probe: Check) -> list[Finding]:
        """Wait for a check and return its findings."""
        return self._checks.findings(probe)

    def give_up(self, patience: float) -> None:
        """Stop all checks, and give them ``patience`` seconds to clean up."""
        self._checks.stop(patience)


class CompatibleView(ClusterView):
    """The value of the fixture ``cluster``: a ClusterView that also accepts the old names."""

    @classmethod
    def of(cls, view: ClusterView) -> Self:
        """Return a view of the same cluster."""
        return cls(**{field.name: getattr(view, field.name) for field in fields(view)})

    def __repr__(self) -> str:
        # pytest prints this for a failed test, and the fields lead to secret variables.
        return f"<cluster of {grouping.names([node.name for node in self.nodes])}>"

    @property
    def runner(self) -> Nodes:
        warn("cluster.runner", "cluster.access")
        return self.access

    def answers(self, node: Node) -> list[Finding]:
        """Return a finding if commands cannot be run on a node."""
        warn("cluster.answers", "cluster.check_connection")
        return self.check_connection(node)

    def each(
        self, nodes: Sequence[Node], ask: Callable[[Node], Iterable[Finding]]
    ) -> list[Finding]:
        """Like ``for_each``, but keep findings that several nodes report separate."""
        warn("cluster.each", "cluster.for_each")
        findings: dict[Node, list[Finding]] = {}

        def collect(node: Node) -> list[Finding]:
            try:
                findings[node] = list(ask(node))
            except NoAnswer as error:
                findings[node] = [error.finding]
            return []

        self.for_each(nodes, collect)
        return [finding for node in nodes for finding in findings[node]]

    def output(
        self, node: Node, *command: str, action: str = "", stdin: str = "", expected: str = ""
    ) -> str:
        action = _action(action, expected) or f"run {' '.join(command[:1])}"
        return super().output(node, *command, action=action, stdin=stdin)

    @keywords(url="request")
    def http(
        self,
        node: Node,
        request: HttpRequest | str,
        *curl: str,
        action: str = "",
        any_status: bool = False,
        expected: str = "",
        fail_on_error: bool = True,
        stdin: str = "",
        timeout: float = HTTP_TIMEOUT,
    ) -> str:
        """Send a request. It can also be a URL, with options and a configuration for curl."""
        action = _action(action, expected) or "get an HTTP response"
        any_status = any_status or not fail_on_error
        if isinstance(request, str):
            warn("cluster.http(node, URL)", "cluster.http(node, HttpRequest(URL))")
            request = HttpRequest(request, timeout=math.ceil(timeout))
        if not curl and not stdin:
            return super().http(node, request, action=action, any_status=any_status)
        options = ("-sS", "--max-time", f"{timeout:g}", *(("--config", "-") if stdin else ()))
        # Debian 11's curl lacks --fail-with-body.
        status_option = () if any_status else ("-w", r"\n%{http_code}")
        command = ("curl", *options, *status_option, *curl, request.url)
        text = self.output(node, *command, action=action, stdin=stdin)
        parts = None if any_status else re.fullmatch(r"(.*)\n(\d{3})", text, re.DOTALL)
        if parts and int(parts[2]) >= 400:
            reason = f"HTTP status {parts[2]}: {parts[1].strip()[:200]}".rstrip(": ")
            raise NoAnswer.for_action(action, node, reason)
        return parts[1] if parts else text

    @keywords(url="request")
    def json(
        self,
        node: Node,
        request: HttpRequest | str,
        *curl: str,
        action: str = "",
        expected: str = "",
        stdin: str = "",
        timeout: float = HTTP_TIMEOUT,
    ) -> Any:
        action = _action(action, expected) or "get an HTTP response"
        body = self.http(node, request, *curl, action=action, stdin=stdin, timeout=timeout)
        try:
            return json.loads(body)
        except ValueError:
            reason = f"the answer is not JSON: {body[:200]!r}"
            raise NoAnswer.for_action(action, node, reason) from None


def _action(action: str, expected: str) -> str:
    if not expected:
        return action
    warn("expected=", "action=")
    return action or f"provide {expected}"


def proof(result: CheckResult) -> dict[str, Any]:
    """Return a result as an item of ``proofs`` in the JSON report."""
    test = OLD_TEST_NAMES.get(f"test_{result.name.replace(' ', '_')}")
    name = test.removeprefix("test_").replace("_", " ") if test else result.name
    return {
        "name": result.area if name == "import" else f"{result.area}: {name}",
        "node": result.node,
        "outcome": result.outcome,
        "message": result.message,
        "seconds": result.seconds,
    }
