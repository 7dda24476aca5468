"""Create a cluster that downloads everything from the internet.

Debian's image comes from a registry, Docker from Docker's repository, and Consul from HashiCorp.
"""

import re

import docker
import pytest

from tests.defaults.proofs import CONSUL, Software
from tests.integration.command_line import changes
from tests.integration.online.conftest import Online

pytestmark = [pytest.mark.cluster, pytest.mark.long, pytest.mark.timeout(1800)]


def test_up_installs_from_a_registry_and_the_vendors_releases(online: Online) -> None:
    for pattern in (
        r"node image: building provision-node:\S+ from 127\.0\.0\.1:\d+/library/debian:bookworm",
        r"Docker from https://\S+/linux: \S+ answers",
        r"Install the selected version\] \*+\n(?!skipping)",
        r"Consul from release: https://\S+/consul has 1\.8\.7",
    ):
        assert re.search(pattern, online.up_output), (
            f"{pattern}\n{online.up_output}\n{online.requests}"
        )
    packages = online.cluster.on(1, "dpkg-query -W -f '${Package} ' 'docker*' 'containerd*'")
    assert {"docker-ce", "docker-ce-cli", "containerd.io"} <= set(packages.split())
    assert "/usr/local/bin/consul" in online.cluster.on(1, "command -v consul")


def test_the_proof_of_the_defaults_accepts_only_this_docker(online: Online) -> None:
    software = Software.read(lambda command: online.cluster.on(1, command))
    assert software.system == "debian 12"
    assert software.stand_ins() == [f"Consul is 1.8.7, not {CONSUL}"]


def test_up_without_changes_downloads_nothing(online: Online) -> None:
    online.cluster.on(1, "rm -rf /var/lib/apt/lists/*")
    requests = list(online.requests)
    sources = "docker_source=docker-ce consul_source=release"
    assert changes(online.cluster.run("up", "-e", online.variables, "-e", sources).stdout) == 0
    assert online.requests == requests
    assert online.cluster.on(1, "ls /var/lib/apt/lists") == ""


def test_every_check_passes_with_the_containerd_image_store(online: Online) -> None:
    assert "containerd" in online.cluster.on(1, "docker info -f '{{.DriverStatus}}'")
    assert not any(online.cluster.verify().values())


def test_an_image_is_recognized_if_its_id_differs_on_the_nodes(online: Online) -> None:
    """The IDs differ because the nodes use a different image store than this machine."""
    cluster, engine = online.cluster, docker.from_env()
    name = f"{cluster.cluster}:1"
    cluster.run("image", "pack", name, "--program", "/bin/true", "-o", "true.tar")
    assert "3 loaded" in cluster.run("image", "push", "true.tar").stdout
    (local_image,) = engine.images.load((cluster.folder / "true.tar").read_bytes())
    try:
        assert "3 already present" in cluster.run("image", "push", name).stdout
    finally:
        engine.images.remove(name)
    assert str(local_image.id) not in cluster.on(1, f"docker image inspect -f '{{{{.Id}}}}' {name}")
    assert "3 already present" in cluster.run("image", "push", "true.tar").stdout


def test_the_web_example_is_deployed_with_its_image(online: Online) -> None:
    online.cluster.run("deploy", "example", "web")
