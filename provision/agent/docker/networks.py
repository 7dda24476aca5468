"""Find networks, and compare them with docker_network's arguments."""

from __future__ import annotations

import ipaddress
from typing import Any, Dict, List, Mapping, Optional, Tuple

from provision.agent.docker.connection import (
    option_values,
    respell,
    text_values,
    with_lowercase_booleans,
)
from provision.agent.docker.engine_api import Engine, segment
from provision.agent.task import ModuleFailed

_FLAGS = {
    "internal": "Internal",
    "attachable": "Attachable",
    "ingress": "Ingress",
    "config_only": "ConfigOnly",
    "enable_ipv6": "EnableIPv6",
}
_IPAM = {"subnet": "Subnet", "gateway": "Gateway", "iprange": "IPRange"}


def find_network(engine: Engine, name: str) -> Optional[Dict[str, Any]]:
    """Return the network with exactly this name or ID, including its containers, or None.

    Raises:
        ModuleFailed: several networks have this name.
    """
    # The Engine's filter also matches parts of names.
    candidates = engine.get("/networks", {"filters": {"name": [name]}})
    matches = [entry for entry in candidates if entry["Name"] == name]
    if len(matches) > 1:
        descriptions = ", ".join(f"{entry['Id'][:12]} ({entry['Driver']})" for entry in matches)
        raise ModuleFailed(f"{len(matches)} networks are called {name}: {descriptions}; use an ID")
    identifier = matches[0]["Id"] if matches else name
    network: Optional[Dict[str, Any]] = engine.find(f"/networks/{segment(identifier)}")
    if network is not None and network["Name"] != name and network["Id"] != identifier:
        return None  # the Engine also matches ID prefixes
    return network


def in_swarm(engine: Engine, name: str) -> Optional[Dict[str, Any]]:
    """Return the swarm's network of this name, or None.

    The swarm has its own ``host`` and ``bridge``, which services refer to. The Engine returns them
    only when it is asked for them by name; its list contains those of the node.
    """
    network: Optional[Dict[str, Any]] = engine.find(
        f"/networks/{segment(name)}", {"scope": "swarm"}
    )
    return network


def swarm_networks(engine: Engine) -> List[Dict[str, Any]]:
    """Return the networks that a manager knows, including the swarm's predefined ones."""
    listed = [network for network in engine.get("/networks") if not is_removed(network)]
    return listed + list(filter(None, (in_swarm(engine, name) for name in ("host", "bridge"))))


def is_removed(network: Mapping[str, Any]) -> bool:
    """Return whether a manager lists a network that its swarm has removed.

    The network stays listed until the last container has left it. Until then, no service can use
    it, and no other network can have its name. ``Containers`` is None in the swarm's own record,
    but a mapping, possibly empty, in a node's record. Engine 29 lists no ``Containers``, which
    leaves the ``Peers`` that only a node's record of an overlay network has.

    Parameters:
        network: an entry of /networks, not of /networks/ID.
    """
    is_from_node = network.get("Containers") is not None or bool(network.get("Peers"))
    return network["Scope"] == "swarm" and is_from_node


def body(args: Mapping[str, Any]) -> Dict[str, Any]:
    """Return the body for /networks/create."""
    request: Dict[str, Any] = {
        "Name": args["name"],
        "CheckDuplicate": True,
        "Driver": args["driver"],
        "Options": option_values(args["driver_options"]),
        "Labels": text_values(args["labels"]),
        "EnableIPv4": args["enable_ipv4"],
        "Scope": args["scope"],
        "ConfigFrom": {"Network": args["config_from"]} if args["config_from"] else None,
    }
    request.update({key: args[param] for param, key in _FLAGS.items()})
    ipam = {
        "Driver": args["ipam_driver"],
        "Options": option_values(args["ipam_driver_options"]) or None,
        "Config": [_ipam_entry(entry) for entry in args["ipam_config"] or ()] or None,
    }
    request["IPAM"] = _without_none(ipam) or None
    return _without_none(request)


def body_of(network: Mapping[str, Any]) -> Dict[str, Any]:
    """Return the body for /networks/create that restores an inspected network."""
    keys = ["Name", "Driver", "Labels", "Scope", "Attachable", "Ingress", "ConfigOnly"]
    if (network.get("ConfigFrom") or {}).get("Network"):
        keys.append("ConfigFrom")
    else:
        keys += ["Options", "IPAM", "Internal", "EnableIPv4", "EnableIPv6"]
    request = {key: network[key] for key in keys if key in network}
    if network.get("ConfigOnly"):
        del request["Scope"]  # The Engine reports one, but accepts none.
    return dict(request, CheckDuplicate=True)


def check_addresses(args: Mapping[str, Any]) -> None:
    """Raise ModuleFailed if ipam_config has an invalid address, or one outside its subnet."""
    for entry in args["ipam_config"] or ():
        config = _normalize_ipam(_ipam_entry(entry))
        subnet = config.pop("Subnet", None)
        if subnet is None:
            continue
        if "/" not in subnet:
            raise ModuleFailed(f"ipam_config: the subnet {subnet} needs a length, such as /24")
        if args["state"] == "absent":
            continue
        for address in [*config.pop("AuxiliaryAddresses", {}).values(), *config.values()]:
            if not overlaps(address, [subnet]):
                raise ModuleFailed(f"ipam_config: {address} is not in the subnet {subnet}")


