"""Send tasks to a host before the replies to earlier tasks have arrived.

A series of tasks then takes one round trip instead of one per task. The effect of a playbook does
not change:

- Only modules that affect nothing but their node are sent early, so that no host can tell that
  another is behind. Any other task, such as ``command`` or ``service``, waits until every host has
  finished the tasks before it.
- If a task fails, the node drops the rest of the series. A dropped task is sent again if its turn
  still comes, for example after ``ignore_errors``.
- A task is not sent while anything that it uses may still change, such as registered results, facts
  or the hosts of the play. Its templates may only use functions that are known to be pure, or to
  do nothing but read the controller's files (``provision.templating.purity``).
- A task that reads the controller's files waits for every earlier task that could write there, on
  any host. A host that may be the controller sends nothing that could overtake such a task.

``ansible_pipelining: false`` turns this off for hosts that share files with each other.
"""

import contextlib
import itertools
from collections import deque
from collections.abc import Iterator, Mapping
from concurrent.futures import Future
from dataclasses import dataclass, field, replace
from typing import Any

from provision.errors import ProvisionError
from provision.playbook.foreign import ForeignSpec
from provision.runner.actions.registry import ACTIONS, controller_part
from provision.runner.context import TaskContext
from provision.runner.events import Status
from provision.runner.outcome import Outcome, Result
from provision.runner.play.cursor import Step
from provision.runner.play.state import PlayState
from provision.runner.strategies.lookahead import (
    CROSS_HOST_VARIABLES,
    MAX_PENDING_CALLS,
    Lookahead,
    MustWait,
    is_pipelining_on,
    names_of_call,
    names_of_connection,
    names_of_report,
    with_dependencies,
)
from provision.runner.task.executor import TaskExecutor
from provision.runner.task.loops import Item
from provision.runner.task.preparation import TaskPreparation
from provision.runner.task.registration import TASK_OBJECT
from provision.templating import Scope
from provision.templating.names import CONTROLLER
from provision.templating.reads import recording
from provision.transport.session import Reply, Request, chains


class PipeliningExecutor(TaskExecutor):
    """An executor that sends calls before their turn, and uses their replies when it comes."""

    _context: TaskContext | None = None
    _reply: Future[Reply] | None = None

    def prepare(self, variables: Mapping[str, Any]) -> TaskContext | None:
        """Render a call before its turn, or return None if the task will be skipped.

        Parameters:
            variables: The variables of the loop's item, if there is one.

        Raises:
            ProvisionError: The task will fail with this error.
        """
        scope = self.scope.child(variables) if variables else self.scope
        self.preparation.read_no_log(scope)
        if self.preparation.false_condition(scope) is not None:
            return None
        context = self.preparation.context(scope, variables)
        return None if context.check and not context.spec.check_mode else context

    def send(self, context: TaskContext, request: Request) -> None:
        """Send the call of a task without a loop."""
        self._context, self._reply = context, context.submit(request)

    def _iterate(self, items: list[Item]) -> Iterator[Item]:
        """Send the calls of later items, so that the loop takes only one round trip."""
        if len(items) < 2 or not _are_independent(self.preparation):
            yield from items
            return
        calls = self._send_items(items)
        pending = deque(itertools.islice(calls, MAX_PENDING_CALLS))
        for item in items:
            pending.extend(itertools.islice(calls, 1))
            self._context, self._reply = pending.popleft()
            yield item

    def _send_items(
        self, items: list[Item]
    ) -> Iterator[tuple[TaskContext | None, Future[Reply] | None]]:
        """Send and yield each item's call, until one has to wait for its turn."""
        is_sending = True
        reads_controller = _may_read_controller(self.preparation)
        first: TaskContext | None = None
        for item in items:
            context = reply = None
            with contextlib.suppress(Exception):  # it is raised again when it is the item's turn
                if is_sending and (prepared := self.prepare(item.variables)):
                    first = first or prepared
                    is_sending = False  # Later items must not overtake one whose session fails.
                    is_sending = self._can_send(prepared, first, reads_controller)
                    if is_sending:
                        request = prepared.request(self.task.action, prepared.args)
                        context, reply = prepared, prepared.submit(request)
            yield context, reply

    def _can_send(self, item: TaskContext, first: TaskContext, reads_controller: bool) -> bool:
        """Return whether the call of a loop's item can be sent before its turn."""
        if reads_controller and self.play.run.may_be_controller(item.connection.target):
            return False
        return item.spec is self.spec and _shares_session(item, first)

    def _run_attempts(self, scope: Scope, item: Mapping[str, Any]) -> Result:
        if self._context is None:
            return super()._run_attempts(scope, item)
        return self._attempt(self._context)

    def _call(self, context: TaskContext) -> Result:
        reply = self._reply.result() if self._reply else None
        if reply is None or reply.dropped:
            return super()._call(context)
        return context.result_of(reply)


