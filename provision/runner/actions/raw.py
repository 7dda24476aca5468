"""raw: run a shell command without the agent, for nodes that have no Python yet."""

import shlex

from provision.agent.spec import Param, Spec
from provision.runner.context import Action, TaskContext
from provision.runner.outcome import Result, add_lines


def run(context: TaskContext) -> Result:
    if context.check:
        return {"changed": False, "skipped": True, "msg": "raw is skipped in check mode"}
    command = context.args["free_form"]
    if context.args["executable"]:
        command = f"{shlex.quote(context.args['executable'])} -c {shlex.quote(command)}"
    connection = context.connection
    rc, stdout, stderr = context.run.sessions.raw(
        connection.target, command, connection.become, context.timeout
    )
    result: Result = {"changed": True, "rc": rc, "stdout": stdout, "stderr": stderr}
    if rc:
        result.update(failed=True, msg="non-zero return code")
    add_lines(result)
    return result


ACTION = Action(
    Spec(
        name="raw",
        summary="Run a shell command over SSH. The node needs no Python.",
        params=(
            Param("free_form", "Command to run.", required=True),
            Param("executable", "Shell that runs the command."),
        ),
        free_form="free_form",
        check_mode=False,
        returns=(("rc", "exit status"), ("stdout", "output"), ("stderr", "error output")),
    ),
    run,
)
