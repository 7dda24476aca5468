"""Repeat the three commands after each change that `up` accepts.

The tests share one cluster and depend on their order. test_main_job.py has the short version.
"""

import uuid
from collections.abc import Iterator

import pytest

from tests.integration.cluster.conftest import CommandLine

pytestmark = [pytest.mark.cluster, pytest.mark.scenario, pytest.mark.long, pytest.mark.timeout(900)]

CHANGES = (
    "--nodes 1 --cpus 1 --memory 1024 --driver docker --no-consul",
    "--consul --insecure-consul",
    "--nodes 2",
    "--nodes 3 --secure-consul",
    "--nodes 1",
    "--nodes 4 --managers 3 -e consul_log_level=WARN",
    "--cpus 2 --memory 1536",
    "--drain-managers --autolock",
    "--no-drain-managers --no-autolock",
    "--nodes 3 --managers 1",
    "--managers 3",
    "--nodes 4 --release trixie",
)
NEED_RESTARTS = ("--nodes 3 --secure-consul", "--managers 3")


@pytest.fixture(scope="module")
def lab(tmp_path_factory: pytest.TempPathFactory) -> Iterator[CommandLine]:
    lab = CommandLine(tmp_path_factory.mktemp("workspace"), f"r{uuid.uuid4().hex[:6]}")
    yield lab
    if lab.state.exists():
        lab.run("down", "--yes", expect=None)


def agents(lab: CommandLine) -> set[str]:
    """Return an ID for the process of each running agent."""
    script = "systemctl is-active -q consul && systemctl show -p InvocationID consul"
    numbers = [int(name.rpartition("-")[2]) for name in lab.nodes]
    return {lab.on(number, script, check=False) for number in numbers} - {""}


@pytest.mark.parametrize("change", CHANGES)
def test_the_three_commands_apply_a_change_and_restart_no_agent(
    lab: CommandLine, change: str
) -> None:
    lab.run("up", "--yes", *change.split())
    running = agents(lab)
    result = lab.run("bootstrap", "swarm")
    assert running <= agents(lab)
    output = result.stdout + result.stderr
    assert ("bootstrap consul`" in output) == (change in NEED_RESTARTS), output
    if change in NEED_RESTARTS:
        lab.run("bootstrap", "consul")
    assert not any(lab.verify().values())
