"""Replace the settings of a stack that cannot work on a cluster's nodes with those that can."""

from __future__ import annotations

import copy
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from dataclasses import replace
from typing import Any

from provision import grouping
from provision.access.homes import constraints, replicas
from provision.access.view import ClusterView, NoAnswer
from provision.cluster.survey.answers import meets
from provision.cluster.survey.preflight import lacking_features
from provision.compose.stack import Stack
from provision.stacks.carry_over import UNTIL, is_carried_over

Row = Mapping[str, Any]


def fit(
    stack: Stack,
    view: ClusterView,
    nodes: Sequence[Row],
    warn: Callable[[str], None],
    running: Mapping[str, Row] | None = None,
) -> Stack:
    """Return the stack as it can run. ``nodes`` and the ``running`` Specs are the swarm's."""
    services = copy.deepcopy(stack.services)
    needs_ipvs = any(spec["EndpointSpec"].get("Mode") != "dnsrr" for spec in services)
    lacking = _without_ipvs(view) if needs_ipvs else []
    sections = zip(services, stack.sections.get("services", ()), strict=False)
    is_lacking_everywhere = bool(lacking) and len(lacking) == len(view.nodes)
    adapted = []
    for spec, section in sections if is_lacking_everywhere else ():
        fits = not _ingress_ports(spec) or (replicas(spec) or 0) <= _places(spec, nodes)
        if not fits or "endpoint_mode" in section.section("deploy"):
            continue
        if _keeps_address(spec, (running or {}).get(spec["Name"])):
            warn(
                f"service {spec['Name']} keeps its virtual address, which does not answer without "
                f"IPVS in the nodes' kernel, {UNTIL}"
            )
        else:
            adapted.append(spec["Name"])
            spec["EndpointSpec"]["Mode"] = "dnsrr"
            for port in _ingress_ports(spec):
                port["PublishMode"] = "host"
    if adapted:
        warn(
            f"the nodes' kernel lacks IPVS for the routing mesh, so {grouping.names(adapted)} will "
            "use endpoint_mode dnsrr, and publish ports in mode host: only where a task runs"
        )
    for spec in services:
        if lacking and (ports := _ingress_ports(spec)):
            numbers = (str(port.get("PublishedPort", port["TargetPort"])) for port in ports)
            warn(
                f"service {spec['Name']} will not answer on port {', '.join(numbers)}, because the "
                f"kernel of {grouping.names(lacking)} lacks IPVS for the routing mesh; publish in "
                f"mode host: {_in_host_mode(ports[0])}"
            )
        _fit_order(spec, nodes, warn)
    return replace(stack, services=services)


def _keeps_address(spec: Row, old: Row | None) -> bool:
    """Return whether a service has worked with mode vip. With a dead port, it never has."""
    has_address = old is not None and old["EndpointSpec"].get("Mode") != "dnsrr"
    return has_address and is_carried_over(spec) and not _ingress_ports(spec)


def _without_ipvs(view: ClusterView) -> list[str]:
    with suppress(NoAnswer):  # The swarm can deploy without that node.
        return [
            node
            for features, names in lacking_features(view).items()
            if any(feature.name == "IPVS" for feature in features)
            for node in names
        ]
    return []


def _ingress_ports(spec: Row) -> list[dict[str, Any]]:
    return [p for p in spec["EndpointSpec"].get("Ports", ()) if p["PublishMode"] == "ingress"]


def _places(spec: Row, nodes: Sequence[Row]) -> int:
    active = [row for row in nodes if row["Spec"]["Availability"] == "active"]
    return sum(all(meets(row, text) for text in constraints(spec)) for row in active)


def _fit_order(spec: Row, nodes: Sequence[Row], warn: Callable[[str], None]) -> None:
    """Replace start-first where the new task would wait forever for the old one's port."""
    ports, count = spec["EndpointSpec"].get("Ports", ()), replicas(spec)
    is_exclusive = any(p["PublishMode"] == "host" and p.get("PublishedPort") for p in ports)
    is_full = is_exclusive and (count is None or count >= _places(spec, nodes))
    for key in ("UpdateConfig", "RollbackConfig") if is_full else ():
        if spec.get(key, {}).get("Order") == "start-first":
            spec[key]["Order"] = "stop-first"
            warn(
                f"service {spec['Name']} uses stop-first instead of start-first, because no node "
                "has its port free for another task"
            )


def _in_host_mode(port: Mapping[str, Any]) -> str:
    """Return the entry of a Compose file that publishes a port without the routing mesh."""
    published = f", published: {port['PublishedPort']}" if "PublishedPort" in port else ""
    protocol = "" if port["Protocol"] == "tcp" else f", protocol: {port['Protocol']}"
    return f"{{target: {port['TargetPort']}{published}{protocol}, mode: host}}"
