"""Send HTTP requests and store the responses.

``http_sending`` is imported with the first request. It loads the TLS, email and cookie libraries,
which takes 25 ms. The controller and modules that send no requests do not need them.
"""

from __future__ import annotations

import os
import time
from typing import BinaryIO

from provision.agent.task import ModuleFailed, ModuleTask
from provision.agent.web.http_request import HttpError, Request, Response, without_password


def send(task: ModuleTask, request: Request) -> Response:
    """Send a request and follow redirects. Responses of any status are returned.

    Raises:
        HttpError: there was no response.
        ModuleFailed: the request itself is invalid (URL, certificate files).
    """
    from provision.agent.web import http_sending

    return http_sending.send(task, request)


def read(response: Response) -> bytes:
    """Return the whole body. Raises HttpError if it is incomplete."""
    from http.client import HTTPException

    try:
        with response.stream as stream:
            return stream.read()
    except (OSError, HTTPException) as error:
        raise HttpError(f"the answer was truncated: {error}") from None


def suggested_name(response: Response) -> str:
    """Return the file name from Content-Disposition without its folders, or an empty string."""
    from email.message import Message

    message = Message()
    message["Content-Disposition"] = response.header("content-disposition")
    name = os.path.basename(message.get_filename() or "")
    return "" if name in (".", "..") or "\0" in name else name


def download(task: ModuleTask, request: Request, path: str) -> Response:
    """Write the body of a successful response to a file (mode 0600 if it is new).

    Raises:
        ModuleFailed: no response, a status other than 2xx, or the file cannot be written.
    """
    from http.client import HTTPException
    from socket import timeout

    try:
        response = send(task, request)
        with response.stream:
            if not 200 <= response.status < 300:
                raise ModuleFailed(
                    f"{without_password(request.url)} answered {response.status} {response.reason}",
                    status_code=response.status,
                    url=without_password(request.url),
                )
            handle = os.open(path, os.O_WRONLY | os.O_CREAT | os.O_TRUNC, 0o600)
            with os.fdopen(handle, "wb") as file:
                _copy(task, response, file)
                written = file.tell()
    except (HttpError, HTTPException, timeout) as error:
        raise ModuleFailed(f"cannot fetch {without_password(request.url)}: {error}") from None
    except OSError as error:
        real_path = os.path.realpath(path)
        raise ModuleFailed(
            f"cannot store {without_password(request.url)} in {real_path}: {error}"
        ) from None
    length = response.header("content-length")
    can_check_length = length.isdigit() and not response.unpacked and request.method != "HEAD"
    if can_check_length and int(length) != written:
        raise ModuleFailed(
            f"{without_password(request.url)} was truncated: {written} of {length} bytes"
        )
    return response


def _copy(task: ModuleTask, response: Response, file: BinaryIO) -> None:
    """Write the body to a file, and report progress once per second."""
    length = response.header("content-length")
    total_text = f" of {int(length) / 1e6:.1f}" if length.isdigit() else ""
    last_report = time.monotonic()
    for data in iter(lambda: response.stream.read(1 << 16), b""):
        file.write(data)
        if time.monotonic() - last_report >= 1:
            last_report = time.monotonic()
            task.emit(
                f"{file.tell() / 1e6:.1f}{total_text} MB of {without_password(response.url)}\n"
            )
