"""A client for the Docker Engine's HTTP API, over its Unix socket or TCP with TLS.

Source: https://docs.docker.com/reference/api/engine/
"""

from __future__ import annotations

import json
from contextlib import contextmanager, suppress
from typing import (
    TYPE_CHECKING,
    Any,
    BinaryIO,
    Callable,
    Iterator,
    List,
    Mapping,
    Optional,
    Tuple,
    Union,
)
from urllib.parse import quote, urlencode, urlsplit

from provision.agent.docker import service_requests
from provision.agent.task import ModuleFailed
from provision.agent.web.tls import Tls

if TYPE_CHECKING:
    from http.client import HTTPConnection, HTTPResponse

DEFAULT_HOST = "unix:///var/run/docker.sock"
# The newest API version that these modules were written for. An Engine also accepts older ones.
NEWEST_VERSION = (1, 48)

Query = Mapping[str, Any]
Body = Union[None, Mapping[str, Any], List[Any], BinaryIO]
Connector = Callable[[Optional[float]], "HTTPConnection"]


class EngineError(ModuleFailed):
    """The Engine answered with an error.

    Parameters:
        message: the request and the Engine's error.
        status: the HTTP status.
        reason: the Engine's own message.
    """

    def __init__(self, message: str, status: int, reason: str) -> None:
        super().__init__(message)
        self.status = status
        self.reason = reason


class EngineSilent(ModuleFailed):
    """The Engine did not answer in time. It may still be processing the request."""


