"""Send an HTTP request from the node."""

from __future__ import annotations

import json
import os
import time
import urllib.parse
from contextlib import suppress
from typing import Any, Dict, Optional, Tuple

from provision.agent.filesystem import file_info, files, permissions
from provision.agent.spec import Param, Spec
from provision.agent.task import ModuleTask
from provision.agent.web import http, http_request, multipart

SPEC = Spec(
    name="uri",
    summary="Send an HTTP request from the node.",
    params=(
        Param("url", "The URL.", required=True),
        Param("method", "The method.", default="GET"),
        Param("body", "The body. A list or dict is encoded according to body_format.", type="raw"),
        Param(
            "body_format",
            "How to encode the body. This also sets the Content-Type.",
            default="raw",
            choices=("form-multipart", "form-urlencoded", "json", "raw"),
        ),
        Param("src", "A file to send as the body.", type="path"),
        Param(
            "status_code",
            "The expected status codes.",
            type="list",
            elements="int",
            default=[200],
        ),
        Param("return_content", "Return the response's body.", type="bool", default=False),
        Param(
            "follow_redirects",
            "Which redirects to follow: all, safe (only for GET and HEAD) or none.",
            default="safe",
            choices=("all", "no", "none", "safe", "urllib2", "yes", "True", "False"),
        ),
        Param("dest", "A file or directory for the response's body.", type="path"),
        Param("creates", "Skip the request if this path exists.", type="path"),
        Param("removes", "Skip the request unless this path exists.", type="path"),
        Param("force", "Tell caches to send a fresh response.", type="bool", default=False),
        Param(
            "remote_src",
            "Whether src, and files in form-multipart, are on the node.",
            type="bool",
            default=False,
        ),
        *permissions.PARAMS,
        files.UNSAFE_WRITES,
        *http_request.PARAMS,
        Param(
            "content_type",
            "The type of a body that the controller sends. Set by the controller.",
        ),
        Param(
            "content_follows",
            "Whether the controller sends the body. Set by the controller, which has the files.",
            type="bool",
            default=False,
        ),
    ),
    mutually_exclusive=(("body", "src"),),
    check_mode=False,
    returns=(
        ("status", "the HTTP status, or -1 without a response"),
        ("url", "the URL of the response"),
        ("redirected", "whether the request was redirected"),
        ("json", "the body, if it is JSON"),
        ("content", "the body, if requested or on failure"),
        ("body", "the body of a successful response with a status other than 2xx"),
        ("msg", "the status line or the error"),
        ("cause", "why there was no response, if status_code allows -1"),
        ("elapsed", "the duration in whole seconds"),
        ("cookies", "the response's cookies, name -> value"),
        ("cookies_string", "the cookies as the text of a Cookie header"),
        ("path", "the value of dest"),
    ),
    source="https://docs.ansible.com/ansible/latest/collections/ansible/builtin/uri_module.html",
)

_REDIRECT_ALIASES = {"yes": "all", "True": "all", "no": "none", "False": "none", "urllib2": "safe"}


def run(task: ModuleTask) -> Dict[str, Any]:
    args = task.args
    for name, skip_if_exists in (("creates", True), ("removes", False)):
        path = args[name]
        if path is not None and os.path.exists(path) == skip_if_exists:
            message = f"skipped, since '{path}' {'exists' if skip_if_exists else 'does not exist'}"
            return {"changed": False, "stdout": message, "msg": message, "status": None}
    body, content_type = _body(task)
    headers = {}
    if args["force"]:
        headers["Cache-Control"] = "no-cache"
    elif args["dest"] is not None and os.path.isfile(args["dest"]):
        from email.utils import formatdate

        modified = os.stat(args["dest"]).st_mtime
        headers["If-Modified-Since"] = formatdate(modified, usegmt=True)
    if content_type and not any(key.lower() == "content-type" for key in args["headers"]):
        headers["Content-Type"] = content_type
    request = http_request.from_args(
        args,
        method=args["method"].upper(),
        body=body,
        headers=headers,
        redirects=_REDIRECT_ALIASES.get(args["follow_redirects"], args["follow_redirects"]),
    )
    start = time.monotonic()
    try:
        response = http.send(task, request)
        content = http.read(response)
    except http_request.HttpError as error:
        details: Dict[str, Any] = {
            "status": -1,
            "url": http_request.without_password(args["url"]),
            "elapsed": int(time.monotonic() - start),
            "redirected": False,
        }
        if -1 in args["status_code"]:
            return dict(details, changed=False, cause=error.cause, msg=f"Request failed: {error}")
        message = f"Status code was -1 and not {args['status_code']}: Request failed: {error}"
        raise task.fail(message, **details) from None
    result = _result(response, content)
    result["elapsed"] = int(time.monotonic() - start)
    result["redirected"] = response.url != http_request.without_password(args["url"])
    if not 200 <= response.status < 300:
        result["msg"] = f"HTTP Error {response.status}: {response.reason}"
        result["body"] = content.decode(_charset(response), "replace")
    is_expected = response.status in args["status_code"]
    if args["return_content"] or not is_expected:
        result["content"] = content.decode(_charset(response), "replace")
    if not is_expected:
        message = result.pop("msg")
        result.pop("changed")
        result.pop("body", None)
        raise task.fail(
            f"Status code was {response.status} and not {args['status_code']}: {message}", **result
        )
    if args["dest"] is not None and response.status != 304:
        _store(task, response, content, result)
    return result


