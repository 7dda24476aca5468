"""The proxies that this machine uses for downloads. Its nodes need them too.

Proxy URLs can contain passwords, so provision passes them only in environment variables and
private files.
"""

import os
import re
import subprocess
from collections.abc import Mapping
from urllib.parse import urlsplit

from provision import processes


def download_proxies(environment: Mapping[str, str] = os.environ) -> dict[str, str] | None:
    """Return ``http_proxy``, ``https_proxy`` and ``no_proxy`` for downloads.

    They come from the environment, in upper or lower case. If it has none, apt's password-protected
    proxies are used. Passing those as apt options would store the password in the image.

    Returns:
        the variables that are not empty, in lower case as apt reads them; None if no proxy
        is configured.
    """
    proxies = {
        name: environment.get(name, environment.get(name.upper()))
        for name in ("http_proxy", "https_proxy", "no_proxy")
    }
    if proxies["http_proxy"] is None and proxies["https_proxy"] is None:
        with_password = {name: url for name, url in _apt_proxies().items() if "@" in url}
        if not with_password:
            return None
        proxies["http_proxy"] = with_password.get("Acquire::http::Proxy")
        proxies["https_proxy"] = with_password.get("Acquire::https::Proxy", proxies["http_proxy"])
    if not proxies["http_proxy"] and not proxies["https_proxy"]:
        return {}
    return {name: value for name, value in proxies.items() if value}


def with_proxies() -> dict[str, str]:
    """Return this process's environment, with proxies as apt reads them."""
    return {**os.environ, **(download_proxies() or {})}


def apt_options() -> list[str]:
    """Return this machine's apt proxy options, except those that contain a password."""
    return [f'{name} "{url}"' for name, url in _apt_proxies().items() if "@" not in url]


def apt_proxy(url: str) -> str:
    """Return the proxy through which apt on this machine gets a URL, or ""."""
    parts, options, variables = urlsplit(url), _apt_proxies(), download_proxies() or {}
    host, schemes = parts.hostname or "", (parts.scheme, "http")
    exceptions = variables.get("no_proxy", "").replace(",", " ").split()
    proxies = [options.get(f"Acquire::{scheme}::Proxy::{host}") for scheme in schemes]
    if not host.endswith(tuple(exceptions)):
        proxies += [options.get(f"Acquire::{scheme}::Proxy") for scheme in schemes]
        proxies += [variables.get(f"{scheme}_proxy") for scheme in schemes]
    proxy = next(filter(None, proxies), "")
    return "" if proxy in ("DIRECT", "false") else proxy


def is_on_loopback(url: str) -> bool:
    """Return whether only programs on this machine can reach a proxy."""
    host = urlsplit(url if "://" in url else f"//{url}").hostname or ""
    return host in ("localhost", "::1") or host.startswith("127.")


def _apt_proxies() -> dict[str, str]:
    """Return apt's proxy URLs by option name, including options for single servers."""
    try:
        configuration = processes.run(
            ["apt-config", "dump"], capture_output=True, check=True, text=True, timeout=10
        ).stdout
    except OSError, subprocess.SubprocessError:
        return {}
    option = r'^(Acquire::https?::Proxy(?:::\S+)?) "([^"]+)";$'
    return dict(re.findall(option, configuration, re.MULTILINE))
