"""Test how commands show their phases and the playbooks that they run."""

import re
import threading
from collections.abc import Callable
from typing import Any

import pytest

from provision.report.command_output import CommandOutput, command_output
from provision.runner.events import (
    ALWAYS_SHOWN,
    HostFinished,
    ItemFinished,
    Output,
    PlayStarted,
    RunFinished,
    Status,
    Subscriber,
    Tally,
    TaskStarted,
)
from tests.unit.report.support import Terminal


def logged_lines(act: Callable[[CommandOutput], None], *, verbosity: int = 0) -> list[str]:
    """Return the lines that a command writes to a log, without durations."""
    stream = Terminal()
    output = command_output(stream, verbosity=verbosity)
    act(output)
    output.close()
    return [re.sub(r" +[\d.]+ s$", "", line) for line in stream.getvalue().splitlines()]


def play(subscriber: Subscriber, status: Status, *, title: str = "Install", **more: Any) -> None:
    """Run one task on one host."""
    subscriber(PlayStarted(name=title, hosts=["n1"]))
    subscriber(TaskStarted(task_id=1, path="web : Install", module="apt", hosts=["n1"]))
    result = {"msg": "no space left"} if status is Status.FAILED else {}
    subscriber(HostFinished(task_id=1, host="n1", status=status, result=result, **more))
    failed = status is Status.FAILED and not more
    subscriber(RunFinished(recap={"n1": Tally()}, duration=1, exit_code=2 if failed else 0))


def test_a_phase_is_one_line_with_its_result() -> None:
    def act(output: CommandOutput) -> None:
        with output.phase("Machines") as phase:
            phase.progress("n1", "booting")
            phase.progress("n1", "warning: slow disk")
            phase.result = "1 created"

    assert logged_lines(act) == ["warning: n1: slow disk", " ✓ Machines           1 created"]
    assert "n1: booting" in logged_lines(act, verbosity=1)


def test_a_phase_that_had_nothing_to_do_is_not_shown() -> None:
    def act(output: CommandOutput) -> None:
        with output.phase("Leaving nodes"):
            pass

    assert logged_lines(act) == []


@pytest.mark.parametrize(
    ("status", "result"), [(Status.OK, "no changes"), (Status.CHANGED, "1 change")]
)
def test_a_playbook_outside_of_phases_is_shown_as_a_phase(status: Status, result: str) -> None:
    assert logged_lines(lambda output: play(output, status)) == [
        f" ✓ Install            n1, {result}"
    ]


def test_a_failed_task_is_shown_in_full() -> None:
    lines = logged_lines(lambda output: play(output, Status.FAILED))
    assert any(line.startswith("TASK [web : Install]") for line in lines)
    assert "[ERROR]: Task failed: no space left" in lines
    assert lines[-1] == " ✗ Install            failed, no changes"


@pytest.mark.parametrize("reason", ["ignored", "rescued"])
def test_an_ignored_or_rescued_failure_is_not_shown(reason: str) -> None:
    options: dict[str, Any] = {reason: True}
    lines = logged_lines(lambda output: play(output, Status.FAILED, **options))
    assert lines == [" ✓ Install            n1, no changes"]


def test_the_failed_items_of_a_loop_are_shown() -> None:
    def act(output: CommandOutput) -> None:
        item = {"msg": "no package x"}
        output(PlayStarted(name="Install", hosts=["n1"]))
        output(TaskStarted(task_id=1, path="Install", module="apt", hosts=["n1"]))
        output(ItemFinished(task_id=1, host="n1", label="x", status=Status.FAILED, result=item))
        output(HostFinished(task_id=1, host="n1", status=Status.FAILED, result={"results": [item]}))
        output(RunFinished(recap={}, duration=1, exit_code=2))

    assert "[ERROR]: Task failed: no package x" in logged_lines(act)


