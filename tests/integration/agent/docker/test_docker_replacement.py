"""Test that a refused or interrupted request leaves containers, volumes and networks intact."""

import json

import pytest

from .archives import make_image

pytestmark = pytest.mark.node

IMAGE = "provision-kept:1"
RUN = f"docker run -d --stop-timeout 0 --name kept-app {{}} {IMAGE}"
APP = {"name": "kept-app", "image": IMAGE, "pull": "never"}
SET_ASIDE = "docker stop kept-app; docker rename kept-app kept-app.provision-old"
CLEAR = """
docker ps -aq --filter name=kept- | xargs -r docker rm -fv
docker network ls -q --filter name=kept- | xargs -r docker network rm
docker volume ls -q --filter name=kept- | xargs -r docker volume rm
"""


@pytest.fixture(scope="module")
def image(docker_node, call):
    make_image(call, docker_node, IMAGE, "/root/kept.tar", "kept")
    assert call(docker_node, "shell", cmd="docker load -i /root/kept.tar")["rc"] == 0
    yield
    call(docker_node, "shell", cmd=f"docker rmi {IMAGE}; rm /root/kept.tar")


@pytest.fixture
def module(docker_node, call, image):
    yield lambda name, /, **args: call(docker_node, name, **args)
    call(docker_node, "shell", cmd=CLEAR)


@pytest.fixture
def shell(module):
    def shell(script):
        result = module("shell", cmd="set -e\n" + script)
        assert result["rc"] == 0, result
        return result["stdout"].strip()

    return shell


def containers(shell):
    listing = "docker ps -a --no-trunc --filter name=kept- --format '{{.Names}} {{.ID}} {{.State}}'"
    return sorted(shell(listing).splitlines())


def test_a_refused_container_leaves_the_old_one_running(module, shell):
    shell(RUN.format(""))
    before, started = containers(shell), shell("docker inspect -f '{{.State.StartedAt}}' kept-app")
    for args, reason in (
        ({"state": "present", "image": None}, "needs image"),
        ({"image": "provision-none"}, "no image"),
        ({"ports": ["90-80"]}, "ascending"),
        ({"command": "echo 'a"}, "quotes"),
        ({"networks": [{"name": "kept-none"}]}, "kept-none"),
        ({"network_mode": "kept-none", "state": "present"}, "kept-none"),
        ({"mounts": [{"type": "bind", "source": "/kept-none", "target": "/a"}]}, "unchanged"),
        ({"memory": "1K"}, "unchanged"),
    ):
        result = module("docker_container", **{**APP, "recreate": True, **args})
        assert reason in result["msg"], args
    assert containers(shell) == before
    assert shell("docker inspect -f '{{.State.StartedAt}}' kept-app") == started


def test_unquoted_values_keep_the_container_and_volume_of_an_earlier_release(module, shell):
    shell(RUN.format("-e DEBUG=true -e RATIO=1.5 -e EMPTY= -l backup=True"))
    env = {"DEBUG": True, "RATIO": 1.5, "EMPTY": None}
    result = module("docker_container", env=env, labels={"backup": True}, **APP)
    assert (result["changed"], len(result["warnings"])) == (False, 4)
    shell("docker volume create --label backup=True kept-db")
    volume = {"name": "kept-db", "recreate": "options-changed", "labels": {"backup": True}}
    result = module("docker_volume", **volume)
    assert (result["changed"], len(result["warnings"])) == (False, 1)


def test_a_container_that_cannot_start_gives_way_to_the_old_one(module, shell):
    shell(RUN.format(""))
    before = containers(shell)
    assert "started again" in module("docker_container", command="/none", **APP)["msg"]
    assert containers(shell) == before


@pytest.mark.parametrize(
    ("interruption", "keeps_old"),
    [
        (f"docker create --name kept-app.provision-new {IMAGE}", True),
        (SET_ASIDE, True),
        (f"{SET_ASIDE}; docker create --name kept-app {IMAGE} /none", True),
        (f"{SET_ASIDE}; {RUN.format('')}", False),
    ],
    ids=["created", "renamed", "swapped", "started"],
)
def test_an_interrupted_recreation_is_cleaned_up(module, shell, interruption, keeps_old):
    old = shell(RUN.format(""))
    shell(interruption)
    result = module("docker_container", **APP)
    assert containers(shell) == [f"kept-app {result['container']['Id']} running"]
    assert (result["container"]["Id"] == old) == keeps_old


def test_a_container_without_image_is_recreated_from_its_own_image(module, shell):
    shell(f"docker tag {IMAGE} kept-moved; docker create --name kept-app kept-moved")
    shell("docker rmi kept-moved")
    result = module("docker_container", name="kept-app", state="stopped", env={"A": "1"})
    assert result["container"]["Image"] == shell(f"docker inspect -f '{{{{.Id}}}}' {IMAGE}")


def test_a_container_with_auto_remove_is_recreated(module, shell):
    old = shell(RUN.format("--rm"))
    new = module("docker_container", env={"A": "1"}, **APP)["container"]["Id"]
    assert new != old
    assert containers(shell) == [f"kept-app {new} running"]


def test_cleanup_keeps_anonymous_volumes(module, shell):
    job = {"command": "sh -c 'echo rows > /data/table'", "volumes": ["/data"]}
    result = module("docker_container", detach=False, cleanup=True, **job, **APP)
    (mount,) = result["container"]["Mounts"]
    assert shell(f"cat {mount['Source']}/table; docker volume rm {mount['Name']}").startswith(
        "rows"
    )


