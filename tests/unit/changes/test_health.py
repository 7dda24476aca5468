"""A rehearsal fails for what stays broken, and never for what is only slow."""

import time
from datetime import UTC, datetime

import pytest

from provision.agent.record import health
from provision.agent.record.health import DOWN, FAILED, STARTING, YOUNG, Suspect
from provision.rehearsal.health import LONGEST_START, PATIENCE, Problem, Unhealthy, Watch


def unit(state="active", sub="running", age=60, **fields):
    return {
        "Id": "a.service",
        "LoadState": "loaded",
        "ActiveState": state,
        "SubState": sub,
        "Result": "exit-code",
        "ExecMainCode": "1",
        "ActiveEnterTimestampMonotonic": str(int((time.monotonic() - age) * 10**6)),
    } | fields


@pytest.mark.parametrize(
    ("fields", "state"),
    [
        (unit(), None),
        (unit(age=1), YOUNG),
        (unit(age=2.5), None),  # It is older than the run.
        (unit(age=1, sub="exited"), None),
        (unit(age=5, NRestarts="1"), YOUNG),
        (unit(age=11, NRestarts="1"), None),
        (unit("failed", "failed", ExecMainStatus="1"), FAILED),
        (unit("failed", "failed", ExecMainStatus="143"), None),
        (unit("failed", "failed", ExecMainStatus="143", ExecMainCode="2"), FAILED),
        (unit("failed", "failed", LoadState="not-found"), None),
        (unit("activating", "auto-restart"), DOWN),
        (unit("activating", "auto-restart", Result="success", NRestarts="1"), None),
        (unit("activating", "auto-restart", Result="success", NRestarts="2"), DOWN),
        (unit("activating", "start"), STARTING),
        (unit("activating", "start", Type="oneshot"), None),
        (unit("activating", "start", NRestarts="3"), YOUNG),
    ],
)
def test_the_state_of_a_unit(fields, state, monkeypatch):
    monkeypatch.setattr(time, "monotonic", lambda: COLLECTED)
    assert getattr(health.of_unit(fields, 2), "state", None) == state


COLLECTED = time.monotonic()


def ago(seconds):
    return datetime.fromtimestamp(time.time() - seconds, UTC).isoformat()


@pytest.mark.parametrize(
    ("fields", "age", "restarts", "state"),
    [
        ({}, 60, 0, None),
        ({}, 0, 0, YOUNG),
        ({}, 5, 0, None),
        ({}, 5, 1, YOUNG),
        ({"Restarting": True, "ExitCode": 1}, 60, 1, DOWN),
        ({"Running": False, "ExitCode": 1}, 60, 0, FAILED),
        ({"Running": False}, 60, 0, None),
        ({"Running": False, "ExitCode": 137}, 60, 0, None),
        ({"Running": False, "ExitCode": 137, "OOMKilled": True}, 60, 0, FAILED),
        ({"Health": {"Status": "unhealthy"}}, 60, 0, DOWN),
        ({"Health": {"Status": "starting"}}, 60, 0, STARTING),
        ({"Health": {"Status": "healthy"}}, 60, 0, None),
    ],
)
def test_the_state_of_a_container(fields, age, restarts, state):
    usual = {"Running": True, "Restarting": False, "OOMKilled": False, "ExitCode": 0, "Error": ""}
    row = {
        "Name": "/a",
        "RestartCount": restarts,
        "State": usual | {"StartedAt": ago(age)} | fields,
    }
    assert getattr(health.of_container(row), "state", None) == state


def service(*tasks, update="", condition="any"):
    """Return the suspect for a service whose tasks are (state, age, image), the oldest first."""

    def template(image):
        return {"ContainerSpec": {"Image": image}, "RestartPolicy": {"Condition": condition}}

    spec = {"Name": "a", "Mode": {"Replicated": {"Replicas": 1}}, "TaskTemplate": template("new")}
    rows = [
        {
            "ID": f"task{number}",
            "ServiceID": "s",
            "Slot": 1,
            "CreatedAt": ago(age),
            "DesiredState": "shutdown" if state == "failed" else "running",
            "Spec": template(image),
            "Status": {
                "State": state,
                "Timestamp": ago(age),
                "Err": "exit (1)" * (state == "failed"),
            },
        }
        for number, (state, age, image) in enumerate(tasks)
    ]
    return health.of_service({"ID": "s", "Spec": spec, "UpdateStatus": {"State": update}}, rows, [])


