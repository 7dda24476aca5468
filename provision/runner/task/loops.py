"""``loop`` and ``with_X``: the items of a task, and the variables that each of them sets."""

from collections.abc import Sequence
from dataclasses import dataclass
from typing import Any

from provision.errors import Location, TaskFailed
from provision.located import location_of
from provision.playbook.model import Loop, Task
from provision.playbook.values import identifier
from provision.runner.keywords import as_bool
from provision.runner.outcome import Result
from provision.templating import OMIT, Scope, Templar, is_template, look_up
from provision.templating.lazy import finalize, wrap
from provision.templating.undefined import Undefined
from provision.templating.values import RenderedList

_HINTS: dict[type, str] = {
    dict: 'write loop: "{{ variable | dict2items }}" to loop over a dictionary',
    type(None): 'write loop: "{{ variable | default([], true) }}" if the value can be null',
}
"""Hints for loops that are not lists, by their type."""


@dataclass(eq=False, repr=False)
class Item:
    """One item of a loop.

    Parameters:
        variables: The variables that the item adds for the task, and to its result.
    """

    loop: Loop
    variables: dict[str, Any]

    def label(self, templar: Templar, scope: Scope) -> Any:
        """Return the text that the output shows for the item. Raises TemplateError."""
        label = OMIT if self.loop.label is None else templar.render(self.loop.label, scope)
        return self.variables[self.loop.loop_var] if label is OMIT else label


def items_of(task: Task, scope: Scope, templar: Templar) -> list[Item]:
    """Return the items of a task's loop.

    Raises:
        TemplateError: The list cannot be rendered, for example because a variable is undefined.
        TaskFailed: The value is not a list.
    """
    loop = task.loop
    assert loop is not None
    values = RenderedList(_values(task, loop, scope, templar))
    loop = _with_rendered_control(loop, scope, templar, task.at)
    return [_item(loop, values, number) for number in range(len(values))]


def _values(task: Task, loop: Loop, scope: Scope, templar: Templar) -> Sequence[Any]:
    if loop.lookup == "first_found":
        values = _defined_terms(loop.items, scope)
    else:
        values = templar.render(loop.items, scope, at=task.at)
    if loop.lookup is not None:
        terms = values if isinstance(values, list) else [values]
        values = templar.settle(look_up(loop.lookup, terms, {}, scope), scope, at=task.at)
    if values is OMIT:
        return []
    if isinstance(values, tuple | set | range):
        values = list(values)
    if not isinstance(values, list):
        raise TaskFailed(
            f"The `loop` value must resolve to a 'list', not '{type(values).__name__}'.",
            at=location_of(loop.items) or task.at,
            hint=next((hint for kind, hint in _HINTS.items() if isinstance(values, kind)), None),
        )
    return values


def _with_rendered_control(loop: Loop, scope: Scope, templar: Templar, at: Location) -> Loop:
    """Return the loop with the variable names and booleans in ``loop_control`` rendered."""
    control: dict[str, Any] = {}
    for key in ("loop_var", "index_var", "extended", "extended_allitems"):
        if not is_template(getattr(loop, key)):
            continue
        value = templar.render(getattr(loop, key), scope)
        if value is OMIT:
            control[key] = Loop._field_defaults[key]
        elif key in ("loop_var", "index_var"):
            control[key] = identifier(f"loop_control: {key}", value, at)
        else:
            control[key] = as_bool(value)
    return loop._replace(**control) if control else loop


def _defined_terms(value: Any, scope: Scope) -> Any:
    """Render the terms of ``with_first_found``. Leave out those that use undefined variables."""

    def leave_out(undefined: Undefined) -> Any:
        if undefined.broken:
            undefined.use()
        return OMIT

    terms = finalize(wrap(value, scope), leave_out)
    return [] if terms is OMIT else terms


def _item(loop: Loop, values: Sequence[Any], number: int) -> Item:
    value = values[number]
    variables: dict[str, Any] = {loop.loop_var: value, "ansible_loop_var": loop.loop_var}
    if loop.index_var:
        variables[loop.index_var] = number
        variables["ansible_index_var"] = loop.index_var
    if loop.extended:
        last = len(values) - 1
        extended: dict[str, Any] = {
            "index": number + 1,
            "index0": number,
            "revindex": last - number + 1,
            "revindex0": last - number,
            "first": number == 0,
            "last": number == last,
            "length": len(values),
        }
        if loop.extended_allitems:
            extended["allitems"] = values
        if number:
            extended["previtem"] = values[number - 1]
        if number < last:
            extended["nextitem"] = values[number + 1]
        variables["ansible_loop"] = extended
    return Item(loop, variables)


def combine(results: list[Result]) -> Result:
    """Return the result of a loop. It has ``skipped`` only if all items were skipped."""
    combined: Result = {"results": results, "changed": False, "failed": False}
    if all(result.get("skipped") for result in results):
        combined["skipped"] = True
    for result in results:
        combined["changed"] = combined["changed"] or bool(result.get("changed"))
        if result.get("failed"):
            combined["failed"] = True
        if result.get("unreachable"):
            combined["unreachable"] = True
        for name in ("warnings", "deprecations"):
            if result.get(name):
                combined.setdefault(name, []).extend(result[name])
    if combined.get("failed"):
        combined["msg"] = "One or more items failed"
    elif combined.get("unreachable"):
        combined["msg"] = "One or more items were unreachable"
    else:
        combined["msg"] = "All items skipped" if "skipped" in combined else "All items completed"
    return combined
