"""The base class of strategies. It runs a task on a host, and moves the host to its next task."""

from abc import ABC, abstractmethod
from collections.abc import Mapping, Sequence
from dataclasses import replace
from typing import Any

from provision.errors import ProvisionError, TemplateError, did_you_mean
from provision.playbook.model import Loop, Role, Settings, Task
from provision.runner.actions import meta
from provision.runner.events import HostFinished, Included, MetaFinished, Status, Tally, TaskStarted
from provision.runner.keywords import render_bool
from provision.runner.masking import HIDDEN, hide_values
from provision.runner.outcome import Outcome, as_registered, failure
from provision.runner.play.cursor import Step
from provision.runner.play.state import PlayState
from provision.templating import OMIT, is_template, unsafe

RUN_ONCE_ACTIONS = frozenset({"add_host", "pause"})
"""Actions that the first host runs for all hosts, because they do not depend on the host."""


class Strategy(ABC):
    """The order in which the hosts of a batch run the tasks of a play."""

    announces_meta = True
    """Whether the output has a heading for ``meta`` tasks that hosts do not skip."""

    def __init__(self, play: PlayState) -> None:
        self.play = play
        self.run = play.run
        self._started_tasks: set[int] = set()

    @abstractmethod
    def run_batch(self) -> None:
        """Run tasks until no host of the batch has any left."""

    # one task on one host

    def run_task(self, host: str, step: Step) -> Outcome:
        """Run a task on a host, register its result and publish it."""
        outcome = self.execute(host, step)
        if self.run.canceled.is_set():  # hosts look unreachable, as their sessions are closed
            return outcome
        self._check_notifications(outcome)
        if outcome.notify and outcome.status is Status.CHANGED:
            self.play.save_pending_handlers(host, outcome.notify)
        if step.task.registered_names:
            self.register(host, step.task, outcome)
        succeeded = not outcome.failed and not outcome.unreachable
        if succeeded and step.task.action == "meta":
            self._publish_meta(host, step, outcome)
        else:
            self._publish_outcome(host, step, outcome)
        return outcome

    @abstractmethod
    def execute(self, host: str, step: Step) -> Outcome:
        """Run a task on a host with a ``TaskExecutor``."""

    def register(self, host: str, task: Task, outcome: Outcome) -> None:
        assigned = self.run.collected(host).assigned
        assigned.update(outcome.projected)
        if task.register:
            result = as_registered(outcome.result)
            # The variables of an included file are templates here, too.
            assigned[task.register] = result if task.action == "include_vars" else unsafe(result)

    def _check_notifications(self, outcome: Outcome) -> None:
        """Fail a task that notifies an unknown handler, or only warn if the options say so."""
        handlers = self.play.handlers
        for name in list(outcome.notify):
            if not handlers.for_notification(name):
                message = (
                    f"The requested handler '{name}' was not found in either the main handlers "
                    "list nor in the listening handlers list"
                )
                if not self.run.options.error_on_missing_handler:
                    self.run.warn(message)
                    outcome.notify.remove(name)
                    continue
                error: dict[str, Any] = {"failed": True, "msg": message}
                hint = did_you_mean(name, handlers.names())
                if hint:
                    error["hint"] = hint
                outcome.status = Status.FAILED
                outcome.ignored = False
                outcome.result = {**outcome.result, **error}
                outcome.shown = {**outcome.shown, **error}
                outcome.notify = []
                return

    def _publish_outcome(self, host: str, step: Step, outcome: Outcome) -> None:
        """Count an outcome in the recap, and publish it."""
        cursor = self.play.cursors[host]
        rescued = outcome.failed and not outcome.missing_file and cursor.is_rescuable()
        _count(self.run.tally(host), outcome, rescued)
        self.run.publish(
            HostFinished(
                task_id=self.play.event_id(step.task, host),
                host=host,
                status=outcome.status,
                result=outcome.shown,
                ignored=outcome.ignored,
                rescued=rescued,
                delegate=outcome.delegate,
                notify=tuple(outcome.notify),
                duration=outcome.duration,
                on_node=outcome.on_node,
                secret_source=outcome.secret_source,
            )
        )

    def _publish_meta(self, host: str, step: Step, outcome: Outcome) -> None:
        skipped = outcome.status is Status.SKIPPED
        self.run.publish(
            MetaFinished(
                host=host,
                message=meta.describe(host, step.task, outcome),
                path=self._title(step, host) if self.announces_meta or skipped else "",
                handler=step.handler,
                location=step.task.at,
                skipped=skipped,
            )
        )

    def settle(self, host: str, step: Step, outcome: Outcome) -> None:
        """Move a host to its next task, which depends on the outcome."""
        cursor = self.play.cursors[host]
        if step.task.action != "gather_facts":
            self.run.has_run_tasks = True
        # A role that could not reach its host runs there again if the play repeats it.
        ran = outcome.status not in (Status.SKIPPED, Status.UNREACHABLE)
        if ran and step.task.action != "meta" and not step.handler:
            self.play.note_role(host, step.task.role)
        if outcome.unreachable:
            self.run.unreachable.add(host)
            cursor.advance()  # where the host continues after clear_host_errors
            self.play.remove_host(host)
            return
        if outcome.failed:
            self.fail(host, step, outcome)
            return
        cursor.notified.extend(name for name in outcome.notify if name not in cursor.notified)
        cursor.advance()
        if step.handler:
            self.play.save_finished_handler(host, step.task)
        if outcome.included:
            cursor.include(step, outcome.included)
        if outcome.meta is not None:
            meta.apply(self.play, host, step, outcome.meta)

    def fail(self, host: str, step: Step | None = None, outcome: Outcome | None = None) -> None:
        """Move a host to the rescue of the block that it failed in, or out of the play."""
        cursor = self.play.cursors[host]
        if step is not None and outcome is not None and cursor.is_rescuable():
            task = step.task
            assigned = self.run.collected(host).assigned
            assigned["ansible_failed_task"] = {
                "name": unsafe(self._render_name(task.name, step, host)),
                "action": task.action,
                "args": unsafe(task.args),
                "role": task.role.name if task.role else None,
            }
            assigned["ansible_failed_result"] = unsafe(as_registered(outcome.result))
        cursor.fail()
        self.remove_if_failed(host)

    def fail_with(self, host: str, step: Step, error: Exception) -> None:
        """Make a task fail before it runs, because of an error in its keywords."""
        result = failure(error)
        outcome = Outcome(Status.FAILED, result, result)
        self._publish_outcome(host, step, outcome)
        self.settle(host, step, outcome)

    def remove_if_failed(self, host: str) -> None:
        """Remove a host from the play if nothing has rescued its failure."""
        cursor = self.play.cursors[host]
        if cursor.peek() is None and cursor.failed:
            self.run.failed.add(host)
            self.play.remove_host(host)

    # one task on several hosts

    def is_confirmed(self, step: Step, host: str) -> bool:
        """Return whether to run a task. With ``--step``, ask the user."""
        confirm = self.run.confirm_task
        if confirm is None or step.task.action == "meta":
            return True
        answer = confirm(self._title(step, host))
        if answer == "c":
            self.run.confirm_task = None
        return answer in ("y", "c")

    def publish_start(self, step: Step, host: str, hosts: Sequence[str] = ()) -> None:
        """Publish that a task begins, on these hosts. If they are unknown, do so only once."""
        task = step.task
        if task.action == "meta":
            return
        title = self._title(step, host)
        task_id = self.play.set_title(task, title, hosts or [host])
        if not hosts and task_id in self._started_tasks:
            return
        self._started_tasks.add(task_id)
        no_log = self.run.has_no_log(task)
        self.run.publish(
            TaskStarted(
                task_id=task_id,
                path=title,
                module=self._module(step, host),
                handler=step.handler,
                hosts=hosts,
                location=task.at,
                no_log=no_log,
                task=_without_secrets(task) if no_log else self._masked(task),
            )
        )

    def _masked(self, task: Task) -> Task:
        """Return a task without the values of its secret parameters."""
        spec = self.run.catalog.own(task.action)
        secrets = spec.secrets(task.args) if spec and isinstance(task.args, dict) else []
        return replace(task, args=hide_values(task.args, secrets)) if secrets else task

    def publish_included(self, step: Step, outcomes: Mapping[str, Outcome]) -> None:
        """Publish one event per included file or role and loop item, with all its hosts."""
        hosts: dict[tuple[str, str], list[str]] = {}
        for host, outcome in outcomes.items():
            for included in outcome.included:
                hosts.setdefault((included.source, included.label), []).append(host)
        for (source, label), names in hosts.items():
            task_id = self.play.event_id(step.task, names[0])
            self.run.publish(Included(task_id=task_id, source=source, hosts=names, label=label))

    def runs_once(self, step: Step, host: str) -> bool:
        """Return whether the first host runs a task on behalf of all hosts."""
        task = step.task
        if task.action in RUN_ONCE_ACTIONS:
            return True
        if task.action == "meta":
            return meta.concerns_all_hosts(task)
        return self.render_bool(step, host, task.settings.run_once)

    def throttle(self, step: Step, host: str) -> int:
        """Return how many hosts may run a task at the same time. 0 means all.

        Raises:
            ProvisionError: The value is not a number, which ends the run.
        """
        value = step.task.settings.throttle
        if value is None:
            return 0
        try:
            if isinstance(value, str):
                value = self._render(value, step, host)
            return 0 if value is OMIT else int(value)
        except (ValueError, TypeError, TemplateError) as error:
            reason = f"Failed to convert the throttle value to an integer: {error}"
            raise ProvisionError(reason, at=step.task.at) from None

    def render_bool(self, step: Step, host: str, value: Any, default: bool = False) -> bool:
        """Render a task's keyword that holds a boolean. Return ``default`` if it is not set."""
        if value is None:
            return default
        if isinstance(value, bool):
            return value
        scope = self.play.scope(host, step.task, step.extras)
        return render_bool(value, scope, self.run.templar, default)

    def _module(self, step: Step, host: str) -> str:
        """Return the short name of a task's module, which may be a template."""
        action = step.task.action
        if step.task.read_as is None:
            return action
        spec = self.run.catalog.find(str(self._render_name(action, step, host)))
        return spec.name if spec else action

    def _title(self, step: Step, host: str) -> str:
        role = step.task.role
        name = self._render_name(step.task.title, step, host)
        if name is OMIT:
            name = self._render_name(replace(step.task, name="").title, step, host)
        return f"{role.name} : {name}" if role else str(name)

    def _render_name(self, name: str, step: Step, host: str) -> Any:
        """Render a name. Return it as written if that is not possible yet."""
        if not is_template(name):
            return name
        try:
            return self._render(name, step, host)
        except ProvisionError:
            return name

    def _render(self, value: Any, step: Step, host: str) -> Any:
        return self.run.templar.render(value, self.play.scope(host, step.task, step.extras))