def test_the_state_of_a_service():
    crash = ("failed", 30, "new")
    assert service(("running", 60, "new")) is None
    assert service(("failed", 90, "old"), ("running", 5, "new")) is None
    assert service(("running", 0, "new")).state == YOUNG
    assert service(("preparing", 60, "new")).state == STARTING
    assert service(crash, ("running", 5, "new"))[2::2] == (YOUNG, "task0")
    assert service(crash, ("starting", 5, "new"))[2:4] == (
        DOWN,
        "service a runs 0/1 replicas (exit (1))",
    )
    assert service(crash, condition="none").state == FAILED


def test_an_update_that_swarm_has_rolled_back_has_failed():
    tasks = [("failed", 90, "edited"), ("running", 60, "new")]
    assert "rolls back (exit (1))" in service(*tasks, update="rollback_completed").text
    assert service(tasks[1], update="rollback_completed") is None


def watch(*looks):
    """Return the broken and the awaited names. A look is (seconds, {name: "state crash"})."""
    result = Watch()
    for elapsed, states in looks:
        parts = {name: text.partition(" ") for name, text in states.items()}
        suspects = {name: Suspect("unit", name, own[0], "", own[2]) for name, own in parts.items()}
        result.add(suspects, elapsed)
    return "".join(result.broken), "".join(result.awaited)


def test_a_failure_needs_no_patience():
    assert watch((0, {"a": FAILED, "b": DOWN})) == ("a", "b")


def test_a_program_may_crash_for_a_while_and_recover():
    looks = [(0, {"a": "down 1"}), (PATIENCE - 1, {"a": "young 7"}), (PATIENCE, {"a": "young 7"})]
    assert watch(*looks) == ("", "a")
    assert watch(*looks, (PATIENCE + 9, {})) == ("", "")
    assert watch(*looks, (PATIENCE + 1, {"a": "young 8"})) == ("a", "")
    assert watch(*looks, (PATIENCE + 1, {"a": "young 8"}), (PATIENCE + 2, {"a": "young 8"}))[0]
    assert watch((PATIENCE, {"a": "down 1"})) == ("a", "")


def test_a_program_may_crash_while_another_one_starts():
    looks = [(60, {"a": DOWN, "b": STARTING}), (60 + PATIENCE - 1, {"a": DOWN})]
    assert watch(*looks) == ("", "a")
    assert watch(*looks, (60 + PATIENCE, {"a": DOWN})) == ("a", "")


def test_no_start_may_take_forever():
    assert watch((LONGEST_START - 1, {"a": STARTING})) == ("", "a")
    assert watch((LONGEST_START, {"a": STARTING})) == ("a", "")


def test_the_error_has_each_log_once():
    problems = [Problem(host, "unit", "a", "a has failed", ["\x1b[2Jwhy"]) for host in "xy"]
    error = Unhealthy("site.yml", problems, "")
    assert (error.exit_code, error.message) == (
        2,
        "site.yml has left a broken\n  x, y: a has failed\n      why",
    )


def test_the_cause_of_a_crash_is_not_displaced_by_its_repetitions():
    crash = "Started a.service.\nno port\na.service: Failed with result 'exit-code'.\n"
    assert health.telling_lines("first\n" + crash * 20) == ["first", "no port"]
    assert health.telling_lines("\n".join(map(str, range(12)))) == list(map(str, range(2, 12)))


def test_a_check_of_consul_gets_some_time_for_its_first_run_and_never_fails_without_one():
    assert watch((PATIENCE - 1, {"a": health.UNTRIED})) == ("", "a")
    assert watch((PATIENCE, {"a": health.UNTRIED})) == ("", "")