class Pipeline:
    """Runs the tasks of a batch's hosts, and sends the tasks that follow them."""

    def __init__(self, play: PlayState) -> None:
        self._play = play
        self._sent: dict[str, deque[PipeliningExecutor]] = {}
        self._lookahead = Lookahead(play)
        options = play.run.options
        # With these options, one host's result or the user decides which tasks the other hosts run.
        self._enabled = (
            play.play.max_fail_percentage is None
            and not options.any_errors_fatal
            and options.step is None
            and options.start_at_task is None
        )

    def is_sent(self, host: str, step: Step) -> bool:
        """Return whether a host's next task has been sent."""
        sent = self._sent.get(host)
        if not sent:
            return False
        return sent[0].step.is_same(step)

    def run(self, host: str, step: Step) -> Outcome:
        """Run a task on a host."""
        if self._enabled and not self.is_sent(host, step):
            self._sent[host] = deque(self._send(host, step))
        sent = self._sent.get(host)
        executor = sent.popleft() if sent else PipeliningExecutor(self._play, host, step)
        outcome = executor.run()
        if outcome.status in (Status.FAILED, Status.UNREACHABLE):
            self._sent.pop(host, None)  # the node has dropped the rest
        return outcome

    def _send(self, host: str, first: Step) -> list[PipeliningExecutor]:
        """Send a task and those that follow it, as far as possible."""
        lookahead = self._lookahead
        if not lookahead.is_suitable(first.task) or self._play.vars_files.are_missing(host):
            return []
        series = _Series(first)
        with contextlib.ExitStack() as stack:
            for step in lookahead.steps(host, first):
                try:
                    executor, context = self._send_step(host, step, series)
                except Exception:  # noqa: BLE001  it is raised again when it is the task's turn
                    break
                series.sent.append(executor)
                if context is not None and series.opener is None:
                    if context.opened is None:  # the host is unreachable
                        break
                    series.opener = context
                    stack.enter_context(context.opened.together())
                if step.task.register:
                    series.pending.add(step.task.register)
                if lookahead.must_await_result(executor.preparation):
                    break
        return series.sent

    def _send_step(
        self, host: str, step: Step, series: _Series
    ) -> tuple[PipeliningExecutor, TaskContext | None]:
        """Send a task unless it will be skipped, in which case it has no context.

        Raises:
            MustWait: The task has to wait for its turn.
        """
        if not self._lookahead.is_suitable(step.task):
            raise MustWait
        if self._play.play.vars_files:  # each task reads them
            self._check_reading(step, series)
        executor = PipeliningExecutor(self._play, host, step)
        if CONTROLLER in self._lookahead.names_of(executor.preparation, series.pending):
            self._check_reading(step, series)
            series.reads_later = True
        context = executor.prepare({})
        if context is None:
            return executor, None
        if series.opener is not None and not _shares_session(context, series.opener):
            raise MustWait
        self._check_writing(context, series)
        if _has_source(context):
            self._check_reading(step, series)
        if not self._lookahead.is_examined(series.first, step):
            self._lookahead.check_template(context, series.pending)
        with recording(executor.preparation.censor.reads):
            request = _request_of(context)
        executor.send(context, replace(request, chain=series.chain))
        return executor, context

    def _check_reading(self, step: Step, series: _Series) -> None:
        """Raise MustWait if an earlier task can still change the controller's files."""
        if series.sent and not self._lookahead.is_controller_settled(series.first, step):
            raise MustWait

    def _check_writing(self, context: TaskContext, series: _Series) -> None:
        """Raise MustWait if a task could change files that earlier tasks have yet to read."""
        has_readers = series.reads_later or len(self._play.batch) > 1
        if not series.sent or not has_readers:
            return
        if self._play.run.may_be_controller(context.connection.target):
            raise MustWait


