"""Find out what a task depends on, and whether earlier tasks could still change it."""

import itertools
import threading
from collections.abc import Iterator

from provision.playbook.foreign import ForeignSpec
from provision.playbook.model import Task
from provision.runner.connections import resolver
from provision.runner.context import TaskContext
from provision.runner.keywords import as_bool, variable_value
from provision.runner.outcome import Outcome
from provision.runner.play.cursor import Path, Step
from provision.runner.play.state import PlayState
from provision.runner.task.preparation import OPEN_FILES_VARIABLE, TaskPreparation
from provision.templating import Scope, is_template
from provision.templating.names import names_in, names_used
lazy from provision.runner.actions.template import read_template

MAX_PENDING_CALLS = 32
"""The maximum number of tasks or loop items in flight per host."""

LOCAL_MODULES = frozenset(
    {"authorized_key", "blockinfile", "copy", "cron", "dpkg_selections", "file", "find", "getent"}
    | {"group", "lineinfile", "ping", "replace", "slurp", "stat", "sysctl", "tempfile"}
    | {"template", "user"}
)
"""Modules that affect nothing but their node, and do not wait for anything else."""

CROSS_HOST_VARIABLES = frozenset(
    {"hostvars", "vars", "ansible_play_hosts", "ansible_play_batch", "play_hosts"}
    | {"ansible_current_hosts", "ansible_failed_hosts"}
)
"""Variables that other hosts change."""
_IMPLICIT_VARIABLES = resolver.NAMES | {OPEN_FILES_VARIABLE}
"""Variables that affect a task even if it does not name them."""
_EXCLUDED_KEYWORDS = ("any_errors_fatal", "run_once", "throttle", "delegate_to")
"""Keywords that a task sent early must not have."""
_CONSTANT_KEYWORDS = ("check_mode", "diff", "no_log", "timeout")
"""Keywords that must not be templates."""
_CALL_KEYWORDS = ("environment", "module_defaults", *_CONSTANT_KEYWORDS, *resolver.KEYWORDS)
"""Keywords that are rendered for a call."""


class MustWait(Exception):
    """A task cannot be sent before its turn."""


def with_dependencies(names: frozenset[str] | None, scope: Scope) -> set[str]:
    """Return names, and those that their variables use. Raises MustWait if any are unknown."""
    if names is None:
        raise MustWait
    all_names = set(names)
    for name in names:
        dependencies = scope.uses(name) if name in scope else ()
        if dependencies is None:
            raise MustWait
        all_names.update(dependencies)
    return all_names


def names_of_call(task: Task) -> frozenset[str] | None:
    """Return the names that decide whether a task calls its module, and how."""
    keywords = [getattr(task.settings, name) for name in _CALL_KEYWORDS]
    return names_used([task.args, *keywords], task.settings.when)


def names_of_report(task: Task) -> frozenset[str] | None:
    """Return the names in the parts of a task that are evaluated when its turn comes."""
    settings = task.settings
    label = task.loop.label if task.loop else None
    values = [task.name, task.notify, label, settings.ignore_errors, settings.ignore_unreachable]
    return names_used(values, [*(task.changed_when or ()), *(task.failed_when or ())])


def names_of_connection(preparation: TaskPreparation) -> frozenset[str] | None:
    """Return the names that the variables of a task's connection use."""
    return names_used(preparation.layers.among(_IMPLICIT_VARIABLES))


def names_of_template(context: TaskContext) -> frozenset[str] | None:
    """Return the names in the file of a ``template`` task."""
    _, text = read_template(context)
    if text.startswith("#jinja2:"):  # names_in does not support other delimiters
        return None
    return names_in(text)


def is_pipelining_on(preparation: TaskPreparation) -> bool:
    """Return the variable ``ansible_pipelining``. Raises TemplateError or ValueError."""
    return as_bool(variable_value("ansible_pipelining", preparation.scope, True))


