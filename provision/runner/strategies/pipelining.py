"""Send tasks to a host before the replies to earlier tasks have arrived.

A series of tasks then takes one round trip instead of one per task. The effect of a playbook does
not change:

- Only modules that affect nothing but their node are sent early, so that no host can tell that
  another is behind. Any other task, such as ``command`` or ``service``, waits until every host has
  finished the tasks before it.
- If a task fails, the node drops the rest of the series. A dropped task is sent again if its turn
  still comes, for example after ``ignore_errors``.
- A task is not sent while anything that it uses may still change, such as registered results, facts
  or the hosts of the play.

``ansible_pipelining: false`` turns this off for hosts that share files with each other.
"""

from __future__ import annotations

import contextlib
import itertools
from collections import deque
from collections.abc import Iterator, Mapping
from concurrent.futures import Future
from dataclasses import replace
from typing import Any

from provision.agent.spec import Spec
from provision.playbook.foreign import ForeignSpec
from provision.playbook.model import Task
from provision.runner.actions.registry import ACTIONS, controller_part
from provision.runner.connections import resolver
from provision.runner.context import TaskContext
from provision.runner.events import Status
from provision.runner.keywords import as_bool
from provision.runner.outcome import Outcome, Result
from provision.runner.play.cursor import Step
from provision.runner.play.state import PlayState
from provision.runner.task.executor import TaskExecutor
from provision.runner.task.loops import Item
from provision.runner.task.preparation import OPEN_FILES_VARIABLE
from provision.templating import Scope, is_template
from provision.templating.names import names_in, names_used
from provision.transport.session import Reply, Request, chains

MAX_PENDING_CALLS = 32
"""The maximum number of tasks or loop items in flight per host."""

LOCAL_MODULES = frozenset(
    {"authorized_key", "blockinfile", "copy", "cron", "dpkg_selections", "file", "find", "getent"}
    | {"group", "lineinfile", "ping", "replace", "slurp", "stat", "sysctl", "tempfile"}
    | {"template", "user"}
)
"""Modules that affect nothing but their node, and do not wait for anything else."""

_CROSS_HOST_VARIABLES = frozenset(
    {"hostvars", "vars", "ansible_play_hosts", "ansible_play_batch", "play_hosts"}
)
"""Variables that other hosts change."""
_IMPLICIT_VARIABLES = resolver.NAMES | {OPEN_FILES_VARIABLE}
"""Variables that affect a task even if it does not name them."""
_EXCLUDED_KEYWORDS = ("any_errors_fatal", "run_once", "throttle", "delegate_to")
"""Keywords that a task sent early must not have."""
_CONSTANT_KEYWORDS = ("check_mode", "diff", "no_log", "timeout")
"""Keywords that must not be templates."""


class _MustWait(Exception):
    """A task cannot be sent before its turn."""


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
        if len(items) < 2 or not _are_independent(self.task, self.spec, self.scope):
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
        """Send and yield each item's call, until one needs Ansible's module or another session."""
        is_sending = True
        first: TaskContext | None = None
        for item in items:
            context = reply = None
            with contextlib.suppress(Exception):  # it is raised again when it is the item's turn
                if is_sending and (prepared := self.prepare(item.variables)):
                    first = first or prepared
                    is_sending = False  # Later items must not overtake one whose session fails.
                    is_sending = prepared.spec is self.spec and _shares_session(prepared, first)
                    if is_sending:
                        request = prepared.request(self.task.action, prepared.args)
                        context, reply = prepared, prepared.submit(request)
            yield context, reply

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
        self._suitable: dict[int, bool] = {}
        self._names: dict[int, frozenset[str] | None] = {}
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
        first = sent[0].step
        return first.task is step.task and first.path == step.path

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
        sent: list[PipeliningExecutor] = []
        if not self._is_suitable(first.task) or self._play.vars_files.are_missing(host):
            return sent
        chain = next(chains)
        opener: TaskContext | None = None
        pending = set(_CROSS_HOST_VARIABLES)
        following = self._play.cursors[host].following()
        with contextlib.ExitStack() as stack:
            for step in itertools.islice(itertools.chain([first], following), MAX_PENDING_CALLS):
                task = step.task
                if not self._is_suitable(task):
                    break
                try:
                    executor = PipeliningExecutor(self._play, host, step)
                    self._check_variables(executor, pending)
                    context = executor.prepare({})
                    if context is not None:
                        if opener is not None and not _shares_session(context, opener):
                            break
                        if sent and _reads_files_of_its_host(context):
                            break
                        request = _request_of(context, pending)
                        executor.send(context, replace(request, chain=chain))
                except Exception:  # noqa: BLE001  it is raised again when it is the task's turn
                    break
                sent.append(executor)
                if context is not None and opener is None:
                    if context.opened is None:  # the host is unreachable
                        break
                    opener = context
                    stack.enter_context(context.opened.together())
                if task.register:
                    pending.add(task.register)
                if self._must_await_result(executor):
                    break
        return sent

    def _is_suitable(self, task: Task) -> bool:
        """Return whether a task's module and keywords allow sending it early."""
        suitable = self._suitable.get(task.id)
        if suitable is None:
            settings = task.settings
            suitable = self._suitable[task.id] = (
                task.action in LOCAL_MODULES
                and task.loop is None
                and task.until is None
                and task.retries is None
                and task.async_ is None
                and all(getattr(settings, name) in (None, False) for name in _EXCLUDED_KEYWORDS)
                and not any(is_template(getattr(settings, name)) for name in _CONSTANT_KEYWORDS)
            )
        return suitable

    def _check_variables(self, executor: TaskExecutor, pending: set[str]) -> None:
        """Check that no reply can change a variable of a task. Raises _MustWait."""
        layers = executor.preparation.layers
        if not as_bool(layers.get("ansible_pipelining", True)):
            raise _MustWait
        task = executor.task
        if task.id not in self._names:  # the same on every host
            settings = task.settings
            values = [task.args, settings.environment, settings.module_defaults]
            self._names[task.id] = names_used([*values, settings.become_user], settings.when)
        _check_names(self._names[task.id], executor.scope, pending)
        implicit_names = names_used(layers.among(_IMPLICIT_VARIABLES))
        _check_names(implicit_names, executor.scope, pending)

    def _must_await_result(self, executor: TaskExecutor) -> bool:
        """Return whether the controller must process a task's result before sending the next."""
        task, handlers = executor.task, self._play.handlers
        return (
            bool(task.failed_when)
            or any(not isinstance(condition, bool) for condition in task.changed_when or ())
            or any(is_template(name) or not handlers.for_notification(name) for name in task.notify)
            or any(name == "ansible_facts" for name, _ in executor.spec.returns)
        )


