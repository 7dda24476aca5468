"""Download a file."""

from __future__ import annotations

import hashlib
import os
import re
import tempfile
import time
import urllib.parse
from typing import Any, Dict, Optional, Tuple

from provision.agent import temporary_files
from provision.agent.filesystem import file_info, files, permissions, safe_path
from provision.agent.spec import Param, Spec
from provision.agent.task import ModuleFailed, ModuleTask
from provision.agent.web import http, http_request

SPEC = Spec(
    name="get_url",
    summary="Download a file over HTTP, HTTPS or FTP to the node.",
    params=(
        Param("url", "URL of the file.", required=True),
        Param(
            "dest",
            "The file, or its directory, in which the server's answer decides the name.",
            type="path",
            required=True,
        ),
        Param(
            "checksum",
            "algorithm:hex, or algorithm:URL of a file with checksums. A file with this checksum "
            "is not downloaded again.",
            default="",
        ),
        Param("force", "Download the file even if it exists.", type="bool", default=False),
        Param("tmp_dest", "The directory for the temporary file.", type="path"),
        files.BACKUP,
        *permissions.PARAMS,
        files.UNSAFE_WRITES,
        *(param for param in http_request.PARAMS if param.name != "timeout"),
        Param("timeout", "Seconds to connect and for each read.", type="int", default=10),
    ),
    returns=(
        ("dest", "the file"),
        ("url", "the URL"),
        ("status_code", "the HTTP status, if a request was sent"),
        ("checksum_src", "the SHA-1 of the downloaded file"),
        ("checksum_dest", "the SHA-1 of the previous file"),
        ("size", "bytes"),
        ("elapsed", "the duration in whole seconds"),
        ("backup_file", "the backup of the previous file, if requested"),
        ("md5sum", "the MD5 of the downloaded file"),
        ("msg", "the server's answer, or that the file already exists"),
        ("mode", 'the file\'s permissions, such as "0644"'),
        ("owner", "its user"),
        ("group", "its group"),
        ("uid", "the owner's user ID"),
        ("gid", "the group ID"),
        ("state", "file"),
    ),
    source="https://docs.ansible.com/ansible/latest/collections/ansible/builtin/get_url_module.html",
)


def run(task: ModuleTask) -> Dict[str, Any]:
    args = task.args
    start = time.monotonic()
    dest = args["dest"]
    is_directory = os.path.isdir(dest) or dest.endswith("/")
    if is_directory:
        dest = os.path.join(dest, _file_name(args["url"]))
    expected = _expected_checksum(task)
    result: Dict[str, Any] = {
        "changed": False,
        "url": http_request.without_password(args["url"]),
        "dest": dest,
    }
    conditional = os.path.isfile(dest) and not args["force"]
    if conditional and expected:
        if files.digest(dest, expected[0]) == expected[1]:
            result.update(checksum_src=None, checksum_dest=None)
            return _keep_existing(task, dest, result, start)
        conditional = False
    headers = {}
    if conditional and not is_directory:
        from email.utils import formatdate  # takes 5 ms, and the controller only reads SPEC

        headers["If-Modified-Since"] = formatdate(os.stat(dest).st_mtime, usegmt=True)
    if args["force"]:
        headers["Cache-Control"] = "no-cache"
    parent = files.existing_parent(task, dest)
    if task.check or not parent:
        return _check_mode_result(task, dest, headers, conditional, result, start)
    return _fetch(task, dest, expected, headers, result, start)


def _check_mode_result(
    task: ModuleTask,
    dest: str,
    headers: Dict[str, str],
    conditional: bool,
    result: Dict[str, Any],
    start: float,
) -> Dict[str, Any]:
    """Return the result for check mode. An existing file is only compared by size."""
    if conditional:
        request = http_request.from_args(task.args, method="HEAD", headers=headers, redirects="all")
        try:
            response = http.send(task, request)
        except http_request.HttpError as error:
            raise task.fail(f"cannot fetch {result['url']}: {error}") from None
        response.stream.close()
        length = response.header("content-length") if response.status == 200 else ""
        # 405 and 501: the server does not support HEAD, so nothing is known.
        if response.status not in (200, 304, 405, 501):
            raise task.fail(
                f"{result['url']} answered {response.status} {response.reason}",
                status_code=response.status,
            )
        if length in ("", str(os.path.getsize(dest))):
            return dict(_keep_existing(task, dest, result, start), status_code=response.status)
    return dict(result, changed=True, msg="the file would be downloaded")


def _file_name(url: str) -> str:
    path = urllib.parse.unquote(urllib.parse.urlsplit(url).path)
    return os.path.basename(path.rstrip("/")) or "index.html"


