"""Test modules for images, containers and pruning, with a registry that requires a login."""

import pytest

from .archives import make_image

pytestmark = pytest.mark.node

IMAGE = "provision-images:1"
ARCHIVE = "/root/provision-images.tar"
REGISTRY = "localhost:5055"
PUSHED_IMAGE = f"{REGISTRY}/app:1"
UNIT = "provision-test-registry"
START_REGISTRY = rf"""
set -e
apt-get update -qq
DEBIAN_FRONTEND=noninteractive apt-get install -y -qq --no-install-recommends \
    docker-registry apache2-utils >/dev/null
systemctl disable -q --now docker-registry
rm -rf /tmp/{UNIT}; mkdir /tmp/{UNIT}
htpasswd -Bbn user word >/tmp/{UNIT}/users
cat >/tmp/{UNIT}/config.yml <<END
version: 0.1
storage: {{filesystem: {{rootdirectory: /tmp/{UNIT}/data}}}}
http: {{addr: "{REGISTRY}"}}
auth: {{htpasswd: {{realm: test, path: /tmp/{UNIT}/users}}}}
END
systemctl reset-failed {UNIT} 2>/dev/null || true
systemd-run -q --collect --unit={UNIT} docker-registry serve /tmp/{UNIT}/config.yml
"""
LOGIN = {"registry": REGISTRY, "username": "user", "password": "word"}


@pytest.fixture(scope="module")
def node(docker_node, call):
    make_image(call, docker_node, IMAGE, ARCHIVE)
    result = call(docker_node, "docker_image_load", path=ARCHIVE)
    assert "failed" not in result, result
    return docker_node


@pytest.fixture
def registry(node, call):
    result = call(node, "shell", cmd=START_REGISTRY)
    assert result["rc"] == 0, result
    assert "failed" not in call(node, "wait_for", host="localhost", port=5055, timeout=30)
    yield node
    call(node, "docker_login", registry=REGISTRY, state="absent")
    call(node, "shell", cmd=f"systemctl stop {UNIT}; rm -rf /tmp/{UNIT}")


def test_an_image_is_pushed_to_a_registry_and_pulled_again(registry, call):
    wrong_password = call(registry, "docker_login", **dict(LOGIN, password="very-wrong"))
    assert "401" in wrong_password["msg"]
    assert "very-wrong" not in str(wrong_password)
    assert call(registry, "docker_login", check=True, **LOGIN)["changed"]
    assert call(registry, "docker_login", **LOGIN)["changed"]
    assert not call(registry, "docker_login", **LOGIN)["changed"]
    mode = call(registry, "stat", path="/root/.docker/config.json")["stat"]["mode"]
    assert mode == "0600"

    tag = {"name": IMAGE, "repository": [PUSHED_IMAGE]}
    assert call(registry, "docker_image_tag", check=True, **tag)["changed"]
    tagged = call(registry, "docker_image_tag", diff=True, **tag)
    assert tagged["tagged_images"] == [PUSHED_IMAGE]
    assert tagged["diff"]["before"] == {"images": [{"name": PUSHED_IMAGE, "exists": False}]}
    assert not call(registry, "docker_image_tag", **tag)["changed"]
    assert call(registry, "docker_image_push", name=PUSHED_IMAGE)["changed"]
    assert not call(registry, "docker_image_push", name=PUSHED_IMAGE)["changed"]

    removed = call(registry, "docker_image_remove", name=PUSHED_IMAGE)
    assert PUSHED_IMAGE in removed["untagged"]
    assert not call(registry, "docker_image_remove", name=PUSHED_IMAGE)["changed"]
    assert call(registry, "docker_image_pull", check=True, name=PUSHED_IMAGE)["changed"]
    pulled = call(registry, "docker_image_pull", diff=True, name=PUSHED_IMAGE)
    assert pulled["diff"]["before"] == {"exists": False}
    assert not call(registry, "docker_image_pull", name=PUSHED_IMAGE)["changed"]
    unchanged = call(registry, "docker_image_pull", name=PUSHED_IMAGE, pull="not_present")
    assert (unchanged["changed"], unchanged["actions"]) == (False, [])
    assert call(registry, "docker_image_remove", name=PUSHED_IMAGE)["changed"]

    assert call(registry, "docker_login", registry=REGISTRY, state="absent")["changed"]
    assert not call(registry, "docker_login", registry=REGISTRY, state="absent")["changed"]
    denied = call(registry, "docker_image_pull", name=PUSHED_IMAGE)
    assert "no basic auth credentials" in denied["msg"]


def test_an_image_is_built_once(node, call):
    script = "mkdir -p /root/build && printf 'FROM scratch\\nCOPY . /\\n' >/root/build/Dockerfile"
    assert call(node, "shell", cmd=script)["rc"] == 0
    image = {"name": "provision-built:1", "source": "build", "build": {"path": "/root/build"}}
    assert call(node, "docker_image", check=True, **image)["changed"]
    built = call(node, "docker_image", **image)
    assert built["image"]["RepoTags"] == ["provision-built:1"], built
    assert not call(node, "docker_image", **image)["changed"]
    assert call(node, "docker_image", name="provision-built:1", state="absent")["changed"]


