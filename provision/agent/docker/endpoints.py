"""Connect containers to networks, and restore these connections."""

from __future__ import annotations

from typing import Any, Dict, Mapping

from provision.agent.docker.engine_api import Engine, segment


def endpoint_settings(entry: Mapping[str, Any]) -> Dict[str, Any]:
    """Return an entry of docker_container's ``networks`` in the Engine's format."""
    addresses = {"IPv4Address": entry["ipv4_address"], "IPv6Address": entry["ipv6_address"]}
    ipam = {key: value for key, value in addresses.items() if value}
    settings = {"Aliases": entry["aliases"] or [], "IPAMConfig": ipam or None}
    settings.update(Links=entry["links"] or None, MacAddress=entry["mac_address"])
    return {key: value for key, value in settings.items() if value is not None}


def endpoint_matches(current: Mapping[str, Any], entry: Mapping[str, Any]) -> bool:
    """Return whether an endpoint matches an entry of docker_container's ``networks``."""
    for key, param in (("Aliases", "aliases"), ("Links", "links")):
        if not set(entry[param] or ()) <= set(current.get(key) or ()):
            return False
    if (
        entry["mac_address"]
        and entry["mac_address"].lower() != current.get("MacAddress", "").lower()
    ):
        return False
    ipam = current.get("IPAMConfig") or {}
    return (not entry["ipv4_address"] or ipam.get("IPv4Address") == entry["ipv4_address"]) and (
        not entry["ipv6_address"] or ipam.get("IPv6Address") == entry["ipv6_address"]
    )


def configured_settings(endpoint: Mapping[str, Any]) -> Dict[str, Any]:
    """Return the settings of an inspected endpoint that were not assigned by the Engine."""
    keys = ("Aliases", "Links", "IPAMConfig", "DriverOpts")
    return {key: endpoint[key] for key in keys if endpoint.get(key)}


def connect(engine: Engine, network: str, container: str, settings: Mapping[str, Any]) -> None:
    """Connect a container to a network. Each is given by name or ID."""
    request = {"Container": container, "EndpointConfig": dict(settings)}
    engine.post(f"/networks/{segment(network)}/connect", request)


def disconnect(engine: Engine, network: str, container: str) -> None:
    """Disconnect a container from a network. Each is given by name or ID."""
    engine.post(f"/networks/{segment(network)}/disconnect", {"Container": container, "Force": True})