def test_a_refused_volume_keeps_its_data(module, shell):
    shell("docker volume create --label backup=true kept-db")
    table = shell("docker volume inspect -f '{{.Mountpoint}}' kept-db") + "/table"
    shell(f"echo rows > {table}")
    volume = {"name": "kept-db", "recreate": "options-changed"}
    for args, reason in (
        ({"labels": {"backup": True}}, "quotes"),
        ({"driver": "kept-none"}, "was kept"),
        ({"driver_options": {"colour": "red"}}, "was kept"),
    ):
        assert reason in module("docker_volume", **volume, **args)["msg"]
    assert not module("docker_volume", driver="", **volume)["changed"]
    assert shell(f"cat {table}; docker volume ls -q --filter name=kept-") == "rows\nkept-db"


def test_labels_that_an_earlier_release_joined_do_not_empty_a_volume(module, shell):
    shell("docker volume create --label 'app=shop tier=db' kept-db")
    volume = {"name": "kept-db", "recreate": "options-changed"}
    kept = module("docker_volume", labels="app=shop tier=db", **volume)
    assert not kept["changed"]
    assert "was kept" in kept["warnings"][0]
    assert module("docker_volume", labels="app=shop tier=web", **volume)["changed"]


def test_a_network_keeps_the_addresses_and_aliases_of_its_containers(module, shell):
    def endpoint():
        networks = shell("docker inspect -f '{{json .NetworkSettings.Networks}}' kept-app")
        settings = json.loads(networks)["kept-net"]
        return settings["IPAddress"], "db" in settings["Aliases"]

    identity = shell("docker network create --subnet 10.93.0.0/24 kept-net")
    shell(RUN.format("--network kept-net --ip 10.93.0.77 --network-alias db"))
    network = {"name": "kept-net", "ipam_config": [{"subnet": "10.93.0.0/24"}], "force": True}
    bad_mtu = {"driver_options": {"com.docker.network.driver.mtu": "large"}}
    for args, reason in (
        ({"ipam_config": [{"subnet": "10.93.0.0/24", "gateway": "10.94.0.1"}]}, "not in"),
        ({"ipam_config": None, **bad_mtu}, "was kept"),
        ({"connected": ["kept-none"]}, "no container"),
        ({"name": "bridge", "state": "absent"}, "built into"),
    ):
        assert reason in module("docker_network", **{**network, **args})["msg"]
    assert shell("docker network inspect -f '{{.Id}}' kept-net") == identity
    assert "old settings" in module("docker_network", **network, **bad_mtu)["msg"]
    assert endpoint() == ("10.93.0.77", True)
    assert module("docker_network", **network)["changed"]
    assert endpoint() == ("10.93.0.77", True)
    outside = [{"name": "kept-net", "ipv4_address": "10.94.0.5"}]
    assert module("docker_container", networks=outside, **APP)["failed"]
    assert endpoint() == ("10.93.0.77", True)


def test_booleans_that_an_earlier_release_wrote_recreate_nothing(module, shell):
    option = "com.docker.network.bridge.enable_icc"
    shell(f"docker network create -o {option}=True kept-net")
    shell(RUN.format("--log-driver json-file --log-opt compress=False"))
    assert not module("docker_network", name="kept-net", driver_options={option: True})["changed"]
    assert not module("docker_container", log_options={"compress": False}, **APP)["changed"]


@pytest.mark.parametrize(
    ("stored", "labels"),
    [
        ("--label backup=True", {"backup": "true"}),
        ("--label 'app=shop tier=db'", "app=shop tier=db"),
        ('--label "owner=O\'Brien" --label tier=db', "owner=O'Brien,tier=db"),
    ],
)
def test_labels_in_the_spelling_of_an_earlier_release_recreate_nothing(
    module, shell, stored, labels
):
    shell(f"docker volume create {stored} kept-data; docker network create {stored} kept-net")
    volume = module("docker_volume", name="kept-data", labels=labels, recreate="options-changed")
    assert not volume["changed"]
    assert "was kept" in volume["warnings"][0]
    assert not module("docker_network", name="kept-net", labels=labels)["changed"]


def test_log_options_without_their_driver_recreate_nothing(module, shell):
    shell(RUN.format("--log-driver local"))
    before = containers(shell)
    result = module("docker_container", log_options={"max-size": "1m"}, **APP)
    assert "needs log_driver" in result["msg"]
    assert containers(shell) == before


def test_an_invalid_filter_prunes_nothing(module, shell):
    shell(f"docker create --name kept-app --label kept {IMAGE}")
    before = containers(shell)
    prune = {"containers": True, "containers_filters": {"label": "kept"}}
    for args in (
        {"containers_filters": {"label": []}},
        {"containers_filters": {"label": "kept", "label!": None}},
        {"networks": True, "networks_filters": {"label": "kept", "until": "1 day"}},
        {"volumes": True, "volumes_filters": {"lable": "kept"}},
        {"builder_cache": True, "builder_cache_keep_storage": "much"},
    ):
        assert module("docker_prune", **{**prune, **args})["failed"], args
    assert containers(shell) == before


def test_an_empty_list_of_images_does_not_replace_an_archive(module, shell):
    assert "empty" in module("docker_image_export", names=[], path="/root/kept.tar")["msg"]
    assert "manifest.json" in shell("tar -tf /root/kept.tar")
