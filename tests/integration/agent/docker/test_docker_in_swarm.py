"""Test modules for nodes, networks and services in a swarm of two managers and a worker."""

import time

import pytest

from tests.waiting import eventually

from .archives import make_image
from .swarms import remove_swarm

pytestmark = [pytest.mark.node, pytest.mark.scaled]

IMAGE = "provision-test:1"
ARCHIVE = "/root/provision-test.tar"


@pytest.fixture(scope="module")
def swarm(docker_nodes, call):
    remove_swarm(call, docker_nodes)
    first, second, third = docker_nodes
    created = call(first, "docker_swarm", advertise_addr=first.address)
    tokens = created["swarm_facts"]["JoinTokens"]
    for node, role in ((second, "Manager"), (third, "Worker")):
        joined = call(
            node,
            "docker_swarm",
            state="join",
            join_token=tokens[role],
            remote_addrs=[first.address],
            advertise_addr=node.address,
        )
        assert joined["changed"], joined
    make_image(call, first, IMAGE, ARCHIVE)
    loaded = call(first, "docker_image_load", path=ARCHIVE)
    assert "failed" not in loaded, loaded
    yield docker_nodes
    remove_swarm(call, docker_nodes)


@pytest.fixture
def service(swarm, call):
    """Provide the arguments of a service, which is removed before and after the test."""
    args = {
        "name": "provision-test",
        "image": IMAGE,
        "command": ["sleep", "100000"],
        "env": {"ONE": "1", "FLAG": True},
        "replicas": 1,
        "stop_grace_period": "1s",
        "endpoint_mode": "dnsrr",
        "publish": [{"published_port": 18080, "target_port": 80, "mode": "host"}],
        "mounts": [{"type": "tmpfs", "target": "/t", "tmpfs_size": "1M"}],
        "healthcheck": {"test": ["CMD", "true"], "interval": "5s", "retries": 2},
        "placement": {"constraints": [f"node.hostname == {swarm[0].name}"]},
        "restart_config": {"condition": "on-failure", "delay": "1s", "max_attempts": 3},
        "update_config": {"parallelism": 2, "order": "start-first", "failure_action": "rollback"},
        "limits": {"cpus": 0.5, "memory": "64M"},
        "labels": {"a": "b"},
    }
    call(swarm[0], "docker_swarm_service", name=args["name"], state="absent")
    yield args
    call(swarm[0], "docker_swarm_service", name=args["name"], state="absent")


def wait_for_running_tasks(call, node, name):
    """Wait until a task of the service runs, and return its tasks."""
    return eventually(
        lambda: call(node, "docker_swarm_info", tasks=True, tasks_filters={"service": name})[
            "tasks"
        ],
        accept=lambda tasks: any(task["CurrentState"] == "running" for task in tasks),
    )


def test_docker_image_load_loads_only_missing_images(swarm, call):
    first = swarm[0]
    repeated = call(first, "docker_image_load", path=ARCHIVE)
    assert not repeated["changed"]
    assert repeated["image_names"] == [IMAGE]
    call(first, "docker_image", name="provision-test:other", state="absent")
    other_id = make_image(call, first, "provision-test:other", "/root/other.tar", mark="other")
    assert call(first, "docker_image_load", check=True, path="/root/other.tar")["changed"]
    loaded = call(first, "docker_image_load", path="/root/other.tar")
    assert loaded["changed"]
    # This node has no containerd image store.
    assert [image["Id"] for image in loaded["images"]] == [other_id]
    assert not call(first, "docker_image_load", path="/root/other.tar")["changed"]
    assert "archive" in call(first, "docker_image_load", path="/etc/hostname")["msg"]
    assert "/nowhere" in call(first, "docker_image_load", path="/nowhere")["msg"]


