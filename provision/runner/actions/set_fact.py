"""set_fact: set variables of the host for the rest of the run."""

from typing import Any

from provision.agent.spec import Param, Spec
from provision.errors import CannotRun, TaskFailed
from provision.playbook.values import is_variable_name
from provision.runner.context import Action, TaskContext
from provision.runner.outcome import Result
from provision.runner.variables.reserved import refuse_computed, warn_of_functions
from provision.templating import is_template


def run(context: TaskContext) -> Result:
    facts: dict[str, Any] = {
        _name(n, context): value for n, value in context.args.items() if n != "cacheable"
    }
    refuse_computed(facts, context.task.at)
    if not facts:
        raise TaskFailed("set_fact needs at least one variable", at=context.task.at)
    warn_of_functions(facts, context.run.warn, context.task.at)
    return {"changed": False, "ansible_facts": facts}


def _name(name: Any, context: TaskContext) -> Any:
    """Render and check the name of a variable."""
    if is_template(name):
        name = context.run.templar.render(name, context.scope)
    if not is_variable_name(name):
        kind = "" if isinstance(name, str) else f" of type '{type(name).__name__}'"
        raise CannotRun(
            f"Invalid variable name '{name}'{kind}",
            at=context.task.at,
            hint="use letters, digits and underscores, and do not start with a digit",
        )
    return name


ACTION = Action(
    Spec(
        name="set_fact",
        summary="Set variables of the host for the rest of the run.",
        params=(
            Param(
                "cacheable",
                "Also set the variables as facts, so that a fact cache keeps them.",
                type="bool",
                default=False,
            ),
        ),
        returns=(("ansible_facts", "the variables"),),
    ),
    run,
)
