"""Plan changes of a swarm, and restart, remove and replace its nodes.

The tests share one cluster and depend on their order.
"""

import json
import os
import random
import signal
import subprocess
import sys
import threading
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path

import pytest

from tests.integration.cluster.conftest import CommandLine
from tests.integration.cluster.swarm.queries import (
    OPTIONS,
    nodes,
    nodes_of_service,
    raft_peers,
)
from tests.waiting import eventually

pytestmark = [
    pytest.mark.cluster,
    pytest.mark.long,
    pytest.mark.scenario,
    pytest.mark.usefixtures("web"),
    pytest.mark.timeout(1200),
]


def consul_members(lab: CommandLine) -> list[int]:
    """Return the numbers of all nodes that Consul lists, in any state."""
    lines = lab.run("consul", "members").stdout.splitlines()[1:]
    return sorted(int(line.split()[0].rpartition("-")[2]) for line in lines)


def test_a_plan_changes_nothing(lab: CommandLine) -> None:
    state = (lab.state / "state.json").read_bytes()
    plan = json.loads(lab.run("plan", "--nodes", "3", "--json").stdout)
    assert [(change["change"], change["node"]) for change in plan["changes"]] == [
        ("remove", lab.node(4))
    ]
    lab.run("plan", "--nodes", "3", "--exit-on-change", expect=3)
    assert (lab.state / "state.json").read_bytes() == state
    assert "nothing would change" in lab.run("plan").stdout


def test_a_rolling_restart_of_engines_keeps_services_running(lab: CommandLine) -> None:
    service = f"docker service create -q --name steady --replicas 2 {OPTIONS}"
    command = f"sleep {random.randrange(10**8, 10**9)}"  # no other process has this command
    lab.on(1, f"{service} provision/probe:1 {command}")
    variables = lab.state / "group_vars" / "all" / "own.yml"
    variables.write_text("docker_log_max_file: 2\n")
    changes = json.loads(lab.run("plan", "--json").stdout)["changes"]
    names = {lab.node(number) for number in nodes(lab)}
    assert {change["node"] for change in changes if change["change"] == "restart"} == names
    assert {change["what"] for change in changes if change["change"] == "configure"} == {
        "Configure Docker",
        "log-opts.max-file: 3 -> 2",
    }
    start_times = {name: _engine_start_time(name) for name in names}
    with _watch_process(command) as samples:
        lab.run("up")
    assert all(_engine_start_time(name) != start_times[name] for name in names)
    assert samples
    assert all(samples)
    assert {node["availability"] for node in nodes(lab).values()} == {"active"}
    assert "nothing would change" in lab.run("plan").stdout
    lab.on(1, "docker service rm steady")


def _engine_start_time(name: str) -> str:
    """Return when a node's Docker Engine started."""
    command = ["docker", "exec", name, "stat", "-c", "%y", "/var/run/docker.pid"]
    return subprocess.run(command, capture_output=True, text=True, check=True).stdout


@contextmanager
def _watch_process(command: str) -> Iterator[list[bool]]:
    """Check repeatedly whether a command runs on any node, until the block ends.

    The processes of container nodes are visible on this machine.
    """
    samples: list[bool] = []
    stopped = threading.Event()

    def sample() -> None:
        while not stopped.wait(0.5):
            samples.append(command in _command_lines())

    thread = threading.Thread(target=sample)
    thread.start()
    try:
        yield samples
    finally:
        stopped.set()
        thread.join()


def _command_lines() -> Iterator[str]:
    for process in Path("/proc").glob("[0-9]*"):
        with suppress(OSError):  # the process has ended
            yield (process / "cmdline").read_text(errors="replace").replace("\0", " ").strip()


def test_up_completes_a_killed_removal_of_a_node(lab: CommandLine) -> None:
    command = [sys.executable, "-m", "provision", "--cluster", lab.cluster]
    process = subprocess.Popen(
        [*command, "up", "-v", "--nodes", "3", "--yes"],
        cwd=lab.folder,
        stdout=subprocess.PIPE,
        text=True,
        env=dict(os.environ, NO_COLOR="1", PYTHONUNBUFFERED="1"),
    )
    assert process.stdout is not None
    for line in process.stdout:
        if f"{lab.node(4)}: left the swarm" in line:
            process.send_signal(signal.SIGKILL)
            break
    process.wait()
    assert lab.node(4) in lab.nodes
    lab.run("up", "--nodes", "3", "--yes")
    assert set(nodes(lab)) == {1, 2, 3}
    assert consul_members(lab) == raft_peers(lab) == [1, 2, 3]
    catalog = lab.run("consul", "catalog", "nodes").stdout
    assert lab.node(4) not in catalog
    containers = subprocess.run(
        ["docker", "ps", "-aq", "--filter", f"name=^{lab.node(4)}$"], capture_output=True, text=True
    )
    assert containers.stdout == ""
    eventually(
        lambda: len(nodes_of_service(lab, "web")) == 4, "all replicas run on the remaining nodes"
    )


def test_a_replaced_manager_keeps_its_name_role_and_labels(
    lab: CommandLine,
) -> None:
    lab.run("node", "label", "3", "rack=7")
    read_id = "docker node inspect --format '{{.ID}}' " + lab.node(3)
    old_id = lab.on(1, read_id)
    variables = lab.state / "host_vars" / f"{lab.node(3)}.yml"
    variables.parent.mkdir(exist_ok=True)
    variables.write_text("owner: ann\n")
    lab.run("node", "replace", "3", "--yes")
    assert variables.exists()
    assert lab.on(1, read_id) != old_id
    node = nodes(lab)[3]
    assert (node["swarm"], node["state"], node["labels"]) == ("manager", "ready", {"rack": "7"})
    assert consul_members(lab) == raft_peers(lab) == [1, 2, 3]


def test_every_check_passes_after_all_operations(lab: CommandLine) -> None:
    assert not any(lab.verify().values())
