"""Build arguments reach `docker build` without secrets in the process's arguments."""

from __future__ import annotations

import pytest

from provision.stacks.builds import client_arguments

SOCKET = "unix:///var/run/docker.sock"
PROXY = "http://ann:sesame@proxy:3128"


@pytest.mark.parametrize(
    "name",
    ["TOKEN", "SSH_PRIVATE_KEY", "DOCKER_PASSWORD", "LD_SDK_KEY", "NPM_PROXY", "https_proxy"],
)
def test_a_secret_is_passed_in_the_environment(name: str) -> None:
    assert client_arguments({name: PROXY}, {}, SOCKET) == ([f"--build-arg={name}"], {name: PROXY})


@pytest.mark.parametrize("name", ["PATH", "DOCKER_HOST", "LD_PRELOAD", "HTTP_PROXY"])
def test_an_argument_does_not_change_a_setting_of_the_client(name: str) -> None:
    options, environment = client_arguments({name: "new"}, {name: "own"}, SOCKET)
    assert (options, environment) == ([f"--build-arg={name}=new"], {name: "own"})


def test_the_client_does_not_use_the_proxy_of_a_build_for_its_engine() -> None:
    _, environment = client_arguments({"HTTP_PROXY": PROXY}, {"no_proxy": "a"}, "tcp://b:2376")
    assert environment["NO_PROXY"] == "a,b"
