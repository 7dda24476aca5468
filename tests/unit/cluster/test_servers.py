"""An existing server that cannot become a node is refused before the cluster is saved."""

from __future__ import annotations

from pathlib import Path

import pytest

from provision.cluster.machine.create import MachineOptions, create
from provision.cluster.servers import require_free
from provision.cluster.shape import Named, Shape
from provision.errors import UsageError
from provision.machines.store import ClusterStore
from tests.unit.cluster.static_cluster import static_cluster


def test_a_server_of_another_cluster_is_refused(tmp_path: Path) -> None:
    """The server's Engine would get certificates that the other cluster does not accept."""
    server = Named("srv1", 1001, "static", options={"address": "192.0.2.11", "port": "22"})
    other = Named("srv2", 1001, "static", options={"address": "192.0.2.12"})
    static_cluster(tmp_path, {}, Shape(nodes=0, managers=1, named=[server]), name="first")
    require_free(ClusterStore(tmp_path, "first"), [server])
    require_free(ClusterStore(tmp_path, "second"), [other])
    with pytest.raises(UsageError, match="srv1 belongs to cluster 'first'"):
        require_free(ClusterStore(tmp_path, "second"), [server])


def test_machine_create_refuses_a_server_of_another_cluster(tmp_path: Path) -> None:
    options = {"address": "192.0.2.11"}
    shape = Shape(nodes=0, managers=1, named=[Named("srv1", 101, "static", options=options)])
    static_cluster(tmp_path, {}, shape, name="first")
    with pytest.raises(UsageError, match="belongs to cluster 'first'"):
        create(
            tmp_path, "machines", MachineOptions("web", "static", options=options), progress=print
        )
