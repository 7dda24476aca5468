"""`up` downloads nothing if it has nothing to change."""

import uuid
from pathlib import Path

import docker
import pytest

from tests import software
from tests.integration.cluster.conftest import CommandLine
from tests.integration.command_line import changes
from tests.integration.conftest import image_with_docker

pytestmark = [pytest.mark.cluster, pytest.mark.timeout(900)]

WATCH_APT = """
rm -rf /var/lib/apt/lists/* /var/lib/apt/periodic/* && touch -d @0 /var/lib/apt/lists
echo 'APT::Update::Pre-Invoke {"echo update >>/run/apt-calls";};' >/etc/apt/apt.conf.d/99watch
: >/run/apt-calls
"""
"""Make the package lists outdated, and record every `apt-get update` in /run/apt-calls."""


def test_up_needs_neither_package_lists_nor_the_image_until_something_is_missing(
    tmp_path: Path,
) -> None:
    cluster = CommandLine(tmp_path, f"t{uuid.uuid4().hex[:6]}")
    engine, image = docker.from_env(), f"127.0.0.1:1/{cluster.cluster}:1"
    engine.images.get(image_with_docker()).tag(image)
    up = ("up", "--nodes", "1", "--driver", "docker", *software.OPTIONS, "-e", "consul_dns=true")
    try:
        try:
            cluster.run(*up, "--image", image)
        finally:
            engine.images.remove(image)  # only this name
        cluster.on(1, WATCH_APT)
        assert changes(cluster.run(*up).stdout) == 0
        assert cluster.on(1, "cat /run/apt-calls") == ""

        cluster.run(*up, "-e", '{"docker_extra_packages": ["tree"]}')
        assert cluster.on(1, "cat /run/apt-calls") == "update\n"
        cluster.on(1, "command -v tree")
    finally:
        if cluster.state.exists():
            cluster.run("down", "--yes", expect=None)