def test_a_service_is_created_updated_and_removed(swarm, service, call):
    first, second, _ = swarm
    assert call(first, "docker_swarm_service", check=True, **service)["changed"]
    assert not call(first, "docker_swarm_service_info", name=service["name"])["exists"]
    created = call(first, "docker_swarm_service", **service)
    assert created["changed"], created
    assert created["swarm_service"]["env"] == ["FLAG=true", "ONE=1"]
    tasks = wait_for_running_tasks(call, first, service["name"])
    assert [task["CurrentState"] for task in tasks] == ["running"], tasks

    for manager in (first, second):
        unchanged = call(manager, "docker_swarm_service", diff=True, **service)
        assert (unchanged["changed"], unchanged["changes"]) == (False, []), unchanged

    changed_service = dict(service, env={"ONE": "2"}, replicas=2, limits={"memory": "32M"})
    preview = call(first, "docker_swarm_service", check=True, diff=True, **changed_service)
    assert preview["changes"] == ["env", "limits.cpus", "limits.memory", "replicas"]
    assert preview["diff"]["after"]["limits.memory"] == 32 * 1024**2
    assert not call(first, "docker_swarm_service", **service)["changed"]
    updated = call(first, "docker_swarm_service", **changed_service)
    assert (updated["changed"], updated["rebuilt"]) == (True, False)
    spec = call(first, "docker_swarm_service_info", name=service["name"])["service"]["Spec"]
    assert spec["TaskTemplate"]["ContainerSpec"]["Env"] == ["ONE=2"]
    assert spec["TaskTemplate"]["Resources"]["Limits"] == {"MemoryBytes": 32 * 1024**2}
    assert updated["warnings"] == ["the update removes what the task omits: limits.cpus"]
    assert not call(first, "docker_swarm_service", **changed_service)["changed"]

    without_settings = call(first, "docker_swarm_service", name=service["name"], image=IMAGE)
    assert not without_settings["changed"]

    absent = {"name": service["name"], "state": "absent"}
    assert call(first, "docker_swarm_service", check=True, **absent)["changed"]
    assert call(first, "docker_swarm_service", **absent)["changed"]
    assert not call(first, "docker_swarm_service", **absent)["changed"]


def test_passing_the_engine_defaults_changes_nothing(swarm, service, call):
    minimal = {"name": service["name"], "image": IMAGE}
    assert call(swarm[0], "docker_swarm_service", **minimal)["changed"]
    result = call(
        swarm[0],
        "docker_swarm_service",
        endpoint_mode="vip",
        stop_grace_period="10s",
        restart_config={"condition": "any", "delay": "5s"},
        update_config={"parallelism": 1, "failure_action": "pause", "order": "stop-first"},
        env={},
        publish=[],
        mounts=[],
        labels={},
        init=False,
        tty=False,
        user="",
        **minimal,
    )
    assert result["changes"] == []


def test_changing_the_mode_recreates_a_service(swarm, service, call):
    call(swarm[0], "docker_swarm_service", **service)
    args = {"name": service["name"], "mode": "global"}
    rebuilt = call(swarm[0], "docker_swarm_service", **args)
    assert (rebuilt["changed"], rebuilt["rebuilt"], rebuilt["changes"]) == (True, True, ["mode"])
    assert not call(swarm[0], "docker_swarm_service", **args)["changed"]


def test_force_update_restarts_a_service(swarm, service, call):
    call(swarm[0], "docker_swarm_service", **service)
    forced = call(swarm[0], "docker_swarm_service", force_update=True, **service)
    assert forced["changes"] == ["force_update"]


def test_docker_swarm_service_explains_refusals(swarm, call):
    name = "provision-test-none"
    missing = call(swarm[0], "docker_swarm_service", name=name)
    assert "image" in missing["msg"]
    network = call(swarm[0], "docker_swarm_service", name=name, image=IMAGE, networks=["nowhere"])
    assert "nowhere" in network["msg"]
    worker = call(swarm[2], "docker_swarm_service", name=name, image=IMAGE)
    assert "worker" in worker["msg"]


def would_change(call, manager, network) -> bool:
    return call(manager, "docker_network", check=True, **network)["changed"]


def test_an_overlay_network_is_created_changed_and_removed(swarm, call):
    first, second, _ = swarm
    network = {
        "name": "provision-test",
        "driver": "overlay",
        "attachable": True,
        "ipam_config": [{"subnet": "10.91.1.0/24"}],
        "driver_options": {"com.docker.network.driver.mtu": 1400},
        "labels": {"a": "b"},
    }
    try:
        assert call(first, "docker_network", check=True, **network)["changed"]
        assert not call(first, "docker_network_info", name="provision-test")["exists"]
        created = call(first, "docker_network", **network)
        assert created["changed"]
        assert (created["network"]["Scope"], created["network"]["Attachable"]) == ("swarm", True)
        for manager in (first, second):
            # Other managers receive the change through Raft with a delay.
            assert eventually(lambda: not would_change(call, manager, network))  # noqa: B023
            assert not call(manager, "docker_network", **network)["changed"]
        network["ipam_config"] = [{"subnet": "10.91.2.0/24"}]
        preview = call(first, "docker_network", check=True, diff=True, **network)
        assert preview["diff"]["after"]["ipam_config"] == [{"Subnet": "10.91.2.0/24"}]
        assert call(second, "docker_network", **network)["changed"]
        # Other managers receive the change through Raft with a delay.
        assert eventually(
            lambda: not call(first, "docker_network", check=True, **network)["changed"]
        )
        assert not call(first, "docker_network", **network)["changed"]
    finally:
        removed = call(first, "docker_network", name="provision-test", state="absent")
    assert removed["changed"]
    assert not call(first, "docker_network", name="provision-test", state="absent")["changed"]


