"""Plan the containers that stand in for a backup's machines in a drill."""

import ipaddress
from collections.abc import Iterator, Mapping
from contextlib import suppress
from dataclasses import replace
from typing import Any

from provision.cluster.model.declaration import MIN_MEMORY, DeclaredNode, NodeDefaults
from provision.cluster.model.request import ClusterRequest
from provision.data.saved_cluster import SavedCluster, request_for
from provision.errors import UsageError
from provision.machines.releases import ALL_RELEASES

_ARCHITECTURES = {"amd64": "x86_64", "arm64": "aarch64"}


def request(saved: SavedCluster, name: str, engine: Mapping[str, Any]) -> ClusterRequest:
    """Return the request for one container per old node, with its role and labels.

    Parameters:
        engine: the ``GET /info`` of this machine's Engine.

    Raises:
        UsageError: this machine has another architecture, or too little memory.
    """
    old, own = saved.declaration, _architecture(engine["Architecture"])
    for node, architecture in saved.backup.manifest.get("architectures", {}).items():
        if architecture and _architecture(architecture) != own:
            raise UsageError(
                f"the services of {node} need the CPU architecture {architecture}, but this "
                f"machine has {own}",
                hint="run the drill on a machine like the nodes, or try the backup on spare "
                "servers with `provision cluster restore`",
            )
    # A backup does not know the size of servers, so the nodes share most of this machine.
    available = (engine["MemTotal"] >> 20) * 3 // 4
    if (memory := available // len(old.nodes)) < MIN_MEMORY:
        raise UsageError(
            f"the backup's nodes need {MIN_MEMORY * len(old.nodes)} MiB of memory, but this "
            f"machine can spare {available} MiB",
            hint="run the drill on a larger machine",
        )
    nodes = tuple(
        DeclaredNode(
            node.name,
            number,
            image=node.image if node.image in ALL_RELEASES else None,
            role=node.role,
            availability=node.availability,
            labels=node.labels,
            is_numbered=True,
        )
        for number, node in enumerate(old.nodes, 1)
    )
    defaults = NodeDefaults(engine["NCPU"], memory)
    return request_for(replace(old, nodes=nodes, defaults=defaults, subnet=None), name, ())


def _architecture(name: str) -> str:
    return _ARCHITECTURES.get(name, name)


def old_networks(saved: SavedCluster) -> Iterator[ipaddress.IPv4Network]:
    """Yield the original's addresses. A copy in their subnet would hide them from this machine."""
    endpoints = [record.endpoint for record in saved.state.machines.values()]
    addresses = [text for e in endpoints for text in (e.address, e.cluster_address)]
    for text in filter(None, [saved.state.subnet, *addresses]):
        with suppress(ValueError):  # a name, or IPv6
            yield ipaddress.IPv4Network(text, strict=False)
