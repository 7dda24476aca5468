"""Find what a swarm would refuse in a stack, given the objects that the swarm already has.

Objects that exist are not created again, so only new ones must follow the rules for creation.

Source: moby/swarmkit (manager/controlapi)
"""

import base64
import ipaddress
import re
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from provision.agent.docker.stack_specs import STACK_LABEL
from provision.compose.mistakes import Mistakes
from provision.compose.section import Section
from provision.compose.stack import Stack
from provision.compose.swarm_rules import check_service
from provision.docker_types import Service, declared_ports, service_labels
from provision.errors import DataError

_DNS_NAME = re.compile(r"[a-zA-Z0-9]([a-zA-Z0-9_-]*[a-zA-Z0-9])?")
_STORED_NAME = re.compile(r"[a-zA-Z0-9]([a-zA-Z0-9_.-]*[a-zA-Z0-9])?")
_LOCAL_DRIVERS = ("bridge", "host", "ipvlan", "macvlan", "null")
_MAX_KIB = {"secrets": 500, "configs": 1000}

Rows = Sequence[Mapping[str, Any]]


@dataclass(frozen=True, slots=True)
class SwarmObjects:
    """The objects of a swarm, in the format of the Engine's API."""

    services: Sequence[Service] = ()
    networks: Rows = ()
    secrets: Rows = ()
    configs: Rows = ()


def check_stack(stack: Stack, swarm: SwarmObjects) -> None:
    """Raise DataError for the parts of a stack that the swarm would refuse.

    A stack that a program has built has no lines to point to, and is left to the Engine.
    """
    if not stack.sections:
        return
    mistakes = Mistakes()
    for spec, section in _with_sections(stack, "services"):
        with mistakes.collect():
            check_service(section, spec)
    for check in (_check_service_names, _check_ports):
        with mistakes.collect():
            check(stack, swarm.services)
    with mistakes.collect():
        _check_networks(stack, swarm.networks)
    for kind, rows in (("secrets", swarm.secrets), ("configs", swarm.configs)):
        with mistakes.collect():
            _check_stored(stack, kind, rows)
    mistakes.raise_all()


def _with_sections(stack: Stack, kind: str) -> Iterator[tuple[dict[str, Any], Section]]:
    """Pair objects with their declarations. Mounted files come last, and have none."""
    return zip(stack.data()[kind], stack.sections[kind], strict=False)


def _check_service_names(stack: Stack, services: Sequence[Service]) -> None:
    own = {row["Spec"]["Name"] for row in services if _stack_of(row) == stack.name}
    taken = {row["Spec"]["Name"].lower(): row["Spec"]["Name"] for row in services}
    for spec, section in _with_sections(stack, "services"):
        if spec["Name"] not in own:
            _claim_name(stack, "service", spec["Name"], section, taken)


def _claim_name(
    stack: Stack, kind: str, name: str, section: Section, taken: dict[str, str]
) -> None:
    """Check the name of a new object, and add it to the taken names."""
    is_stored = kind in ("secret", "config")
    pattern, limit = (_STORED_NAME, 64) if is_stored else (_DNS_NAME, 63)
    other = taken.get(name.lower())
    if not pattern.fullmatch(name):
        signs = "'.', '-' and '_'" if is_stored else "'-' and '_'"
        is_stack = "." in stack.name and name.startswith(stack.name) and not is_stored
        problem = "is not valid in a swarm"
        hint = (
            f"rename the {'stack' if is_stack else kind}: use letters, digits, {signs}, "
            "with a letter or digit at both ends"
        )
    elif len(name) > limit:
        problem = f"has {len(name)} characters, and a swarm allows {limit}"
        hint = f"shorten the name of the {kind} or of the stack"
    elif other == name:
        problem, hint = f"belongs to another {kind}", f"rename the {kind} or the stack"
    elif other:
        problem = f"differs only in case from the {kind} {other}, and a swarm ignores case"
        hint = f"rename the {kind} or the stack"
    else:
        taken[name.lower()] = name
        return
    raise DataError(f"{section.name}: the name '{name}' {problem}", at=section.at, hint=hint)


