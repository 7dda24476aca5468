"""Replace the settings of a stack that cannot work on a cluster's nodes with those that can."""

from __future__ import annotations

import copy
import re
from collections.abc import Callable, Collection, Mapping, Sequence
from dataclasses import replace
from typing import Any

from provision import grouping
from provision.access.homes import constraints, replicas
from provision.cluster.survey.answers import meets
from provision.compose.stack import Stack
from provision.stacks.planning.carry_over import UNTIL, is_carried_over
from provision.stacks.planning.plan import Plan
from provision.stacks.snapshot import Snapshot
from provision.stacks.specs import Row, container


def fit(stack: Stack, snapshot: Snapshot, warn: Callable[[str], None]) -> Stack:
    """Return the stack as it can run."""
    services, lacking = copy.deepcopy(stack.services), snapshot.without_ipvs
    nodes = [row for _, row in snapshot.layout.entries]
    sections = zip(services, stack.sections.get("services", ()), strict=False)
    is_lacking_everywhere = bool(lacking) and set(snapshot.engines) <= set(lacking)
    adapted = []
    for spec, section in sections if is_lacking_everywhere else ():
        fits = not _ingress_ports(spec) or (replicas(spec) or 0) <= _places(spec, nodes)
        if not fits or "endpoint_mode" in section.section("deploy"):
            continue
        if _keeps_address(spec, snapshot.live.get(spec["Name"])):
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


def warn_of_new_addresses(
    plan: Plan, stack: Stack, specs: Mapping[str, Row], restarted: Collection[str]
) -> None:
    """Name the services that may remember the address of a task that is replaced.

    Without a virtual address, a service's name resolves to its tasks. nginx looks it up only once.
    """

    def networks(spec: Row) -> set[str]:
        return {row["Target"] for row in spec["TaskTemplate"].get("Networks") or ()} - {"host"}

    def may_use(client: Row, name: str) -> bool:
        settings = str([container(client).get(key) for key in ("Env", "Command", "Args")])
        word = re.escape(name.removeprefix(f"{stack.name}_"))
        is_proxy = client["EndpointSpec"].get("Ports") and not specs[name]["EndpointSpec"].get(
            "Ports"
        )
        return bool(networks(client) & networks(specs[name])) and bool(
            name in stack.dependencies.get(client["Name"], ())
            or is_proxy
            or re.search(rf"(\b|_){word}\b", settings)
        )

    snapshot = plan.snapshot
    running = [name for name in specs if name in snapshot.running and snapshot.health(name).running]
    for name in (
        n for n in running if n in restarted and specs[n]["EndpointSpec"].get("Mode") == "dnsrr"
    ):
        if clients := [n for n in running if n != name and may_use(specs[n], name)]:
            plan.warn(
                f"service {name} gets a new address, and {', '.join(clients)} may keep the old "
                "one, as nginx does; if so, run `provision docker service update --force "
                f"{clients[0] if len(clients) == 1 else 'SERVICE'}` afterward"
            )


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
