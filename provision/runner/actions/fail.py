"""fail: fail with a message."""

from provision.agent.spec import Param, Spec
from provision.runner.context import Action, TaskContext
from provision.runner.outcome import Result


def run(context: TaskContext) -> Result:
    return {"changed": False, "failed": True, "msg": context.args["msg"]}


ACTION = Action(
    Spec(
        name="fail",
        summary="Fail with a message.",
        params=(Param("msg", "Message to show.", default="Failed as requested from task"),),
    ),
    run,
)