def _check_ports(stack: Stack, services: Sequence[Service]) -> None:
    """Follow the deployment, which changes the services in the order of the files."""
    requested = {spec["Name"]: declared_ports(spec) for spec in stack.services}
    owners = {row["Spec"]["Name"]: _stack_of(row) for row in services}
    published = {
        row["Spec"]["Name"]: [
            port
            for endpoint in (row["Spec"].get("EndpointSpec"), row.get("Endpoint"))
            for port in (endpoint or {}).get("Ports") or ()
        ]
        for row in services
    }
    for spec, section in _with_sections(stack, "services"):
        published.pop(spec["Name"], None)
        for port in requested[spec["Name"]]:
            other = next((name for name, ports in published.items() if _clash(port, ports)), None)
            if other is None:
                continue
            if _clash(port, requested.get(other, ())):
                holder, hint = "also publishes", "publish another port in one of the services"
            elif owners.get(other) == stack.name:
                holder = "still publishes"
                option = "" if other in requested else "with --prune and "
                hint = f"deploy once {option}without this port, so that {other} releases it"
            else:
                holder = "already publishes"
                hint = "publish another port; `provision status` lists the ports in use"
            raise DataError(
                f"{section.name} publishes the port {port['PublishedPort']}/{port['Protocol']}, "
                f"which service {other} {holder}",
                at=section.location("ports"),
                hint=hint,
            )
        published[spec["Name"]] = requested[spec["Name"]]


def _clash(port: Mapping[str, Any], others: Rows) -> bool:
    """Return whether a port is taken. Services can share one in mode host, on different nodes."""
    return bool(port.get("PublishedPort")) and any(
        (other.get("PublishedPort"), other.get("Protocol"))
        == (port["PublishedPort"], port["Protocol"])
        and (other.get("PublishMode"), port["PublishMode"]) != ("host", "host")
        for other in others
    )


def _stack_of(service: Service) -> str | None:
    return service_labels(service["Spec"]).get(STACK_LABEL)


def _check_networks(stack: Stack, networks: Rows) -> None:
    existing = {row["Name"] for row in networks}
    ingress = {row["Name"] for row in networks if row.get("Ingress")}
    taken = {row["Name"].lower(): row["Name"] for row in networks if row["Scope"] == "swarm"}
    for network, section in _with_sections(stack, "networks"):
        name, body = network["name"], network.get("body")
        if name in ingress:
            raise DataError(
                f"{section.name}: services cannot join {name}, the network of the routing mesh",
                at=section.at,
                hint="remove this network from the services; published ports use it without that",
            )
        if body is None or name in existing:
            continue
        if body["Driver"] in _LOCAL_DRIVERS:
            raise DataError(
                f"{section.name}: a network with the driver {body['Driver']} exists on one node "
                "only, so services cannot use it",
                at=section.location("driver"),
                hint="write driver: overlay",
            )
        if body["Driver"] == "overlay":
            _claim_name(stack, "network", name, section, taken)
            for pool in section.section("ipam").entries("config"):
                _check_pool(pool)


def _check_pool(pool: Section) -> None:
    text = pool.text("subnet") or ""
    try:
        subnet = ipaddress.ip_network(text if "/" in text else "", strict=False)
    except ValueError:
        raise pool.invalid("subnet", "a subnet", "write it like 10.9.0.0/24") from None
    for key, expected in (("gateway", "an address"), ("ip_range", "a range")):
        value = pool.text(key)
        try:
            is_valid = not value or ipaddress.ip_interface(value).ip in subnet
        except ValueError:
            is_valid = False
        if not is_valid:
            raise pool.invalid(key, f"{expected} in {text}", f"correct or remove {key}")


def _check_stored(stack: Stack, kind: str, rows: Rows) -> None:
    existing = {row["Spec"]["Name"] for row in rows}
    taken = {name.lower(): name for name in existing}
    for stored, section in _with_sections(stack, kind):
        body = stored.get("body")
        if body is None or stored["name"] in existing:
            continue
        _claim_name(stack, kind[:-1], stored["name"], section, taken)
        if "Driver" in body:
            continue
        size, limit = len(base64.b64decode(body["Data"])), _MAX_KIB[kind]
        if size == 0:
            raise DataError(
                f"{section.name} is empty, which a swarm does not allow",
                at=section.at,
                hint=f"fill its file, content or variable, or remove the {kind[:-1]}",
            )
        if size >= limit * 1024:
            raise DataError(
                f"{section.name} has {size} bytes, and a swarm needs less than {limit} KiB",
                at=section.at,
                hint="compress or split the file, or put it in a volume",
            )
