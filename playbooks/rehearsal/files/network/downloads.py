"""Find the name servers, proxies and package mirrors in the machine's configuration."""

from __future__ import annotations

import contextlib
import glob
import re
import socket
from concurrent.futures import ThreadPoolExecutor
from ipaddress import ip_address
from urllib.parse import urlsplit

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterable

_OF_USERS = (".pip/pip.conf", ".config/pip/pip.conf", ".npmrc", ".condarc")
FILES = (
    "/etc/apt/sources.list",
    "/etc/apt/sources.list.d/*.list",
    "/etc/apt/sources.list.d/*.sources",
    "/etc/apt/mirrors/*",
    "/etc/apt/apt.conf",
    "/etc/apt/apt.conf.d/*",
    "/etc/pip.conf",
    "/etc/xdg/pip/pip.conf",
    "/etc/npmrc",
    "/usr/etc/npmrc",
    "/usr/local/etc/npmrc",
    "/etc/conda/.condarc",
    *(f"{home}/{name}" for home in ("/root", "/home/*") for name in _OF_USERS),
)
RESOLVERS = ("/etc/resolv.conf", "/run/systemd/resolve/resolv.conf", "/etc/dnsmasq.upstream")


def read(path: str) -> str:
    """Return the text of a file, or "" if it cannot be read."""
    try:
        with open(path, encoding="utf-8", errors="replace") as file:
            return file.read()
    except OSError:
        return ""


def configured(patterns: Iterable[str] = FILES) -> list[tuple[str, int]]:
    """Return the host and the port of each URL in the settings of package managers."""
    text = "\n".join(read(path) for pattern in patterns for path in glob.glob(pattern))
    text = re.sub(r"(?m)^\s*(#|//|;).*", "", text)
    endpoints = set()
    for url in re.findall(r"""https?://[^\s"';,]+""", text):
        with contextlib.suppress(ValueError):
            parts = urlsplit(url)
            if parts.hostname:
                endpoints.add(
                    (parts.hostname, parts.port or (443 if parts.scheme == "https" else 80))
                )
    return sorted(endpoints)


def _resolver_settings(keywords: list[str]) -> list[str]:
    lines = (line.split() for path in RESOLVERS for line in read(path).splitlines())
    values = (value for words in lines if words and words[0] in keywords for value in words[1:])
    return list(dict.fromkeys(values))


def name_servers() -> list[str]:
    """Return the name servers, without those on the machine itself."""
    return list(filter(_is_remote, _resolver_settings(["nameserver"])))


def search_domains() -> list[str]:
    return [domain.lower().rstrip(".") for domain in _resolver_settings(["search", "domain"])]


def resolve(hosts: Iterable[str]) -> dict[str, list[str]]:
    """Return the addresses of each host. A name that cannot be resolved has none."""

    def addresses(host: str) -> list[str]:
        try:
            answers = socket.getaddrinfo(host, None, type=socket.SOCK_STREAM)
        except (OSError, UnicodeError):
            return []
        return sorted(filter(_is_remote, {str(answer[4][0]) for answer in answers}))

    hosts = sorted(set(hosts))
    with ThreadPoolExecutor(8) as pool:
        return dict(zip(hosts, pool.map(addresses, hosts)))


def _is_remote(text: str) -> bool:
    try:
        address = ip_address(text)
    except ValueError:
        return False
    return not (address.is_loopback or address.is_unspecified or "%" in text)
