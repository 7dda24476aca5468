"""Let checks that run at the same time share an Engine's ``/info``.

Most checks ask for it, and Docker starts three programs for each answer.
"""

import time
from collections.abc import Callable, Sequence
from typing import Any

from provision.access.nodes import Answer, HttpRequest, HttpResponse, Nodes

MAX_AGE = 2.0
"""Seconds for which an answer is used again. A check that waits for a change sees it that late."""


class RecentInfo:
    """Implement ``Nodes`` for callers that do not change what ``/info`` reports.

    Parameters:
        clock: returns monotonic seconds.
    """

    def __init__(self, nodes: Nodes, clock: Callable[[], float] = time.monotonic) -> None:
        self._nodes = nodes
        self._clock = clock
        self._answers: dict[tuple[str, str | None], tuple[float, HttpResponse]] = {}

    def run(self, node: str, command: str, stdin: str = "") -> Answer:
        return self._nodes.run(node, command, stdin)

    def probe(self, node: str, function: str, arguments: Sequence[Any]) -> Answer:
        return self._nodes.probe(node, function, arguments)

    def request(self, node: str, request: HttpRequest) -> HttpResponse:
        if (request.method, request.url) != ("GET", "http://localhost/info"):
            return self._nodes.request(node, request)
        key = node, request.socket
        if (known := self._answers.get(key)) and self._clock() - known[0] < MAX_AGE:
            return known[1]
        response = self._nodes.request(node, request)
        if response.status == 200:
            self._answers[key] = self._clock(), response
        return response
