"""The API takes the values of the command line, and refuses others with its own errors."""

import pytest

from provision import api
from provision.api.arguments import request_values
from provision.errors import UsageError
from provision.machines.driver import Endpoint
from tests.unit.cluster.static_cluster import static_cluster


@pytest.fixture(autouse=True)
def workspace(tmp_path, monkeypatch):
    monkeypatch.setenv("PROVISION_DIR", str(tmp_path))
    monkeypatch.setenv("DOCKER_HOST", f"unix://{tmp_path}/no-engine")


def test_values_of_the_command_line_are_converted():
    values = request_values(nodes="3", cpus="1.5", memory="2G", release=13, consul=None)
    assert values == {"nodes": 3, "cpus": 1.5, "memory": 2048, "release": "13"}


@pytest.mark.parametrize(
    "arguments",
    [
        {"nodes": 1.5},
        {"nodes": 0},
        {"nodes": -1},
        {"managers": "many"},
        {"cpus": [2]},
        {"memory": "much"},
        {"release": 7},
        {"consul": "no"},
        {"driver": ["docker"]},
        {"variables": "a=1"},
    ],
    ids=str,
)
def test_a_wrong_value_leaves_no_cluster(arguments, tmp_path):
    arguments = {"driver": "docker", **arguments}
    with pytest.raises(UsageError):
        api.create_cluster("lab", **arguments)
    with pytest.raises(UsageError), api.throwaway_cluster(**arguments):
        pass
    assert not list(tmp_path.glob("*/[!.]*"))


@pytest.mark.parametrize(
    "call",
    [
        lambda cluster: api.open_cluster(None),
        lambda cluster: cluster.play(None),
        lambda cluster: cluster.play("site.yml", limit=["a"]),
        lambda cluster: cluster.verify(["tests"]),
        lambda cluster: cluster.verify(keyword=1),
    ],
)
def test_a_wrong_type_is_a_usage_error(call, tmp_path):
    static_cluster(tmp_path, {"lab-node-1": Endpoint("127.0.0.1", "root", 1)})
    with pytest.raises(UsageError, match="cannot be"):
        call(api.open_cluster("lab"))
