"""Names of earlier releases that have no exact successor."""

from __future__ import annotations

import dataclasses
from collections.abc import Collection, Sequence

from provision.cluster.cluster import Cluster
from provision.cluster.model.declaration import FIRST_NAMED_INDEX, DeclaredNode
from provision.cluster.nodes.former_servers import Departure
from provision.cluster.survey.look import look
from provision.machines.installing import how_to_install
from provision.transport.pool import SessionPool

HYPERVISORS = tuple(
    (name, commands, how_to_install(name.lower()))
    for name, commands in {
        "Vagrant": ("vagrant",),
        "VirtualBox": ("VBoxManage",),
        "libvirt": ("virsh",),
        "QEMU": ("qemu-system-x86_64", "qemu-system-aarch64"),
    }.items()
)


def add_named(
    present: Sequence[DeclaredNode], new: Sequence[DeclaredNode]
) -> tuple[DeclaredNode, ...]:
    """Add machines, or replace those with the same name. A replaced machine keeps its index."""
    named = {entry.name: entry for entry in present}
    for entry in new:
        last = max((node.index for node in named.values()), default=FIRST_NAMED_INDEX - 1)
        index = named[entry.name].index if entry.name in named else last + 1
        named[entry.name] = dataclasses.replace(entry, index=index)
    return tuple(named.values())


def release_servers(cluster: Cluster, servers: Collection[str]) -> set[str]:
    """Give servers back as `down` does, and return those that have left the swarm or Consul."""
    with SessionPool() as sessions:
        departure = Departure.plan(cluster, sessions, look(cluster, sessions), servers)
        return departure.carry_out(cluster, sessions, lambda machine, line: None)
