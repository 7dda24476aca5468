"""The limits of a cluster are checked before the work per node, and count the user's machines."""

from unittest.mock import Mock

import pytest

from provision.cluster.commands.plan import plan
from provision.cluster.commands.up.request import UpRequest
from provision.cluster.inventories import machines
from provision.cluster.model.declaration import MAX_NODES
from provision.cluster.model.request import ClusterRequest
from provision.cluster.servers import arguments, from_inventory, read_servers
from provision.errors import UsageError

TOO_MANY = f"cannot have {MAX_NODES + 1} nodes, because the limit is {MAX_NODES}"


@pytest.fixture
def inventory(tmp_path):
    def write(count: int) -> str:
        path = tmp_path / "hosts.ini"
        path.write_text(f"[swarm_managers]\nm1\n[swarm_workers]\nw[2:{count}]\n[other]\no[1:9]\n")
        return str(path)

    return write


def forbid(monkeypatch, module, name: str) -> None:
    monkeypatch.setattr(module, name, Mock(side_effect=AssertionError(f"{name} ran first")))


def test_too_many_machines_are_refused_before_they_get_names(tmp_path, inventory, monkeypatch):
    forbid(monkeypatch, machines, "_host_names")
    with pytest.raises(UsageError, match=TOO_MANY):
        plan(
            tmp_path,
            "lab",
            UpRequest(ClusterRequest(machines=inventory(MAX_NODES + 1)), driver="docker"),
        )


def test_too_many_servers_are_refused_before_their_variables_are_read(inventory, monkeypatch):
    forbid(monkeypatch, from_inventory, "_server")
    with pytest.raises(UsageError, match=TOO_MANY):
        read_servers([inventory(MAX_NODES + 1)])


def test_too_many_servers_are_refused_before_the_first_login(inventory, monkeypatch):
    forbid(monkeypatch, arguments, "_visit")
    with pytest.raises(UsageError, match=TOO_MANY):
        read_servers([inventory(3), *(f"root@127.0.0.1:{port}" for port in range(2, MAX_NODES))])


@pytest.mark.parametrize(
    ("count", "subnet", "message"),
    [
        (145, None, "a cluster of 145 machines .* addresses for 144 of them"),
        (17, "192.0.2.0/25", "too small for 17 machines: it has addresses for 16 of them"),
        (3, "192.0.2.0/26", "too small for 3 machines: it has addresses for 0 of them"),
    ],
)
def test_a_full_subnet_counts_the_machines_of_the_inventory(
    tmp_path, inventory, count, subnet, message
):
    request = ClusterRequest(machines=inventory(count), subnet=subnet)
    with pytest.raises(UsageError, match=message):
        plan(tmp_path, "lab", UpRequest(request, driver="docker"))
