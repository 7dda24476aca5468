"""Fake nodes for testing checks and commands that query nodes."""

import json
from collections.abc import Mapping, Sequence
from typing import Any
from urllib.parse import urlsplit

from provision.verify.checks.base import CONNECTION_REFUSED, Answer, HttpRequest, HttpResponse


class FakeNodes:
    """Fake ``Nodes`` with canned responses. Commands succeed and print nothing.

    Parameters:
        responses: response bodies by path prefix, such as ``/info``, or by node and path prefix,
            such as ``n1/info``. The first match wins. Other requests are refused.

    Attributes:
        commands, requests: the commands and requests that the nodes received.
    """

    def __init__(self, responses: Mapping[str, Any] | None = None) -> None:
        self._responses = responses or {}
        self.commands: list[tuple[str, str]] = []
        self.requests: list[tuple[str, HttpRequest]] = []

    def run(self, node: str, command: str, stdin: str = "") -> Answer:
        self.commands.append((node, command))
        return Answer(0, "", "")

    def probe(self, node: str, function: str, arguments: Sequence[Any]) -> Answer:
        if is_snapshot(function, arguments):
            return snapshot(self, node, *arguments[2])
        return self.run(node, f"{function} {' '.join(map(str, arguments))}")

    def request(self, node: str, request: HttpRequest) -> HttpResponse:
        self.requests.append((node, request))
        path = path_of(request)
        for prefix, body in self._responses.items():
            if path.startswith(prefix) or f"{node}{path}".startswith(prefix):
                return response(body)
        return HttpResponse(0, error=CONNECTION_REFUSED)


def is_snapshot(function: str, arguments: Sequence[Any]) -> bool:
    return function == "call" and arguments[0] == "cluster.survey"


def snapshot(nodes: FakeNodes, node: str, parts: Mapping[str, Any], **consul: Any) -> Answer:
    """Return the state of a node according to its responses, with more facts about Consul."""

    def program(path: str) -> dict[str, Any]:
        reply = nodes.request(node, HttpRequest(f"http://localhost{path}"))
        info = json.loads(reply.body or "{}")
        return {"info": info.get("Config", info), "error": reply.error}

    answer = {"dockerd": program("/info")} if "dockerd" in parts else {}
    if "consul_agent" in parts:
        answer["consul_agent"] = program("/v1/agent/self") | consul
    return Answer(0, json.dumps(answer), "")


def response(body: Any, status: int = 200) -> HttpResponse:
    """Return a response. Text is sent as it is, other data as JSON."""
    return HttpResponse(status, body if isinstance(body, str) else json.dumps(body))


def path_of(request: HttpRequest) -> str:
    """Return the path of a request, with its query."""
    parts = urlsplit(request.url)
    return parts.path + (f"?{parts.query}" if parts.query else "")
