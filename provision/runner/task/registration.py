"""What a task knows of its own results: ``register``, and the object ``_task``."""

from collections.abc import Iterator, Mapping
from typing import Any

from provision.errors import ProvisionError
from provision.located import LocatedStr, location_of
from provision.playbook.model import Task
from provision.runner.outcome import Result, as_registered
from provision.runner.task.loops import combine
from provision.templating import Scope, unsafe
from provision.templating.names import names_mentioned

TASK_OBJECT = "_task"


class Registration(Mapping[str, Any]):
    """The results of one task on one host. Templates see this mapping as ``_task``.

    Parameters:
        scope: The variables before the task.

    Attributes:
        item_results: The results of the loop's finished items.
    """

    def __init__(self, task: Task, scope: Scope) -> None:
        self.item_results: list[Result] = []
        self._task = task
        self._latest: Result | None = None
        self._final: Result | None = None
        self._is_name_taken = task.loop is not None and task.loop.loop_var == TASK_OBJECT
        # Without a use, it would only show up in `vars`, and in what plugins receive.
        self._items_need_object = task.loop is not None and (
            bool(task.projections)
            or TASK_OBJECT in scope.mentions(names_mentioned((), task.settings.when))
        )

    def __getitem__(self, name: str) -> Result:
        result = None
        if name == "result":
            result = self._latest
        elif name == "polymorphic_result":
            result = self._final or self._latest
        elif name == "loop_result" and self._task.loop is not None:
            result = self._final or combine(self._items_so_far())
        if result is None:
            raise KeyError(name)
        return as_registered(result)

    def __iter__(self) -> Iterator[str]:
        return (name for name in ("result", "loop_result", "polymorphic_result") if name in self)

    def __len__(self) -> int:
        return sum(1 for _ in self)

    def _items_so_far(self) -> list[Result]:
        is_listed = bool(self.item_results) and self.item_results[-1] is self._latest
        running = [] if self._latest is None or is_listed else [self._latest]
        return [*self.item_results, *running]

    def for_next_item(self) -> dict[str, Any]:
        """Return the variables that the finished items give to the next one."""
        return self._variables(has_object=self._items_need_object)

    def _variables(self, *, has_object: bool = True) -> dict[str, Any]:
        variables: dict[str, Any] = {}
        if has_object and not self._is_name_taken:
            variables[TASK_OBJECT] = self
        if self._latest is None:
            return variables
        if self._task.register:
            variables[self._task.register] = self._latest
        for name, expression in self._task.projections.items():
            variables[name] = _as_template(expression)
        return variables

    def scope_after(self, result: Result, scope: Scope) -> Scope:
        """Record the result of an attempt or an item, and return the variables for conditions."""
        self._latest = result
        return scope.child(self._variables())

    def project(self, result: Result, scope: Scope) -> dict[str, Any]:
        """Return the variables of a ``register`` mapping. An error in one fails the result."""
        self._final = result
        if self._task.loop is None or self._latest is None:
            self._latest = result
        scope = scope.child(self._variables())
        values, errors = {}, []
        for name in self._task.projections:
            try:
                values[name] = unsafe(scope[name])
            except ProvisionError as error:
                errors.append(f"register: {name}: {error.message}")
                values[name] = LocatedStr(
                    f"{{{{ undef('the expression of register for {name} has failed') }}}}"
                )
        if errors:
            reasons = [result["msg"]] if result.get("failed") and result.get("msg") else []
            result.update(failed=True, msg="; ".join([*map(str, reasons), *errors]))
            if "failed_when_result" in result or "results" in result:
                result["failed_when_result"] = True  # It would overrule `failed`.
        return values


def _as_template(expression: Any) -> Any:
    if not isinstance(expression, str):
        return expression
    is_unsafe = getattr(expression, "unsafe", True)
    return LocatedStr("{{ " + expression + " }}", location_of(expression), is_unsafe)