def subnets(network: Mapping[str, Any]) -> List[str]:
    """Return the subnets of an inspected network, or of a body for /networks/create."""
    entries = (network.get("IPAM") or {}).get("Config") or ()
    return [entry["Subnet"] for entry in entries if entry.get("Subnet")]


def overlaps(address: str, others: List[str]) -> bool:
    """Return whether an address or subnet overlaps one of these subnets."""
    subnet = ipaddress.ip_network(address, strict=False)
    return any(subnet.overlaps(ipaddress.ip_network(other, strict=False)) for other in others)


def can_coexist(network: Mapping[str, Any], request: Mapping[str, Any]) -> bool:
    """Return whether a request can be tried under another name while this network exists."""
    exclusive_options = {"com.docker.network.bridge.name", "parent"}
    return not (
        # A swarm removes networks in the background, so a trial would block its subnet.
        "swarm" in (network["Scope"], request.get("Scope"))
        or request["Driver"] == "overlay"
        or "ConfigFrom" in request
        or exclusive_options & set(network.get("Options") or ()) & set(request["Options"])
        or any(overlaps(subnet, subnets(network)) for subnet in subnets(request))
    )


def differences(network: Mapping[str, Any], args: Mapping[str, Any]) -> Dict[str, Tuple[Any, Any]]:
    """Return the settings that differ: parameter -> (current, requested)."""
    ipam = network.get("IPAM") or {}
    pairs: Dict[str, Tuple[Any, Any]] = {
        "driver": (network["Driver"], None if network.get("ConfigOnly") else args["driver"]),
        "scope": (network.get("Scope"), args["scope"]),
        "ipam_driver": (ipam.get("Driver"), args["ipam_driver"]),
        "config_from": ((network.get("ConfigFrom") or {}).get("Network"), args["config_from"]),
        "enable_ipv4": (network.get("EnableIPv4", True), args["enable_ipv4"]),
    }
    for param, key in _FLAGS.items():
        pairs[param] = (bool(network.get(key)), args[param])
    # An Engine adds its own options, such as an overlay's VXLAN number. They are not compared.
    for param, options in (
        ("driver_options", network.get("Options")),
        ("ipam_driver_options", ipam.get("Options")),
    ):
        requested = with_lowercase_booleans(option_values(args[param]))
        pairs[param] = (
            {key: with_lowercase_booleans(options).get(key) for key in requested},
            requested,
        )
    labels = text_values(args["labels"])
    current_labels = respell(network.get("Labels"), labels)
    pairs["labels"] = ({key: current_labels.get(key) for key in labels}, labels)
    changes = {
        param: (value, requested)
        for param, (value, requested) in pairs.items()
        if requested not in (None, "", {}) and value != requested
    }
    if args["ipam_config"]:
        requested_ipam = [_normalize_ipam(_ipam_entry(entry)) for entry in args["ipam_config"]]
        current = [_normalize_ipam(entry) for entry in ipam.get("Config") or ()]
        if not all(any(_is_subset(new, old) for old in current) for new in requested_ipam):
            changes["ipam_config"] = (current, requested_ipam)
    return changes


def containers(network: Mapping[str, Any]) -> List[str]:
    """Return the names of connected containers on this node, without the Engine's endpoints."""
    endpoints = (network.get("Containers") or {}).items()
    return sorted(container["Name"] for key, container in endpoints if not key.startswith("lb-"))


def _ipam_entry(entry: Mapping[str, Any]) -> Dict[str, Any]:
    config: Dict[str, Any] = {key: entry.get(param) for param, key in _IPAM.items()}
    config["AuxiliaryAddresses"] = text_values(entry.get("aux_addresses"), "aux_addresses") or None
    return _without_none(config)


def _normalize_ipam(entry: Mapping[str, Any]) -> Dict[str, Any]:
    config: Dict[str, Any] = {key: _address(entry[key]) for key in _IPAM.values() if entry.get(key)}
    aux_addresses = entry.get("AuxiliaryAddresses") or entry.get("AuxAddress")
    if aux_addresses:
        config["AuxiliaryAddresses"] = {key: _address(text) for key, text in aux_addresses.items()}
    return config


def _is_subset(requested: Mapping[str, Any], current: Mapping[str, Any]) -> bool:
    return all(current.get(key) == value for key, value in requested.items())


def _address(text: str) -> str:
    try:
        if "/" in text:
            return str(ipaddress.ip_network(text, strict=False))
        return str(ipaddress.ip_address(text))
    except ValueError:
        raise ModuleFailed(f"ipam_config: '{text}' is not an address or subnet") from None


def _without_none(fields: Mapping[str, Any]) -> Dict[str, Any]:
    return {key: value for key, value in fields.items() if value is not None}
