"""Form a swarm on three Debian releases, and upgrade its Docker Engines.

The tests share one cluster and depend on their order.
"""

import json
import os
import re
import signal
import subprocess
import sys

import pytest

from tests.integration.cluster.conftest import CommandLine
from tests.integration.cluster.nodes.mixed import (
    assert_swarm_is_healthy,
    start_service,
    wait_for_service,
)
from tests.integration.command_line import changes
from tests.waiting import eventually

pytestmark = [
    pytest.mark.cluster,
    pytest.mark.long,
    pytest.mark.scenario,
    pytest.mark.timeout(2400),
]


def docker_versions(cluster: CommandLine) -> list[str]:
    """Return the Docker version of each node, without the suffix of the distribution."""
    nodes = json.loads(cluster.run("status", "--json", expect=None).stdout)["nodes"]
    return [re.sub(r"[^0-9.].*", "", node["docker"]) for node in nodes]


def test_three_debian_releases_form_one_cluster(cluster: CommandLine) -> None:
    nodes = cluster.wait_until_healthy()["nodes"]
    assert [node["system"] for node in nodes] == ["Debian 11", "Debian 12", "Debian 13"]
    assert docker_versions(cluster)[:2] == ["20.10.5", "20.10.5"]
    assert not any(cluster.verify().values())
    refused = cluster.run("up", "--node-release", "2=trixie", expect=2)
    assert f"{cluster.node(2)} runs bookworm" in refused.stderr


def test_up_refuses_an_unsupported_system_before_any_change(cluster: CommandLine) -> None:
    cluster.on(3, "cp /usr/lib/os-release /root/kept")
    cluster.on(3, "printf 'ID=fedora\\nVERSION_ID=41\\n' > /usr/lib/os-release")
    try:
        output = cluster.run("up", expect=2).stdout
    finally:
        cluster.on(3, "cp /root/kept /usr/lib/os-release")
    assert "Role docker does not support Fedora 41 on x86_64" in output
    assert changes(output) == 0
    assert "docker : Configure Docker" not in output, "up started to configure a host"


def test_a_rolling_upgrade_continues_after_it_was_killed(cluster: CommandLine) -> None:
    start_service(cluster)
    leader = _move_leader_off_first_node(cluster)
    cluster.run("swarm", "autolock", "on")  # Managers come back locked from backup and upgrade.
    plan = cluster.run("swarm", "upgrade", "--check").stdout
    assert re.search(rf"^{cluster.node(2)} .*docker\.io 20\.10\.5\S* -> 20\.10\.2", plan, re.M)
    assert re.search(rf"^{cluster.node(3)} .*docker\.io 20\.10\.2\S* -> 2[6-9]\.", plan, re.M)
    assert "nothing" in next(line for line in plan.splitlines() if line.startswith(cluster.node(1)))
    assert plan.splitlines()[-1].startswith(f"{leader} "), (
        "the leader is not the last node of the plan"
    )
    _kill_upgrade_while_a_node_is_drained(cluster)
    plan_after_kill = cluster.run("swarm", "upgrade", "--check").stdout
    assert "started" in plan_after_kill
    output = cluster.run("swarm", "upgrade", timeout=1800).stdout
    assert re.search(r"saved the swarm's state in \S+/backups/swarm-", output)
    upgraded = re.findall(r"^(\S+): [0-9.]+\S* -> [0-9.]+\S*, active$", output, re.M)
    assert upgraded[-1] == leader
    new_versions = docker_versions(cluster)
    assert tuple(map(int, re.findall(r"\d+", new_versions[1])[:3])) > (20, 10, 5)
    assert int(new_versions[2].partition(".")[0]) >= 26
    assert "provision.upgrade" not in cluster.on(1, "docker node inspect $(docker node ls -q)")
    assert cluster.on(3, "docker version --format '{{.Client.Version}}'").startswith("2")
    assert_swarm_is_healthy(cluster)
    wait_for_service(cluster, 1)
    second_output = cluster.run("swarm", "upgrade").stdout
    assert "all nodes have the latest version" in second_output
    cluster.run("swarm", "autolock", "off")


def _move_leader_off_first_node(cluster: CommandLine) -> str:
    """Make a node with an older Engine the leader, and return its name.

    The first node already has the newest Engine, so the upgrade skips it even if it is the leader.
    """
    # The Engine stays off until another node leads. If it returned within the election timeout of
    # 10 to 20 s, its node could be elected again.
    cluster.on(1, "systemctl stop docker.socket docker")
    leader = _wait_for_listed_node(cluster, rf"^(?!{cluster.node(1)} )(\S+) Leader$")
    cluster.on(1, "systemctl start docker.socket docker")
    _wait_for_listed_node(cluster, rf"^({cluster.node(1)}) Reachable$")
    return leader


def _wait_for_listed_node(cluster: CommandLine, pattern: str) -> str:
    """Wait until a line of `docker node ls` matches the pattern, and return its first group."""
    list_nodes = "docker node ls --format '{{.Hostname}} {{.ManagerStatus}}'"
    return eventually(
        lambda: re.search(pattern, cluster.on(2, list_nodes, check=False), re.M),
        f"the second node lists {pattern}",
    )[1]


def _kill_upgrade_while_a_node_is_drained(cluster: CommandLine) -> None:
    command = [sys.executable, "-m", "provision", "--cluster", cluster.cluster, "swarm", "upgrade"]
    with subprocess.Popen(
        command,
        cwd=cluster.folder,
        stdout=subprocess.PIPE,
        text=True,
        process_group=0,
        env=dict(os.environ, NO_COLOR="1", PYTHONUNBUFFERED="1"),
    ) as process:
        assert process.stdout is not None
        for line in process.stdout:
            if line.rstrip().endswith("drained"):
                break
        os.killpg(process.pid, signal.SIGKILL)
