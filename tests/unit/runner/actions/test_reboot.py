"""The reboot and wait_for_connection actions wait until a host accepts a new session."""

from typing import Any

from provision.errors import Unreachable
from provision.runner.events import Output
from provision.transport.session import Request
from provision.transport.target import Target
from tests.unit.runner.harness import Project
from tests.unit.runner.local_sessions import LocalSessions


class RebootingSessions(LocalSessions):
    """Sessions that break when the host restarts."""

    def __init__(self) -> None:
        super().__init__(self.boot)
        self.boots = 1

    def boot(self, target: Target, request: Request) -> dict[str, Any] | None:
        command = str(request.args.get("cmd", ""))
        assert request.module != "shell" or request.on_output is None
        if "systemctl reboot" in command:
            self.boots += 1
            old_sessions, self._open = self._open, {}
            for session in old_sessions.values():
                session.call = session.submit = self.fail_request  # type: ignore[method-assign]
            return {"changed": True, "rc": 0, "stdout": ""}
        if "boot_id" in command:
            return {"changed": True, "rc": 0, "stdout": f"boot {self.boots}"}
        return {"changed": False, "rc": 0, "stdout": ""} if request.module == "shell" else None

    def fail_request(self, request: Request) -> Any:
        raise Unreachable("the session was closed")


def test_reboot_uses_a_new_session_and_reports_its_progress(project: Project) -> None:
    run = project.tasks(
        "- reboot:\n- command: echo back\n", hosts="a", sessions=RebootingSessions()
    )
    assert run.exit_code == 0
    assert [result["changed"] for result in run.results("a")] == [True, True]
    assert "waiting up to 600 s for the host to restart\n" in [
        output.text for output in run.of(Output)
    ]


def test_wait_for_connection_fails_after_its_timeout(project: Project) -> None:
    def refuse(target: Any, request: Any) -> Any:
        raise Unreachable("connection refused")

    task = "- wait_for_connection: {timeout: 0}"
    (result,) = project.tasks(task, "a", sessions=LocalSessions(refuse)).results("a")
    assert result["failed"]
    assert "unreachable" not in result
