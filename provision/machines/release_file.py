"""Ask a package repository whether it has a suite of Debian or Ubuntu.

This only selects repositories. apt verifies their signatures when it uses them.
See https://wiki.debian.org/DebianRepository/Format
"""

import enum
import re
import ssl
import time
from email.utils import mktime_tz, parsedate_tz
from pathlib import Path
from urllib.parse import urlsplit

lazy import requests
lazy from requests.utils import DEFAULT_CA_BUNDLE_PATH

from provision.machines.proxies import apt_proxy

_TIMEOUT, _ATTEMPTS = 5, 2
_HEADER_BYTES = 4096


class Suite(enum.Enum):
    """The state of a suite in a repository."""

    CURRENT = enum.auto()
    EXPIRED = enum.auto()
    MISSING = enum.auto()
    """The repository lacks the suite, or has one of that name from another origin."""
    UNKNOWN = enum.auto()
    """The repository does not answer, or refuses the request."""


def probe(uri: str, suite: str, origin: str = "Debian") -> Suite:
    """Return the state of a suite, according to its Release file."""
    folder = f"{uri.rstrip('/')}/dists/{suite}"
    for _ in range(_ATTEMPTS):
        try:
            header = _read(f"{folder}/InRelease") or _read(f"{folder}/Release")
        except OSError, ValueError:
            continue
        fields: dict[str, str] = dict(
            re.findall(r"(?m)^([\w-]+): *(.*\S)", header.decode(errors="replace"))
        )
        names = (fields.get("Codename"), fields.get("Suite"))
        if fields.get("Origin") != origin or suite not in names:
            return Suite.MISSING
        expiry = parsedate_tz(fields.get("Valid-Until", ""))
        return Suite.EXPIRED if expiry and mktime_tz(expiry) < time.time() else Suite.CURRENT
    return Suite.UNKNOWN


def host_authorities() -> str:
    """Return the file with the certificate authorities that this machine trusts."""
    # Pythons that do not come from the distribution may not know its file.
    paths = (ssl.get_default_verify_paths().cafile, "/etc/ssl/certs/ca-certificates.crt")
    return next((path for path in paths if path and Path(path).is_file()), DEFAULT_CA_BUNDLE_PATH)


def _read(url: str) -> bytes:
    """Return the beginning of a file, or nothing if it does not exist."""
    parts = urlsplit(url)
    if parts.scheme in ("file", "copy"):
        path = Path(parts.path)
        return path.read_bytes()[:_HEADER_BYTES] if path.exists() else b""
    with requests.Session() as session:
        session.trust_env = False
        session.verify = host_authorities()
        if proxy := apt_proxy(url):
            session.proxies = {"all": proxy}
        with session.get(url, stream=True, timeout=_TIMEOUT) as response:
            if response.status_code in (404, 410):
                return b""
            response.raise_for_status()
            header = b""
            for chunk in response.iter_content(_HEADER_BYTES):
                header += chunk
                if len(header) >= _HEADER_BYTES:
                    break
            return header
