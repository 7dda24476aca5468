"""Create, join and leave a swarm on three real Docker Engines."""

import pytest

from .swarms import remove_swarm

pytestmark = [pytest.mark.node, pytest.mark.scaled]


@pytest.fixture
def separate_nodes(docker_nodes, call):
    """Provide three nodes that are in no swarm, and remove them from any swarm afterwards."""

    remove_swarm(call, docker_nodes)
    yield docker_nodes
    remove_swarm(call, docker_nodes)


def join_tokens(result):
    return result["swarm_facts"]["JoinTokens"]


def swarm_state(call, node):
    return call(node, "docker_host_info")["host_info"]["Swarm"]


def test_check_mode_creates_no_swarm(separate_nodes, call):
    first = separate_nodes[0]
    result = call(first, "docker_swarm", check=True, advertise_addr=first.address)
    assert result["changed"]
    assert swarm_state(call, first)["LocalNodeState"] == "inactive"


def test_a_swarm_is_created_once_and_its_settings_can_change(separate_nodes, call):
    first = separate_nodes[0]
    settings = {
        "advertise_addr": first.address,
        "labels": {"tier": 1},
        "task_history_retention_limit": 3,
        "node_cert_expiry": 720 * 3600 * 10**9,
        "default_addr_pool": ["10.55.0.0/16"],
        "subnet_size": 26,
    }
    created = call(first, "docker_swarm", **settings)
    assert created["changed"]
    assert created["cluster_id"] == swarm_state(call, first)["Cluster"]["ID"]
    assert join_tokens(created)["Manager"].startswith("SWMTKN-1-")

    unchanged = call(first, "docker_swarm", diff=True, **settings)
    assert not unchanged["changed"]
    assert unchanged["diff"] == {"before": {}, "after": {}}
    assert "warnings" not in unchanged
    assert join_tokens(unchanged) == join_tokens(created)

    preview = call(first, "docker_swarm", check=True, diff=True, labels={"tier": 2})
    assert preview["diff"] == {
        "before": {"labels": {"tier": "1"}},
        "after": {"labels": {"tier": "2"}},
    }
    assert not call(first, "docker_swarm", **settings)["changed"]

    assert call(first, "docker_swarm", labels={"tier": 2})["changed"]
    spec = swarm_state(call, first)["Cluster"]["Spec"]
    assert spec["Labels"] == {"tier": "2"}
    assert spec["Orchestration"]["TaskHistoryRetentionLimit"] == 3
    assert swarm_state(call, first)["Cluster"]["SubnetSize"] == 26

    other_pool = call(first, "docker_swarm", default_addr_pool=["10.56.0.0/16"])
    assert not other_pool["changed"]
    assert "10.55.0.0/16" in other_pool["warnings"][0]


def test_a_rotated_join_token_is_refused(separate_nodes, call):
    first, second, _ = separate_nodes
    created = call(first, "docker_swarm", advertise_addr=first.address)
    rotated = call(first, "docker_swarm", diff=True, rotate_worker_token=True)
    assert join_tokens(rotated)["Worker"] != join_tokens(created)["Worker"]
    assert join_tokens(rotated)["Manager"] == join_tokens(created)["Manager"]
    assert "SWMTKN" not in str(rotated["diff"])
    old_token = join_tokens(created)["Worker"]
    refused = call(
        second, "docker_swarm", state="join", join_token=old_token, remote_addrs=[first.address]
    )
    assert refused["failed"]
    assert "join token" in refused["msg"]
    assert old_token not in str(refused)
    assert swarm_state(call, second)["LocalNodeState"] == "inactive"


def test_a_manager_and_a_worker_join_once(separate_nodes, call):
    first, second, third = separate_nodes
    pool = ["10.55.0.0/16"]
    created = call(first, "docker_swarm", advertise_addr=first.address, default_addr_pool=pool)
    for node, role in ((second, "Manager"), (third, "Worker")):
        join = {
            "state": "join",
            "join_token": join_tokens(created)[role],
            "remote_addrs": [first.address + ":2377"],
            "advertise_addr": node.address,
        }
        assert call(node, "docker_swarm", check=True, **join)["changed"]
        assert swarm_state(call, node)["LocalNodeState"] == "inactive"
        joined = call(node, "docker_swarm", **join)
        assert joined["changed"], joined
        assert joined["cluster_id"] == created["cluster_id"]
        swarm = swarm_state(call, node)
        assert (swarm["LocalNodeState"], swarm["ControlAvailable"]) == ("active", role == "Manager")
        repeated = call(node, "docker_swarm", cluster_id=created["cluster_id"], **join)
        assert not repeated["changed"]
        assert repeated["cluster_id"] == created["cluster_id"]
    ingress = call(first, "docker_network_info", name="ingress")["network"]
    assert ingress["IPAM"]["Config"][0]["Subnet"] == "10.55.0.0/24"
    info = call(first, "docker_swarm_info", nodes=True)
    assert {node["Status"] for node in info["nodes"]} == {"ready"}
    assert len(info["nodes"]) == 3


