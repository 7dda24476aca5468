"""Download large files into the cache, with a progress bar, a checksum and resumption."""

import errno
import hashlib
import http.client
import re
import ssl
import time
import urllib.error
import urllib.request
from collections.abc import Callable
from dataclasses import dataclass
from http import HTTPStatus
from pathlib import Path
from urllib.parse import unquote, urlsplit

lazy import certifi

from provision import hostport
from provision.agent.pace import Pace
from provision.errors import MachineError, UsageError
from provision.machines.driver import Progress
from provision.machines.filelock import file_lock
from provision.machines.places import cache_directory

# Seconds that a server may stay silent.
_TIMEOUT = 15
_ATTEMPTS = 3
_PAUSE = 1
_CHUNK = 1 << 20
_BAR_WIDTH = 20

_DISK_ERRORS = (errno.ENOSPC, errno.EDQUOT, errno.EROFS, errno.EFBIG, errno.EACCES)
_TEMPORARY_STATUSES = (
    HTTPStatus.PROXY_AUTHENTICATION_REQUIRED,
    HTTPStatus.REQUEST_TIMEOUT,
    HTTPStatus.TOO_MANY_REQUESTS,
)


class NotFound(MachineError):
    """A server answers, but does not hand out the file."""


@dataclass(frozen=True, slots=True)
class Checksum:
    """The expected digest of a file.

    Parameters:
        algorithm: ``sha256`` or ``sha512``.
        digest: hexadecimal digits in lower case.
    """

    algorithm: str
    digest: str

    def matches(self, path: Path) -> bool:
        with path.open("rb") as file:
            return hashlib.file_digest(file, self.algorithm).hexdigest() == self.digest


def file_name(url: str) -> str:
    return unquote(urlsplit(url).path).rpartition("/")[2]


def without_query(url: str) -> str:
    """Return a URL for messages. Its query can contain a secret."""
    return url.partition("?")[0]


def published_checksum(url: str) -> Checksum | None:
    """Return a file's checksum from the list in its folder, as Debian and Ubuntu publish it.

    Raises:
        MachineError: the server does not answer.
    """
    folder = without_query(url).rpartition("/")[0]
    for algorithm in ("sha512", "sha256"):
        try:
            listing = _read(f"{folder}/{algorithm.upper()}SUMS")
        except NotFound:
            continue
        line = rf"^([0-9a-fA-F]{{64,128}}) [ *]{re.escape(file_name(url))}\r?$"
        if match := re.search(line, listing, re.M):
            return Checksum(algorithm, match[1].lower())
    return None


def cached_file(url: str) -> Path | None:
    """Return the most recent complete download of a URL, or None."""
    return next(_cache_folder(url).glob("*.complete"), None)


def download(url: str, checksum: Checksum | None, progress: Progress) -> Path:
    """Return a file in the cache. Download what is missing, and remove its older versions.

    Raises:
        UsageError: neither a checksum nor TLS would protect the download.
        MachineError: the download failed, or its checksum is wrong.
    """
    if checksum is None:
        _require_protected(url)
    folder = _cache_folder(url)
    folder.mkdir(parents=True, exist_ok=True)
    complete = folder / f"{checksum.digest[:32] if checksum else 'unverified'}.complete"
    partial = complete.with_suffix(".partial")
    waiting = f"waiting for another download of {file_name(url)}"
    with file_lock(folder.with_suffix(".lock"), lambda _pid: progress("", waiting)):
        if complete.exists() and checksum and checksum.matches(complete):
            return complete
        was_resumed = partial.exists()
        _fetch(url, partial, progress, is_verified=checksum is not None)
        is_intact = checksum is None or checksum.matches(partial)
        if checksum and not is_intact and was_resumed:  # the older part may be the damaged one
            partial.unlink()
            _fetch(url, partial, progress, is_verified=True)
            is_intact = checksum.matches(partial)
        if checksum and not is_intact:
            partial.unlink()
            raise MachineError(
                f"{without_query(url)} does not have the {checksum.algorithm} checksum "
                f"{checksum.digest}, so the download was discarded",
                hint="check the checksum, or try again later if the server is updating the file",
            )
        partial.replace(complete)
        for path in folder.iterdir():
            if path != complete:
                path.unlink()
    return complete


def _require_protected(url: str) -> None:
    """Raise UsageError if others can change what a URL returns."""
    parts = urlsplit(url)
    if parts.scheme != "https" and not hostport.is_loopback(parts.hostname or ""):
        raise UsageError(
            f"{without_query(url)} cannot be verified, because it has no checksum and no TLS",
            hint="append #sha256=DIGEST to the URL of the image",
        )


