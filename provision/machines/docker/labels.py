"""Docker labels that identify the objects that provision created. Other objects are left alone."""

import shlex
from collections.abc import Mapping

lazy from docker.models.containers import Container

from provision import __version__
from provision.errors import UsageError
lazy from provision.machines.driver import ClusterSpec

CLUSTER = "provision.cluster"
IDENTITY = "provision.identity"
WORKSPACE = "provision.workspace"
MACHINE = "provision.machine"
INDEX = "provision.index"
VERSION = "provision.version"
COPYING = "provision.snapshot.copying"
"""Marks a container that copies volumes to or from a snapshot, whose ID is the value."""


def owner_labels(cluster: ClusterSpec) -> dict[str, str]:
    """Return the labels of all containers, volumes and networks of a cluster."""
    labels = {CLUSTER: cluster.name, VERSION: __version__}
    if cluster.identity:
        labels |= {IDENTITY: cluster.identity, WORKSPACE: str(cluster.workspace)}
    return labels


def machine_name(container: Container) -> str:
    """Return the name of a container's node. Its own name may start with that of the cluster."""
    return str(container.labels.get(MACHINE, container.name))


def require_owner(
    kind: str, name: str, labels: Mapping[str, str] | None, cluster: ClusterSpec
) -> None:
    """Raise an error if another cluster or program created a container, volume or network.

    Parameters:
        kind: ``container``, ``volume`` or ``network``, for the error message.

    Raises:
        UsageError: the object belongs to another cluster, workspace or program.
    """
    labels = labels or {}
    owner = labels.get(CLUSTER)
    if owner == cluster.name:
        _require_workspace(labels, cluster)
        return
    if owner:
        raise UsageError(
            f"{kind} {name} belongs to cluster {owner}",
            hint=f"use another name; `provision --cluster {owner} status` shows that cluster",
        )
    raise UsageError(
        f"the name {name} is taken by a {kind} that provision did not create",
        hint=f"use another name; `docker {kind} inspect {name}` shows what it is",
    )


def _require_workspace(labels: Mapping[str, str], cluster: ClusterSpec) -> None:
    if not cluster.identity or labels.get(IDENTITY) == cluster.identity:
        return
    home = labels.get(WORKSPACE)
    # A different ID in the same workspace means that the state was deleted, but not the machines.
    if home == str(cluster.workspace):
        return
    selection = f"set PROVISION_DIR={shlex.quote(home)}, or " if home else ""
    where = f"another workspace: {home}" if home else "another workspace"
    raise UsageError(
        f"cluster '{cluster.name}' on this engine belongs to {where}",
        hint=f"to use that cluster, {selection}run `provision cluster export FILE` there and "
        "`provision cluster import FILE` here; if its state is lost, run `provision cluster "
        "reclaim`; for a new cluster, use another name with --cluster, because `down` in that "
        "workspace destroys its machines and their data",
    )
