"""Lookups that read environment variables, command output and URLs on the controller."""

import os
from base64 import b64encode
from typing import Any
lazy import ssl
lazy import urllib.error
lazy import urllib.request

from provision import processes
from provision.errors import TemplateError
from provision.templating.lookups.base import Lookup, Request
lazy from provision.agent.web.http_sending import Redirects


def env(request: Request) -> list[Any]:
    """Return environment variables. An unset variable gives ``default``, or an empty string."""
    default = request.options.get("default")
    default = "" if default is None else default
    return [os.environ.get(name, default) for name in request.texts()]


def _run(command: str, request: Request) -> bytes:
    """Run a command in the playbook's folder, which is the last one of the search path."""
    cwd = request.scope.search[-1] if request.scope.search else None
    process = processes.run(
        ["/bin/sh", "-c", command], stdin=processes.INHERIT, capture_output=True, cwd=cwd
    )
    if process.returncode:
        stderr = process.stderr.decode(errors="replace").strip()
        raise TemplateError(
            f"'{command}' failed with exit code {process.returncode}", hint=stderr[-500:] or None
        )
    return bytes(process.stdout)


def pipe(request: Request) -> list[Any]:
    """Return the output of commands without trailing whitespace."""
    request.take()
    return [_run(command, request).decode(errors="replace").rstrip() for command in request.texts()]


def lines(request: Request) -> list[Any]:
    """Return the output of commands, line by line."""
    request.take()
    output: list[Any] = []
    for command in request.texts():
        output.extend(_run(command, request).decode(errors="replace").splitlines())
    return output


def url(request: Request) -> list[Any]:
    """Return the content of URLs line by line, or as one string with ``split_lines=False``."""
    options = request.take(
        split_lines=True,
        headers={},
        username=None,
        password=None,
        timeout=10,
        validate_certs=True,
        use_proxy=True,
        http_agent="provision",
    )
    contents: list[Any] = []
    for address in request.texts():
        text = _fetch(address, options)
        contents.extend(text.splitlines() if options["split_lines"] else [text])
    return contents


def _fetch(address: str, options: dict[str, Any]) -> str:

    if not address.startswith(("http://", "https://", "ftp://", "file://")):
        raise TemplateError(f"'{address}' is not a URL")
    request = urllib.request.Request(address, headers={"User-Agent": options["http_agent"]})
    for name, value in options["headers"].items():
        request.add_header(name, str(value))
    if options["username"]:
        secret = f"{options['username']}:{options['password'] or ''}".encode()
        request.add_header("Authorization", f"Basic {b64encode(secret).decode()}")
    context = ssl.create_default_context()
    if not options["validate_certs"]:
        context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
    handlers: list[Any] = [urllib.request.HTTPSHandler(context=context), Redirects("all", ())]
    if not options["use_proxy"]:
        handlers.append(urllib.request.ProxyHandler({}))
    opener = urllib.request.build_opener(*handlers)
    try:
        with opener.open(request, timeout=float(options["timeout"])) as response:
            return str(response.read().decode(errors="replace"))
    except urllib.error.URLError as error:
        raise TemplateError(f"cannot read {address}: {error.reason}") from None


EXTERNAL: dict[str, Lookup] = {"env": env, "pipe": pipe, "lines": lines, "url": url}
