"""Containers from any image that belong to a cluster without being its nodes, and their networks.

They run the platforms of scenarios, and have no sshd. They are removed with the cluster.
"""

import json
import re
import sys
from collections.abc import Mapping, Sequence
from contextlib import suppress
from pathlib import Path
from typing import Any

lazy from docker.errors import NotFound
lazy from docker.models.containers import Container

from provision import processes
from provision.machines.docker.engine import Engine, docker_errors
from provision.machines.docker.labels import WORKSPACE
from provision.machines.places import PLATFORMS_FILE
from provision.machines.store import ClusterStore

GUEST_OF = "provision.guest-of"
CONNECTION = "community.docker.docker"


def name_of(cluster: str, name: str) -> str:
    """Return the name of a platform's container, or of a scenario's network."""
    return f"{cluster}_{re.sub(r'[^A-Za-z0-9_.-]', '_', name)}"


def connection(cluster: str, platform: str) -> dict[str, str]:
    """Return the variables with which both runners reach a platform's container."""
    keys = ("ansible_host", "ansible_ssh_host", "provision_container")
    return {"ansible_connection": CONNECTION, **dict.fromkeys(keys, name_of(cluster, platform))}


def recorded(store: ClusterStore) -> dict[str, str]:
    """Return the images of a cluster's containers by platform."""
    try:
        hosts = json.loads((store.directory / PLATFORMS_FILE).read_bytes())["all"]["hosts"]
        return {name: variables["provision_image"] for name, variables in hosts.items()}
    except OSError, ValueError, KeyError:
        return {}


def kept(workspace: Path) -> list[tuple[str, str]]:
    """Return the cluster and the platform of each container in a workspace."""
    names = sorted(file.parent.name for file in workspace.glob(f"clusters/*/{PLATFORMS_FILE}"))
    return [(name, p) for name in names for p in recorded(ClusterStore(workspace, name))]


def record(store: ClusterStore, images: Mapping[str, str]) -> None:
    """Store the platforms before their containers exist, so that a killed test leaves a trace."""
    hosts = {
        name: connection(store.name, name) | {"provision_image": image}
        for name, image in {**recorded(store), **images}.items()
    }
    store.write_file(store.directory / PLATFORMS_FILE, json.dumps({"all": {"hosts": hosts}}))


def container_of(store: ClusterStore, name: str) -> str | None:
    """Return the container of a kept platform, given the platform's name or that of its node."""
    platforms = recorded(store)
    if name in platforms:
        return name_of(store.name, name)
    if store.state_file.exists():  # The numbers are those of real nodes.
        return None
    for number, platform in enumerate(platforms, 1):
        if name in (str(number), f"{store.name}-node-{number}"):
            return name_of(store.name, platform)
    return None


def log_in(store: ClusterStore, name: str, command: Sequence[str]) -> int | None:
    """Run a shell or a command on a kept platform. Return None if it has no container."""
    container = container_of(store, name)
    if container is None:
        return None
    mode = "-it" if sys.stdin.isatty() and not command else "-i"
    line = " ".join(command) or 'exec "$(command -v bash || echo sh)"'
    argv = ["docker", "exec", mode, container, "sh", "-c", line]
    return processes.run(argv, stdin=processes.INHERIT).returncode


def labels(workspace: Path, cluster: str) -> dict[str, str]:
    return {GUEST_OF: cluster, WORKSPACE: str(workspace.resolve())}


def containers(engine: Engine, workspace: Path, cluster: str) -> list[Container]:
    with docker_errors(f"list the containers of {cluster}"):
        filters = _filters(workspace, cluster)
        return [*engine.client.containers.list(all=True, filters=filters, ignore_removed=True)]


def remove(engine: Engine, workspace: Path, cluster: str) -> None:
    """Remove the containers, their anonymous volumes and their networks. Named volumes stay."""
    with docker_errors(f"remove the containers and networks of {cluster}"):
        for container in containers(engine, workspace, cluster):
            with suppress(NotFound):
                container.remove(force=True, v=True)
        for network in engine.client.networks.list(filters=_filters(workspace, cluster)):
            network.remove()


def _filters(workspace: Path, cluster: str) -> dict[str, Any]:
    return {"label": [f"{key}={value}" for key, value in labels(workspace, cluster).items()]}
