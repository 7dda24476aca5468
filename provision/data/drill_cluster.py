"""Plan the containers that stand in for a backup's machines in a drill, and their settings."""

from __future__ import annotations

import ipaddress
from collections.abc import Callable, Iterator, Mapping
from contextlib import suppress
from dataclasses import replace
from pathlib import PurePosixPath
from typing import Any

import yaml

from provision.cluster.inventories.names import DECLARED, GENERATED
from provision.cluster.model.declaration import MIN_MEMORY, DeclaredNode, NodeDefaults
from provision.cluster.model.request import ClusterRequest
from provision.data.saved_cluster import SavedCluster, request_for
from provision.errors import UsageError
from provision.machines.releases import RELEASES

_PREFIXES = (
    "ansible",
    "access",
    "cluster",
    "proxy",
    "docker",
    "consul",
    "swarm",
    "monitoring",
    "registry",
)
_KEPT = frozenset(
    """consul_checksums consul_datacenter consul_dns consul_dns_container_address consul_mirror_url
    consul_release_url consul_services consul_wait docker_daemon_options docker_insecure_registries
    docker_registry_mirrors docker_repository_url swarm_availability swarm_data_path_port
    swarm_default_addr_pool swarm_mtu swarm_networks swarm_node_labels swarm_subnet_size
    swarm_wait""".split()  # noqa: SIM905
)
"""The variables with these prefixes that the copy gets. Any other may name an interface, a path or
a server of the original, and so may one that a later release adds."""

_KEPT_DAEMON_OPTIONS = (
    "bip",
    "default-shm-size",
    "experimental",
    "features",
    "insecure-registries",
    "labels",
    "registry-mirrors",
    "userns-remap",
)
_OWN_FILES = ("group_vars/all/secrets.yml", "group_vars/all/versions.yml")
_FOLDERS = ("tls", "consul", "software")
"""Services may have certificates of these authorities. No service needs the original's SSH keys."""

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
            image=node.image if node.image in RELEASES else None,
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


def settings(saved: SavedCluster) -> tuple[dict[str, bytes], set[str]]:
    """Return the files of the copy's directory, and the names of the settings that they lack."""
    files = {}
    # The user's inventories are not in a backup.
    omitted = {name for node in saved.declaration.nodes for name in node.inventory_variables}
    for name, content in saved.files.items():
        folder = PurePosixPath(name).parts[0]
        if folder in _FOLDERS or name in _OWN_FILES:
            files[name] = content
        elif folder in ("group_vars", "host_vars"):
            # YAML's nodes keep tags such as !unsafe, which loading and dumping would lose.
            try:
                variables = yaml.compose(content, yaml.SafeLoader)
            except yaml.YAMLError:
                variables = None
            if not isinstance(variables, yaml.MappingNode):  # It may be encrypted.
                omitted.add(name)
                continue
            omitted |= _keep(variables, _is_portable)
            if variables.value:
                for key, value in variables.value:
                    if key.value == "docker_daemon_options":
                        omitted |= _keep(value, lambda option, _: option in _KEPT_DAEMON_OPTIONS)
                files[name] = yaml.serialize(variables, encoding="utf-8")
    return files, omitted - GENERATED - DECLARED


def _is_portable(name: str, value: yaml.Node) -> bool:
    if name == "docker_daemon_options":
        return isinstance(value, yaml.MappingNode)
    # The templates in kept settings may refer to the user's own variables.
    return name in _KEPT or (name.isidentifier() and name.partition("_")[0] not in _PREFIXES)


def _keep(mapping: yaml.MappingNode, is_kept: Callable[[str, yaml.Node], bool]) -> set[str]:
    """Remove the other entries of a mapping, and return their keys."""
    removed = {str(key.value) for key, value in mapping.value if not is_kept(str(key.value), value)}
    mapping.value = [(key, value) for key, value in mapping.value if str(key.value) not in removed]
    return removed
