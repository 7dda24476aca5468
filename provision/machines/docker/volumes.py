"""The data volumes of a node's own Docker Engine. They are removed with the node."""

import contextlib
from collections.abc import Collection, Iterator

lazy from docker.errors import NotFound
lazy from docker.models.volumes import Volume

from provision.machines.docker.engine import Engine, docker_errors
from provision.machines.docker.labels import CLUSTER, COPYING, MACHINE, require_owner
from provision.machines.docker.node import labels, volume_names
from provision.machines.driver import ClusterSpec, MachineSpec


def check(engine: Engine, cluster: ClusterSpec, machine: str) -> None:
    """Check that no other cluster or program uses the names of a machine's volumes.

    Raises:
        UsageError: a volume with such a name belongs to another cluster or program.
    """
    for _ in _machine_volumes(engine, cluster, machine):
        pass


def renew(engine: Engine, cluster: ClusterSpec, spec: MachineSpec) -> None:
    """Replace a machine's volumes with empty ones."""
    remove(engine, cluster, spec.name)
    ensure(engine, cluster, spec)


def exist(engine: Engine, cluster: ClusterSpec, machine: str) -> bool:
    """Return whether the volume with the data of a machine's Engine exists."""
    name = volume_names(cluster.instance_name(machine))[0]
    return name in [volume.name for volume in _machine_volumes(engine, cluster, machine)]


def ensure(engine: Engine, cluster: ClusterSpec, spec: MachineSpec) -> None:
    """Create a machine's volumes. Those that have outlived its container keep their data."""
    check(engine, cluster, spec.name)
    for name in volume_names(cluster.instance_name(spec.name)):
        with docker_errors(f"create volume {name}", spec.name):
            engine.client.volumes.create(name, labels=labels(cluster, spec))


def remove(engine: Engine, cluster: ClusterSpec, machine: str) -> None:
    """Remove a machine's volumes, if they exist."""
    for volume in _machine_volumes(engine, cluster, machine):
        remove_volume(engine, volume)


def remove_orphans(engine: Engine, cluster: ClusterSpec, machines: Collection[str]) -> None:
    """Remove the volumes of machines that no longer exist.

    They are left behind if provision is killed while it destroys a machine.
    """
    with docker_errors(f"list the volumes of {cluster.name}"):
        existing = engine.client.volumes.list(filters={"label": f"{CLUSTER}={cluster.name}"})
    orphans = [v for v in existing if (v.attrs["Labels"] or {}).get(MACHINE) not in machines]
    for volume in orphans:
        require_owner("volume", str(volume.name), volume.attrs["Labels"], cluster)
    for volume in orphans:
        remove_volume(engine, volume)


def remove_volume(engine: Engine, volume: Volume) -> None:
    """Remove a volume, and first the containers in which a killed command was copying it."""
    with docker_errors(f"remove volume {volume.name}"):
        copiers = engine.client.containers.list(
            all=True, filters={"label": COPYING, "volume": str(volume.name)}, ignore_removed=True
        )
        for copier in copiers:
            copier.remove(force=True, v=True)
        with contextlib.suppress(NotFound):  # Another process has removed it.
            volume.remove()


def _machine_volumes(engine: Engine, cluster: ClusterSpec, machine: str) -> Iterator[Volume]:
    for name in volume_names(cluster.instance_name(machine)):
        with docker_errors(f"look for volume {name}", machine):
            try:
                volume = engine.client.volumes.get(name)
            except NotFound:
                continue
        require_owner("volume", name, volume.attrs.get("Labels"), cluster)
        yield volume
