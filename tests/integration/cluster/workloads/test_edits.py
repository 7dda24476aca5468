"""Generated edits keep the promises of a deployment on real nodes.

EDITS sets their number per image store on three nodes, and EDITS_SEED selects other ones.
"""

import os
import shlex

import pytest

from tests.edits.on_nodes import plots, tell_all
from tests.edits.plots import PITFALLS, Edit, Kind
from tests.integration.cluster.existing.servers import created_cluster
from tests.waiting import eventually

EDITS, SEED = int(os.environ.get("EDITS", "30")), int(os.environ.get("EDITS_SEED", "1"))

pytestmark = [pytest.mark.cluster, pytest.mark.long, pytest.mark.timeout(900 + 60 * EDITS)]


def test_edits_on_one_node_lose_no_row_and_add_no_writer(tmp_path):
    # A database from docker_stack, whose image has a volume below the mounted one.
    edits = [Edit("fail", choice=1), Edit("rename", kill=2), Edit("roll_back")]
    taken_over = ([Kind("below")], True), edits
    with created_cluster(tmp_path, "--nodes", "1", "--no-consul") as lab:
        counts = tell_all(lab, [*plots(10, SEED), *PITFALLS, taken_over], tmp_path)
    assert (counts["edits"], counts["rows"] > 0) == (22, True)


@pytest.mark.parametrize("store", ["classic", "containerd"])
def test_edits_on_three_nodes_lose_no_row_and_add_no_writer(tmp_path, store):
    is_containerd = store == "containerd"
    release = ("--release", "trixie") * is_containerd
    with created_cluster(tmp_path, "--nodes", "3", "--no-consul", *release) as lab:
        is_on = str(is_containerd).lower()
        for node in (1, 2, 3):
            edit = shlex.quote(f'1s/^{{/{{"features": {{"containerd-snapshotter": {is_on}}},/')
            lab.on(node, f"sudo sed -i {edit} /etc/docker/daemon.json")
            lab.on(node, "sudo systemctl restart docker")
        eventually(lambda: lab.on(1, "sudo docker node ls", check=False).count("Ready") == 3)
        assert ("containerd.snapshotter" in lab.on(3, "sudo docker info")) == is_containerd
        counts = tell_all(lab, plots(EDITS, 2 * SEED + is_containerd), tmp_path)
        print(counts)
        assert (counts["edits"], counts["rows"] > 0) == (EDITS, True)