def test_images_are_exported_once(node, call):
    export = {"names": [IMAGE], "path": "/root/provision-export.tar"}
    assert call(node, "docker_image_export", check=True, **export)["changed"]
    assert call(node, "docker_image_export", **export)["changed"]
    assert not call(node, "docker_image_export", **export)["changed"]
    assert not call(node, "docker_image_load", path=export["path"])["changed"]
    call(node, "file", path=export["path"], state="absent")
    missing = call(node, "docker_image_export", names=["provision-none"], path="/root/x.tar")
    assert "provision-none" in missing["msg"]
    assert not call(node, "stat", path="/root/x.tar")["stat"]["exists"]


def test_docker_container_exec_returns_output_and_exit_code(node, call):
    name = "provision-exec"
    created = call(node, "docker_container", name=name, image=IMAGE, pull="never")
    assert "failed" not in created, created
    try:
        result = call(
            node,
            "docker_container_exec",
            container=name,
            command="sh -c 'cat; echo no >&2; echo $A; exit 3'",
            stdin="naïve",
            env={"A": "b"},
        )
        assert (result["rc"], result["stdout"], result["stderr"]) == (3, "naïve\nb", "no")
        large = call(node, "docker_container_exec", container=name, argv=["cat"], stdin="x" * 2**20)
        assert len(large["stdout"]) == 2**20
        detached = call(node, "docker_container_exec", container=name, argv=["true"], detach=True)
        assert detached["exec_id"]
        unquoted = call(node, "docker_container_exec", container=name, argv=["env"], env={"A": 1})
        assert "quote it" in unquoted["msg"]
    finally:
        call(node, "docker_container", name=name, state="absent", force_kill=True)
    without_container = call(node, "docker_container_exec", container=name, argv=["true"])
    assert name in without_container["msg"]


def test_docker_prune_removes_unused_objects(node, call):
    name = "provision-prune"
    call(node, "docker_container", name=name, image=IMAGE, pull="never", state="present")
    call(node, "docker_volume", name=name)
    call(node, "docker_network", name=name)
    assert call(node, "docker_volume_info", name=name)["exists"]
    filters = {"containers_filters": {"label": "provision-none"}}
    assert not call(node, "docker_prune", containers=True, **filters)["changed"]
    # Since API 1.42, named volumes are not pruned.
    options = {"volumes": True, "networks": True, "api_version": "1.41"}
    result = call(node, "docker_prune", containers=True, **options)
    assert len(result["containers"]) >= 1
    assert name in result["volumes"]
    assert name in result["networks"]
    assert not call(node, "docker_prune", **options)["changed"]
    assert not call(node, "docker_volume_info", name=name)["exists"]


def test_container_settings_are_compared_and_updated(node, call):
    name = "provision-settings"
    call(node, "copy", dest="/root/provision.env", content="A=file\nZ=1\n")
    settings = {
        "name": name,
        "image": IMAGE,
        "pull": "never",
        "stop_timeout": 0,
        "env": {"A": "b"},
        "env_file": "/root/provision.env",
        "exposed_ports": ["99", "100-101/udp"],
        "mounts": [
            {"type": "bind", "source": "/etc", "target": "/e", "read_only": True},
            {"type": "tmpfs", "target": "/t", "tmpfs_size": "1M", "tmpfs_mode": "1777"},
        ],
        "tmpfs": ["/u:size=1m", "/w"],
        "groups": ["5"],
        "dns_opts": ["ndots:2"],
        "network_mode": "default",
        "domainname": "example",
        "ulimits": ["nofile:100:200", "nproc:50"],
        "shm_size": "32M",
        "memory": "64M",
        "memory_swap": "128M",
        "cpu_shares": 100,
        "pids_limit": 50,
        "oom_score_adj": 10,
        "devices": ["/dev/null:/dev/other:rw"],
        "device_cgroup_rules": ["c 1:3 rwm"],
        "cgroupns_mode": "private",
        "security_opts": ["no-new-privileges"],
        "sysctls": {"net.ipv4.ip_forward": 1},
        "healthcheck": {"test": "true", "interval": "1s", "start_period": "0s"},
    }
    try:
        created = call(node, "docker_container", **settings)
        assert created["changed"], created
        assert "A=b" in created["container"]["Config"]["Env"]
        assert "Z=1" in created["container"]["Config"]["Env"]
        assert not call(node, "docker_container", diff=True, **settings)["changed"]

        changed_settings = dict(settings, memory="70M", memory_swap="140M", pids_limit=60)
        updated = call(node, "docker_container", **changed_settings)
        assert updated["actions"] == [f"Updated container {name}"]
        assert updated["container"]["Id"] == created["container"]["Id"]
        assert not call(node, "docker_container", **changed_settings)["changed"]

        fewer_settings = dict(
            changed_settings, env={"A": "b"}, env_file=None, comparisons={"env": "strict"}
        )
        assert call(node, "docker_container", check=True, **fewer_settings)["changed"]
        del fewer_settings["comparisons"]
        assert not call(node, "docker_container", check=True, **fewer_settings)["changed"]
        ignored_settings = dict(changed_settings, shm_size="64M", comparisons={"*": "ignore"})
        assert not call(node, "docker_container", check=True, **ignored_settings)["changed"]

        assert call(node, "docker_container", paused=True, **changed_settings)["container"][
            "State"
        ]["Paused"]
        assert not call(node, "docker_container", paused=True, **changed_settings)["changed"]
        assert call(node, "docker_container", paused=False, **changed_settings)["changed"]
    finally:
        call(node, "docker_container", name=name, state="absent", force_kill=True)
    refused = call(node, "docker_container", comparisons={"user": "allow_more_present"}, **settings)
    assert "not a list" in refused["msg"]
