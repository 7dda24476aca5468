"""Actions and their context, which holds the rendered task and the session to its host."""

from collections.abc import Callable, Mapping
from concurrent.futures import Future
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any, NamedTuple

from provision.agent.protocol import OPEN_FILES
from provision.agent.spec import Spec
from provision.errors import CannotRun, TaskFailed, Unreachable
from provision.playbook.model import Task
from provision.playbook.settings import module_defaults_for
from provision.runner.censor import Censor
from provision.runner.connections.resolver import Connection
from provision.runner.events import Traced
from provision.runner.keywords import render_keyword
from provision.runner.outcome import PARSED, Outcome, Result, add_lines
from provision.runner.play.state import PlayState
from provision.runner.state import RunState
from provision.templating import Scope
from provision.transport.session import Reply, Request, Session


@dataclass(eq=False, repr=False)
class TaskContext:
    """One attempt of a task on one host, for one item if the task has a loop.

    Parameters:
        host: The inventory name of the task's host.
        scope: The variables, including the loop's item.
        args: The arguments, rendered and validated.
        outcome: The task's outcome, where the action records effects other than its result.
        censor: Decides what events show of the result.
        connect: Returns the connection of the task.
        open_files_limit: Renders the limit on open files, which only module calls need.
        extras: Variables of the loop's item and of the includes around the task.
        items: How many entries of ``extras`` belong to the item. They come first.
        poll: Seconds between progress reports for the task's background job. With 0, the task does
            not wait for the job.
        delegate: The host that runs the task instead of ``host``.
        before_call: Called with each request before it is sent, or with None by an action that
            makes several calls. `strategies.pipelining` uses it.
        given_args: The arguments before validation, for Ansible's module of the same name.
        opened: The session, once a call has opened it.
        nothing_pending: Check mode must not assume that earlier tasks would create anything.
    """

    play: PlayState
    host: str
    task: Task
    spec: Spec
    scope: Scope
    args: dict[str, Any]
    check: bool
    diff: bool
    outcome: Outcome
    censor: Censor
    connect: Callable[[], Connection]
    open_files_limit: Callable[[], int] = lambda: 0
    extras: tuple[Mapping[str, Any], ...] = ()
    items: int = 0
    env: Mapping[str, str] = field(default_factory=dict)
    timeout: float | None = None
    job_directory: str | None = None
    poll: float = 0.0
    on_output: Callable[[str], None] | None = None
    delegate: str | None = None
    before_call: Callable[[Request | None], None] | None = None
    opened: Session | None = None
    given_args: Mapping[str, Any] = field(default_factory=dict)
    _connection: Connection | None = None
    nothing_pending: bool = False

    @property
    def run(self) -> RunState:
        return self.play.run

    @property
    def remote_tmp(self) -> str | None:
        """The folder for temporary files of Ansible's modules, if the user has chosen one."""
        scope = (
            self.play.scope(self.delegate, self.task, self.extras) if self.delegate else self.scope
        )
        folder = scope.get("ansible_remote_tmp")
        return folder if isinstance(folder, str) else self.run.options.remote_tmp

    @property
    def connection(self) -> Connection:
        """The host and user of the task's session. Raises InventoryError or PlaybookError."""
        if self._connection is None:
            self._connection = self.connect()
        return self._connection

    @property
    def session(self) -> Session:
        """The session to the host. Raises Unreachable, or CannotRun if sudo or su refuses."""
        if self.opened is None:
            connection = self.connection
            try:
                self.opened = self.run.sessions.get(connection.target, connection.become)
            except TaskFailed as error:
                raise CannotRun(
                    error.message, at=error.at, host=error.host, hint=error.hint
                ) from error
            self.run.note_machine(connection.target, self.opened)
        return self.opened

    def reconnect(self) -> None:
        """Close the session. The next call opens a new one."""
        self.run.sessions.reset(self.connection.target)
        self.opened = None

    def call(
        self,
        module: str,
        args: Mapping[str, Any],
        blob: bytes = b"",
        *,
        check: bool | None = None,
        timeout: float | None = None,
    ) -> Result:
        """Run a module on the node and return its result. Raises Unreachable."""
        return self.call_with_blob(module, args, blob, check=check, timeout=timeout)[0]

    def call_with_blob(
        self,
        module: str,
        args: Mapping[str, Any],
        blob: bytes = b"",
        *,
        check: bool | None = None,
        timeout: float | None = None,
    ) -> tuple[Result, bytes]:
        """Run a module, and return its result and binary data. Raises Unreachable."""
        request = self.request(module, args, blob, check=check, timeout=timeout)
        if self.before_call is not None:
            self.before_call(request)
        self.run.first_use(self.session)
        self._trace(request)
        reply = self.session.call(request)
        return self.result_of(reply), reply.blob

    def arguments_for(self, module: str, args: Mapping[str, Any]) -> dict[str, Any]:
        """Validate arguments for one of provision's modules, and add its defaults."""
        spec = self.run.catalog.own(module)
        assert spec is not None
        return spec.validate(args)

    def exists(self, path: str) -> bool:
        """Return whether a path exists on the node. Raises TaskFailed or Unreachable."""
        args = {"path": path, "get_checksum": False, "get_mime": False, "get_attributes": False}
        result = self.call("stat", self.arguments_for("stat", args))
        if result.get("failed"):
            raise TaskFailed(str(result.get("msg")), at=self.task.at)
        return bool(result["stat"]["exists"])

    def submit(self, request: Request) -> Future[Reply]:
        """Send a request without waiting for its reply."""
        try:
            self.run.first_use(self.session)
            self._trace(request)
            return self.session.submit(request)
        except Unreachable as error:  # result() raises it, so the task does not connect again
            future: Future[Reply] = Future()
            future.set_exception(error)
            return future

    def _trace(self, request: Request) -> None:
        """Publish a call without its arguments, which may be secret."""
        if not self.run.options.trace:
            return
        module = self.spec.name if request.module == "foreign" else request.module
        message = f"<{self.host}> EXEC {module}"
        if not self.censor.no_log:
            if self.delegate:
                message += f" on {self.delegate}"
            if become := self.connection.become:
                message += f" as {become.user}"
        self.run.publish(Traced(message=self.censor.text(message)))

    def request(
        self,
        module: str,
        args: Mapping[str, Any],
        blob: bytes = b"",
        *,
        check: bool | None = None,
        timeout: float | None = None,
        chain: int | None = None,
    ) -> Request:
        """Return the request that runs a module with the task's keywords."""
        limit = self.open_files_limit()
        return Request(
            module,
            args,
            check=self.check if check is None else check,
            diff=self.diff,
            timeout=self.timeout if timeout is None else timeout,
            env={**self.env, OPEN_FILES: str(limit)} if limit > 0 else self.env,
            blob=blob,
            on_output=self.on_output,
            chain=chain,
            job_directory=self.job_directory,
            as_ansible=self.run.options.as_ansible,
            nothing_pending=self.nothing_pending,
            as_new_login=True,
            outlives_connection=self.run.options.outlives_connection,
        )

    def result_of(self, reply: Reply) -> Result:
        """Return the result in a reply, and add the module's run time to the outcome."""
        self.outcome.on_node += reply.seconds
        result = {**reply.result, PARSED: True}
        add_lines(result)
        if reply.crash:
            result["exception"] = reply.crash
        return result

    def makes_several_calls(self) -> None:
        """Announce that the action makes several calls. Call this before preparing them."""
        if self.before_call is not None:
            self.before_call(None)

    def inherited(self) -> tuple[Mapping[str, Any], ...]:
        """Return the variables of the loop's item and of the includes, for included tasks."""
        own_vars = self.task.own_vars
        return (
            (*self.extras[: self.items], own_vars, *self.extras[self.items :])
            if own_vars
            else self.extras
        )

    def defaults_of(self, module: str) -> dict[str, Any]:
        """Return the task's ``module_defaults`` for a module that its action runs."""
        defaults: dict[str, Any] = {}
        for source in module_defaults_for(module, self.task.settings, self.run.catalog):
            defaults.update(
                render_keyword(source, self.scope, self.run.templar, self.task.at) or {}
            )
        return defaults

    def search(self) -> tuple[Path, ...]:
        """Return the folders that contain the task's files."""
        return self.play.search(self.task)

    def report_progress(self, text: str) -> None:
        """Show a progress message, unless ``no_log`` hides it."""
        if self.on_output is not None:
            self.on_output(text + "\n")

    def sleep(self, seconds: float) -> None:
        """Wait. Raises KeyboardInterrupt if the user aborts the run."""
        if self.run.canceled.wait(seconds):
            raise KeyboardInterrupt


class Action(NamedTuple):
    """The part of a task that runs on the controller.

    Parameters:
        spec: The parameters, as for a module. ``provision doc`` shows them.
        run: Runs the task. Raises TaskFailed, TemplateError or Unreachable.
    """

    spec: Spec
    run: Callable[[TaskContext], Result]
