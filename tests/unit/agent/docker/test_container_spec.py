import pytest

from provision.agent.docker.api_versions import CONTAINER, SERVICE, require_support
from provision.agent.docker.container_spec import body, differences, ports
from provision.agent.docker.engine_api import Engine
from provision.agent.modules import docker_container
from provision.agent.task import ModuleFailed, ModuleTask


def arguments(**args):
    return docker_container.SPEC.validate({"name": "c", "image": "i", **args}, on_node=True)


@pytest.mark.parametrize(
    ("entry", "expected"),
    [
        ("80", {"80/tcp": [{"HostIp": "", "HostPort": ""}]}),
        ("8080:80", {"80/tcp": [{"HostIp": "", "HostPort": "8080"}]}),
        ("53:53/udp", {"53/udp": [{"HostIp": "", "HostPort": "53"}]}),
        ("127.0.0.1:1:2", {"2/tcp": [{"HostIp": "127.0.0.1", "HostPort": "1"}]}),
        ("127.0.0.1::2", {"2/tcp": [{"HostIp": "127.0.0.1", "HostPort": ""}]}),
        ("[::1]:1:2", {"2/tcp": [{"HostIp": "::1", "HostPort": "1"}]}),
        (
            "10-11:20-21",
            {
                "20/tcp": [{"HostIp": "", "HostPort": "10"}],
                "21/tcp": [{"HostIp": "", "HostPort": "11"}],
            },
        ),
    ],
)
def test_published_ports_are_parsed(entry, expected):
    assert ports([entry]) == expected


@pytest.mark.parametrize("entry", ["", "http", "80/icmp", "1:2:3:4", "10-12:20-21"])
def test_invalid_ports_are_refused(entry):
    with pytest.raises(ModuleFailed, match="published_ports"):
        ports([entry])


def inspected(**args):
    """Return the relevant part of `docker inspect` for a container with these arguments."""
    config = body(arguments(**args))
    host = config.pop("HostConfig")
    config["Env"] = [*config.get("Env", []), "PATH=/bin"]
    return {"Config": config, "HostConfig": host}


ALL = {
    "command": "sleep 1",
    "env": {"B": 1, "A": True},
    "labels": {"x": "y"},
    "ports": ["0.0.0.0:1:2"],
    "volumes": ["b:/b", "a:/a:ro", "/anonymous"],
    "memory": "1M",
    "cpus": 0.25,
    "capabilities": ["net_admin"],
    "restart_policy": "always",
    "healthcheck": {"test": ["CMD", "true"], "retries": 2},
}


def test_a_new_container_matches_its_arguments():
    assert differences(inspected(**ALL), arguments(**ALL), {}) == {}
    assert differences(inspected(**ALL), arguments(), {}) == {}
    assert differences(inspected(), arguments(privileged=False), {}) == {}


@pytest.mark.parametrize(
    ("requested", "changed"),
    [
        ({"command": ["sleep", "2"]}, "command"),
        ({"env": {"A": "no"}}, "env"),
        ({"labels": {"x": "z"}}, "labels"),
        ({"ports": [], "comparisons": {"ports": "strict"}}, "published_ports"),
        ({"volumes": ["a:/a"]}, "volumes"),
        ({"memory": "2M"}, "memory"),
        ({"restart_policy": "no"}, "restart_policy"),
        ({"healthcheck": {"retries": 3}}, "healthcheck"),
        ({"privileged": True}, "privileged"),
    ],
)
def test_each_difference_is_found(requested, changed):
    assert list(differences(inspected(**ALL), arguments(**requested), {})) == [changed]


def test_anonymous_volumes_are_not_bind_mounts():
    config = body(arguments(volumes=["/anonymous", "a:/a"]))
    assert config["Volumes"] == {"/anonymous": {}}
    assert config["HostConfig"]["Binds"] == ["a:/a:rw"]


@pytest.mark.parametrize(
    ("version", "given", "refused"),
    [
        ("1.41", {"healthcheck": {"test": "true", "start_interval": "1s"}}, "start_interval"),
        ("1.44", {"healthcheck": {"test": "true", "start_interval": "1s"}}, None),
        ("1.44", {"mounts": [{"target": "/a"}, {"target": "/b", "subpath": "c"}]}, "subpath"),
        ("1.45", {"mounts": [{"target": "/a"}, {"target": "/b", "subpath": "c"}]}, None),
        ("1.41", {"kernel_memory": "64M"}, None),
        ("1.42", {"kernel_memory": "64M"}, "kernel_memory"),
    ],
)
def test_settings_that_the_engine_would_ignore_are_refused(version, given, refused):
    engine = Engine(api_version=version)
    if refused is None:
        require_support(engine, arguments(**given), CONTAINER)
        return
    with pytest.raises(ModuleFailed, match=rf"{refused} needs .* has API {version}"):
        require_support(engine, arguments(**given), CONTAINER)


def test_a_network_without_options_sets_no_address():
    require_support(Engine(api_version="1.41"), {"networks": ["front"]}, SERVICE)


def planned_actions(fake, name, container, **args):
    state = {"Image": "sha256:1", "State": {"Running": True}, "NetworkSettings": {"Networks": {}}}
    fake.answers["GET", f"/containers/{name}/json"] = (200, {**state, **container})
    args = arguments(name=name, image=None, docker_host=fake.host, **args)
    return docker_container.run(ModuleTask(args, True, False, b""))["actions"]


def test_stop_timeout_does_not_recreate_a_container(fake):
    container = {"Id": "1", "Name": "/c", **inspected(volumes=["data:/data"])}
    actions = planned_actions(fake, "c", container, state="stopped", stop_timeout=30)
    assert actions == ["Stopped container c"]


def test_a_name_is_not_the_beginning_of_an_id(fake):
    container = {"Id": "db" + "0" * 62, "Name": "/web", **inspected()}
    assert planned_actions(fake, "db", container, state="absent") == []


def test_a_shared_namespace_is_compared_by_id(fake):
    fake.answers["GET", "/containers/vpn/json"] = (200, {"Id": "2"})
    container = {"Id": "1", "Name": "/c", **inspected(network_mode="container:2")}
    assert planned_actions(fake, "c", container, network_mode="container:vpn") == []


@pytest.mark.parametrize("bind", ["/a:/b:rw", "/a:/b"])
def test_rw_is_the_default_mode_of_a_volume(bind: str) -> None:
    container = {"Config": {}, "HostConfig": {"Binds": [bind]}}
    assert differences(container, arguments(volumes=["/a:/b"]), {}) == {}
    assert differences(container, arguments(volumes=["/a:/b:ro"]), {}) != {}
