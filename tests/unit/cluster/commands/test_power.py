from pathlib import Path

import pytest

from provision.cluster.commands import power
from provision.cluster.model.declaration import DeclaredNode
from provision.errors import UsageError
from provision.machines.driver import Endpoint
from tests.declarations import declared
from tests.unit.cluster.static_cluster import static_cluster


def test_stop_refuses_a_cluster_with_existing_servers(tmp_path: Path) -> None:
    declaration = declared(nodes=1, managers=1, named=[DeclaredNode("db", 101, driver="static")])
    static_cluster(tmp_path, {"db": Endpoint("127.0.0.1", "root")}, declaration)
    with pytest.raises(UsageError, match=r"nothing was stopped.*existing servers.*: db") as error:
        power.stop(tmp_path, "lab")
    assert "provision machine stop lab-node-1" in error.value.render()


def test_start_refuses_a_cluster_whose_machines_do_not_exist(tmp_path: Path) -> None:
    static_cluster(tmp_path, {})
    with pytest.raises(UsageError, match="do not exist: lab-node-1"):
        power.start(tmp_path, "lab")