def _without_secrets(task: Task) -> Task:
    """Return a copy of a ``no_log`` task that is safe to publish."""
    settings = task.settings
    return Task(
        at=task.at,
        name=task.name,
        action=task.action,
        args={},
        settings=Settings(
            tags=settings.tags,
            connection=settings.connection,
            ignore_errors=settings.ignore_errors,
            ignore_unreachable=settings.ignore_unreachable,
        ),
        file=task.file,
        role=task.role and Role(name=task.role.name, path=task.role.path, at=task.role.at),
        loop=task.loop and Loop(HIDDEN),
        register=task.register,
        module=task.module,
        id=task.id,
    )


def _count(tally: Tally, outcome: Outcome, rescued: bool) -> None:
    """Add an outcome to a host's line in the recap, in the same way as Ansible."""
    status = outcome.status
    if status is Status.SKIPPED:
        tally.skipped += 1
        return
    if outcome.ignored:
        tally.ok += 1 + len(outcome.included)
        tally.ignored += 1
        tally.changed += bool(outcome.result.get("changed"))
    elif status is Status.UNREACHABLE:
        tally.unreachable += 1
    elif status is Status.FAILED:
        tally.ok += len(outcome.included)  # the items of a loop whose includes succeeded
        if rescued:
            tally.rescued += 1
        else:
            tally.failed += 1
    else:
        tally.ok += max(1, len(outcome.included))
        tally.changed += status is Status.CHANGED
