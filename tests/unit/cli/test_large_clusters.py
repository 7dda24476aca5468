"""The output for 30 nodes fits on one screen, and shows the nodes that differ."""

import json
from collections.abc import Callable, Sequence
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest

from provision.access.view import Finding
from provision.cli.app import run
from provision.cluster.commands.status import CheckStatus, NodeStatus, Status
from provision.cluster.connections.each_machine import raise_failures
from provision.cluster.steps.caller import showing
from provision.cluster.up import Up
from provision.errors import MachineError
from provision.machines.driver import Endpoint
from provision.runner import events
from provision.verify.results import CheckResult
from provision.verify.run import Verdict
from tests.declarations import declared
from tests.unit.cluster.static_cluster import static_cluster

SCREEN = 24
NODES = [
    NodeStatus(
        f"n{number}",
        f"127.0.0.{number}",
        "running",
        "",
        "Debian 12",
        "20.10",
        *(("manager", "1.8.7 server") if number <= 3 else ("worker", "1.8.7 client")),
    )
    for number in range(1, 31)
]
NAMES = [node.name for node in NODES]

Command = Callable[..., str]


@pytest.fixture
def command(
    monkeypatch: pytest.MonkeyPatch, tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> Command:
    """Return a function that runs a command with a substitute for its work."""
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path))
    monkeypatch.chdir(tmp_path)

    def output_of(work: Callable[..., Any], name: str, *options: str) -> str:
        module = f"{name}.command" if name in ("up", "bootstrap") else name
        monkeypatch.setattr(f"provision.cluster.commands.{module}.{name}", work)
        run([name, *options])
        text = "".join(capsys.readouterr())
        if not {"-v", "--json"} & set(options):
            assert len(text.splitlines()) <= SCREEN, text
        return text

    return output_of


def status_of(folder: Path, nodes: Sequence[NodeStatus], *findings: Finding) -> Callable[..., Any]:
    checks = [CheckStatus("swarm.nodes", "all nodes are ready", findings)]
    return lambda *_: Status(static_cluster(folder, {}), nodes, checks, [])


def test_status_shows_the_managers_and_the_node_that_differs(
    command: Command, tmp_path: Path
) -> None:
    nodes = [replace(node, docker="24.0") if node.name == "n17" else node for node in NODES]
    status = status_of(tmp_path, nodes)
    rows = command(status, "status").splitlines()[2:8]
    assert [row.split()[0] for row in rows] == ["n1", "n2", "n3", "n4", "and", "n17"]
    assert rows[4] == "  and 25 more like it: n5 to n16, n18 to n30 (-v lists them)"
    assert all(f"\n{name} " in command(status, "status", "-v") for name in NAMES)
    assert len(json.loads(command(status, "status", "--json"))["nodes"]) == 30


def test_status_shows_a_fault_or_a_finding_of_all_nodes_once(
    command: Command, tmp_path: Path
) -> None:
    stopped = [replace(node, state="stopped") for node in NODES]
    text = command(status_of(tmp_path, stopped), "status")
    assert "n1 is stopped (same for 29 more: n2 to n30)" in text
    assert "provision start" in text
    assert "start n1 to n30" in text
    findings = [*(Finding(name, "is down") for name in NAMES), Finding("n9", "is drained")]
    text = command(status_of(tmp_path, NODES, *findings), "status")
    assert "FAIL  n1 is down (same for 29 more: n2 to n30)\nFAIL  n9 is drained" in text


def test_status_marks_the_stopped_node_first_and_not_its_neighbors(
    command: Command, tmp_path: Path
) -> None:
    nodes = [replace(node, is_manager=True) for node in NODES[:3]]
    reason = 'Node moved to "unknown" state due to leadership change in cluster'
    unknown = Finding("n2", "is unknown in the swarm", reason)
    assert f"FAIL  {unknown}" in command(status_of(tmp_path, nodes, unknown), "status")

    nodes[0] = replace(nodes[0], consul="no answer")
    nodes[2] = replace(nodes[2], state="stopped")
    text = command(status_of(tmp_path, nodes, unknown, Finding("n2", "is drained")), "status")
    assert text.split("\n\n")[1].splitlines() == [
        "FAIL  n3 is stopped; 1 check could not run there",
        "FAIL  n1 gets no answer from Consul",
        "FAIL  n2 is drained",
    ]


def test_verify_shows_each_failure_of_all_nodes_once(command: Command) -> None:
    messages = {
        "clock": "{name} has a clock that differs by {number}.5 s",
        "disk": "{name} has only {number} MiB of free space",
        "own": "test_own.py:2: assert host.exists('git')",
    }
    results = [
        CheckResult("machine", check, name, "failed", text.format(name=name, number=number), 0)
        for number, name in enumerate(NAMES)
        for check, text in messages.items()
    ]
    findings = "\n".join([*(f"{name} is down" for name in NAMES), "n9 is drained"])
    results.append(CheckResult("swarm", "nodes", "", "failed", findings, 0))

    def verify(*arguments: Any, started: Any, report: Any, **others: Any) -> Verdict:
        started({"machine": 90, "swarm": 1}, NODES)
        for result in results:
            report(result)
        return Verdict(2, results)

    text = command(verify, "verify")
    assert text.count("(same for 29 more: n2 to n30)") == 4
    assert "FAIL  n1: test_own.py:2:" in text and "n9 is drained" in text
    assert "n30 has only 29 MiB" in command(verify, "verify", "-v")


def test_up_lists_equal_nodes_once(command: Command, tmp_path: Path) -> None:
    declaration = declared(nodes=30, managers=3)
    endpoints = {
        name: Endpoint(f"127.0.0.{number}", "root", cluster_address=f"127.0.0.{number}")
        for number, name in enumerate(declaration.names, 1)
    }
    machines = dict.fromkeys(endpoints, "running") | {"lab-node-30": "created"}
    result = Up(static_cluster(tmp_path, endpoints, declaration), machines, ())
    text = command(lambda *_, **__: result, "up")
    assert "and 25 more like it: lab-node-5 to lab-node-29" in text
    assert "\nlab-node-30 " in text


def test_up_shows_the_same_error_of_all_machines_once(command: Command) -> None:
    def up(*arguments: Any, **options: Any) -> None:
        failures = {name: MachineError(f"{name} does not boot", hint="wait") for name in NAMES}
        raise_failures(failures | {"n9": MachineError("no space")}, "could not be created")

    text = command(up, "up")
    assert "n1 does not boot (same for 28 more: n2 to n8, n10 to n30)\nhint: wait\nn9: no" in text
    assert "n30 does not boot" in command(up, "up", "-v")


def test_bootstrap_shows_a_message_and_a_failed_task_of_all_nodes_once(command: Command) -> None:
    def bootstrap(*arguments: Any, **options: Any) -> None:
        with showing() as output, output.phase("Swarm") as phase:
            phase(events.PlayStarted(name="Swarm", hosts=NAMES))
            for task, status in enumerate((events.Status.OK, events.Status.FAILED)):
                phase(events.TaskStarted(task_id=task, path="Join", module="debug", hosts=NAMES))
                for name in reversed(NAMES):
                    result = {"msg": f"{name} is old", events.ALWAYS_SHOWN: True}
                    if status is events.Status.FAILED:
                        result = {"msg": "disk full" if name == "n9" else f"{name} cannot join"}
                    phase(
                        events.HostFinished(task_id=task, host=name, status=status, result=result)
                    )

    text = command(bootstrap, "bootstrap")
    assert "note: n1 is old (same for 29 more: n2 to n30)" in text
    assert text.count("fatal:") == 2 and "disk full" in text