def _cache_folder(url: str) -> Path:
    key = hashlib.sha256(without_query(url).encode()).hexdigest()[:12]
    name = re.sub(r"[^\w.-]", "_", file_name(url))[:100]
    return cache_directory() / "images" / f"{name}.{key}.download"


def _fetch(url: str, path: Path, progress: Progress, *, is_verified: bool) -> None:
    """Complete a file. Attempts that receive data do not count as failures."""
    largest_size = _size(path)

    def has_grown() -> bool:
        nonlocal largest_size
        previous_size, largest_size = largest_size, max(largest_size, _size(path))
        return largest_size > previous_size

    try:
        _with_retries(url, lambda: _append(url, path, progress, is_verified), has_grown)
    except OSError as error:
        raise MachineError(
            f"{file_name(url)} cannot be saved in {path.parent}: {error.strerror}",
            hint="free space on that disk, or set XDG_CACHE_HOME to a folder on another one",
        ) from error


def _append(url: str, path: Path, progress: Progress, is_verified: bool) -> None:
    """Request the rest of a file once, and append it."""
    # Without a checksum, only the server can tell whether both parts belong to the same version.
    version = path.with_suffix(".version")
    headers = {}
    if _size(path) and (is_verified or _size(version)):
        headers["Range"] = f"bytes={_size(path)}-"
        if not is_verified:
            headers["If-Range"] = version.read_text(encoding="latin-1")
    try:
        response = _open(url, headers)
    except urllib.error.HTTPError as error:
        if error.code != HTTPStatus.REQUESTED_RANGE_NOT_SATISFIABLE:
            raise
        response = _open(url, {})
    is_rest = response.status == HTTPStatus.PARTIAL_CONTENT
    with response, path.open("ab" if is_rest else "wb") as file:
        if not is_verified:  # A redirect may have left TLS.
            _require_protected(response.url)
        tag = response.headers["ETag"] or response.headers["Last-Modified"] or ""
        version.write_text(tag, encoding="latin-1")
        total = file.tell() + (response.length or 0) if response.length is not None else 0
        is_first, pace = True, Pace()
        while chunk := response.read1(_CHUNK):
            file.write(chunk)
            if is_first or pace.is_due():
                progress("", f"downloading {file_name(url)} {_bar(file.tell(), total)}")
                is_first = False
        if file.tell() < total:
            raise ConnectionError("the server closed the connection")


def _bar(received: int, total: int) -> str:
    if not total:
        return f"{received >> 20} MiB"
    filled = "#" * (received * _BAR_WIDTH // total)
    return f"[{filled:.<{_BAR_WIDTH}}] {received >> 20} of {total >> 20} MiB"


def _read(url: str) -> str:
    def read() -> str:
        with _open(url, {}) as response:
            return response.read(_CHUNK).decode(errors="replace")

    return _with_retries(url, read, lambda: False)


def _with_retries[Result](
    url: str, attempt: Callable[[], Result], has_grown: Callable[[], bool]
) -> Result:
    failures = 0
    while True:
        try:
            return attempt()
        except (OSError, http.client.HTTPException) as error:
            if getattr(error, "errno", None) in _DISK_ERRORS:
                raise
            status = error.code if isinstance(error, urllib.error.HTTPError) else 0
            if 400 <= status < 500 and status not in _TEMPORARY_STATUSES:
                raise NotFound(
                    f"{without_query(url)} cannot be downloaded: {error}", hint="check the URL"
                ) from None
            failures = 0 if has_grown() else failures + 1
            if failures == _ATTEMPTS:
                raise MachineError(
                    f"{without_query(url)} cannot be downloaded: {getattr(error, 'reason', error)}",
                    hint="check the network and HTTPS_PROXY, then run the same command again, "
                    "which resumes the download",
                ) from None
            time.sleep(_PAUSE * failures)


def _open(url: str, headers: dict[str, str]) -> http.client.HTTPResponse:
    context = ssl.create_default_context()
    paths = ssl.get_default_verify_paths()
    if not paths.cafile and not paths.capath:
        # On macOS, Python from python.org has no certificate authorities of its own.
        context.load_verify_locations(certifi.where())
    opener = urllib.request.build_opener(urllib.request.HTTPSHandler(context=context))
    request = urllib.request.Request(url, headers={"User-Agent": "provision", **headers})
    response: http.client.HTTPResponse = opener.open(request, timeout=_TIMEOUT)
    return response


def _size(path: Path) -> int:
    return path.stat().st_size if path.exists() else 0
