"""Deploying a stack reports each change immediately, and then the state of the tasks."""

from collections.abc import Iterator
from pathlib import Path

import pytest

from provision.agent.docker import convergence
from provision.agent.docker.engine_api import Engine
from provision.agent.docker.registries import Credentials
from provision.agent.docker.stack import StackChange
from provision.agent.modules.docker_stack import SPEC
from provision.agent.task import ModuleFailed, ModuleTask
from tests.unit.agent.docker.fake_engine import FakeEngine
from tests.unit.task_histories import recorded

SERVICE = {
    "Name": "st_web",
    "Mode": {"Replicated": {"Replicas": 1}},
    "TaskTemplate": {"ContainerSpec": {"Image": "web:1"}},
}


def task_row(state: str, service: str = "s1", **fields: str) -> dict[str, object]:
    row = {"ID": "t1", "ServiceID": service, "Slot": 1, "CreatedAt": "2", "DesiredState": "running"}
    return row | {"Spec": SERVICE["TaskTemplate"], "Status": {"State": state}, **fields}


@pytest.fixture
def fake(tmp_path: Path) -> Iterator[FakeEngine]:
    fake = FakeEngine(tmp_path / "e.sock")
    swarm = {"LocalNodeState": "active", "ControlAvailable": True}
    fake.answers = {("GET", "/info"): (200, {"Swarm": swarm})}
    for kind in ("services", "secrets", "configs", "networks", "tasks", "nodes"):
        fake.answers["GET", f"/{kind}"] = (200, b"[]")

    def create(body: object) -> dict[str, str]:
        states = iter(["preparing", "starting", "running"])
        fake.answers["GET", "/tasks"] = (200, lambda body: [task_row(next(states))])
        fake.answers["GET", "/services"] = (200, lambda body: [{"ID": "s1", "Spec": SERVICE}])
        fake.answers["GET", "/services/s1"] = (200, {"ID": "s1", "Spec": SERVICE})
        return {"ID": "s1"}

    fake.answers["POST", "/services/create"] = (201, create)
    yield fake
    fake.close()


def deploy(fake: FakeEngine) -> list[str]:
    """Deploy a stack, and return the lines that are shown."""
    lines: list[str] = []
    args = SPEC.validate({"name": "st", "services": [SERVICE], "detach": False})
    try:
        StackChange(ModuleTask(args, emit=lines.append), Engine(fake.host)).present()
    except ModuleFailed as failure:
        lines.append(failure.message)
    return lines