class Lookahead:
    """Examines the tasks that the hosts of a batch are about to run."""

    def __init__(self, play: PlayState) -> None:
        self._play = play
        self._suitable: dict[int, bool] = {}
        self._names: dict[int, tuple[frozenset[str] | None, frozenset[str] | None]] = {}
        # What is known during one turn. No task before the horizon writes to the controller.
        self._turn: Step | None = None
        self._horizon: Path = ()
        self._is_blocked = False
        self._walks: dict[str, Iterator[Step]] = {}
        self._reached: dict[str, Step] = {}
        self._lock = threading.Lock()

    def steps(self, host: str, first: Step) -> Iterator[Step]:
        """Yield a host's next step, and those that certainly follow it."""
        steps = itertools.chain([first], self._play.cursors[host].following())
        return itertools.islice(steps, MAX_PENDING_CALLS)

    def is_suitable(self, task: Task) -> bool:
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
                and not task.projections
                and all(getattr(settings, name) in (None, False) for name in _EXCLUDED_KEYWORDS)
                and not any(is_template(getattr(settings, name)) for name in _CONSTANT_KEYWORDS)
            )
        return suitable

    def names_of(self, preparation: TaskPreparation, pending: set[str]) -> set[str]:
        """Return all names that a task uses, apart from those in a template file.

        Parameters:
            pending: The variables that earlier tasks may still change.

        Raises:
            MustWait: The names are unknown, or the call needs one that is pending.
        """
        task, scope = preparation.task, preparation.scope
        if isinstance(preparation.spec, ForeignSpec) or not is_pipelining_on(preparation):
            raise MustWait
        if task.id not in self._names:  # the same on every host
            self._names[task.id] = names_of_call(task), names_of_report(task)
        call_names, report_names = self._names[task.id]
        names = with_dependencies(call_names, scope)
        names |= with_dependencies(names_of_connection(preparation), scope)
        if not pending.isdisjoint(names):
            raise MustWait
        names |= with_dependencies(report_names, scope)
        if "hostvars" in names:  # they can contain any lookup
            raise MustWait
        return names

    def check_template(self, context: TaskContext, pending: set[str]) -> None:
        """Raise MustWait if a task's template file uses anything that may still change."""
        if context.task.action != "template":
            return
        if not pending.isdisjoint(with_dependencies(names_of_template(context), context.scope)):
            raise MustWait

    def must_await_result(self, preparation: TaskPreparation) -> bool:
        """Return whether the controller must process a task's result before sending the next."""
        task, handlers = preparation.task, self._play.handlers
        return (
            bool(task.failed_when)
            or any(not isinstance(condition, bool) for condition in task.changed_when or ())
            or any(is_template(name) or not handlers.for_notification(name) for name in task.notify)
            or any(name == "ansible_facts" for name, _ in preparation.spec.returns)
        )

    def is_controller_settled(self, turn: Step, step: Step) -> bool:
        """Return whether no task before ``step``, on any host, can still write to the controller.

        Parameters:
            turn: The step that the batch is running.
        """
        with self._lock:
            if self._turn is None or not turn.is_same(self._turn):
                self._begin(turn)
            if step.path > self._horizon and not self._is_blocked:
                if all(self._reaches(host, step) for host in self._reached):
                    self._horizon = step.path
                else:
                    self._is_blocked = True
            return step.path <= self._horizon

    def is_examined(self, turn: Step, step: Step) -> bool:
        """Return whether ``is_controller_settled`` has checked a step's template on all hosts."""
        with self._lock:
            is_current = self._turn is not None and turn.is_same(self._turn)
            return is_current and step.path < self._horizon

    def _begin(self, turn: Step) -> None:
        """Forget the last turn, whose tasks may have changed anything."""
        self._turn = turn
        self._horizon = turn.path
        self._is_blocked = False
        next_steps = {host: self._play.cursors[host].peek() for host in self._play.reachable()}
        self._reached = {host: step for host, step in next_steps.items() if step is not None}
        self._walks = {host: self._walk(host, step) for host, step in self._reached.items()}

    def _reaches(self, host: str, goal: Step) -> bool:
        """Return whether a host gets to a step, or past it, without writing to the controller."""
        step: Step | None = self._reached[host]
        # Hosts that have included different files have different tasks at the same position.
        while step is not None and step.path <= goal.path and not step.is_same(goal):
            step = next(self._walks[host], None)
        if step is not None:
            self._reached[host] = step
        return step is not None

    def _walk(self, host: str, first: Step) -> Iterator[Step]:
        """Yield the steps after ``first``, as long as the one before each is harmless."""
        pending = set(CROSS_HOST_VARIABLES)
        for earlier, step in itertools.pairwise(self.steps(host, first)):
            if not self._is_harmless(host, earlier, pending):
                return
            if earlier.task.register:
                pending.add(earlier.task.register)
            yield step

    def _is_harmless(self, host: str, step: Step, pending: set[str]) -> bool:
        """Return whether a task runs on another machine, and evaluates nothing that can write."""
        if not self.is_suitable(step.task):
            return False
        try:
            preparation = TaskPreparation(self._play, host, step, Outcome())
            self.names_of(preparation, pending)
            scope = preparation.scope
            if self._play.run.may_be_controller(preparation.connection(scope).target):
                return False
            if step.task.action == "template" and preparation.false_condition(scope) is None:
                self.check_template(preparation.context(scope, {}), pending)
        except Exception:  # noqa: BLE001  it is raised again when it is the task's turn
            return False
        return not self.must_await_result(preparation)
