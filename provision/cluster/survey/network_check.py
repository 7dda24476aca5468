"""Test the network before nodes form or join a cluster, and choose the MTU of overlay networks."""

import re
from collections.abc import Collection, Mapping
from contextlib import suppress
from dataclasses import replace
from typing import Any

from provision import grouping
from provision.access.ports import CONSUL_RPC, PORTS, SWARM
from provision.access.view import ClusterView, NoAnswer
from provision.cluster.cluster import Cluster
from provision.cluster.node_variables import declared_variables
from provision.errors import MachineError, UsageError
from provision.notices import Notice
from provision.report.command_output import PhaseOutput
from provision.terminal import quantity
from provision.verify.checks import consul, cut_off, firewall_advice, network, swarm
from provision.verify.checks.paths import (
    DEFAULT_MTU,
    ESP,
    MIN_MTU,
    Measurement,
    is_overlay,
    measure,
    ports_in_use,
)
from provision.verify.checks.swarm import SERVICES

MTU_VARIABLE = "swarm_mtu"

_RAFT_PORTS = {"swarm": SWARM, "consul": CONSUL_RPC}
_MEMBERSHIP = {"consul": (consul.leader, consul.members), "swarm": (swarm.active, swarm.nodes)}

Variables = Mapping[str, Mapping[str, Any]]


def preflight(
    view: ClusterView,
    output: PhaseOutput,
    parts: Collection[str],
    variables: Variables,
    *,
    is_forming: bool,
) -> int:
    """Try the ports of some parts. Return the MTU for new overlay networks; 0 to leave it alone.

    Blocked ports are only a warning if no node has to join or has dropped out because of them, so
    that they prevent no other repair.

    Parameters:
        variables: the variables of each node.
        is_forming: whether Consul is still to be formed.

    Raises:
        MachineError: a port that the cluster needs is blocked, or a node that has to join sends
            from another address than it would advertise.
    """
    settings = variables[view.managers[0].name]
    view = replace(view, variables=variables.__getitem__)
    tried = {*parts, "docker", *(["monitoring"] if settings.get("monitoring") else [])}
    all_ports = ports_in_use(view) if "swarm" in parts else PORTS
    ports = [port for port in all_ports if port.part in tried]
    if "swarm" in parts and _declares_encryption(settings.get("swarm_networks")):
        ports.append(ESP)
    measurement = measure(view, ports, mtu=DEFAULT_MTU, variables=variables)
    for finding in measurement.failures:
        output.progress("", Notice.warning(str(finding)))
    if measurement.is_broken and (is_forming or ("swarm" in parts and measurement.joining)):
        raise _blocked_error(view, measurement)
    if findings := [f for f in network.other_sources(measurement) if f.node in measurement.joining]:
        raise MachineError(
            grouping.joined(findings),
            hint="then run the same command again; --skip-network-check omits this check",
        )
    if measurement.is_broken:
        for finding in network.blocked(view, measurement):
            output.progress("", Notice.warning(str(finding)))
        _refuse_stranded(view, measurement, parts)
    else:
        for finding in firewall_advice.blocked_ports(measurement):
            output.progress("", f"{finding}; the cluster works without that")
    if measurement.lossy:
        with suppress(NoAnswer):
            for finding in network.oversized(measurement, network.overlay_networks(view)):
                output.progress("", Notice.warning(str(finding)))
    if measurement.tried:
        blocked = {str(link.port) for link in measurement.blocked}
        open_ports = {str(link.port) for link in measurement.tried} - blocked
        output.result = f"{quantity(len(open_ports), 'port')} open"
        output.result += f", MTU {measurement.mtu}" if measurement.mtus else ""
    return 0 if declared_mtu(settings) or measurement.mtu == DEFAULT_MTU else measurement.mtu


def fails_membership(view: ClusterView, part: str) -> bool:
    """Return whether a node is missing from ``swarm`` or ``consul`` now."""
    checks = _MEMBERSHIP[part] if part == "swarm" or view.has_consul else ()
    return any(not f.is_deliberate for check in checks for f in check.findings(view))


def _refuse_stranded(view: ClusterView, measurement: Measurement, parts: Collection[str]) -> None:
    """Raise MachineError if a node has dropped out, and cannot return while ports are blocked.

    The playbook would wait for it in vain, or let it leave the swarm to join again.
    """
    for part in parts:
        links = [link for link in measurement.tried if link.port.number == _RAFT_PORTS[part]]
        working = [link for link in links if link not in measurement.blocked]
        is_mute = {link.sender for link in links} != {link.sender for link in working}
        is_deaf = {link.receiver for link in links} != {link.receiver for link in working}
        if (is_mute or is_deaf) and fails_membership(view, part):
            cause = cut_off.causes(view, measurement)[0]
            raise MachineError(
                f"bootstrap cannot repair this: {cause.statement}", hint=cause.advice
            )


def overlay_mtu(cluster: Cluster, view: ClusterView) -> int:
    """Return the MTU for a new overlay network of a running cluster; 0 for Docker's default.

    Raises:
        UsageError: the variable is not valid.
    """
    if mtu := declared_mtu(declared_variables(cluster, view.managers[0].name)):
        return mtu
    largest = DEFAULT_MTU
    with suppress(NoAnswer):  # This network keeps a value that `bootstrap -e` has set.
        services = [row for row in network.overlay_networks(view) if row["Name"] == SERVICES]
        largest = max(map(network.mtu_of, services), default=DEFAULT_MTU)
    ports = [port for port in ports_in_use(view) if is_overlay(port)]
    mtu = min(largest, measure(view, ports, mtu=largest).mtu)
    return 0 if mtu == DEFAULT_MTU else mtu


def declared_mtu(variables: Mapping[str, Any]) -> int:
    """Return the MTU that the user has set, or 0. Raises UsageError if it is not valid."""
    value = variables.get(MTU_VARIABLE) or 0
    if str(value) != "0" and not MIN_MTU <= _number(value) <= 65535:
        raise UsageError(
            f"{MTU_VARIABLE} cannot be {value!r}",
            hint=f"set it to the path MTU between the nodes, from {MIN_MTU} to 65535, or to 0 to "
            "measure it",
        )
    return _number(value)


def _number(value: object) -> int:
    return int(str(value)) if re.fullmatch("[0-9]{1,9}", str(value)) else 0


def _declares_encryption(networks: object) -> bool:
    return isinstance(networks, list) and any(
        isinstance(row, Mapping) and "encrypted" in (row.get("driver_options") or ())
        for row in networks
    )


def _blocked_error(view: ClusterView, measurement: Measurement) -> MachineError:
    findings = "".join(f"\n  {finding}" for finding in firewall_advice.blocked_ports(measurement))
    lines = [line for fix in firewall_advice.fixes(view, measurement) for line in fix.lines()]
    lines.append("then run the same command again; --skip-network-check omits this check")
    return MachineError(
        f"the nodes cannot form a cluster, because ports between them are blocked:{findings}",
        hint="\n  ".join(lines),
    )
