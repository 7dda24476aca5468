"""A deployment warns if Swarm can move a service away from its data."""

from types import SimpleNamespace

import pytest

from provision.cluster.workloads.local_volumes import volume_warnings
from tests.unit.compose.support import load

VOLUMES = "{data: {}, shared: {driver_opts: {type: nfs}}, remote: {driver: rclone}}"
MANAGER = {"Spec": {"Role": "manager"}, "Status": {}}
STARTED = {"ContainerStatus": {"ContainerID": "c"}}
TASKS = [
    {"CreatedAt": "2", "NodeID": "id-b", "Status": STARTED},
    {"CreatedAt": "1", "NodeID": "id-a", "Status": STARTED},
    {"CreatedAt": "3", "NodeID": "id-a", "Status": {}},
]


def warnings(volume="data:/d", deploy="", nodes="ab", services=()):
    service = f"{{image: i, volumes: ['{volume}'], deploy: {{{deploy}}}}}"
    stack = load(f"services: {{db: {service}}}\nvolumes: {VOLUMES}", name="st")
    rows = [{"ID": f"id-{name}", "Description": {"Hostname": name}, **MANAGER} for name in nodes]
    manager = SimpleNamespace(get=lambda path, query=None: rows if path == "/nodes" else TASKS)
    return list(volume_warnings(manager, stack, services))


def test_the_warning_names_the_node_on_which_the_service_last_ran():
    (warning,) = warnings(services=[{"ID": "s", "Spec": {"Name": "st_db"}}])
    assert "st_data; add `node.hostname == b`" in warning


def test_a_constraint_that_several_nodes_meet_does_not_keep_the_data():
    (warning,) = warnings(deploy="placement: {constraints: [node.role == manager]}")
    assert "node.hostname == NODE" in warning


@pytest.mark.parametrize(
    "options",
    [
        {"nodes": "a"},
        {"deploy": "placement: {constraints: [node.hostname == b]}"},
        {"deploy": "mode: global"},
        {"volume": "data:/d:ro"},
        {"volume": "shared:/d"},
        {"volume": "remote:/d"},
    ],
)
def test_a_service_that_keeps_its_data_gets_no_warning(options):
    assert warnings(**options) == []
