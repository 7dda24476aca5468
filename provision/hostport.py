"""Write and read ``HOST:PORT``, where an IPv6 address needs brackets (RFC 3986, section 3.2.2)."""

from ipaddress import ip_address


def bracket(host: str) -> str:
    """Return a host as it stands in a URL or in front of a colon."""
    return f"[{host}]" if ":" in host and not host.startswith("[") else host


def canonical(host: str) -> str:
    """Return an IP address in its shortest form, and a name unchanged."""
    try:
        return str(ip_address(host.strip()))
    except ValueError:
        return host


def is_loopback(host: str) -> bool:
    """Return whether a host is ``localhost`` or a loopback address."""
    try:
        return ip_address(host).is_loopback
    except ValueError:
        return host == "localhost"


def join(host: str, port: int | str) -> str:
    """Return ``HOST:PORT``, such as ``10.0.0.1:2376`` or ``[fd00::1]:2376``."""
    return f"{bracket(host)}:{port}"


def split(text: str) -> tuple[str, str]:
    """Return the host without brackets, and the port. The port is "" if there is none."""
    if text.startswith("["):
        host, _, rest = text[1:].partition("]")
        return host, rest.removeprefix(":")
    if text.count(":") != 1:
        return text, ""
    host, _, port = text.partition(":")
    return host, port
