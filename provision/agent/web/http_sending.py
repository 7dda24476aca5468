"""Send HTTP requests with urllib: TLS options, redirects, Unix sockets and credentials."""

from __future__ import annotations

import base64
import gzip
import http.client
import os
import socket
import ssl
import urllib.error
import urllib.parse
import urllib.request
from typing import IO, Any, Callable, Dict, List, Optional, Sequence, Tuple, cast

from provision.agent.task import ModuleFailed, ModuleTask
from provision.agent.web.http_connections import UnixConnection, cause_of
from provision.agent.web.http_request import HttpError, Request, Response, without_password
from provision.agent.web.tls import Tls, client_context


def send(task: ModuleTask, request: Request) -> Response:
    """Send a request. See ``http.send``."""
    url, username, password = _credentials(request)
    scheme = urllib.parse.urlsplit(url).scheme
    if scheme not in ("http", "https", "file", "ftp"):
        raise ModuleFailed(f"'{without_password(url)}' is not a URL of http, https, ftp or file")
    handlers: List[urllib.request.BaseHandler] = [
        Redirects(request.redirects, request.unredirected),
        urllib.request.ProxyHandler(_proxies(task, request, url)),
        TlsHandler(lambda: tls_context(request)),
    ]
    if request.unix_socket:
        handlers.append(UnixHandler(request.unix_socket))
    headers = dict(request.headers)
    if username is not None:
        if request.basic_at_once:
            pair = f"{username}:{password or ''}".encode()
            headers["Authorization"] = "Basic " + base64.b64encode(pair).decode("ascii")
        else:
            manager = Passwords(url, username, password or "")
            handlers.append(urllib.request.HTTPBasicAuthHandler(manager))
            handlers.append(urllib.request.HTTPDigestAuthHandler(manager))
    opener = urllib.request.build_opener(*handlers)
    opener.addheaders = []
    http_request = urllib.request.Request(url, request.body, headers, method=request.method)
    task.emit(f"{request.method} {without_password(url)}\n")
    try:
        answer = opener.open(http_request, timeout=request.timeout)
    except urllib.error.HTTPError as error:
        answer = error
    except urllib.error.URLError as error:
        raise HttpError(_reason(error.reason, request), cause_of(error.reason)) from None
    except (OSError, http.client.HTTPException, ValueError) as error:
        raise HttpError(_reason(error, request), cause_of(error)) from None
    response = Response(
        answer.status or 200,
        str(getattr(answer, "reason", "") or ""),
        answer.geturl(),
        list(answer.headers.items()),
        answer,
    )
    if request.decompress and response.header("content-encoding").lower() == "gzip":
        unpacked = cast("IO[bytes]", gzip.GzipFile(fileobj=answer, mode="rb"))
        return response._replace(stream=unpacked, unpacked=True)
    return response


class Passwords(urllib.request.HTTPPasswordMgrWithDefaultRealm):
    """Offer credentials to the host and port of a URL, but not after a redirect to plain HTTP."""

    def __init__(self, url: str, username: str, password: str) -> None:
        super().__init__()
        self.add_password(None, url, username, password)
        self._needs_tls = urllib.parse.urlsplit(url).scheme == "https"

    def find_user_password(
        self, realm: Optional[str], authuri: str
    ) -> Tuple[Optional[str], Optional[str]]:
        if self._needs_tls and urllib.parse.urlsplit(authuri).scheme != "https":
            return None, None
        return super().find_user_password(realm, authuri)


def tls_context(request: Request) -> ssl.SSLContext:
    """Return the TLS context for a request. Raises ModuleFailed for unusable certificate files."""
    context = client_context(
        Tls(request.validate_certs, request.ca_path, request.client_cert, request.client_key)
    )
    if request.ciphers:
        _set_ciphers(context, request.ciphers)
    return context


def _set_ciphers(context: ssl.SSLContext, names: List[str]) -> None:
    try:
        context.set_ciphers(":".join(names))
    except ssl.SSLError as error:
        raise ModuleFailed(f"cannot use the ciphers {':'.join(names)}: {error}") from None


def _credentials(request: Request) -> Tuple[str, Optional[str], Optional[str]]:
    parts = urllib.parse.urlsplit(request.url)
    username, password = request.username, request.password
    if username is None and parts.username is not None:
        username = urllib.parse.unquote(parts.username)
        password = urllib.parse.unquote(parts.password or "")
    has_auth_header = any(name.lower() == "authorization" for name in request.headers)
    if username is None and request.use_netrc and not has_auth_header and parts.hostname:
        username, password = _netrc(parts.hostname)
    return without_password(request.url), username, password


