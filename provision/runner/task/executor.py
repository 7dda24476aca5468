"""Run one task on one host, including its loop and its retries."""

import time
from collections.abc import Iterator, Mapping
from dataclasses import replace
from typing import Any

from provision.agent.task import UNSUPPORTED
from provision.errors import (
    CannotRun,
    MissingFile,
    PlaybookError,
    ProvisionError,
    PythonMissing,
    TaskFailed,
    TemplateError,
    Unreachable,
)
from provision.playbook import reference
from provision.playbook.arguments import has_written_secret
from provision.playbook.catalog import INCLUDES
from provision.playbook.foreign import ForeignSpec
from provision.runner import outcome as results
from provision.runner.actions import background, gather_facts
from provision.runner.actions.registry import ACTIONS, controller_part
from provision.runner.context import TaskContext
from provision.runner.events import ItemFinished, Retrying, Status, Turn
from provision.runner.keywords import render_bool
from provision.runner.masking import hide_values
from provision.runner.outcome import Outcome, Result
from provision.runner.play.cursor import Step
from provision.runner.play.state import Arguments, PlayState
from provision.runner.private_values import spellings
from provision.runner.task import check_mode, conditions
from provision.runner.task.arguments import ArgumentsRefused
from provision.runner.task.loops import Item, combine, items_of
from provision.runner.task.preparation import TaskPreparation
from provision.runner.task.registration import Registration
from provision.runner.variables.collected import update_of
from provision.templating import Scope
from provision.templating.reads import recording
from provision.templating.undefined import UndefinedVariable

DEFAULT_RETRIES = 3
DEFAULT_DELAY = 5.0
"""Seconds between attempts."""
_MISSING = object()
_WITH_MODULES = (
    "assemble", "copy", "gather_facts", "package", "synchronize", "template", "unarchive", "uri",
)  # fmt: skip
_WITHOUT_CONNECTION = (
    "add_host", "assert", "debug", "fail", "group_by", "include_role", "include_tasks",
    "include_vars", "meta", "pause", "set_fact", "set_stats", "validate_argument_spec",
)  # fmt: skip
_REFUSE_AT_ONCE = ACTIONS.difference(_WITH_MODULES)
"""The actions that check their arguments themselves, so that ``failed_when`` has no say."""


