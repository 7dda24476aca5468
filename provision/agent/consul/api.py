"""A client for Consul's HTTP API.

Source: https://developer.hashicorp.com/consul/api-docs
"""

from __future__ import annotations

import json
import socket
from typing import TYPE_CHECKING, Any, Mapping, NamedTuple, Optional, Union
from urllib.parse import urlencode

from provision.agent.spec import Param
from provision.agent.task import ModuleFailed
from provision.agent.web.tls import Tls, client_context

if TYPE_CHECKING:
    from http.client import HTTPConnection


DEFAULT_PORT = 8500


class ConsulError(ModuleFailed):
    """Consul answered with an error.

    Parameters:
        message: the request and Consul's error.
        status: the HTTP status.
    """

    def __init__(self, message: str, status: int) -> None:
        super().__init__(message)
        self.status = status


class Answer(NamedTuple):
    """Decoded JSON or text, and the Raft index from the header X-Consul-Index, if there is one."""

    data: Any
    raft_index: Optional[int]


class Consul:
    """One Consul agent.

    Parameters:
        host, port: where its API listens, as seen from the node.
        scheme: ``http`` or ``https``.
        token: sent as a header, never in a URL. None means anonymous.
        validate_certs: verify the agent's certificate.
        ca_path, client_cert, client_key: PEM files on the node.
        timeout: seconds to wait for an answer.
    """

    def __init__(
        self,
        host: str = "localhost",
        port: int = DEFAULT_PORT,
        scheme: str = "http",
        token: Optional[str] = None,
        validate_certs: bool = True,
        ca_path: Optional[str] = None,
        client_cert: Optional[str] = None,
        client_key: Optional[str] = None,
        timeout: float = 30,
    ) -> None:
        self._host = host
        self._port = port
        self._token = token
        self._timeout = timeout
        self._context = (
            client_context(Tls(validate_certs, ca_path, client_cert, client_key))
            if scheme == "https"
            else None
        )
        self._address = f"{scheme}://{host}:{port}"

    def get(self, path: str, query: Optional[Mapping[str, Any]] = None) -> Answer:
        return self.request("GET", path, query)

    def put(
        self,
        path: str,
        body: Union[bytes, Mapping[str, Any], None] = None,
        query: Optional[Mapping[str, Any]] = None,
    ) -> Answer:
        return self.request("PUT", path, query, body)

    def delete(self, path: str, query: Optional[Mapping[str, Any]] = None) -> Answer:
        return self.request("DELETE", path, query)

    def find(self, path: str, query: Optional[Mapping[str, Any]] = None) -> Answer:
        """Return the same as ``get``, with None as data if there is no such object."""
        try:
            return self.get(path, query)
        except ConsulError as error:
            if error.status == 404:
                return Answer(None, None)
            raise

    def request(
        self,
        method: str,
        path: str,
        query: Optional[Mapping[str, Any]] = None,
        body: Union[bytes, Mapping[str, Any], None] = None,
    ) -> Answer:
        """Send one request.

        Parameters:
            path: the path below ``/v1``, quoted.
            query: None values are omitted, and True adds the key without a value.
            body: raw bytes, or data sent as JSON.

        Raises:
            ConsulError: Consul answered with an error.
            ModuleFailed: Consul cannot be reached, or did not answer within the timeout.
        """
        from http.client import HTTPException, responses  # deferred: the import takes 16 ms

        headers = {"X-Consul-Token": self._token} if self._token else {}
        payload = body if body is None or isinstance(body, bytes) else json.dumps(body).encode()
        connection = self._connect()
        try:
            connection.request(method, f"/v1{path}{_query(query)}", payload, headers)
            answer = connection.getresponse()
            data = answer.read()
        except (OSError, HTTPException) as error:
            raise self._unreachable(error) from None
        finally:
            connection.close()
        text = data.decode("utf-8", "replace")
        # Consul answers with a redirect, and does nothing, if it would rewrite the path.
        if answer.status >= 300:
            reason = text.strip() or responses.get(answer.status, "")
            if answer.status == 403:
                reason += self._token_hint(path, reason)
            raise ConsulError(
                f"Consul at {self._address}: {method} {path}: {answer.status} {reason}",
                answer.status,
            )
        index = answer.getheader("X-Consul-Index")
        return Answer(_decoded(text), int(index) if index else None)

    def _token_hint(self, path: str, reason: str) -> str:
        is_about_acls = path.startswith("/acl/")
        if "ACL not found" in reason and not is_about_acls:
            return "; the token is unknown: `provision bootstrap consul` creates a cluster's tokens"
        if "Permission denied" not in reason or path == "/acl/bootstrap":
            return ""
        if is_about_acls:
            return (
                "; set `token` to one that may manage ACLs, such as that of "
                "`provision consul env --management`"
            )
        if self._token:
            return "; the task's token does not allow this"
        return "; set `token`, for a cluster's own Consul to the variable cluster_consul_token"

    def _connect(self) -> HTTPConnection:
        from http.client import HTTPConnection, HTTPSConnection

        if self._context is None:
            return HTTPConnection(self._host, self._port, timeout=self._timeout)
        return HTTPSConnection(self._host, self._port, timeout=self._timeout, context=self._context)

    def _unreachable(self, error: Exception) -> ModuleFailed:
        from ssl import SSLError

        if isinstance(error, socket.timeout):
            return ModuleFailed(
                f"Consul at {self._address} did not answer within {self._timeout:g} s"
            )
        if isinstance(error, SSLError):
            return ModuleFailed(
                f"no TLS connection to Consul at {self._address}: {error}; "
                "check scheme, ca_path and the name in the agent's certificate"
            )
        return ModuleFailed(
            f"cannot connect to Consul at {self._address}: {error}; "
            "is the agent running? see: systemctl status consul"
        )


def _query(query: Optional[Mapping[str, Any]]) -> str:
    parts = []
    for key, value in (query or {}).items():
        if value is True:
            parts.append(key)
        elif value is not None and value is not False:
            parts.append(urlencode({key: value}))
    return "?" + "&".join(parts) if parts else ""


def _decoded(text: str) -> Any:
    try:
        return json.loads(text)
    except ValueError:
        return text or None


COLLECTION = "community.general"

ADDRESS = (
    Param("host", "The address of the agent's API, as seen from the node.", default="localhost"),
    Param("port", "Its port.", type="int", default=DEFAULT_PORT),
    Param(
        "scheme", "Use https if the API requires TLS.", default="http", choices=("http", "https")
    ),
    Param("validate_certs", "Verify the agent's certificate.", type="bool", default=True),
    Param("ca_path", "CA certificates on the node.", type="path"),
)
CONNECTION = (*ADDRESS, Param("token", "An ACL token.", secret=True))


def connect(args: Mapping[str, Any]) -> Consul:
    """Return a client for the agent in a task's arguments."""
    return Consul(
        args["host"],
        args["port"],
        args["scheme"],
        args.get("token"),
        args["validate_certs"],
        args["ca_path"],
    )