class Engine:
    """One Docker Engine. Each call opens and closes its own connection, except in ``keep_alive``.

    Parameters:
        host: ``unix:///path``, ``tcp://host:port``, ``http://`` or ``https://``.
        timeout: seconds to wait for each part of an answer, or None for no limit.
        api_version: such as "1.41", or "auto" to ask the Engine once.
        tls: None for plain connections.
        connector: opens connections with the given timeout. ``host`` is then only used in messages.
    """

    def __init__(
        self,
        host: str = DEFAULT_HOST,
        timeout: Optional[float] = 60,
        api_version: str = "auto",
        tls: Optional[Tls] = None,
        connector: Optional[Connector] = None,
    ) -> None:
        self.host = host
        self.timeout = timeout
        self.calls: List[str] = []
        self._tls = tls
        self._connector = connector
        self._version = None if api_version == "auto" else api_version
        self._idle: Optional[List[HTTPConnection]] = None

    @contextmanager
    def keep_alive(self) -> Iterator[None]:
        """Reuse the connections of GET requests, which are safe to repeat if one has closed."""
        idle: List[HTTPConnection] = []
        self._idle = idle
        try:
            yield
        finally:
            self._idle = None
            for connection in idle:
                connection.close()

    @property
    def version(self) -> Tuple[int, ...]:
        """Return the API version in use, such as (1, 41)."""
        return _numbers(self._negotiate_version())

    def get(self, path: str, query: Optional[Query] = None) -> Any:
        return self.request("GET", path, query)

    def post(self, path: str, body: Body = None, query: Optional[Query] = None) -> Any:
        return self.request("POST", path, query, body)

    def delete(self, path: str, query: Optional[Query] = None) -> Any:
        return self.request("DELETE", path, query)

    def find(self, path: str, query: Optional[Query] = None) -> Any:
        """Return the same as ``get``, or None if the Engine has no such object."""
        try:
            return self.get(path, query)
        except EngineError as error:
            if error.status == 404:
                return None
            raise

    def request(
        self,
        method: str,
        path: str,
        query: Optional[Query] = None,
        body: Body = None,
        headers: Optional[Mapping[str, str]] = None,
    ) -> Any:
        """Send a request. Return the decoded JSON answer, or a list if the Engine streams objects.

        Parameters:
            path: the path after the version, starting with ``/``. Quote its parts with ``segment``.
            query: None values are omitted. Booleans are sent as true or false, and dictionaries
                (``filters``) as JSON.
            body: JSON data, or a binary file to stream as a tar archive.
            headers: further headers, such as X-Registry-Auth.

        Raises:
            EngineError: the Engine answered with an error.
            ModuleFailed: the Engine cannot be reached, or did not answer within the timeout.
        """

        def send(body: Body, query: Optional[Query]) -> Any:
            return _decoded(*self.fetch(method, path, query, body, headers))

        if isinstance(body, Mapping) and service_requests.PATH.fullmatch(path):
            return service_requests.send(path, body, query or {}, self.get, send)
        return send(body, query)

    def malformed(self, reason: str) -> Exception:
        """Return the error for an answer that a caller cannot read."""
        return ModuleFailed(f"Docker Engine at {self.host}: {reason}")

    def raw(self, path: str, query: Optional[Query] = None) -> bytes:
        """Return the answer as bytes, for answers that are not JSON, such as a container's logs."""
        return self.fetch("GET", path, query)[1]

    def waiting(self, seconds: Optional[float] = None) -> Engine:
        """Return a client with another timeout or none, for calls that block."""
        return Engine(self.host, seconds, self._negotiate_version(), self._tls, self._connector)

    def open(
        self,
        method: str,
        path: str,
        query: Optional[Query] = None,
        body: Body = None,
        headers: Optional[Mapping[str, str]] = None,
    ) -> Tuple[HTTPConnection, HTTPResponse]:
        """Send a request. The caller reads the answer and closes the connection."""
        # This import takes 16 ms, so it is delayed until the first request.
        from http.client import HTTPException

        target = f"/v{self._negotiate_version()}{path}"
        reused = None
        with suppress(IndexError):  # Another thread may take the last one.
            reused = self._idle.pop() if self._idle and method == "GET" else None
        connection = reused or self._connect()
        try:
            url = target + query_string(query)
            answer = self._send(connection, method, url, body, headers or {})
            self.calls.append(f"{method} {target} {answer.status}")
            if answer.status >= 400:
                reason = _reason(answer.status, answer.read())
                message = f"Docker Engine: {method} {path.partition('?')[0]}: {reason}"
                raise EngineError(message, answer.status, reason)
        except (OSError, HTTPException) as error:
            connection.close()
            failure = self.unreachable(error)
            if reused and not isinstance(failure, EngineSilent):
                return self.open(method, path, query, body, headers)
            raise failure from None
        except BaseException:
            connection.close()
            raise
        return connection, answer

    def fetch(
        self,
        method: str,
        path: str,
        query: Optional[Query] = None,
        body: Body = None,
        headers: Optional[Mapping[str, str]] = None,
    ) -> Tuple[str, bytes]:
        """Send a request, and return the answer's content type and body.

        Override this method to use another transport, and encode ``query`` with ``query_string``.
        Only ``open``, ``version`` and ``waiting`` bypass it, because they need a connection.
        """
        from http.client import HTTPException

        connection, answer = self.open(method, path, query, body, headers)
        idle = None
        try:
            content, idle = answer.read(), self._idle
            return answer.getheader("Content-Type", ""), content
        except (OSError, HTTPException) as error:
            raise self.unreachable(error) from None
        finally:
            if idle == []:  # A second one could lie unused until a firewall has dropped it.
                idle.append(connection)
            else:
                connection.close()

    def _negotiate_version(self) -> str:
        if self._version is None:
            from http.client import HTTPException

            connection = self._connect()
            try:
                connection.request("GET", "/_ping")
                answer = connection.getresponse()
                engine_version = answer.getheader("Api-Version")
                answer.read()
            except (OSError, HTTPException) as error:
                raise self.unreachable(error) from None
            finally:
                connection.close()
            if not engine_version:
                raise ModuleFailed(
                    f"{self.host} answered {answer.status} without an Api-Version header: "
                    "it is not a Docker Engine, or there is a proxy in front of it"
                )
            newest = ".".join(str(n) for n in NEWEST_VERSION)
            self._version = engine_version if _numbers(engine_version) <= NEWEST_VERSION else newest
        return self._version

    def _send(
        self,
        connection: HTTPConnection,
        method: str,
        target: str,
        body: Body,
        headers: Mapping[str, str],
    ) -> HTTPResponse:
        all_headers = dict(headers)
        payload: Any = body
        if isinstance(body, (dict, list)):
            payload = json.dumps(body).encode()
            all_headers["Content-Type"] = "application/json"
        elif body is not None:
            all_headers["Content-Type"] = "application/x-tar"
        # The Engine may refuse before it has read everything. Its answer says why.
        with suppress(BrokenPipeError):
            connection.request(method, target, payload, all_headers)
        return connection.getresponse()

    def _connect(self) -> HTTPConnection:
        if self._connector is not None:
            return self._connector(self.timeout)
        from http.client import HTTPConnection

        from provision.agent.web.http_connections import TlsConnection, UnixConnection

        parts = urlsplit(self.host)
        if parts.scheme == "unix":
            return UnixConnection(parts.path or self.host[len("unix://") :], self.timeout)
        if parts.scheme not in ("tcp", "http", "https"):
            raise ModuleFailed(f"docker_host '{self.host}' is not unix:///path or tcp://host:port")
        host = parts.hostname or "localhost"
        if self._tls is None and parts.scheme != "https":
            return HTTPConnection(host, parts.port or 2375, timeout=self.timeout)
        return TlsConnection(host, parts.port or 2376, self._tls or Tls(True), self.timeout)

    def unreachable(self, error: Exception) -> ModuleFailed:
        """Return the exception for a broken connection."""
        from socket import timeout

        if isinstance(error, (FileNotFoundError, ConnectionRefusedError)):
            hint = "is dockerd installed and running? see: systemctl status docker"
        elif isinstance(error, PermissionError):
            hint = "use become, or a user of the group 'docker'"
        elif isinstance(error, timeout):
            return EngineSilent(
                f"the Docker Engine at {self.host} did not answer within {self.timeout or 0:g} s"
            )
        else:
            hint = "see: journalctl -u docker"
        return ModuleFailed(f"cannot connect to the Docker Engine at {self.host}: {error}; {hint}")


def segment(name: str) -> str:
    """Quote a name for use as one part of a path."""
    return quote(name, safe="")


def query_string(query: Optional[Query]) -> str:
    """Return the encoded query with its ``?``, or "" if it is empty."""
    pairs = {key: _query_value(value) for key, value in (query or {}).items() if value is not None}
    return "?" + urlencode(pairs) if pairs else ""


def _query_value(value: Any) -> str:
    if isinstance(value, bool):
        return "true" if value else "false"
    return json.dumps(value) if isinstance(value, (dict, list)) else str(value)


def _decoded(kind: str, data: bytes) -> Any:
    text = data.decode("utf-8", "replace")
    if not text.strip() or "json" not in kind:
        return text or None
    try:
        return json.loads(text)
    except ValueError:
        # pull, load and push answer with one JSON object per line, whatever the content type says.
        return [json.loads(line) for line in text.splitlines() if line.strip()]


def _reason(status: int, data: bytes) -> str:
    text = data.decode("utf-8", "replace").strip()
    try:
        return str(json.loads(text)["message"])
    except (ValueError, KeyError, TypeError):
        from http.client import responses

        return text or f"HTTP status {status} ({responses.get(status, 'unknown')})"


def _numbers(version: str) -> Tuple[int, ...]:
    try:
        return tuple(int(part) for part in version.split("."))
    except ValueError:
        raise ModuleFailed(f"'{version}' is not an Engine API version such as 1.41") from None
