"""Check that the nodes reach each other's ports, and that overlay networks fit the path MTU."""

import shlex
from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress
from typing import Any

from provision.access.repairs import READ_LOGS, Repair, by_hand, on_node
from provision.access.swarm import answering_manager
from provision.access.view import CLUSTER, ClusterView, Finding, NoAnswer
from provision.agent.docker.stack_specs import STACK_LABEL
from provision.verify.checks import cut_off, firewall_advice
from provision.verify.checks.base import Check, check
from provision.verify.checks.paths import (
    DEFAULT_MTU,
    ESP,
    Measurement,
    ipv6_overhead,
    is_overlay,
    measure,
    ports_in_use,
)
from provision.verify.checks.swarm import SERVICES

MTU_OPTION = "com.docker.network.driver.mtu"
"""The option of an overlay network for the path MTU. Its containers get 50 bytes less."""

_IPV6_MIN_MTU = 1280
"""An interface with a smaller MTU loses its IPv6 addresses."""

Network = Mapping[str, Any]


@check(
    "machine.ports",
    "the nodes reach each other on every TCP and UDP port that they need",
    repair=READ_LOGS,
)
def ports(view: ClusterView) -> Iterator[Finding]:
    required = [port for port in ports_in_use(view) if port.is_required]
    with suppress(NoAnswer):  # The swarm's checks report that.
        if any(map(is_encrypted, overlay_networks(view))):
            required.append(ESP)
    measurement = measure(view, required)
    yield from measurement.failures
    yield from blocked(view, measurement)


def find_blocked(view: ClusterView) -> list[Finding]:
    """Return the blocked ports between the nodes that answer, as a cause of other findings."""
    return blocked(view, measure(view, [port for port in ports_in_use(view) if port.is_required]))


def find_causes(view: ClusterView) -> dict[Check, list[Finding]]:
    """Return the blocked ports and the lost large packets, from one measurement."""
    networks: list[Network] = []
    with suppress(NoAnswer):  # The swarm's checks report that.
        networks = overlay_networks(view)
    required = [port for port in ports_in_use(view) if port.is_required]
    measurement = measure(view, required, mtu=max(map(mtu_of, networks), default=0))
    too_large = [finding.with_remedy(READ_LOGS) for finding in oversized(measurement, networks)]
    return {ports: cut_off.causes(view, measurement), mtu: too_large}


def blocked(view: ClusterView, measurement: Measurement) -> list[Finding]:
    """Return the blocked ports of a measurement, followed by the fixes."""
    fixes = firewall_advice.fixes(view, measurement)
    findings = [*firewall_advice.blocked_ports(measurement), *(fix.finding() for fix in fixes)]
    return [finding.with_remedy(by_hand("allow this traffic")) for finding in findings]


def other_sources(measurement: Measurement) -> list[Finding]:
    """Return a finding per node that sends overlay packets from another address than its own.

    The kernel drops a VXLAN packet unless it comes from the address that Docker has for the sender.
    """
    findings = []
    for name, (own, source, destination) in measurement.other_sources.items():
        hint = (
            f"add `src {own}` to its route that `ip route show match {destination}` prints, with "
            "`ip route change` and in its network configuration"
        )
        if name in measurement.joining:
            hint += f", or set its cluster_address to {source} and run `provision up`"
        problem = f"advertises {own}, but sends from {source}"
        findings.append(Finding(name, problem, "the other nodes drop its overlay packets", hint))
    return findings


@check(
    "swarm.mtu",
    "the largest packets of every overlay network get through between the nodes",
    repair=READ_LOGS,
)
def mtu(view: ClusterView) -> Iterator[Finding]:
    """Check for lost packets. Those that arrive in fragments only cost some speed."""
    networks = overlay_networks(view)
    overlay_ports = [port for port in ports_in_use(view) if is_overlay(port)]
    measurement = measure(view, overlay_ports, mtu=max(map(mtu_of, networks), default=0))
    yield from measurement.failures
    yield from oversized(measurement, networks)


def overlay_networks(view: ClusterView) -> list[Network]:
    """Return the overlay networks of the swarm. Raises NoAnswer."""
    engine = view.engine(answering_manager(view), "list the swarm's networks")
    return [row for row in engine.get("/networks") if row["Driver"] == "overlay"]


def is_encrypted(network: Network) -> bool:
    return "encrypted" in (network.get("Options") or {})


def mtu_of(network: Network) -> int:
    """Return the path MTU that a network assumes."""
    text = str((network.get("Options") or {}).get(MTU_OPTION))
    return (int(text) if text.isdecimal() and len(text) < 6 else 0) or DEFAULT_MTU


def oversized(measurement: Measurement, networks: Sequence[Network]) -> list[Finding]:
    """Return a finding with the networks whose largest packets are lost, and how to fix them."""
    if not measurement.lossy:
        return []
    link = min(measurement.lossy, key=measurement.mtus.__getitem__)
    too_large = [row for row in networks if mtu_of(row) > measurement.mtus[link]]
    if not too_large:
        return []
    size = measurement.mtus[link] + max(map(ipv6_overhead, measurement.addresses), default=0)
    names = ", ".join(sorted(f"{row['Name']} ({mtu_of(row)})" for row in too_large))
    reason = (
        f"packets of more than {size} bytes from {link.sender.name} to {link.receiver.name} on "
        f"UDP {link.port.number} are lost, so large transfers hang"
    )
    steps = dict.fromkeys(_recreation(row, measurement.mtu) for row in too_large)
    hint = f"create the networks again, which interrupts their services: {'; '.join(steps)}"
    choices: tuple[Repair, ...] = ()
    wide = sorted({name for name, mtu in measurement.interfaces.values() if mtu > size})
    if wide and size >= _IPV6_MIN_MTU:
        interface = shlex.quote(wide[0]) if len(wide) == 1 else "INTERFACE"
        hint = (
            f"run `ip link set dev {interface} mtu {size}` on every node and put this MTU into its "
            f"network configuration, or {hint}"
        )
        if len(wide) == 1:
            purpose = "lower the MTU until the next boot"
            choices = (
                on_node("all", "ip", "link", "set", "dev", wide[0], "mtu", str(size), to=purpose),
            )
    problem = f"has overlay networks whose MTU is too large: {names}"
    return [Finding(CLUSTER, problem, reason, hint, choices=choices)]


def _recreation(network: Network, mtu: int) -> str:
    """Return how to give a network another MTU. Docker removes no network that is in use."""
    name = shlex.quote(network["Name"])
    if STACK_LABEL in (network.get("Labels") or {}):
        return (
            "for a stack, run `provision deploy rm STACK`, which keeps volumes, and deploy it "
            "again without a larger MTU in its Compose file or in swarm_mtu"
        )
    if network["Name"] == SERVICES:
        return (
            f"detach everything from {name}, run `provision docker network rm {name}`, then "
            f"`provision bootstrap swarm -e swarm_mtu={mtu}`"
        )
    if not network.get("Ingress"):
        return f"create networks of your own with `--opt {MTU_OPTION}={mtu}`"
    subnets = (network.get("IPAM") or {}).get("Config") or ()
    options = "".join(f" --subnet {shlex.quote(row['Subnet'])}" for row in subnets)
    options += " --opt encrypted" * is_encrypted(network)
    return (
        f"unpublish the ports of the routing mesh, run `provision docker network rm {name}`, then "
        f"`provision docker network create --driver overlay --ingress{options} "
        f"--opt {MTU_OPTION}={mtu} {name}`"
    )
