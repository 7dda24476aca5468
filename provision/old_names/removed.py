"""Names of earlier releases that have no exact successor."""

from __future__ import annotations

import dataclasses
from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from contextlib import AbstractContextManager, contextmanager
from pathlib import Path

from provision.access.homes import constraints, data_of, replicas
from provision.access.swarm_reader import SwarmReader
from provision.access.view import ClusterView, Node
from provision.agent.docker.engine_api import Engine
from provision.cluster.cluster import Cluster
from provision.cluster.connections.machine_lookup import ClusterMachine
from provision.cluster.model.declaration import FIRST_NAMED_INDEX, DeclaredNode
from provision.cluster.nodes.former_servers import Departure, commands_to_leave, leaving_parts
from provision.cluster.steps.ownership import require_owner
from provision.cluster.survey import owner
from provision.cluster.survey.answers import meets
from provision.cluster.survey.look import look
from provision.compose.conflicts import Rows
from provision.compose.stack import Stack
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


def leaving_commands(
    view: ClusterView,
    servers: Collection[str],
    data_directory: Callable[[Node], str],
    *,
    leaving: Mapping[str, Collection[str]] | None = None,
) -> dict[str, list[str]]:
    """Return the commands with which each server leaves the swarm and Consul."""
    parts = leaving_parts(view, servers, leaving or dict.fromkeys(owner.PARTS, servers))
    nodes = [node for node in view.nodes if node.name in parts]
    return {n.name: list(commands_to_leave(parts[n.name], data_directory(n))) for n in nodes}


def release_servers(cluster: Cluster, servers: Collection[str]) -> set[str]:
    """Give servers back as `down` does, and return those that have left the swarm or Consul."""
    with SessionPool() as sessions:
        departure = Departure.plan(cluster, sessions, look(cluster, sessions), servers)
        return departure.carry_out(cluster, sessions, lambda machine, line: None)


@contextmanager
def open_owned(workspace: Path, name: str, *, machines_only: bool = False) -> Iterator[Cluster]:
    """Lock and open a cluster to change its nodes, or only its machines."""
    with Cluster.open_for_change(workspace, name) as cluster:
        with SessionPool() as sessions:
            if machines_only:
                owner.refuse_lost_secrets(cluster)
                owner.refuse_replaced_home(cluster, look(cluster, sessions, parts=["owner"]))
            else:
                require_owner(cluster, sessions)
        yield cluster


def open_machines(
    machines: Sequence[ClusterMachine], *, machines_only: bool = False
) -> AbstractContextManager[Cluster]:
    """Lock and open the cluster of some machines."""
    store = machines[0].cluster.store
    return open_owned(store.root, store.name, machines_only=machines_only)


def volume_warnings(manager: Engine, stack: Stack, services: Rows) -> Iterator[str]:
    """Yield a warning per single replica with local data that several nodes can run."""
    for spec in stack.services:
        nodes = [
            node
            for node in SwarmReader(manager).nodes()
            if all(meets(node.row, text) for text in constraints(spec))
        ]
        if replicas(spec) == 1 and len(nodes) > 1 and (data := ", ".join(data_of(spec))):
            yield f"service {spec['Name']} can move to another node, without the data in {data}"
