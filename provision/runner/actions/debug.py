"""debug: show a message or a variable."""

from provision.agent.spec import Param, Spec
from provision.errors import TaskFailed
from provision.runner.context import Action, TaskContext
from provision.runner.outcome import Result
from provision.templating import OMIT

DEFAULT_MESSAGE = "Hello world!"


def run(context: TaskContext) -> Result:
    args = context.args
    if args["verbosity"] > context.run.options.verbosity:
        return {
            "changed": False,
            "skipped": True,
            "failed": False,
            "msg": "Verbosity threshold not met.",
            "skipped_reason": "Verbosity threshold not met.",
        }
    context.censor.always_shown = True
    if args["var"] is None:
        if args["msg"] is None and "msg" not in context.given_args:
            return {"changed": False, "msg": DEFAULT_MESSAGE}
        return {"changed": False, "msg": args["msg"]}
    name = args["var"]
    written = context.task.args.get("var") if isinstance(context.task.args, dict) else None
    if isinstance(written, dict | list):
        raise TaskFailed("var is not a string and conversion is not allowed", at=context.task.at)
    if not isinstance(name, str):
        return {"changed": False, str(name): name}
    value, undefined = context.run.templar.preview(name, context.scope, at=context.task.at)
    if value is OMIT:
        warning = f"the value of '{name}' is `omit`, and could not be omitted here"
        return {"changed": False, name: "<<Omit>>", "warnings": [warning]}
    result: Result = {"changed": False, name: value}
    if undefined:
        result["warnings"] = [f"parts of '{name}' are undefined: {', '.join(undefined)}"]
    return result


ACTION = Action(
    Spec(
        name="debug",
        summary="Show a message or a variable.",
        params=(
            Param("msg", "Message to show.", type="raw"),
            Param("var", "Variable or expression to show, without {{ }}.", type="raw"),
            Param("verbosity", "Minimum number of -v options.", type="int", default=0),
        ),
        mutually_exclusive=(("msg", "var"),),
        returns=(("msg", "the message"),),
    ),
    run,
)