def test_a_service_keeps_its_network_on_a_second_run(swarm, service, call):
    first = swarm[0]
    network = {"name": "provision-test", "driver": "overlay", "attachable": True}
    call(first, "docker_network", **network)
    try:
        connected_service = dict(service, networks=[{"name": "provision-test", "aliases": ["web"]}])
        assert call(first, "docker_swarm_service", **connected_service)["changed"]
        assert wait_for_running_tasks(call, first, service["name"])
        assert not call(first, "docker_swarm_service", **connected_service)["changed"]
        assert not call(first, "docker_network", **network)["changed"]
        containers = call(first, "docker_network_info", name="provision-test")["network"][
            "Containers"
        ]
        assert any(
            container["Name"].startswith(service["name"]) for container in containers.values()
        )
    finally:
        call(first, "docker_swarm_service", name=service["name"], state="absent")
        for _ in range(60):
            removed = call(first, "docker_network", name="provision-test", state="absent")
            if "failed" not in removed:
                break
            time.sleep(0.5)
    assert "failed" not in removed, removed


def test_docker_node_changes_labels_and_availability(swarm, call):
    first, _, third = swarm
    settings = {"hostname": third.name, "labels": {"zone": "a", "n": 1}, "availability": "pause"}
    preview = call(first, "docker_node", check=True, diff=True, **settings)
    assert preview["diff"]["after"]["availability"] == "pause"
    assert preview["node"]["Spec"]["Availability"] == "active"
    changed = call(first, "docker_node", **settings)
    assert changed["node"]["Spec"]["Labels"] == {"zone": "a", "n": "1"}
    assert not call(first, "docker_node", **settings)["changed"]
    without_label = call(first, "docker_node", hostname=third.name, labels_to_remove=["n"])
    assert without_label["node"]["Spec"]["Labels"] == {"zone": "a"}
    by_id = call(
        first,
        "docker_node",
        hostname=changed["node"]["ID"],
        labels_state="replace",
        availability="active",
    )
    assert by_id["node"]["Spec"]["Labels"] == {}
    unknown = call(first, "docker_node", hostname="nobody", labels={"a": "b"})
    assert third.name in unknown["msg"]
    assert "worker" in call(third, "docker_node", hostname=third.name, role="manager")["msg"]


def test_docker_node_waits_until_a_role_is_effective(swarm, call):
    first, _, third = swarm
    promoted = call(first, "docker_node", hostname=third.name, role="manager")
    assert promoted["node"]["ManagerStatus"]["Reachability"] == "reachable"
    demoted = call(first, "docker_node", hostname=third.name, role="worker")
    assert demoted["changed"]
    assert "ManagerStatus" not in demoted["node"]
    assert not call(first, "docker_node", hostname=third.name, role="worker")["changed"]


def test_docker_node_info_returns_all_or_selected_nodes(swarm, call):
    first, second, third = swarm
    names = sorted(node.name for node in swarm)
    nodes = call(first, "docker_node_info")["nodes"]
    assert sorted(node["Description"]["Hostname"] for node in nodes) == names
    own_node = call(second, "docker_node_info", self=True)["nodes"]
    assert [node["Description"]["Hostname"] for node in own_node] == [second.name]
    selected = call(first, "docker_node_info", name=[third.name, "nobody"])["nodes"]
    assert [node["Description"]["Hostname"] for node in selected] == [third.name]


def test_docker_host_info_returns_the_requested_lists(swarm, call):
    info = call(swarm[0], "docker_host_info", images=True, networks=True, disk_usage=True)
    assert "provision-test:1" in [
        tag for image in info["images"] for tag in image["RepoTags"] or []
    ]
    assert "ingress" in [network["Name"] for network in info["networks"]]
    assert set(info["disk_usage"]) == {"LayersSize"}
    assert "volumes" not in info
