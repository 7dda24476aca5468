"""Docker labels that identify the objects that provision created. Other objects are left alone."""

from __future__ import annotations

import shlex
from collections.abc import Mapping
from typing import TYPE_CHECKING

from provision import __version__
from provision.errors import UsageError

if TYPE_CHECKING:
    from provision.machines.driver import ClusterSpec

CLUSTER = "provision.cluster"
IDENTITY = "provision.identity"
WORKSPACE = "provision.workspace"
MACHINE = "provision.machine"
INDEX = "provision.index"
VERSION = "provision.version"


def owner_labels(cluster: ClusterSpec) -> dict[str, str]:
    """Return the labels of all containers, volumes and networks of a cluster."""
    labels = {CLUSTER: cluster.name, VERSION: __version__}
    if cluster.identity:
        labels |= {IDENTITY: cluster.identity, WORKSPACE: str(cluster.workspace)}
    return labels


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
            hint=f"use another name, or run `provision --cluster {owner} down`",
        )
    raise UsageError(
        f"the name {name} is taken by a {kind} that provision did not create",
        hint=f"use another name, or run `docker {kind} rm {name}`",
    )


def _require_workspace(labels: Mapping[str, str], cluster: ClusterSpec) -> None:
    if not cluster.identity or labels.get(IDENTITY) == cluster.identity:
        return
    home = labels.get(WORKSPACE)
    # A different ID in the same workspace means that the state was deleted, but not the machines.
    if home == str(cluster.workspace):
        return
    where = f"another workspace: {home}" if home else "another workspace"
    raise UsageError(
        f"cluster '{cluster.name}' on this engine belongs to {where}",
        hint="use another name with --cluster, or run "
        f"`PROVISION_DIR={shlex.quote(home)} provision --cluster {cluster.name} down`"
        if home
        else "use another name with --cluster, or remove its containers, which "
        f"`docker ps -a --filter label={CLUSTER}={cluster.name}` lists",
    )
