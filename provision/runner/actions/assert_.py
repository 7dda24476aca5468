"""assert: fail if a condition is false."""

from typing import Any

from provision.agent.spec import Param, Spec
from provision.runner.context import Action, TaskContext
from provision.runner.outcome import Result
from provision.templating import is_template
from provision.templating.compiler import is_expression
from provision.templating.names import plain_parts


def run(context: TaskContext) -> Result:
    args = context.args
    context.censor.always_shown = not args["quiet"]
    success_message = args["success_msg"]
    result: Result = {
        "changed": False,
        "msg": "All assertions passed" if success_message is None else success_message,
    }
    deprecations: list[str] = []
    for condition in _conditions(args["that"], context):
        expression = "" if condition is None else condition  # Only keywords may be left empty.
        if not context.run.templar.condition(
            expression, context.scope, at=context.task.at, deprecations=deprecations
        ):
            message = "Assertion failed" if args["fail_msg"] is None else args["fail_msg"]
            result.update(failed=True, assertion=condition, evaluated_to=False, msg=message)
            break
    if deprecations:
        result["deprecations"] = [{"msg": text} for text in dict.fromkeys(deprecations)]
    return result


def _conditions(that: Any, context: TaskContext) -> list[Any]:
    """Return the conditions, unrendered if possible. A template can return a list of them."""
    if isinstance(that, str) and is_template(that) and not is_expression(that):
        match plain_parts(str(that)):
            case [[name]] if isinstance(context.scope.raw(name), list):
                return list(context.scope.raw(name))
        rendered = context.run.templar.render(that, context.scope, at=context.task.at)
        if isinstance(rendered, list):
            return rendered
    return that if isinstance(that, list) else [that]


ACTION = Action(
    Spec(
        name="assert",
        summary="Fail if a condition is false.",
        params=(
            Param("that", "Conditions, written as for `when`.", type="raw", required=True),
            Param("fail_msg", "Message if a condition is false.", type="raw", aliases=("msg",)),
            Param("success_msg", "Message if all conditions are true.", type="raw"),
            Param("quiet", "Show no message on success.", type="bool", default=False),
        ),
        returns=(
            ("assertion", "the condition that is false"),
            ("evaluated_to", "false"),
            ("msg", "the message"),
        ),
    ),
    run,
)