def _keep_existing(
    task: ModuleTask, dest: str, result: Dict[str, Any], start: float
) -> Dict[str, Any]:
    change = permissions.apply(dest, task.args, task.check)
    result.update(file_info.describe(dest), changed=change.changed)
    result.update(msg="file already exists", elapsed=int(time.monotonic() - start))
    return result


def _fetch(
    task: ModuleTask,
    dest: str,
    expected: Optional[Tuple[str, str]],
    headers: Dict[str, str],
    result: Dict[str, Any],
    start: float,
) -> Dict[str, Any]:
    args = task.args
    sibling_path = os.path.join(args["tmp_dest"], "download") if args["tmp_dest"] else dest
    with safe_path.pinned_name(sibling_path) as name, temporary_files.temporary(
        os.path.dirname(name), ".tmp"
    ) as (handle, temporary_name), os.fdopen(handle, "rb"):
        # Use the descriptor, because the directory's owner can replace the file with a link.
        temporary = safe_path.of_descriptor(handle, temporary_name)
        request = http_request.from_args(args, headers=headers, redirects="all")
        try:
            response = http.download(task, request, temporary)
        except ModuleFailed as error:
            if error.result.get("status_code") == 304:
                message = "HTTP Error 304: Not Modified"
                return dict(_keep_existing(task, dest, result, start), status_code=304, msg=message)
            raise
        result["status_code"] = response.status
        if response.status not in (200, 203):  # such as 204 No Content or 206 Partial Content
            raise task.fail(
                f"{result['url']} answered {response.status} {response.reason}, and not with the "
                "file; check the URL and headers",
                **result,
            )
        if dest != args["dest"]:  # a directory
            file_name = http.suggested_name(response) or _file_name(response.url)
            result["dest"] = dest = os.path.join(args["dest"], file_name)
        result["checksum_src"] = files.digest(temporary)
        result["md5sum"] = files.md5sum(temporary)
        if expected:
            actual = files.digest(temporary, expected[0])
            if actual != expected[1]:
                raise task.fail(
                    f"the {expected[0]} of {result['url']} is {actual}, not {expected[1]}; "
                    "either the file or the checksum is wrong",
                    **result,
                )
        exists = os.path.isfile(dest)
        result["checksum_dest"] = files.digest(dest) if exists else None
        if result["checksum_dest"] == result["checksum_src"]:
            result["changed"] = permissions.apply(dest, args, False).changed
        else:
            # A task with a mode may have made the file read-only itself.
            if exists and args["mode"] is None and not os.access(dest, os.W_OK):
                raise task.fail(f"{dest} is not writable; make it writable, or set mode", **result)
            if exists and args["backup"]:
                result["backup_file"] = files.backup(dest)
            permissions.replace(dest, temporary, args)
            result["changed"] = True
    details = file_info.describe(dest)
    result.update(details, elapsed=int(time.monotonic() - start))
    return dict(result, msg=f"OK ({details['size']} bytes)", src=result["url"])


def _expected_checksum(task: ModuleTask) -> Optional[Tuple[str, str]]:
    """Return algorithm and hex digest from ``checksum``, or from the file that it names."""
    text = task.args["checksum"].strip()
    if not text:
        return None
    algorithm, colon, value = text.partition(":")
    value = value.strip()
    if not colon or algorithm.lower() not in hashlib.algorithms_available:
        raise task.fail(
            f"checksum '{text}' is not algorithm:hex or algorithm:URL, such as sha256:0f3a..."
        )
    if "://" in value:
        value = _checksum_from_url(task, value)
    size = hashlib.new(algorithm.lower()).digest_size * 2
    if not re.match(r"^[0-9a-fA-F]+$", value) or (size and len(value) != size):
        raise task.fail(f"'{value}' is not a {algorithm} in hex ({size} digits)")
    return algorithm.lower(), value.lower()


def _checksum_from_url(task: ModuleTask, url: str) -> str:
    with tempfile.TemporaryDirectory(prefix="provision-sums-") as folder:
        path = os.path.join(folder, "sums")
        http.download(task, http_request.from_args(task.args, url=url, redirects="all"), path)
        text = files.read_bytes(path).decode("utf-8", "replace")
    file_name = _file_name(task.args["url"])
    rows = [line.split(None, 1) for line in text.splitlines() if line.strip()]
    for row in rows:
        if len(row) == 2 and os.path.basename(row[1].strip().lstrip("*")) == file_name:
            return row[0]
    if len(rows) == 1 and len(rows[0]) == 1:
        return rows[0][0]
    raise task.fail(f"{http_request.without_password(url)} has no checksum for {file_name}")
