"""Consul keeps its data through a lost leader, a rolling upgrade and a lost quorum.

The tests share one cluster and depend on their order.
"""

import json
import re
import subprocess
import time
from collections.abc import Callable

import pytest

from tests.integration.cluster.conftest import CommandLine
from tests.integration.cluster.consul.queries import assert_consul_is_healthy, kv
from tests.waiting import eventually

pytestmark = [
    pytest.mark.cluster,
    pytest.mark.long,
    pytest.mark.scenario,
    pytest.mark.usefixtures("secured"),
    pytest.mark.timeout(900),
]


def test_a_drill_is_refused_until_the_cluster_allows_it(lab: CommandLine) -> None:
    refused = lab.run("drill", "consul-leader", expect=2)
    assert "does not allow drills" in refused.stderr
    (lab.state / "group_vars" / "all" / "drills.yml").write_text("drills: allowed\n")


def test_no_write_is_lost_when_the_leader_dies(lab: CommandLine) -> None:
    report = json.loads(lab.run("drill", "consul-leader", "--json", "-").stdout)
    assert report["passed"]
    new_leader = next(
        measurement for measurement in report["measurements"] if measurement["name"] == "new leader"
    )
    assert new_leader["seconds"] > new_leader["minimum"] > 0
    assert any(
        "no acknowledged write is lost" in check["description"] for check in report["checks"]
    )


def test_a_rolling_upgrade_loses_no_writes(
    lab: CommandLine, assert_no_lost_writes: Callable[[], None]
) -> None:
    """Change the version number in the program; no other version is available everywhere."""
    program = lab.folder / "consul"
    ssh = ["ssh", "-F", str(lab.state / "ssh_config"), lab.node(1)]
    original = subprocess.check_output([*ssh, "cat $(command -v consul)"])
    version = re.search(r"v([\d.]+)", lab.on(1, "consul version"))
    assert version is not None
    newer = f"{version[1][:-1]}9"
    program.write_bytes(original.replace(version[1].encode(), newer.encode()))
    peers = lab.run("consul", "operator", "raft", "list-peers").stdout
    leader = re.search(r"^(\S+) .* leader ", peers, re.MULTILINE)
    assert leader is not None
    output = lab.run("consul", "upgrade", "--file", str(program)).stdout
    assert_no_lost_writes()
    order = re.findall(rf"^(\S+): {version[1]} -> {newer}$", output, re.MULTILINE)
    assert (order[2], order[3]) == (leader[1], lab.node(4))
    for number in range(1, 5):
        executable = lab.on(number, "readlink /proc/$(pidof consul)/exe").strip()
        assert executable == "/usr/local/bin/consul"
    refused = lab.run("consul", "upgrade", "--version", "1.2.3", expect=2)
    assert "may not be able to read the data" in refused.stderr
    program.write_bytes(original)
    refused = lab.run("consul", "upgrade", "--file", str(program), expect=2)
    assert re.search(rf"Consul {version[1]}\S* may not be able to read the data", refused.stderr)
    # A node without the program stands for a new node, which would need another image.
    lab.on(4, "rm -f /usr/local/bin/consul /usr/bin/consul")
    old_request = ("-e", "consul_source=release", "-e", f"consul_version={version[1]}")
    output = lab.run("up", *old_request).stdout
    assert re.search(rf"Consul {version[1]} is declared, but {newer}\S* is installed", output)
    assert all(f"v{newer}" in lab.on(number, "consul version") for number in (1, 4))
    assert_consul_is_healthy(lab)


def test_bootstrap_repairs_an_agent_that_others_list_as_leaving(lab: CommandLine) -> None:
    """Block the agent's gossip during `force-leave`, so that it cannot refute its removal.

    The last node also needs a restart, because the previous test has replaced its program.
    """
    rule = "INPUT -p udp --dport 8301 -j DROP"
    lab.on(3, f"iptables -w -I {rule}")
    lab.run("consul", "force-leave", lab.node(3))
    lab.on(3, f"sleep 3; iptables -w -D {rule}")
    lab.run("bootstrap", "consul")
    assert "leaving" not in lab.run("consul", "members").stdout


@pytest.mark.parametrize("number", [1, 2])
def test_bootstrap_reconnects_a_server_that_has_joined_only_itself(lab, number):
    """A server starts after a long outage, before it can reach the others."""
    rule = "OUTPUT ! -o lo -p tcp --dport 8301 -j REJECT"
    lab.on(number, "systemctl stop consul")
    eventually(
        lambda: lab.run("consul", "--node", lab.node(3), "members").stdout,
        "the others list the server as left",
        accept=re.compile(rf"^{lab.node(number)} +\S+ +left", re.MULTILINE).search,
        timeout=180,
        interval=3,
    )
    lab.on(number, f"iptables -w -I {rule}; systemctl start --no-block consul")
    this_run = "_SYSTEMD_INVOCATION_ID=$(systemctl show -p InvocationID --value consul)"
    eventually(
        lambda: "Join cluster completed" in lab.on(number, f"journalctl {this_run}"),
        "the server has stopped trying to join",
        interval=2,
    )
    lab.on(number, f"iptables -w -D {rule}")
    lab.run("bootstrap", "consul")
    assert_consul_is_healthy(lab)


def test_a_lost_quorum_is_recovered_only_after_confirmation(lab: CommandLine) -> None:
    refused = lab.run("recover", "consul", "--yes", expect=2)
    assert "Consul has a quorum" in refused.stderr
    lost_servers = [2, 3]
    for number in lost_servers:
        lab.on(number, "systemctl kill -s SIGKILL consul; systemctl stop consul")
        lab.on(number, "rm -rf /var/lib/consul/*")
    kv(lab, "put", "other", "x", expect=1)
    preview = lab.run("recover", "consul", expect=2)
    assert f"discarded: {lab.node(2)} (has no data)" in preview.stdout
    assert "use --yes to confirm it" in preview.stderr
    lab.run("recover", "consul", "--yes")
    kv(lab, "put", "other", "x")
    assert kv(lab, "get", "kept") == "before"
    lab.run("bootstrap", "consul")
    for _ in range(60):
        if not any(lab.verify("-k", "consul and (peers or autopilot)", expect=None).values()):
            break
        time.sleep(1)
    assert_consul_is_healthy(lab)
