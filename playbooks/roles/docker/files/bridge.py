"""Let the name server of containers follow the address of Docker's bridge."""

from __future__ import annotations

import contextlib
import ipaddress
import re

import engine_unit

TYPE_CHECKING = False
if TYPE_CHECKING:
    from daemon_json import Settings

DEFAULT_ADDRESS = "172.17.0.1"


def address(settings: Settings) -> str:
    """Return the address that the bridge has once Docker runs with these settings."""
    with contextlib.suppress(LookupError, TypeError, ValueError):  # Docker's validation reports it.
        if settings.get("bip"):
            return str(ipaddress.ip_interface(settings["bip"]).ip)
        for pool in settings.get("default-address-pools") or ():
            network = ipaddress.ip_network(pool["base"], strict=False)
            if network.version == 4:
                return str(network[1])
    # Docker takes another network if the node has a route to the default one.
    name = str(settings.get("bridge") or "docker0")
    output = engine_unit.run("ip", "-o", "-4", "address", "show", "dev", name)[1]
    return next(iter(re.findall(r"inet ([\d.]+)", output)), DEFAULT_ADDRESS)


def with_name_server(wanted: Settings, bridge_address: str) -> Settings:
    """Return the role's settings with the bridge's address in place of its default one."""
    servers = [
        bridge_address if text == DEFAULT_ADDRESS else text for text in wanted.get("dns", ())
    ]
    return {**wanted, "dns": servers}
