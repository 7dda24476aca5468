"""`verify` logs in once per node, as sshd's journal shows."""

import pytest

from tests.integration.cluster.conftest import CommandLine

pytestmark = [pytest.mark.cluster, pytest.mark.long, pytest.mark.timeout(900)]

# The second command has to start while the first one keeps the node's agent busy.
OWN_TEST = """
from concurrent.futures import ThreadPoolExecutor

def test_commands_meet(host):
    meet = "touch /run/met.%s; timeout 50 sh -c 'until rm /run/met.%s; do sleep 0.1; done'"
    with ThreadPoolExecutor() as pool:
        list(pool.map(host.check_output, [meet % (1, 2), meet % (2, 1)]))
"""


def logins(cluster: CommandLine, number: int) -> int:
    """Return the logins on a node so far, including that of this question."""
    journal = cluster.on(number, "journalctl --sync; journalctl -q -t sshd -t sshd-session")
    return journal.count("Accepted publickey")


def test_all_checks_and_own_tests_share_one_login_per_node(cluster: CommandLine) -> None:
    (cluster.folder / "test_own.py").write_text(OWN_TEST)
    before = {number: logins(cluster, number) for number in (1, 2, 3)}
    cluster.run("verify", "test_own.py")
    assert [logins(cluster, number) - 1 - before[number] for number in before] == [1, 1, 1]


def test_a_node_that_allows_one_session_per_login_passes(cluster: CommandLine) -> None:
    setting = "echo MaxSessions 1 > /etc/ssh/sshd_config.d/00-sessions.conf"
    cluster.on(1, f"{setting} && systemctl restart ssh")
    (cluster.folder / "test_own.py").write_text(OWN_TEST)  # The built-in checks may need only one.
    before = logins(cluster, 1)
    cluster.run("verify", "test_own.py")
    assert logins(cluster, 1) - 1 - before > 1