def _netrc(host: str) -> Tuple[Optional[str], Optional[str]]:
    import netrc  # deferred, because not every request needs it

    path = os.environ.get("NETRC") or os.path.expanduser("~/.netrc")
    if not os.path.isfile(path):
        return None, None
    try:
        credentials = netrc.netrc(path).authenticators(host)
    except (OSError, netrc.NetrcParseError):
        return None, None
    return (credentials[0], credentials[2]) if credentials else (None, None)


def _proxies(task: ModuleTask, request: Request, url: str) -> Dict[str, str]:
    """Return the proxies from the task's and agent's environment, unless no_proxy excludes them."""
    if not request.use_proxy or request.unix_socket:
        return {}
    env = dict(os.environ, **task.env)
    proxies = {
        name[: -len("_proxy")].lower(): value
        for name, value in sorted(env.items())
        if name.lower().endswith("_proxy") and value
    }
    host = urllib.parse.urlsplit(url).hostname or ""
    no_proxy = proxies.pop("no", "")
    if no_proxy and urllib.request.proxy_bypass_environment(host, {"no": no_proxy}):  # type: ignore[attr-defined]
        return {}
    return proxies


def _reason(error: Any, request: Request) -> str:
    if isinstance(error, ssl.SSLCertVerificationError):
        return (
            f"the server's certificate is not trusted: {error.verify_message}; set ca_path to "
            "the certificate authority to trust"
        )
    if isinstance(error, (socket.timeout, TimeoutError)):
        return f"no answer within {request.timeout:g} s"
    if isinstance(error, socket.gaierror):
        host = urllib.parse.urlsplit(request.url).hostname
        return f"the name {host} cannot be resolved: {error.strerror}"
    if isinstance(error, OSError) and error.strerror:
        address = request.unix_socket or urllib.parse.urlsplit(without_password(request.url)).netloc
        return f"{error.strerror} ({address})"
    return str(error) or type(error).__name__


class Redirects(urllib.request.HTTPRedirectHandler):
    """Follow redirects as RFC 9110 describes, limited by the chosen policy."""

    def __init__(self, policy: str, unredirected: Sequence[str]) -> None:
        self.policy = policy
        self.unredirected = {name.lower() for name in unredirected}

    def redirect_request(
        self, req: Any, fp: Any, code: int, msg: str, headers: Any, newurl: str
    ) -> Optional[urllib.request.Request]:
        method = req.get_method()
        if self.policy == "none" or (self.policy == "safe" and method not in ("GET", "HEAD")):
            return None
        body = req.data
        if code == 303 or (code in (301, 302) and method == "POST"):
            method, body = ("HEAD" if method == "HEAD" else "GET"), None
        dropped = {"host", "content-length"} | (set() if body else {"content-type"})
        dropped |= self.unredirected
        old, new = urllib.parse.urlsplit(req.full_url), urllib.parse.urlsplit(newurl)
        if new.netloc != old.netloc or (old.scheme == "https" and new.scheme != "https"):
            # Credentials are only for the host they were given for, and must stay encrypted.
            dropped |= {"authorization", "cookie"}
        kept_headers = {
            key: value for key, value in req.headers.items() if key.lower() not in dropped
        }
        return urllib.request.Request(
            newurl.replace(" ", "%20"),
            body,
            kept_headers,
            origin_req_host=req.origin_req_host,
            unverifiable=True,
            method=method,
        )

    # Python handles status 308 since version 3.11.
    http_error_308 = urllib.request.HTTPRedirectHandler.http_error_302


class TlsHandler(urllib.request.HTTPSHandler):
    """Handle HTTPS, and create the TLS context only when a request needs it.

    Loading the CA certificates takes 35 ms, and plain HTTP requests do not need them.
    """

    def __init__(self, create_context: Callable[[], ssl.SSLContext]) -> None:
        urllib.request.AbstractHTTPHandler.__init__(self)
        self._create_context = create_context

    def https_open(self, req: Any) -> Any:
        context = self._create_context()
        return self.do_open(http.client.HTTPSConnection, req, context=context)


class UnixHandler(urllib.request.HTTPHandler):
    """Connect to a Unix socket instead of the URL's host."""

    def __init__(self, path: str) -> None:
        super().__init__()
        self._path = path

    def http_open(self, req: Any) -> Any:
        def connect(host: str, timeout: Any = None) -> UnixConnection:
            seconds = timeout if isinstance(timeout, (int, float)) else None
            return UnixConnection(self._path, seconds, host)

        return self.do_open(connect, req)  # type: ignore[arg-type]