@dataclass(eq=False, repr=False)
class _Series:
    """The tasks that are sent to a host together.

    Parameters:
        first: The step whose turn it is.
        opener: The first call, which has opened the session.
        pending: The variables that may still change.
        reads_later: One of the tasks may read the controller again when its turn comes.
    """

    first: Step
    chain: int = field(default_factory=chains.__next__)
    sent: list[PipeliningExecutor] = field(default_factory=list)
    opener: TaskContext | None = None
    pending: set[str] = field(default_factory=lambda: set(CROSS_HOST_VARIABLES))
    reads_later: bool = False


def _are_independent(preparation: TaskPreparation) -> bool:
    """Return whether no item of a loop can depend on the result of an earlier one."""
    task, spec, scope = preparation.task, preparation.spec, preparation.scope
    loop = task.loop
    waits = task.until or task.retries is not None or (loop and (loop.pause or loop.break_when))
    delegates = task.settings.delegate_to is not None
    sets_facts = any(name == "ansible_facts" for name, _ in spec.returns)
    if (
        waits
        or task.async_
        or task.projections
        or delegates
        or sets_facts
        or task.action in ACTIONS
        or isinstance(spec, ForeignSpec)
    ):
        return False
    try:
        with_dependencies(names_of_report(task), scope)
        names = with_dependencies(names_of_call(task), scope)
        return names.isdisjoint((task.register, TASK_OBJECT)) and is_pipelining_on(preparation)
    except MustWait, ProvisionError, ValueError:
        return False


def _may_read_controller(preparation: TaskPreparation) -> bool:
    """Return whether the items of a loop may read files of the controller."""
    task = preparation.task
    groups = (names_of_call(task), names_of_report(task), names_of_connection(preparation))
    try:
        names = {name for group in groups for name in with_dependencies(group, preparation.scope)}
    except MustWait:
        return True
    return CONTROLLER in names or "hostvars" in names


def _shares_session(context: TaskContext, earlier: TaskContext) -> bool:
    """Return whether two calls use one session, without starting another user's agent early."""
    target, become = context.connection.target, context.connection.become
    if (target, become) == (earlier.connection.target, earlier.connection.become):
        return True
    if earlier.opened is None or target != earlier.connection.target:
        return False
    may_share = become is None or become.user == earlier.opened.facts.get("user_id")
    return may_share and context.session is earlier.opened


def _has_source(context: TaskContext) -> bool:
    """Return whether a task sends a file of the controller."""
    args = context.args
    return context.task.action in ACTIONS and bool(args.get("src")) and not args.get("remote_src")


class _Captured(Exception):
    """Ends an action at its first call, to get the request without sending it."""

    def __init__(self, request: Request) -> None:
        self.request = request


def _request_of(context: TaskContext) -> Request:
    """Return the request that a task sends. Raises MustWait if it sends several."""
    if isinstance(context.spec, ForeignSpec):
        raise MustWait
    action = controller_part(context.task, context.spec)
    if action is None:
        return context.request(context.task.action, context.args)

    def capture(request: Request | None) -> None:
        # The node asks for a large file's content, which takes a second request.
        if request is None or request.module not in (context.task.action, "copy"):
            raise MustWait
        if not request.args.get("content_follows", True):
            raise MustWait
        raise _Captured(request)

    context.before_call = capture
    try:
        action(context)
    except _Captured as captured:
        return captured.request
    finally:
        context.before_call = None
    raise MustWait
