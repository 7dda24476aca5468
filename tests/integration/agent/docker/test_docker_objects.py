"""Test modules for images, volumes, containers, secrets and configs."""

import pytest

from .archives import make_image
from .swarms import remove_swarm

pytestmark = pytest.mark.node

IMAGE = "provision-objects:1"
ARCHIVE = "/root/provision-objects.tar"
NAME = "provision-objects"


@pytest.fixture(scope="module")
def node(docker_node, call):
    make_image(call, docker_node, IMAGE, ARCHIVE)
    result = call(docker_node, "docker_image", name=IMAGE, source="load", load_path=ARCHIVE)
    assert "failed" not in result, result
    return docker_node


@pytest.fixture
def container(node, call):
    """Provide the arguments of a container, which is removed before and after the test."""
    removal = {"name": NAME, "state": "absent", "force_kill": True}
    call(node, "docker_container", **removal)
    yield {"name": NAME, "image": IMAGE, "pull": "never", "stop_timeout": 1}
    call(node, "docker_container", **removal)


def test_a_container_is_created_changed_stopped_and_removed(node, container, call):
    args = dict(
        container,
        command="sleep 1000",
        env={"ONE": 1},
        ports=["127.0.0.1:18081:80", "53/udp"],
        volumes=["/etc/hostname:/h:ro"],
        labels={"a": "b"},
        restart_policy="unless-stopped",
        memory="32M",
        cpus=0.5,
        capabilities=["NET_ADMIN"],
        etc_hosts={"db": "10.0.0.1"},
        healthcheck={"test": "true", "interval": "1s"},
        hostname="inside",
        log_driver="json-file",
        log_options={"max-size": "1m"},
    )
    assert call(node, "docker_container", check=True, **args)["changed"]
    assert not call(node, "docker_container_info", name=NAME)["exists"]
    created = call(node, "docker_container", **args)
    assert created["changed"], created
    assert created["container"]["State"]["Running"]
    unchanged = call(node, "docker_container", diff=True, **args)
    assert (unchanged["changed"], unchanged["diff"]) == (False, {"before": {}, "after": {}})
    assert not call(node, "docker_container", name=NAME, image=IMAGE, pull="never")["changed"]
    # The image's own variables do not count as a change, even if the task omits the image.
    strict = {"name": NAME, "env": args["env"], "comparisons": {"env": "strict"}}
    assert not call(node, "docker_container", **strict)["changed"]
    healthy = call(node, "docker_container", **dict(args, state="healthy"))
    assert healthy["container"]["State"]["Health"]["Status"] == "healthy", healthy

    changed_args = dict(args, env={"ONE": 2}, ports=["18082:80"])
    preview = call(node, "docker_container", check=True, diff=True, **changed_args)
    assert set(preview["diff"]["after"]) >= {"env", "published_ports"}
    assert not call(node, "docker_container", **args)["changed"]
    changed = call(node, "docker_container", **changed_args)
    assert changed["container"]["Id"] != created["container"]["Id"]
    assert "ONE=2" in changed["container"]["Config"]["Env"]

    stopped_args = dict(changed_args, state="stopped")
    assert call(node, "docker_container", **stopped_args)["changed"]
    assert not call(node, "docker_container", **stopped_args)["changed"]
    assert not call(node, "docker_container", **dict(changed_args, state="present"))["changed"]
    assert call(node, "docker_container", **changed_args)["changed"]
    assert call(node, "docker_container", restart=True, **changed_args)["changed"]
    assert call(node, "docker_container", name=NAME, state="absent", check=True)["changed"]
    assert call(node, "docker_container", name=NAME, state="absent", stop_timeout=1)["changed"]
    assert not call(node, "docker_container", name=NAME, state="absent")["changed"]


def test_a_container_without_detach_returns_its_output_and_status(node, container, call):
    run_args = dict(container, detach=False, cleanup=True)
    succeeded = call(
        node, "docker_container", **dict(run_args, command=["sh", "-c", "echo out; echo err >&2"])
    )
    assert succeeded["status"] == 0
    assert sorted(succeeded["container"]["Output"].split()) == ["err", "out"]
    assert not call(node, "docker_container_info", name=NAME)["exists"]
    failed = call(
        node, "docker_container", **dict(run_args, command=["sh", "-c", "echo no; exit 3"])
    )
    assert failed["failed"]
    assert failed["status"] == 3
    assert "no" in failed["msg"]