@pytest.mark.parametrize(
    ("message", "line"),
    [
        ("Docker is old", "note: Docker is old"),
        ("warning: Docker is old", "warning: Docker is old"),
    ],
)
def test_messages_of_playbooks_are_shown_once(message: str, line: str) -> None:
    def act(output: CommandOutput) -> None:
        result = {"msg": message, ALWAYS_SHOWN: True}
        output(PlayStarted(name="Install", hosts=["n1", "n2"]))
        output(TaskStarted(task_id=1, path="Show the source", module="debug"))
        for host in ("n1", "n2"):
            output(HostFinished(task_id=1, host=host, status=Status.OK, result=result))
        output(RunFinished(recap={}, duration=1, exit_code=0))

    assert logged_lines(act)[:-1] == [line]


def test_verbose_output_shows_the_tasks() -> None:
    lines = logged_lines(lambda output: play(output, Status.OK), verbosity=1)
    assert "ok: [n1]" in lines
    assert any(line.startswith("PLAY RECAP") for line in lines)


def test_dry_runs_list_the_tasks_that_would_change_something() -> None:
    def act(output: CommandOutput) -> None:
        with output.phase("Consul", list_changes=True) as phase:
            play(phase, Status.CHANGED)
            phase.result = phase.changes

    assert logged_lines(act) == [" ✓ Consul             1 change", "     web : Install: n1"]


def test_a_task_that_runs_twice_lists_its_node_once() -> None:
    def act(output: CommandOutput) -> None:
        with output.phase("Consul", list_changes=True) as phase:
            play(phase, Status.CHANGED)
            play(phase, Status.CHANGED)

    assert logged_lines(act) == ["     web : Install: n1"]


def test_phases_that_run_at_the_same_time_are_written_in_order() -> None:
    def act(output: CommandOutput) -> None:
        first, second = output.phase("Consul"), output.phase("Swarm")
        with second:
            play(second, Status.OK, title="Form the swarm")
            second.result = "formed"
        with first:
            play(first, Status.OK, title="Form Consul")
            first.result = "formed"

    assert logged_lines(act) == [" ✓ Consul             formed", " ✓ Swarm              formed"]
    plays = [line for line in logged_lines(act, verbosity=1) if line.startswith("PLAY [")]
    assert [line.split(" *")[0] for line in plays] == [
        "PLAY [Form Consul]",
        "PLAY [Form the swarm]",
    ]


def test_a_terminal_shows_what_a_phase_waits_for() -> None:
    waiting = threading.Event()

    class WatchedTerminal(Terminal):
        def write(self, text: str) -> int:
            if "n1: booting" in text:
                waiting.set()
            return super().write(text)

    stream = WatchedTerminal(terminal=True)
    output = command_output(stream)
    with output.phase("Machines") as phase:
        phase.progress("n1", "booting")
        assert waiting.wait(30)
        phase.result = "1 created"
    output.close()
    assert stream.getvalue().count("\x1b[?25l") == stream.getvalue().count("\x1b[?25h")


def test_a_running_phase_shows_its_step_and_not_the_output() -> None:
    hosts = [f"a-long-cluster-node-{number}" for number in (1, 2, 3)]
    phase = CommandOutput().phase("Software")
    phase(PlayStarted(name="Install", hosts=hosts))
    phase(TaskStarted(task_id=1, path="docker : Install Docker", module="apt", hosts=hosts))
    phase(Output(task_id=1, host=hosts[2], text="Get:1 http://deb.example/debian bookworm\n"))
    texts = []
    for host in hosts:
        texts.append(phase.row().text)
        phase(HostFinished(task_id=1, host=host, status=Status.OK, result={}))
    assert texts == ["Install Docker", "2 nodes: Install Docker", f"{hosts[2]}: Install Docker"]


def test_a_rolling_restart_shows_the_node_whose_turn_it_is() -> None:
    phase = CommandOutput().phase("Software")
    phase(PlayStarted(name="Install", hosts=["n1", "n2"]))
    phase(PlayStarted(name="Restart", hosts=["n2"]))
    phase(TaskStarted(task_id=1, path="docker : Restart Docker", module="service", hosts=["n2"]))
    assert phase.row().text == "n2: Restart Docker"
