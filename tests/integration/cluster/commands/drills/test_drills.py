"""Run drills on a cluster of three nodes, including drills that are interrupted or killed.

Drills are slow because the swarm needs at least 9 seconds to report a lost manager, and 35 seconds
to move the tasks of a lost leader. `consul-leader` runs on the cluster of the Consul tests.
`rolling-restart` is the slowest drill, and runs only in the soak test.
"""

import json
import signal
import subprocess
import sys
import uuid
from collections.abc import Iterator
from functools import partial

import pytest

from tests.contract.outputs import DRILL, assert_outputs_kept
from tests.data_keepers import IMPORT_IMAGE, create_writer, writer_node
from tests.integration.cluster.conftest import CommandLine
from tests.soak.cluster import SoakCluster
from tests.soak.model import Limits, initial_state
from tests.soak.plan import parse
from tests.soak.run import soak
from tests.waiting import eventually

pytestmark = [pytest.mark.cluster, pytest.mark.long, pytest.mark.timeout(1800)]

CHAIN_EXISTS = "iptables -w -n -L PROVISION-DRILL >/dev/null 2>&1"
TIMER_IS_ACTIVE = "systemctl is-active --quiet provision-drill-undo.timer"


@pytest.fixture(scope="module")
def cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[CommandLine]:
    """Create three nodes that allow drills, and remove them afterwards."""
    cluster = CommandLine(tmp_path_factory.mktemp("workspace"), f"d{uuid.uuid4().hex[:6]}")
    try:
        cluster.run("up", "--nodes", "3", "--cpus", "1", "--memory", "1024", "--driver", "docker")
        cluster.run("bootstrap")
        (cluster.state / "group_vars" / "all" / "drills.yml").write_text("drills: allowed\n")
        yield cluster
    finally:
        if cluster.state.exists():
            cluster.run("down", "--yes", expect=None)


@pytest.fixture
def interrupted_drill(cluster: CommandLine) -> Iterator[subprocess.Popen[str]]:
    """Start a drill that isolates node 3, and wait until it has done so."""
    arguments = ["--cluster", cluster.cluster, "drill", "partition", "--node", "3"]
    process = subprocess.Popen(
        [sys.executable, "-m", "provision", *arguments],
        cwd=cluster.folder,
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        text=True,
    )
    try:
        assert process.stdout is not None
        lines = []
        for line in process.stdout:
            lines.append(line)
            if "is isolated from the other nodes" in line:
                break
        else:
            pytest.fail("".join(lines))
        yield process
    finally:
        process.kill()
        process.communicate()


def test_an_interrupted_drill_repairs_the_cluster(
    cluster: CommandLine, interrupted_drill: subprocess.Popen[str]
) -> None:
    assert cluster.on(3, f"{CHAIN_EXISTS} && {TIMER_IS_ACTIVE} && echo cut").strip() == "cut"
    interrupted_drill.send_signal(signal.SIGTERM)
    output, _ = interrupted_drill.communicate(timeout=300)
    assert interrupted_drill.returncode == 99
    assert "interrupted: repairing the fault" in output
    assert f"{cluster.node(3)}: repaired" in output
    remaining = cluster.on(
        3, f"{CHAIN_EXISTS} && echo rules; {TIMER_IS_ACTIVE} && echo timer; true"
    )
    assert remaining == ""
    assert "provision-drill" not in cluster.on(1, "docker service ls")


def test_the_next_drill_repairs_the_damage_of_a_killed_one(
    cluster: CommandLine, interrupted_drill: subprocess.Popen[str]
) -> None:
    interrupted_drill.kill()
    interrupted_drill.wait()
    undo_service = cluster.on(
        3, f"{CHAIN_EXISTS} && {TIMER_IS_ACTIVE} && systemctl cat provision-drill-undo.service"
    )
    assert "PROVISION-DRILL" in undo_service
    report = json.loads(cluster.run("drill", "node-reboot", "--json", "-", timeout=1500).stdout)
    assert report["passed"], report
    assert "repaired the fault of a killed drill" in report["moments"][0]["text"]
    assert (
        cluster.on(3, f"{CHAIN_EXISTS} && echo rules; {TIMER_IS_ACTIVE} && echo timer; true") == ""
    )


@pytest.fixture
def database(cluster: CommandLine) -> Iterator[None]:
    """Run a service with a local volume."""
    for number in (1, 2, 3):
        cluster.on(number, IMPORT_IMAGE)
    manager = partial(cluster.on, 1)
    create_writer(manager, "db")
    eventually(lambda: writer_node(manager, "db"), "db runs")
    yield
    manager("docker service rm db")


@pytest.mark.usefixtures("database")
@pytest.mark.parametrize(
    "name",
    [
        "swarm-leader",
        "node-loss",
        "partition",
    ],
)
def test_a_drill_loses_no_writes_and_reports_plausible_times(
    cluster: CommandLine, name: str
) -> None:
    report = json.loads(cluster.run("drill", name, "--json", "-", timeout=1500).stdout)
    assert report["passed"], report
    assert "service db is constrained to its data" in str(report["moments"])
    copies = [n for n in (1, 2, 3) if "db_data" in cluster.on(n, "docker volume ls --quiet")]
    assert len(copies) == 1
    measurements = [measurement for measurement in report["measurements"] if measurement["minimum"]]
    assert any("run on other nodes" in measurement["name"] for measurement in measurements)
    assert all(measurement["seconds"] >= measurement["minimum"] for measurement in measurements)
    descriptions = " ".join(check["description"] for check in report["checks"])
    assert "no acknowledged write is lost" in descriptions
    assert "the swarm and its nodes have the same IDs as before" in descriptions
    assert "exactly 3 replicas run" in descriptions
    assert_outputs_kept({DRILL: json.dumps(report)}, cluster.cluster)


def test_a_drill_refuses_an_unknown_node(cluster: CommandLine) -> None:
    refused = cluster.run("drill", "node-loss", "--node", "nobody", expect=2)
    assert "has no node 'nobody'" in refused.stderr


def test_a_short_soak_test_passes(cluster: CommandLine) -> None:
    start = initial_state(Limits(most=3), nodes=3)
    steps = ["deploy green to 2", "drain node 3", "activate node 3", "kill dockerd node 3"]
    soak_cluster = SoakCluster(cluster.folder, cluster.cluster, cluster.folder / "soak.log")
    sequence = parse(steps, start)
    result = soak(soak_cluster, ["up"], 4, start, sequence, progress=print)
    assert result.passed
    assert result.acknowledged > 0
    assert result.lines > 0
    assert len(result.steps) == len(steps)