def test_changes_are_shown_before_the_progress_of_tasks(
    fake: FakeEngine, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(convergence, "STABLE_SECONDS", 0)
    assert deploy(fake) == [
        "Created service st_web\n",
        "st_web: 0/1\n",
        "all tasks are running\n",
    ]


def test_a_refused_change_is_not_reported(fake: FakeEngine) -> None:
    fake.answers["POST", "/services/create"] = (400, {"message": "bad port"})
    assert deploy(fake) == ["cannot create service st_web: bad port"]


def test_an_empty_name_removes_no_stack(fake: FakeEngine) -> None:
    task = ModuleTask(SPEC.validate({"name": "", "state": "absent"}))
    with pytest.raises(ModuleFailed, match="name is empty"):
        StackChange(task, Engine(fake.host)).absent()


@pytest.mark.parametrize("allowed", [False, True])
def test_a_stack_sends_credentials_only_with_registry_auth(
    fake: FakeEngine, docker_config: Path, allowed: bool
) -> None:
    Credentials(str(docker_config)).store("reg:1", {"username": "u", "password": "secret"})
    fake.answers["GET", "/distribution/reg:1/app:2/json"] = (401, {"message": "denied"})
    service = {**SERVICE, "TaskTemplate": {"ContainerSpec": {"Image": "reg:1/app:2"}}}
    options = {"resolve_image": "always", "with_registry_auth": allowed}
    task = ModuleTask(SPEC.validate({"name": "st", "services": [service], **options}))
    with pytest.raises(ModuleFailed, match="denied"):
        StackChange(task, Engine(fake.host)).present()
    assert ("X-Registry-Auth" in fake.last_headers) == allowed


def test_a_task_on_a_node_that_is_down_does_not_count(fake: FakeEngine) -> None:
    service = {"ID": "s1", "Spec": SERVICE}
    lost_task = task_row("running", NodeID="n2", DesiredState="shutdown", CreatedAt="1")
    fake.answers["GET", "/services"] = (200, lambda body: [service])
    fake.answers["GET", "/services/s1"] = (200, service)
    fake.answers["GET", "/nodes"] = (200, lambda body: [{"ID": "n2", "Status": {"State": "down"}}])
    fake.answers["GET", "/tasks"] = (200, lambda body: [lost_task, task_row("running")])
    lines: list[str] = []
    convergence.Watch(Engine(fake.host), "stack st", {}, []).wait(0, lines.append)
    assert lines == []  # There is nothing to wait for.


def test_another_order_of_the_same_services_is_no_progress(fake: FakeEngine) -> None:
    def listing(names):
        return [{"ID": name, "Spec": {**SERVICE, "Name": name}} for name in names]

    listings, lines = map(listing, ["ba", "ab", "ab"]), []
    tasks = ([task_row(state, name) for name in "ab"] for state in ("new", "new", "running"))
    fake.answers["GET", "/tasks"] = (200, lambda body: next(tasks))
    fake.answers["GET", "/services"] = (200, lambda body: next(listings))
    for row in listing("ab"):
        fake.answers["GET", f"/services/{row['ID']}"] = (200, row)
    convergence.Watch(Engine(fake.host), "stack", {}, ()).wait(60, lines.append)
    assert lines == ["a: 0/1; b: 0/1\n", "all tasks are running\n"]


def lines_of_wait(fake: FakeEngine, *rounds) -> list[str]:
    """Wait for two services with three replicas each, whose tasks change at every look."""
    spec = SERVICE | {"Mode": {"Replicated": {"Replicas": 3}}}
    rows = [{"ID": name, "Spec": spec | {"Name": name}} for name in "ab"]
    tasks, lines = iter(rounds), []
    fake.answers["GET", "/tasks"] = (200, lambda body: next(tasks) or b"[]")
    fake.answers["GET", "/services"] = (200, lambda body: rows)
    for row in rows:
        fake.answers["GET", f"/services/{row['ID']}"] = (200, row)
    convergence.Watch(Engine(fake.host), "stack", {}, ()).wait(60, lines.append)
    return [line.rstrip() for line in lines]


def running(a: int, b: int) -> list[dict[str, object]]:
    counts = {"a": a, "b": b}
    return [task_row("running", n, Slot=slot + 1) for n in counts for slot in range(counts[n])]


@pytest.mark.parametrize(("is_slow", "counts"), [(False, []), (True, ["a: 1/3", "a: 2/3; b: 1/3"])])
def test_counts_are_shown_only_in_a_long_wait(fake, monkeypatch, is_slow, counts) -> None:
    monkeypatch.setattr(convergence, "_POLL_INTERVAL", 0)
    monkeypatch.setattr(convergence.Pace, "is_due", lambda pace: is_slow)
    rounds = running(0, 0), running(1, 0), running(1, 0), running(2, 1), running(3, 3)
    assert lines_of_wait(fake, *rounds) == ["a: 0/3; b: 0/3", *counts, "all tasks are running"]


def test_an_error_is_shown_at_once_and_only_once(fake, monkeypatch) -> None:
    def failed(letter):
        status = {"State": "failed", "Err": f"cannot start {letter * 64}", "Timestamp": letter}
        return [task_row("failed", "a", ID=letter, DesiredState="shutdown", Status=status)]

    monkeypatch.setattr(convergence, "_POLL_INTERVAL", 0)
    monkeypatch.setattr(convergence.Pace, "is_due", lambda pace: False)
    lines = lines_of_wait(fake, [], failed("c"), running(1, 0), failed("d"), running(3, 3))
    assert lines[1:] == [f"a: 0/3 (cannot start {'c' * 64})", "all tasks are running"]


def watch(fake: FakeEngine, service, tasks) -> str:
    """Look once at a service that was just changed, and return why the wait fails."""
    fake.answers["GET", "/services"] = (200, lambda body: [service])
    fake.answers["GET", f"/services/{service['ID']}"] = (200, service)
    fake.answers["GET", "/tasks"] = (200, lambda body: tasks)
    with pytest.raises(ModuleFailed) as failure:
        convergence.Watch(Engine(fake.host), "stack", {}, [service["Spec"]["Name"]]).wait(0, print)
    return failure.value.message


@pytest.mark.parametrize(
    ("name", "text"),
    [
        ("scaled down", "two: 1/1, 1 stopping"),
        ("periodic, updated", "not yet stable"),
        ("periodic, update failed", "its update is paused"),
        ("worker", "worker: 0/1, 1 between runs"),
    ],
)
def test_a_wait_says_what_is_missing(fake: FakeEngine, name: str, text: str) -> None:
    assert text in watch(fake, *recorded(name))


@pytest.mark.parametrize("state", ["paused", ""], ids=["paused", "a request was ignored"])
def test_an_update_that_a_successful_run_has_paused_is_continued(fake, monkeypatch, state) -> None:
    monkeypatch.setattr(convergence, "_REACTION_SECONDS", 0)
    (service, tasks), sent = recorded("periodic, partly updated"), []
    service["UpdateStatus"]["State"] = state
    fake.answers["POST", f"/services/{service['ID']}/update"] = (
        200,
        lambda b: sent.append(b) or {},
    )
    assert "3 between runs" in watch(fake, service, tasks)
    assert sent == [service["Spec"]]


def half_updated(state, *errors):
    """Return two replicas, of which the first runs the new version after failed attempts."""
    (service, _), (_, (first, old)) = recorded("server, updating"), recorded("server")
    service["Spec"]["Mode"]["Replicated"]["Replicas"] = 2
    service["UpdateStatus"]["State"] = state
    statuses = [*({"State": "rejected", "Err": error} for error in errors), first["Status"]]
    return service, [old] + [
        first
        | {"ID": f"t{number}", "CreatedAt": f"3{number}", "Spec": service["Spec"]["TaskTemplate"]}
        | {"Status": status, "DesiredState": "shutdown" if "Err" in status else "running"}
        for number, status in enumerate(statuses)
    ]


CANCELLED = "Canceled: context canceled"


@pytest.mark.parametrize(
    ("state", "errors", "is_continued"),
    [
        ("paused", [CANCELLED], True),
        ("", [CANCELLED], True),  # Swarm has ignored the first request.
        ("paused", ["no such file", CANCELLED], False),
        ("paused", [CANCELLED, "no such file"], False),
        ("rollback_paused", [CANCELLED], False),
    ],
)
def test_an_update_that_only_a_cancelled_start_has_paused_is_continued(
    fake, monkeypatch, state, errors, is_continued
):
    monkeypatch.setattr(convergence, "_REACTION_SECONDS", 0)
    (service, tasks), sent = half_updated(state, *errors), []
    path = f"/services/{service['ID']}/update"
    fake.answers["POST", path] = (200, lambda body: sent.append(body) or {})
    message = watch(fake, service, tasks)
    assert sent == [service["Spec"]] * is_continued
    assert ("2/2" if is_continued else f"its update is {state}") in message


def test_the_log_and_errors_of_an_earlier_version_are_not_shown(fake: FakeEngine) -> None:
    service, tasks = recorded("periodic, failed")
    fake.answers["GET", f"/tasks/{tasks[0]['ID']}/logs"] = (200, b"\1\0\0\0\0\0\0\5oops\n")
    assert "exit (3)\nlast log lines of broken:\n  | oops" in watch(fake, service, tasks)
    service["Spec"]["TaskTemplate"]["ContainerSpec"]["Image"] = "new"
    assert watch(fake, service, tasks).endswith("broken: 0/1")


@pytest.mark.parametrize("desired", ["running", "shutdown"])
def test_only_a_task_that_still_waits_for_a_node_is_blamed(fake, desired):
    status = {"State": "pending", "Err": "host-mode port already in use"}
    task = task_row("pending", DesiredState=desired) | {"Status": status}
    message = watch(fake, {"ID": "s1", "Spec": SERVICE}, [task])
    assert ("port already in use" in message) == (desired == "running")


@pytest.mark.parametrize("state", ["rollback_completed", "rollback_paused", "paused"])
@pytest.mark.parametrize("check", ["CMD", "NONE"])
def test_a_stopped_update_blames_the_task_that_exited_and_not_its_successor(fake, state, check):
    new = {"ContainerSpec": {"Image": "web:2", "Healthcheck": {"Test": [check]}}}
    spec = SERVICE | {"EndpointSpec": {"Ports": [{"PublishedPort": 80}]}}
    spec |= {"TaskTemplate": new} if state == "paused" else {}
    status = {"State": "pending", "Err": "host-mode port already in use"}
    tasks = [
        task_row("complete", DesiredState="shutdown") | {"Spec": new},
        task_row("", ID="t2", CreatedAt="3") | {"Spec": spec["TaskTemplate"], "Status": status},
    ]
    message = watch(fake, {"ID": "s1", "Spec": spec, "UpdateStatus": {"State": state}}, tasks)
    assert "port already in use" not in message
    assert "exited with status 0" in message
    assert ("health check" in message) == (check == "CMD")
