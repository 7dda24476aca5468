"""Tasks with ``async``, whose jobs outlive the connection."""

from typing import Any

from provision.errors import Unreachable
from provision.transport.session import Request
from provision.transport.target import Target
from tests.unit.runner.harness import Project
from tests.unit.runner.local_sessions import LocalSessions

STARTED = {"ansible_job_id": "j1.1", "started": True, "finished": False, "changed": True}


def test_a_lost_connection_does_not_end_the_job(project: Project) -> None:
    answers: list[dict[str, Any] | None] = [STARTED, None, STARTED, {"finished": True, "rc": 0}]
    modes = []

    def reply(target: Target, request: Request) -> dict[str, Any]:
        if request.module != "async_status":
            assert request.job_directory == "~/.ansible_async"
            return STARTED
        modes.append(request.args["mode"])
        answer = answers.pop(0) if answers else {"finished": True}
        if answer is None:
            raise Unreachable("the network restarts", host="a")
        return answer

    sessions = LocalSessions(hook=reply)
    run = project.tasks(
        "- command: restart-network\n  async: 30\n  poll: 1", "a", sessions=sessions
    )
    assert run.exit_code == 0 and run.results("a")[0]["rc"] == 0
    assert sessions.resets == ["a"]
    assert modes == [*["status"] * 4, "cleanup"]


def test_a_host_that_does_not_come_back_is_unreachable(project: Project) -> None:
    def reply(target: Target, request: Request) -> dict[str, Any]:
        if request.module == "async_status":
            raise Unreachable("no route", host="a")
        return STARTED

    run = project.tasks(
        "- command: halt\n  async: 1\n  poll: 1", "a", sessions=LocalSessions(hook=reply)
    )
    assert run.recap["a"].unreachable == 1


def test_an_item_starts_after_the_job_of_the_previous_item_has_ended(project: Project) -> None:
    modules = []

    def reply(target: Target, request: Request) -> dict[str, Any]:
        modules.append(request.module)
        return {"finished": True, "rc": 0} if request.module == "async_status" else STARTED

    task = "- {command: 'true', async: 20, poll: 1, loop: [1, 2]}"
    project.tasks(task, "a", sessions=LocalSessions(reply))
    assert modules[:2] == ["command", "async_status"]