def _are_independent(task: Task, spec: Spec, scope: Scope) -> bool:
    """Return whether no item of a loop can depend on the result of an earlier one."""
    loop = task.loop
    waits = task.until or task.retries is not None or (loop and (loop.pause or loop.break_when))
    delegates = task.settings.delegate_to is not None
    sets_facts = any(name == "ansible_facts" for name, _ in spec.returns)
    if (
        waits
        or task.async_
        or delegates
        or sets_facts
        or task.action in ACTIONS
        or isinstance(spec, ForeignSpec)
    ):
        return False
    if task.register is None:
        return True
    settings = task.settings
    values = [task.args, settings.environment, settings.module_defaults, settings.become_user]
    names = names_used(values, settings.when)
    if names is None or task.register in names:
        return False
    dependencies = [scope.uses(name) for name in names]
    return all(used is not None and task.register not in used for used in dependencies)


def _shares_session(context: TaskContext, earlier: TaskContext) -> bool:
    """Return whether two calls use one session, without starting another user's agent early."""
    target, become = context.connection.target, context.connection.become
    if (target, become) == (earlier.connection.target, earlier.connection.become):
        return True
    if earlier.opened is None or target != earlier.connection.target:
        return False
    may_share = become is None or become.user == earlier.opened.facts.get("user_id")
    return may_share and context.session is earlier.opened


def _reads_files_of_its_host(context: TaskContext) -> bool:
    """Return whether the controller reads a file that an earlier task may still write."""
    reads_file = context.task.action in ACTIONS and bool(context.args.get("src"))
    return reads_file and context.connection.target.connection == "local"


def _check_names(names: frozenset[str] | None, scope: Scope, pending: set[str]) -> None:
    """Raise _MustWait if a variable may still change, or if the names are unknown (None)."""
    if names is None:
        raise _MustWait
    for name in names:
        dependencies = scope.uses(name) if name in scope else ()
        if name in pending or dependencies is None or not pending.isdisjoint(dependencies):
            raise _MustWait


class _Captured(Exception):
    """Ends an action at its first call, to get the request without sending it."""

    def __init__(self, request: Request) -> None:
        self.request = request


def _request_of(context: TaskContext, pending: set[str]) -> Request:
    """Return the request that a task sends. Raises _MustWait if it sends several."""
    if isinstance(context.spec, ForeignSpec):
        raise _MustWait
    action = controller_part(context.task, context.spec)
    if action is None:
        return context.request(context.task.action, context.args)
    if context.task.action == "template":
        from provision.runner.actions.template import read_template

        _, text = read_template(context)
        if text.startswith("#jinja2:"):  # names_in does not support other delimiters
            raise _MustWait
        _check_names(names_in(text), context.scope, pending)

    def capture(request: Request | None) -> None:
        # The node asks for a large file's content, which takes a second request.
        if request is None or request.module not in (context.task.action, "copy"):
            raise _MustWait
        if not request.args.get("content_follows", True):
            raise _MustWait
        raise _Captured(request)

    context.before_call = capture
    try:
        action(context)
    except _Captured as captured:
        return captured.request
    finally:
        context.before_call = None
    raise _MustWait
