"""`down` makes existing servers leave the swarm and Consul, unless these have foreign nodes."""

from collections.abc import Sequence
from typing import Any

import pytest

from provision.cluster.nodes.former_servers import commands_to_leave, leaving_parts
from provision.verify.checks.base import ClusterView, Node
from tests.unit.fake_nodes import FakeNodes

NODES = [Node(name, "", "manager", "server") for name in ("made", "server")]


def member(name: str) -> dict[str, Any]:
    return {
        "ID": f"id of {name}",
        "Description": {"Hostname": name},
        "Spec": {"Role": "manager", "Availability": "active"},
        "Status": {"State": "ready"},
    }


def commands(swarm: Sequence[str], consul: Sequence[str], identity: str = "id of server") -> str:
    """Return the commands with which the server leaves, given the swarm and Consul members."""
    info = {"LocalNodeState": "active", "ControlAvailable": True, "NodeID": identity}
    nodes = FakeNodes(
        {
            "/info": {"Swarm": info},
            "/nodes": [member(name) for name in swarm],
            "/v1/agent/members": [{"Name": name} for name in consul],
        }
    )
    formed = {"swarm": ["server"], "consul": ["server"]}
    parts = leaving_parts(ClusterView(NODES, nodes), {"server"}, formed)
    assert list(parts) == ["server"]
    return "; ".join(commands_to_leave(parts["server"], "/data"))


def test_a_server_leaves_the_swarm_and_consul() -> None:
    script = commands(["made", "server"], ["made", "server"])
    assert "docker swarm leave --force" in script
    assert "find /data -mindepth 1 -delete" in script


@pytest.mark.parametrize("identity", ["id of server", "id in another swarm"])
def test_a_cluster_with_other_nodes_is_left_alone(identity: str) -> None:
    others = ["stranger"] if identity == "id of server" else []
    assert commands(["made", "server", *others], ["server", "stranger"], identity) == ""
