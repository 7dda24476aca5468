"""Rotate a swarm's tokens and CA, and promote, demote and unlock its managers.

The tests share one cluster and depend on their order.
"""

import json

import pytest

from tests.integration.cluster.conftest import CommandLine
from tests.integration.cluster.swarm.queries import (
    OPTIONS,
    nodes,
    nodes_of_service,
    raft_peers,
)

pytestmark = [
    pytest.mark.cluster,
    pytest.mark.long,
    pytest.mark.scenario,
    pytest.mark.usefixtures("web"),
    pytest.mark.timeout(1200),
]


def tokens(lab: CommandLine, *options: str) -> dict[str, str]:
    tokens: dict[str, str] = json.loads(
        lab.run("swarm", "tokens", "--json", *options, timeout=120).stdout
    )["tokens"]
    return tokens


def test_tokens_are_masked_by_default_and_rotated_separately(lab: CommandLine) -> None:
    old_tokens = tokens(lab, "--show")
    assert lab.on(1, "docker swarm join-token -q worker").strip() == old_tokens["worker"]
    masked_output = lab.run("swarm", "tokens").stdout
    assert not any(token in masked_output for token in old_tokens.values())
    output = lab.run("swarm", "rotate-tokens", "worker").stdout
    new_tokens = tokens(lab, "--show")
    assert new_tokens["worker"] != old_tokens["worker"]
    assert new_tokens["manager"] == old_tokens["manager"]
    assert new_tokens["worker"] not in output


def test_rotate_ca_replaces_the_certificates_of_all_nodes(lab: CommandLine) -> None:
    old_tokens = tokens(lab, "--show")
    output = lab.run("swarm", "rotate-ca").stdout
    assert "4 of 4 nodes have a certificate of the new CA" in output
    new_tokens = tokens(lab, "--show")
    digests = {token.split("-")[2] for token in (*old_tokens.values(), *new_tokens.values())}
    assert len(digests) == 2
    details = lab.on(1, "docker node inspect $(docker node ls -q)")
    assert len({node["Description"]["TLSInfo"]["TrustRoot"] for node in json.loads(details)}) == 1


def test_a_promoted_node_is_a_manager_and_consul_server_until_demoted(lab: CommandLine) -> None:
    lab.run("node", "promote", "4")
    assert nodes(lab)[4]["swarm"] == "manager"
    assert raft_peers(lab) == [1, 2, 3, 4]
    leader = next(number for number, row in nodes(lab).items() if row["swarm"] == "leader")
    output = lab.run("node", "demote", str(leader)).stdout
    assert "3 of 4 managers would remain: 1 failure tolerated" in output
    assert nodes(lab)[leader]["swarm"] == "worker"
    assert nodes(lab)[leader]["consul"] == "client, alive"
    assert len(raft_peers(lab)) == 3
    lab.run("node", "promote", str(leader))
    lab.run("node", "demote", "4")
    assert raft_peers(lab) == [1, 2, 3]


def test_commands_refuse_to_break_a_quorum(lab: CommandLine) -> None:
    refused = lab.run("node", "demote", "3", expect=2).stderr
    assert "2 of 3 managers would remain: no further failure tolerated" in refused
    assert nodes(lab)[3]["swarm"] != "worker"
    unconfirmed = lab.run("up", "--nodes", "3", expect=2)
    assert "--yes" in unconfirmed.stderr
    assert set(nodes(lab)) == {1, 2, 3, 4}


def test_unlock_unlocks_restarted_managers(lab: CommandLine) -> None:
    lab.run("swarm", "autolock", "on")
    secrets = lab.state / "group_vars" / "all" / "secrets.yml"
    assert "swarm_unlock_key: SWMKEY-1-" in secrets.read_text()
    assert secrets.stat().st_mode & 0o777 == 0o600
    for number in (2, 3):  # With two of three managers locked, no manager can return the key.
        lab.on(number, "systemctl restart docker")
    read_state = "docker info --format '{{.Swarm.LocalNodeState}}'"
    assert lab.on(2, read_state).strip() == "locked"
    output = lab.run("swarm", "unlock").stdout
    assert "SWMKEY" not in output
    assert {row["state"] for row in nodes(lab).values()} == {"ready"}
    assert lab.run("swarm", "unlock").stdout.strip() == "no manager is locked"
    old_key = lab.run("swarm", "unlock-key", "--show").stdout
    assert lab.run("swarm", "unlock-key", "--rotate", "--show").stdout != old_key
    lab.run("swarm", "autolock", "off")
    assert "swarm_unlock_key" not in secrets.read_text()


WRONG_KEYS = """
curl -s --unix-socket /run/docker.sock -H 'Content-Type: application/json' \\
    -d '{"UnlockKey": "SWMKEY-1-AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA"}' \\
    'http://docker/swarm/unlock?[1-40]'
"""
"""Each attempt runs the race that `has_lost_networks` describes, and one loss is enough."""


def test_unlock_repairs_a_manager_that_has_lost_its_overlay_networks(lab: CommandLine) -> None:
    lab.run("swarm", "autolock", "on")
    for _ in range(20):
        lab.on(3, f"systemctl reset-failed docker; systemctl restart docker; {WRONG_KEYS}")
        if "regain overlay networks" in lab.run("swarm", "unlock").stdout:
            break
    else:
        pytest.fail("Docker has not lost the race")
    on_it = f"--constraint node.hostname=={lab.node(3)} {OPTIONS}"
    lab.on(1, f"docker service create -q --name back {on_it} provision/probe:1 sleep 1d")
    assert nodes_of_service(lab, "back") == [3]
    lab.on(1, "docker service rm back")
    lab.run("swarm", "autolock", "off")


def test_every_check_passes_after_all_operations(lab: CommandLine) -> None:
    assert not any(lab.verify().values())
