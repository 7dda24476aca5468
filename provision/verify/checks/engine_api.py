"""Send requests to a node's own Docker Engine.

API: https://docs.docker.com/reference/api/engine/
"""

from __future__ import annotations

import json
from collections.abc import Mapping, Sequence
from datetime import UTC, datetime
from typing import Any
from urllib.parse import quote

from provision.verify.checks.base import ClusterView, HttpRequest, NoAnswer, Node

SOCKET = "/var/run/docker.sock"

LABEL = "provision.probe"
"""The label of the services and configs that checks create in a swarm."""

LEFTOVER_AGE = 300.0
"""Seconds after which such an object counts as a leftover of an interrupted check."""


def engine_request(
    view: ClusterView,
    node: Node,
    path: str,
    action: str,
    *,
    method: str = "GET",
    body: Any = None,
) -> Any:
    """Return the decoded response of a node's Engine; None if it is empty. Raises NoAnswer.

    Parameters:
        action: what the request does, for errors.
    """
    request = HttpRequest(f"http://localhost{path}", method, body, socket=SOCKET)
    if method == "GET":
        return view.json(node, request, action=action)
    text = view.http(node, request, action=action)
    return json.loads(text) if text.strip() else None


def filters(conditions: Mapping[str, Sequence[str]]) -> str:
    """Return the query string for list filters such as ``{"label": ["a=b"]}``."""
    return "?filters=" + quote(json.dumps(conditions))


def remove_leftovers(view: ClusterView, manager: Node, kind: str) -> None:
    """Remove the services or configs that interrupted checks left in the swarm. Ignore failures.

    Only old objects are removed, because another check may still use the new ones.

    Parameters:
        kind: ``services`` or ``configs``.
    """
    try:
        now = _seconds(engine_request(view, manager, "/info", "read Docker's clock")["SystemTime"])
        rows = engine_request(
            view, manager, f"/{kind}{filters({'label': [LABEL]})}", f"list the checks' {kind}"
        )
        for row in rows:
            if now - _seconds(row["CreatedAt"]) > LEFTOVER_AGE:
                engine_request(
                    view,
                    manager,
                    f"/{kind}/{row['ID']}",
                    f"remove one of the checks' {kind}",
                    method="DELETE",
                )
    except (NoAnswer, KeyError, TypeError, ValueError):
        return


def _seconds(text: str) -> float:
    moment = datetime.fromisoformat(text)
    return (moment if moment.tzinfo else moment.replace(tzinfo=UTC)).timestamp()
