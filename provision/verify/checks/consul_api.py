"""Send requests to a node's own Consul agent.

API: https://developer.hashicorp.com/consul/api-docs
"""

from json import loads
from typing import Any

from provision.access.view import ClusterView, HttpRequest, HttpResponse, NoAnswer, Node
from provision.waiting import attempts

API = "http://127.0.0.1:8500"

FIRST_REPORT_TIMEOUT = 10.0
"""Seconds to wait for autopilot's first report, which comes 2 seconds after an election."""


def request(
    view: ClusterView,
    node: Node,
    path: str,
    *,
    method: str = "GET",
    body: Any = None,
    token: str | None = None,
) -> HttpResponse:
    """Send a request and return the response, even if its status is an error.

    Parameters:
        path: the URL path, including ``/v1``.
        body: text is sent as it is, other data as JSON.
        token: None for the management token; "" for an anonymous request.
    """
    return view.access.request(node.name, _request(view, path, method, body, token))


def text(
    view: ClusterView,
    node: Node,
    path: str,
    *,
    action: str,
    method: str = "GET",
    body: Any = None,
    any_status: bool = False,
    token: str | None = None,
) -> str:
    """Like ``request``, but return the body. Raises NoAnswer for an error, see ``view.http``."""
    message = _request(view, path, method, body, token)
    return view.http(node, message, action=action, any_status=any_status)


def json(
    view: ClusterView,
    node: Node,
    path: str,
    *,
    action: str,
    method: str = "GET",
    body: Any = None,
    token: str | None = None,
) -> Any:
    """Like ``request``, but return the decoded body. Raises NoAnswer for an error."""
    return view.json(node, _request(view, path, method, body, token), action=action)


def leader(view: ClusterView, node: Node) -> str:
    """Return the leader's address according to a node, or "". Raises NoAnswer."""
    return str(json(view, node, "/v1/status/leader", action="ask for the Consul leader") or "")


def server_health(view: ClusterView, node: Node) -> dict[str, Any]:
    """Return autopilot's report of the servers, and wait for it if the leader is new.

    Raises:
        NoAnswer: there is no report.
    """
    path, action = "/v1/operator/autopilot/health", "read the health of Consul's servers"
    for _ in attempts(FIRST_REPORT_TIMEOUT, 0.2):
        # The status is 429 while a server is unhealthy.
        body = text(view, node, path, action=action, any_status=True)
        try:
            health: dict[str, Any] = loads(body)
            if health["Servers"]:
                return health
        except ValueError, KeyError, TypeError:
            raise NoAnswer.for_action(action, node, body.strip()[:200]) from None
        if view.given_up.is_set():
            break
    raise NoAnswer.for_action(action, node, "autopilot has not checked them yet")


def _request(
    view: ClusterView, path: str, method: str, body: Any, token: str | None
) -> HttpRequest:
    if token is None:
        token = view.consul.management if view.consul else ""
    headers = {"X-Consul-Token": token} if token else {}
    return HttpRequest(API + path, method, body, headers)