def _body(task: ModuleTask) -> Tuple[Optional[bytes], Optional[str]]:
    args = task.args
    body = args["body"]
    if args["content_follows"]:
        return task.blob, args["content_type"]
    if args["src"] is not None:
        return files.read_bytes(args["src"]), None
    if args["body_format"] == "form-multipart":
        return multipart.encode(body, files.read_bytes)
    if body is None:
        return None, None
    if args["body_format"] == "json":
        text = body if isinstance(body, str) else json.dumps(body)
        return text.encode(), "application/json"
    if args["body_format"] == "form-urlencoded":
        if not isinstance(body, str):
            try:
                pairs = body.items() if isinstance(body, dict) else map(tuple, body)
                body = urllib.parse.urlencode(list(pairs), doseq=True)
            except (TypeError, ValueError) as error:
                raise task.fail(f"body cannot be written as a form: {error}") from None
        return body.encode(), "application/x-www-form-urlencoded"
    text = body if isinstance(body, str) else json.dumps(body)
    return text.encode("utf-8", "surrogateescape"), None


def _charset(response: http_request.Response) -> str:
    for part in response.header("content-type").split(";")[1:]:
        key, _, value = part.strip().partition("=")
        if key.lower() == "charset":
            try:
                "".encode(value.strip('"'))
            except LookupError:
                break
            return value.strip('"')
    return "utf-8"


def _result(response: http_request.Response, content: bytes) -> Dict[str, Any]:
    # This import takes 7 ms, and the controller does not need it to read SPEC.
    from http.cookies import CookieError, SimpleCookie

    result: Dict[str, Any] = {}
    cookies: SimpleCookie = SimpleCookie()
    for key, value in response.headers:
        name = key.lower().replace("-", "_")
        result[name] = f"{result[name]}, {value}" if name in result else value
        if name == "set_cookie":
            try:
                cookies.load(value)
            except CookieError:
                continue
    if "location" in result:
        result["location"] = urllib.parse.urljoin(response.url, result["location"])
    kind = response.header("content-type").split(";")[0].strip().lower()
    if kind.endswith(("/json", "+json")) or kind == "application/javascript":
        with suppress(ValueError):
            result["json"] = json.loads(content.decode(_charset(response)))
    return dict(
        result,
        changed=False,
        status=response.status,
        url=response.url,
        msg=f"OK ({response.header('content-length') or 'unknown'} bytes)",
        cookies={key: morsel.value for key, morsel in cookies.items()},
        cookies_string="; ".join(f"{key}={morsel.value}" for key, morsel in cookies.items()),
    )


def _store(
    task: ModuleTask, response: http_request.Response, content: bytes, result: Dict[str, Any]
) -> None:
    args = task.args
    path = args["dest"]
    if os.path.isdir(path):
        name = os.path.basename(urllib.parse.urlsplit(response.url).path)
        path = os.path.join(path, http.suggested_name(response) or name or "index.html")
    files.existing_parent(task, path)
    if not os.path.isfile(path) or files.read_bytes(path) != content:
        permissions.replace(path, content, args)
        result["changed"] = True
    else:
        result["changed"] = permissions.apply(path, args, False).changed
    result.update(file_info.describe(path), path=path)
