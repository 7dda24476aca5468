"""Nodes for tests of checks and of commands that ask nodes."""

from __future__ import annotations

import json
from collections.abc import Mapping, Sequence
from typing import Any
from urllib.parse import urlsplit

from provision.verify.checks.base import CONNECTION_REFUSED, Answer, HttpRequest, HttpResponse


class FakeNodes:
    """Implements ``Nodes`` with canned responses. Commands succeed and print nothing.

    Parameters:
        responses: bodies by the beginning of the path, such as ``/info``, or of node and path, such
            as ``n1/info``. The first match counts. Other requests are refused.

    Attributes:
        commands, requests: what was sent to the nodes.
    """

    def __init__(self, responses: Mapping[str, Any] | None = None) -> None:
        self._responses = responses or {}
        self.commands: list[tuple[str, str]] = []
        self.requests: list[tuple[str, HttpRequest]] = []

    def run(self, node: str, command: str, stdin: str = "") -> Answer:
        self.commands.append((node, command))
        return Answer(0, "", "")

    def probe(self, node: str, function: str, arguments: Sequence[Any]) -> Answer:
        return self.run(node, f"{function} {' '.join(map(str, arguments))}")

    def request(self, node: str, request: HttpRequest) -> HttpResponse:
        self.requests.append((node, request))
        path = path_of(request)
        for start, body in self._responses.items():
            if path.startswith(start) or f"{node}{path}".startswith(start):
                return response(body)
        return HttpResponse(0, error=CONNECTION_REFUSED)


def response(body: Any, status: int = 200) -> HttpResponse:
    """Return a response. Text is sent as it is, other data as JSON."""
    return HttpResponse(status, body if isinstance(body, str) else json.dumps(body))


def path_of(request: HttpRequest) -> str:
    """Return the path of a request, with its query."""
    parts = urlsplit(request.url)
    return parts.path + (f"?{parts.query}" if parts.query else "")
