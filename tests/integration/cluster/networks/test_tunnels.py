"""`env` and `consul env` print working addresses for servers that ssh reaches without a proxy."""

from pathlib import Path

import pytest

from tests.integration.cluster.existing.servers import PACKAGES, command_line
from tests.integration.cluster.networks import clients
from tests.integration.cluster.networks.lab import network_lab

pytestmark = [pytest.mark.cluster, pytest.mark.long, pytest.mark.timeout(900)]


def test_an_ipv6_server_is_used_directly_until_a_firewall_is_in_the_way(tmp_path: Path) -> None:
    (tmp_path / "workspace").mkdir()
    cluster = command_line(tmp_path / "workspace")
    with network_lab(tmp_path, 1) as lab:
        (destination,), (server,) = lab.ipv6_only(), lab.servers

        def working_urls() -> tuple[str, str]:
            docker = clients.exported(cluster, "env", server.name)
            consul = clients.exported(cluster, "consul", "env")
            assert clients.engine_name(docker) == server.name
            assert server.name in clients.consul(consul, "/v1/catalog/nodes")
            return docker["DOCKER_HOST"], consul["CONSUL_HTTP_ADDR"]

        try:
            cluster.run("up", destination, *PACKAGES)
            cluster.run("bootstrap")
            address = destination.removeprefix("root@")
            assert working_urls() == (f"tcp://[{address}]:2376", f"https://[{address}]:8501")
            (tmp_path / "file").write_text("content")
            cluster.run("scp", str(tmp_path / "file"), f"{server.name}:/root/")
            assert server.run("cat /root/file") == "content"
            lab.deny_by_default()
            assert all(map(clients.is_listening, working_urls()))
        finally:
            cluster.run("down", "--forget", "--yes", expect=None)
