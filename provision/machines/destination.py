"""Read and write the destination of a server, as ssh accepts it."""

import ipaddress
import re
from typing import NamedTuple

from provision import hostport
from provision.errors import UsageError
from provision.transport.target import check_names

_NAME = re.compile(r"\w[\w.-]*")


class Destination(NamedTuple):
    """A server as the user names it. ssh fills in the missing parts from its configuration.

    Parameters:
        host: an alias, a host name, or an IP address without brackets.
    """

    host: str
    user: str | None = None
    port: int | None = None

    @classmethod
    def parse(cls, text: str) -> Destination:
        """Read ``[ssh://][user@]host[:port]``. An IPv6 address needs brackets before a port.

        Raises:
            UsageError: the text is not a destination.
        """
        rest = text.removeprefix("ssh://").removesuffix("/") if text[:6] == "ssh://" else text
        user, has_user, rest = rest.rpartition("@")
        host, port = hostport.split(rest)
        is_whole = rest in (host, f"[{host}]", hostport.join(host, port), f"[{host}]:{port}")
        if not is_whole or (rest.endswith(":") and not is_ip_address(rest)):
            raise UsageError(f"{text!r} is not a destination", hint="write it as user@host:port")
        check_names(host, user if has_user else None)
        if not _NAME.fullmatch(host) and not is_ip_address(host):
            raise UsageError(f"{host!r} is neither a host name nor an IP address")
        return cls(host, user or None, port_number(port) if port else None)

    def __str__(self) -> str:
        place = self.host if self.port is None else hostport.join(self.host, self.port)
        return f"{self.user}@{place}" if self.user else place


def port_number(text: str) -> int:
    """Return a port as a number. Raises UsageError."""
    if not re.fullmatch(r"[0-9]{1,5}", text) or not 0 < int(text) < 65536:
        raise UsageError(f"{text!r} is not a port", hint="use a number from 1 to 65535")
    return int(text)


def is_ip_address(host: str) -> bool:
    try:
        ipaddress.ip_address(host)
    except ValueError:
        return False
    return True
