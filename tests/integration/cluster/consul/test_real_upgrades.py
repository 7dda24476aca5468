"""Upgrade a cluster through the programs in PROVISION_TEST_CONSUL, while keys are written.

With fewer than two programs, test_outages_and_upgrades.py still upgrades to a renumbered copy.
"""

import subprocess

import pytest

from tests.integration.cluster.existing.servers import SMALL, command_line
from tests.software import CONSUL_PROGRAMS

__test__ = len(CONSUL_PROGRAMS) > 1

pytestmark = [
    pytest.mark.cluster,
    pytest.mark.long,
    pytest.mark.scenario,
    pytest.mark.timeout(1800),
]


@pytest.fixture(scope="module")
def lab(tmp_path_factory):
    lab = command_line(tmp_path_factory.mktemp("workspace"))
    try:
        lab.run("up", "--nodes", "4", *SMALL, "-e", f"consul_file='{CONSUL_PROGRAMS[0]}'")
        lab.run("bootstrap", "consul")
        lab.run("consul", "kv", "put", "color", "blue")
        yield lab
    finally:
        lab.run("down", "--yes", expect=None)


@pytest.mark.parametrize("program", CONSUL_PROGRAMS[1:], ids=lambda path: path.name)
def test_an_upgrade_loses_no_writes(lab, assert_no_lost_writes, program):
    lab.run("consul", "upgrade", "--file", str(program), timeout=1500)
    assert_no_lost_writes()
    version = subprocess.check_output([program, "version"], text=True).splitlines()[0]
    for number in range(1, 5):
        assert lab.on(number, "/proc/$(pidof consul)/exe version").splitlines()[0] == version
    assert lab.run("consul", "kv", "get", "color").stdout.strip() == "blue"
    assert not any(lab.verify("-k", "consul").values())