def test_join_refuses_a_node_of_another_swarm(separate_nodes, call):
    first, second, _ = separate_nodes
    first_swarm = call(first, "docker_swarm", advertise_addr=first.address)
    second_swarm = call(second, "docker_swarm", advertise_addr=second.address)
    refused = call(
        second,
        "docker_swarm",
        state="join",
        cluster_id=first_swarm["cluster_id"],
        join_token=join_tokens(first_swarm)["Worker"],
        remote_addrs=[first.address],
    )
    assert refused["failed"]
    assert first_swarm["cluster_id"] in refused["msg"]
    assert second_swarm["cluster_id"] in refused["msg"]
    assert "force" not in refused["msg"]
    assert swarm_state(call, second)["Cluster"]["ID"] == second_swarm["cluster_id"]


def test_docker_swarm_info_names_the_swarm_of_a_worker(separate_nodes, call):
    first, second, _ = separate_nodes
    created = call(first, "docker_swarm", advertise_addr=first.address)
    token = join_tokens(created)["Worker"]
    call(second, "docker_swarm", state="join", join_token=token, remote_addrs=[first.address])
    info = call(second, "docker_swarm_info")
    assert info["failed"]
    assert info["docker_swarm_active"]
    assert not info["docker_swarm_manager"]
    assert info["cluster_id"] == created["cluster_id"]
    as_manager = call(second, "docker_swarm", labels={"a": "b"})
    assert as_manager["failed"]
    assert "worker" in as_manager["msg"]


def test_joining_a_removed_swarm_fails_with_the_cause(separate_nodes, call):
    first, second, _ = separate_nodes
    token = join_tokens(call(first, "docker_swarm", advertise_addr=first.address))["Worker"]
    call(first, "docker_swarm", state="absent", force=True)
    refused = call(
        second, "docker_swarm", state="join", join_token=token, remote_addrs=[first.address]
    )
    assert refused["failed"]
    assert "refused" in refused["msg"]
    assert token not in str(refused)


def test_a_node_leaves_and_is_removed_from_the_swarm(separate_nodes, call):
    first, second, _ = separate_nodes
    created = call(first, "docker_swarm", advertise_addr=first.address)
    token = join_tokens(created)["Worker"]
    joined = call(
        second, "docker_swarm", state="join", join_token=token, remote_addrs=[first.address]
    )
    too_early = call(first, "docker_swarm", state="remove", node_id=joined["node_id"], force=True)
    assert too_early["failed"]
    assert "not down" in too_early["msg"]
    assert call(second, "docker_swarm", check=True, state="absent")["changed"]
    assert swarm_state(call, second)["LocalNodeState"] == "active"
    assert call(second, "docker_swarm", state="absent")["changed"]
    assert not call(second, "docker_swarm", state="absent")["changed"]
    removed = call(
        first, "docker_swarm", state="remove", node_id=joined["node_id"], even_if_up=True
    )
    assert removed["changed"]
    repeated = call(first, "docker_swarm", state="remove", node_id=joined["node_id"])
    assert not repeated["changed"]
    refused = call(first, "docker_swarm", state="absent")
    assert refused["failed"]
    assert "manager" in refused["msg"]
    assert swarm_state(call, first)["LocalNodeState"] == "active"


def test_docker_swarm_info_fails_outside_a_swarm(separate_nodes, call):
    info = call(separate_nodes[0], "docker_swarm_info")
    assert info["failed"]
    assert info["can_talk_to_docker"]
    assert not info["docker_swarm_active"]


def test_docker_host_info_reports_an_unreachable_engine(separate_nodes, call):
    info = call(separate_nodes[0], "docker_host_info", docker_host="unix:///nowhere.sock")
    assert info["failed"]
    assert info["can_talk_to_docker"] is False
    assert "/nowhere.sock" in info["msg"]