class TaskExecutor:
    """Runs one task on one host.

    Errors become the task's result, so that they do not end the tasks of other hosts. Only a
    mistake in an included file raises PlaybookError, which ends the run.

    Attributes:
        preparation: Renders the task's keywords and arguments.
        scope: The host's variables, including those that the task itself has set.
        outcome: The outcome so far. Actions add to it while the task runs.
    """

    def __init__(self, play: PlayState, host: str, step: Step) -> None:
        self.play = play
        self.host = host
        self.step = step
        self.outcome = Outcome()
        self.preparation = TaskPreparation(play, host, step, self.outcome)
        self.task, self.spec = self.preparation.task, self.preparation.spec
        self.scope = self.preparation.scope
        self._run = play.run
        self._templar = play.run.templar
        self._censor = self.preparation.censor
        self._updated_variables: dict[str, Any] = {}
        self._registration = Registration(self.task, self.scope)
        self._last_scope = self.scope
        self._ignore_errors = True
        self._ignore_unreachable = True

    def run(self) -> Outcome:
        """Run the task with all its items and attempts."""
        started = time.monotonic()
        outcome = self.outcome
        try:
            result = self._run_loop() if self.task.loop is not None else self._run_once()
        except Exception as error:  # noqa: BLE001  errors become the task's result
            result = self._skip_in_check_mode(self._error_result(error), self.scope)
            self._record_effects(result, self.scope)
        result.setdefault("failed", False)
        if self.task.projections:
            self._project(result)
        if self._run.options.check:
            collected = self._run.collected(self.host)
            check_mode.note_guesses(self.task, self.scope, collected, result)
        outcome.result = result
        outcome.status = status = results.status_of(result)
        outcome.shown = self._censor.result(result)
        outcome.secret_source = self._has_secret_source(result)
        outcome.ignored = (
            status is Status.FAILED and self._ignore_errors and not outcome.missing_file
        ) or (status is Status.UNREACHABLE and self._ignore_unreachable)
        if status is not Status.CHANGED:
            outcome.notify.clear()
        if status in (Status.FAILED, Status.UNREACHABLE):
            outcome.updates.clear()
        self._note_derived_names()
        self._apply_updates()
        outcome.delegate = self.preparation.delegate.name if self.preparation.delegate else None
        outcome.duration = time.monotonic() - started
        return outcome

    def _project(self, result: Result) -> None:
        """Evaluate the expressions of ``register``."""
        outcome, had_failed = self.outcome, results.status_of(result) is Status.FAILED
        projected = dict(result)
        outcome.projected = self._registration.project(projected, self._last_scope)
        is_check_only = self._skip_in_check_mode(projected, self._last_scope) is not projected
        if had_failed or not is_check_only:
            result.update(projected)
        if not had_failed and results.status_of(result) is Status.FAILED:
            self._record_effects(result, self._last_scope)

    def _note_derived_names(self) -> None:
        """Treat the variables that the task sets as secret if it has read a secret."""
        names = self.task.registered_names
        if self.task.action == "set_fact":
            names += [name for update in self.outcome.updates for name in update.facts]
            if any(update.cacheable for update in self.outcome.updates):
                names.append("ansible_facts")
        if names and self._censor.has_read_secret():
            self._run.secrets.sources.derived_names.update(names)

    def _apply_updates(self) -> None:
        """Set the variables that the task's results contain."""
        for update in self.outcome.updates:
            refused = update.apply(self._run.collected(update.host))
            if refused:
                self._run.warn(
                    f"{update.host} returned facts that no node may set as variables: "
                    f"{', '.join(refused)}; they are in ansible_facts only",
                    self.task.at,
                )

    # loops

    def _run_once(self) -> Result:
        try:
            self.preparation.read_no_log(self.scope)
        except ProvisionError:
            self._censor.no_log = False  # nothing has run yet, so there is nothing to hide
            raise
        result = self._run_turn(self.scope, {})
        self._record_effects(result, self.scope)
        return result

    def _run_loop(self) -> Result:
        task = self.task
        assert task.loop is not None
        try:
            with recording(self._censor.reads):
                items = items_of(task, self.scope, self._templar)
        except TemplateError as error:
            self.preparation.read_no_log(self.scope)
            if not isinstance(error, UndefinedVariable):
                raise
            # The task is skipped if a condition is false without the items.
            condition = self.preparation.false_condition(self.scope)
            if condition is not None:
                return results.skipped_by(condition)
            raise
        if not items:
            return {
                "changed": False,
                "skipped": True,
                "skip_reason": "No items in the list",
                "skipped_reason": "No items in the list",
                "results": [],
            }
        registration = self._registration
        item_results = registration.item_results
        pause = self.preparation.number("pause", task.loop.pause, 0.0, self.scope)
        for item in self._iterate(items):
            if item_results and pause and self._run.canceled.wait(pause):
                break
            scope = self.scope.child({**item.variables, **registration.for_next_item()})
            result = self._run_item(item, scope)
            item_results.append(result)
            if task.loop.break_when and result["break_when_result"]:
                break
        return combine(item_results)

    def _iterate(self, items: list[Item]) -> Iterator[Item]:
        """Yield each item when it is its turn."""
        return iter(items)

    def _run_item(self, item: Item, scope: Scope) -> Result:
        outcome = self.outcome
        included_before = len(outcome.included)
        result = self._run_turn(scope, item.variables)
        result.update({name: value for name, value in item.variables.items() if value is not None})
        with_result = self._registration.scope_after(result, scope)
        conditions.apply_break_when(self.task, result, with_result, self._templar)
        label = self._label(item, with_result, result)
        for included in outcome.included[included_before:]:
            included.label = label
        self._record_effects(result, scope)
        self._run.publish(
            ItemFinished(
                task_id=self.play.event_id(self.task, self.host),
                host=self.host,
                label=label,
                status=results.status_of(result),
                result=self._censor.result(result),
                delegate=self.preparation.delegate.name if self.preparation.delegate else None,
                secret_source=self._has_secret_source(result),
            )
        )
        return result

    def _label(self, item: Item, scope: Scope, result: Result) -> str:
        """Return the label of an item. An error in it is only a warning, as the item has run."""
        try:
            with recording(self._censor.reads):
                label = item.label(self._templar, scope)
        except ProvisionError as error:
            label = item.loop.label
            warning = f"loop_control: label: {error.message}"
            result["warnings"] = [*result.get("warnings", ()), warning]
        return self._censor.label(label)

    # attempts

    def _run_turn(self, scope: Scope, item: Mapping[str, Any]) -> Result:
        """Run the task for one item, or once if it has no loop."""
        self._last_scope = scope
        try:
            self.preparation.read_no_log(scope)
            result = self._run_attempts(scope, item)
        except Exception as error:  # noqa: BLE001  errors become the task's result
            result = self._error_result(error)
        result.setdefault("failed", False)
        return results.add_reason(self._skip_in_check_mode(result, scope))

    def _run_attempts(self, scope: Scope, item: Mapping[str, Any]) -> Result:
        """Run the task unless ``when`` skips it, and retry it as ``until`` and ``retries`` say."""
        task = self.task
        condition = self.preparation.false_condition(scope)
        if condition is not None:
            if self._run.options.as_ansible:  # An error in delegate_to also fails a skipped task.
                self.preparation.delegate_scope(scope, item)
            return results.skipped_by(condition)
        scope = self.preparation.delegate_scope(scope, item)
        if self._has_absent_delegate():
            return {"changed": False, "skipped": True, "skip_reason": "The host has no machine"}
        try:
            context = self.preparation.context(scope, item)
        except ArgumentsRefused as error:
            if task.action in _REFUSE_AT_ONCE:
                raise
            return self._judge_refusal(results.failure_at(error, task.at), scope)
        spec = context.spec
        arguments = Arguments(spec, dict(context.args), context.given_args)
        if context.check and not spec.check_mode and controller_part(task, spec) is None:
            result = results.skipped_in_check_mode(spec)
            check_mode.note_pending(context, result)
            return result
        retries = self._retries(scope)
        delay = self.preparation.number("delay", task.delay, DEFAULT_DELAY, scope)
        for number in range(1, retries + 2):
            result = self._attempt(context, number if retries else 0)
            if retries == 0 or "timedout" in result or (context.check and result.get("skipped")):
                return result
            with_result = self._registration.scope_after(result, context.scope)
            if conditions.needs_no_retry(task, result, with_result, self._templar):
                return result
            if number > retries:
                break
            self._run.publish(
                Retrying(
                    task_id=self.play.event_id(task, self.host),
                    host=self.host,
                    attempts=number,
                    retries=retries + 1,  # with the first attempt, as in Ansible
                    result=self._censor.result(dict(result, retries=retries + 1)),
                )
            )
            context.sleep(delay if delay >= 0 else 1.0)
            context = self.preparation.context(scope, item, arguments)
        result.update(attempts=retries, failed=bool(result.get("failed_when_result", True)))
        return result

    def _has_absent_delegate(self) -> bool:
        stand_ins, delegate = self._run.options.stand_ins, self.preparation.delegate
        if stand_ins is None or delegate is None or self.task.action in _WITHOUT_CONNECTION:
            return False
        gathers_facts = self.task.action in ("gather_facts", "setup")
        return stand_ins.skips(delegate.name, gathers_facts=gathers_facts)

    def _retries(self, scope: Scope) -> int:
        default = DEFAULT_RETRIES if self.task.until else 0
        return max(0, int(self.preparation.number("retries", self.task.retries, default, scope)))

    def _judge_refusal(self, result: Result, scope: Scope) -> Result:
        """Apply the task's conditions to a refusal of its arguments. No retry could change that."""
        task, retries = self.task, self._retries(scope)
        if retries:
            result["attempts"] = 1
        if task.changed_when or task.failed_when:
            with_result = self._registration.scope_after(result, scope)
            conditions.apply_result_conditions(task, result, with_result, self._templar)
        if retries:
            with_result = self._registration.scope_after(result, scope)
            if not conditions.needs_no_retry(task, result, with_result, self._templar):
                result.update(attempts=retries, failed=bool(result.get("failed_when_result", True)))
        return result

    def _attempt(self, context: TaskContext, number: int = 0) -> Result:
        """Run the task's action or module once, and apply ``changed_when`` and ``failed_when``.

        Parameters:
            number: The number of the attempt, if the task may have several.
        """
        task = self.task
        if not isinstance(context.spec, ForeignSpec):  # its secret arguments are unknown here
            self._censor.arguments = context.args
        try:
            with recording(self._censor.reads):
                result = self._call(context)
            if context.poll:
                result = background.wait_for_job(context, result)
            if result.pop(UNSUPPORTED, False):
                result = self._call_reference(context, result)
            elif context.check and result.get("changed"):
                result = self._expected_failure(context) or result
        except CannotRun:
            raise
        except (TaskFailed, PythonMissing) as error:
            result = results.failure(error)
        if task.action == "setup" and gather_facts.INTERPRETER not in context.scope:
            gather_facts.add_interpreter(context, result)
        if "failed" not in result and not result.get("skipped"):
            result["failed"] = result.get("rc", 0) not in (0, "0", None)
        result.setdefault("changed", False)
        has_ended = "timedout" in result  # No condition can excuse that.
        if number and not has_ended:
            result["attempts"] = number
        for witness in self._run.witnesses:
            host = self.preparation.delegate.name if self.preparation.delegate else self.host
            censor = self._censor
            secrecy = (censor.no_log, censor.secrets, censor.has_read_secret())
            is_local = bool(context.opened) and context.connection.target.connection == "local"
            witness(Turn(host, task, context.args, result, *secrecy, is_local))
        self._collect_variables(result, context)
        if context.check:
            check_mode.note_pending(context, result)
        self._last_scope = context.scope
        if not (result.get("skipped") or has_ended) and (task.changed_when or task.failed_when):
            with_result = self._registration.scope_after(result, context.scope)
            conditions.apply_result_conditions(task, result, with_result, self._templar)
        return result

    def _call(self, context: TaskContext) -> Result:
        """Run the task's action on the controller, or call its module on the node."""
        action = controller_part(self.task, context.spec)
        return action(context) if action else context.call(self.task.action, context.args)

    def _expected_failure(self, context: TaskContext) -> Result | None:
        """Return the failure that a real run would get and handle, instead of a predicted change.

        Check mode assumes that earlier tasks create what is missing. If none of them would, a task
        for an optional file or service would otherwise report drift forever.
        """
        if not check_mode.may_have_assumed(context):
            return None
        failed_when = self.task.failed_when or ()
        ignores = False in failed_when or self._applies("ignore_errors", context.scope)
        handles = failed_when or self.play.cursors[self.host].is_rescuable()
        hosts = check_mode.hosts_of(context)
        if hosts & self._run.would_change or not (
            ignores or (handles and not hosts & self._run.might_change)
        ):
            return None
        # A subclass would return the reply that it already has.
        result = TaskExecutor._call(self, replace(context, nothing_pending=True))
        return result if result.get("failed") and not result.get("changed") else None

    def _call_reference(self, context: TaskContext, refusal: Result) -> Result:
        """Run Ansible's module for a task that the node has found to be unsupported."""
        spec = reference.find(context.spec, self._run.catalog)
        if spec is None:
            if hint := reference.install_hint(context.spec):
                refusal["msg"] = f"{refusal['msg']}; {hint}"
            return refusal
        context = replace(context, spec=spec, args=dict(context.given_args))
        action = controller_part(self.task, spec)
        assert action is not None
        result = action(context)
        return background.wait_for_job(context, result) if context.poll else result

    def _collect_variables(self, result: Result, context: TaskContext) -> None:
        """Record the variables that a result sets. The rest of the task sees them at once."""
        task = self.task
        host = self.host
        if self.preparation.delegate is not None and render_bool(
            task.settings.delegate_facts, context.scope, self._templar
        ):
            host = self.preparation.delegate.name
        cacheable = bool(context.args.get("cacheable"))
        update = update_of(task.action, self.spec, result, host, cacheable)
        if update is None:
            return
        self.outcome.updates.append(update)
        if host != self.host or not (
            task.loop or task.until or task.changed_when or task.failed_when or task.projections
        ):
            return
        unprefixed = self._run.collected(self.host).unprefixed

        def is_defined(name: str) -> bool:
            value = self.preparation.layers.get(name, _MISSING)
            return not self._run.options.as_ansible and value is not unprefixed.get(name, _MISSING)

        variables = update.for_task(
            self.scope.raw("ansible_facts") or {}, is_defined, inject=self._run.options.inject_facts
        )
        context.scope = context.scope.child(variables)
        if task.loop is not None:
            self._updated_variables.update(variables)
            self.scope = self.preparation.scope.child(dict(self._updated_variables))

    # keywords

    def _applies(self, name: str, scope: Scope) -> bool:
        """Return whether ``ignore_errors`` or ``ignore_unreachable`` applies.

        An error in the keyword's template counts as false, so it cannot hide the task's failure.
        """
        try:
            return render_bool(getattr(self.task.settings, name), scope, self._templar)
        except ProvisionError:
            return False

    # results

    def _has_secret_source(self, result: Result) -> bool:
        """Return whether a task has failed, and a secret is written in the task itself."""
        if not result.get("failed"):
            return False
        task = self.task
        if has_written_secret(self.spec, task.args):  # The arguments may have been refused.
            return True
        written = repr([task.args, task.loop and task.loop.items, task.settings.vars[-1:]])
        secrets = [text for secret in self._censor.secrets for text in spellings(secret)]
        return str(self._run.secrets.hide(hide_values(written, secrets))) != written

    def _error_result(self, error: Exception) -> Result:
        # As under Ansible, a later task may install Python with `raw`.
        if isinstance(error, Unreachable) and not isinstance(error, PythonMissing):
            return results.unreachable(error)
        if isinstance(error, PlaybookError) and self.task.action in INCLUDES:
            if not isinstance(error, MissingFile):
                raise error
            self.outcome.missing_file = True
        result = results.failure_at(error, self.task.at)
        if isinstance(error, TemplateError):
            result["msg"] = f"Task failed: {result['msg']}"
        return result

    def _skip_in_check_mode(self, result: Result, scope: Scope) -> Result:
        """Turn a failure that only check mode causes into a skip."""
        if not self._run.options.check or self._run.options.as_ansible:
            return result
        collected = self._run.collected(self.host)
        adjusted = check_mode.skip_if_guess_failed(self.task, scope, collected, result)
        if adjusted is not result:  # users need to know what check mode cannot check
            self._censor.always_shown = True
        return adjusted

    def _record_effects(self, result: Result, scope: Scope) -> None:
        """Record which handlers a result notifies, and whether its failure is ignored."""
        status = results.status_of(result)
        if status is Status.FAILED:
            self._ignore_errors &= self._applies("ignore_errors", scope)
        elif status is Status.UNREACHABLE:
            self._ignore_unreachable &= self._applies("ignore_unreachable", scope)
        elif status is not Status.SKIPPED:
            # If one item changes something, all of them notify, as in Ansible.
            notify = self.outcome.notify
            for rendered in self._templar.render(self.task.notify, scope):
                for handler in rendered if isinstance(rendered, list) else [rendered]:
                    if handler not in notify:
                        notify.append(str(handler))
