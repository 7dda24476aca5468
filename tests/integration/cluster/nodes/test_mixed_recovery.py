"""Back up, recover and restore a swarm on three Debian releases.

The tests share one cluster and depend on their order.
"""

import pytest

from tests.integration.cluster.conftest import CommandLine
from tests.integration.cluster.nodes.mixed import (
    assert_swarm_is_healthy,
    start_service,
    wait_for_output,
    wait_for_service,
)

pytestmark = [
    pytest.mark.cluster,
    pytest.mark.long,
    pytest.mark.scenario,
    pytest.mark.timeout(2400),
]


@pytest.fixture(scope="module")
def older_engines() -> dict[int, str]:
    """Give each node the Engine of its own release, so that a backup moves between versions."""
    return {}


@pytest.fixture(scope="module", autouse=True)
def service(cluster: CommandLine) -> None:
    start_service(cluster)


def test_a_backup_is_encrypted_and_readable_only_by_its_owner(cluster: CommandLine) -> None:
    password = cluster.folder / "password"
    password.write_text("secret words")
    file = cluster.folder / "kept.backup"
    cluster.on(1, "echo text | docker config create last-write -")
    output = cluster.run(
        "swarm", "backup", str(file), "--vault-password-file", str(password)
    ).stdout
    assert "encrypted" in output
    assert file.read_bytes().startswith(b"$ANSIBLE_VAULT")
    assert file.stat().st_mode & 0o077 == 0
    refused = cluster.run("swarm", "restore", "--yes", str(file), expect=4)
    assert "no vault password was given" in refused.stderr
    options = ("--vault-password-file", str(password), str(file))
    refused = cluster.run("swarm", "restore", "--yes", *options, expect=2)
    assert "these nodes are in a swarm" in refused.stderr
    assert_swarm_is_healthy(cluster)


def test_a_lost_quorum_is_recovered_only_after_confirmation(cluster: CommandLine) -> None:
    refused = cluster.run("recover", "swarm", "--yes", expect=2)
    assert "the swarm has a quorum" in refused.stderr
    cluster.run("machine", "stop", cluster.node(3))
    cluster.on(2, "docker swarm leave --force")
    preview = cluster.run("recover", "swarm", expect=2)
    assert f"discarded: {cluster.node(2)} (has no state)" in preview.stdout
    assert f"discarded: {cluster.node(3)} (cannot be reached)" in preview.stdout
    assert "use --yes to confirm it" in preview.stderr
    output = cluster.run("recover", "swarm", "--yes").stdout
    assert f"removed from the swarm: {cluster.node(2)}, {cluster.node(3)}" in output


def test_a_returning_manager_of_an_old_swarm_must_be_recovered(cluster: CommandLine) -> None:
    cluster.run("machine", "start", cluster.node(3))
    refused = cluster.run("bootstrap", "swarm", expect=2, timeout=900)
    assert f"provision recover manager {cluster.node(3)}" in refused.stdout
    healthy_manager = cluster.run("recover", "manager", "--yes", cluster.node(1), expect=2)
    assert "is connected to a leader" in healthy_manager.stderr
    cluster.run("recover", "manager", "--yes", cluster.node(3))
    cluster.run("bootstrap", "swarm", timeout=900)
    assert_swarm_is_healthy(cluster)
    wait_for_service(cluster, 1)


def test_a_backup_is_restored_on_another_node(cluster: CommandLine) -> None:
    password, file = cluster.folder / "password", cluster.folder / "kept.backup"
    for number in (1, 2, 3):
        cluster.on(number, "docker swarm leave --force")
    options = ("--vault-password-file", str(password), "--node", "3", str(file))
    output = cluster.run("swarm", "restore", "--yes", *options, timeout=1800).stdout
    assert "changed its address in the swarm" in output
    assert "last-write" in cluster.on(3, "docker config ls")
    assert_swarm_is_healthy(cluster)
    wait_for_service(cluster, 3)
    address = cluster.on(3, "docker info -f '{{.Swarm.NodeAddr}}:2377'").strip()
    cluster.on(3, "systemctl restart docker")
    # If this node was the leader, its new address is known only after an election.
    wait_for_output(cluster, 3, "docker node inspect self -f '{{.ManagerStatus.Addr}}'", address)