def test_a_container_is_connected_to_networks_and_disconnected(node, container, call):
    networks = ("provision-one", "provision-two")
    for number, name in enumerate(networks):
        subnet = [{"subnet": f"10.92.{number}.0/24"}]
        created = call(node, "docker_network", name=name, ipam_config=subnet)
        assert "failed" not in created, created
    try:
        args = dict(
            container,
            networks=[{"name": networks[0], "ipv4_address": "10.92.0.7"}],
        )
        created = call(node, "docker_container", **args)
        assert list(created["container"]["NetworkSettings"]["Networks"]) == [networks[0]]
        assert not call(node, "docker_container", **args)["changed"]
        args["networks"].append({"name": networks[1], "aliases": ["web"]})
        assert call(node, "docker_container", **args)["changed"]
        assert not call(node, "docker_container", **args)["changed"]
        info = call(node, "docker_container_info", name=NAME)["container"]
        assert info["NetworkSettings"]["Networks"][networks[0]]["IPAddress"] == "10.92.0.7"

        # A task without `connected` keeps the containers connected.
        assert not call(node, "docker_network", name=networks[1])["changed"]
        recreated = call(node, "docker_network", name=networks[1], labels={"new": "label"})
        assert recreated["actions"][-1] == f"Connected container {NAME}"
        disconnected = call(node, "docker_network", name=networks[1], connected=[])
        assert disconnected["actions"] == [f"Disconnected container {NAME}"]
        connected = call(node, "docker_network", name=networks[1], connected=[NAME])
        assert connected["actions"] == [f"Connected container {NAME}"]
        refused = call(node, "docker_network", name=networks[1], state="absent")
        assert "endpoint" in refused["msg"]
    finally:
        for name in networks:
            call(node, "docker_network", name=name, state="absent", force=True)
    assert not call(node, "docker_network_info", name=networks[0])["exists"]


def test_force_kill_removes_a_container_with_auto_remove(node, container, call):
    assert call(node, "docker_container", auto_remove=True, **container)["changed"]
    removed = call(node, "docker_container", name=NAME, state="absent", force_kill=True)
    assert "failed" not in removed, removed
    assert not call(node, "docker_container_info", name=NAME)["exists"]


def test_docker_container_explains_refusals(node, container, call):
    assert "image" in call(node, "docker_container", name=NAME)["msg"]
    missing = call(node, "docker_container", name=NAME, image="provision-none", pull="never")
    assert "provision-none" in missing["msg"]
    invalid_port = call(node, "docker_container", **dict(container, ports=["80:lots"]))
    assert "80:lots" in invalid_port["msg"]


def test_images_are_tagged_listed_and_removed(node, call):
    tag = {"name": IMAGE, "source": "local", "repository": "provision-objects:again"}
    assert call(node, "docker_image", **tag)["changed"]
    assert not call(node, "docker_image", **tag)["changed"]
    info = call(node, "docker_image_info", name=["provision-objects:again", "provision-none"])
    assert len(info["images"]) == 1
    remove = {"name": "provision-objects:again", "state": "absent"}
    assert call(node, "docker_image", check=True, **remove)["changed"]
    assert call(node, "docker_image", **remove)["changed"]
    assert not call(node, "docker_image", **remove)["changed"]
    assert "local" in call(node, "docker_image", name="provision-none", source="local")["msg"]
    wrong_archive = call(
        node, "docker_image", name="provision-none", source="load", load_path=ARCHIVE
    )
    assert "does not contain the image" in wrong_archive["msg"]


def test_volumes_are_created_recreated_and_removed(node, call):
    args = {"name": NAME, "labels": {"a": 1}}
    assert call(node, "docker_volume", check=True, **args)["changed"]
    assert call(node, "docker_volume", **args)["changed"]
    assert not call(node, "docker_volume", **args)["changed"]
    args["labels"] = {"a": 2}
    unchanged = call(node, "docker_volume", **args)
    assert not unchanged["changed"]
    assert "labels" in unchanged["warnings"][0]
    recreated = call(node, "docker_volume", recreate="options-changed", **args)
    assert recreated["volume"]["Labels"] == {"a": "2"}
    assert call(node, "docker_volume", name=NAME, state="absent")["changed"]
    assert not call(node, "docker_volume", name=NAME, state="absent")["changed"]


@pytest.mark.parametrize("kind", ["secret", "config"])
def test_secrets_and_configs_are_created_replaced_and_removed(node, docker_nodes, call, kind):
    module = f"docker_{kind}"
    remove_swarm(call, docker_nodes)
    call(node, "docker_swarm", advertise_addr=node.address)
    try:
        assert call(node, module, check=True, name=NAME, data="one")["changed"]
        created = call(node, module, name=NAME, data="one")
        assert created["changed"]
        unchanged = call(node, module, name=NAME, data="b25l", data_is_b64=True)
        assert (unchanged["changed"], unchanged[f"{kind}_id"]) == (False, created[f"{kind}_id"])
        assert call(node, module, name=NAME, data="two", labels={"a": 1})["changed"]
        assert not call(node, module, name=NAME, data="two", labels={"a": 1})["changed"]
        for number in range(1, 4):
            version = call(
                node,
                module,
                name="roll",
                data=str(number),
                rolling_versions=True,
                versions_to_keep=2,
            )
            assert version[f"{kind}_name"] == f"roll_v{number}"
        assert not call(node, module, name="roll", data="3", rolling_versions=True)["changed"]
        assert call(node, module, name=NAME, state="absent")["changed"]
        assert not call(node, module, name=NAME, state="absent")["changed"]
        assert "data" in call(node, module, name=NAME)["msg"]
    finally:
        remove_swarm(call, docker_nodes)
