"""Run the commands that break and recover the quorums of three managers."""

import pytest

from tests.contract.outputs import DRILL, assert_outputs_kept, printed
from tests.integration.cluster.every_command.lab import names

pytestmark = [pytest.mark.cluster, pytest.mark.scenario, pytest.mark.timeout(900)]

NODES = 3
COMMANDS = names(
    "up, bootstrap, drill, node demote, node remove, recover swarm, recover consul, "
    "recover manager, node ls, inventory, status, verify, down"
)


def test_a_drill_passes(lab):
    (lab.state / "group_vars/all/drills.yml").write_text("drills: allowed\n")
    assert_outputs_kept(printed(lab.run, lab.cluster, (DRILL,)), lab.cluster)


def test_a_node_is_demoted_and_removed(lab):
    lab("node demote 3 --force")
    assert lab.row(3)["swarm"] == "worker"
    lab("node remove 3 --yes")
    assert lab.nodes == [lab.node(1), lab.node(2)]


def test_both_quorums_are_recovered(lab):
    lab.on(2, "systemctl kill -s KILL consul; systemctl stop consul docker.socket docker")
    lab.on(2, "rm -rf /var/lib/consul/*")
    lab("recover swarm --yes")
    lab("recover consul --yes")
    lab.on(2, "systemctl start docker")
    lab("recover manager 2 --yes")
    lab("bootstrap")
    lab("node demote 2 --force")
    lab.assert_has_its_data()


def test_the_cluster_is_verified_and_has_its_data(lab):
    lab.finish()
