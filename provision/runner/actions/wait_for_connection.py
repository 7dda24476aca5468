"""wait_for_connection: wait until a host can run tasks."""

import time

from provision.agent.spec import Param, Spec
from provision.errors import TaskFailed, Unreachable
from provision.runner.context import Action, TaskContext
from provision.runner.outcome import Result


def run(context: TaskContext) -> Result:
    args = context.args
    started = time.monotonic()
    if args["delay"]:
        context.report_progress(f"waiting for {args['delay']:g} s first")
        context.sleep(args["delay"])
    try:
        wait_until_reachable(context, started + args["timeout"], args["sleep"])
    except Unreachable as error:  # as in Ansible, `rescue` and `ignore_errors` apply
        raise TaskFailed(f"timed out waiting for the host: {error}", hint=error.hint) from None
    return {"changed": False, "elapsed": int(time.monotonic() - started)}


def wait_until_reachable(context: TaskContext, deadline: float, pause: float) -> None:
    """Connect repeatedly until the host runs a module. Raises Unreachable after the deadline."""
    connection = context.connection
    while True:
        try:
            context.run.sessions.get(connection.target, connection.become)
            context.opened = None
            context.call("ping", {"data": "pong"})
            return
        except Unreachable as error:
            context.report_progress(f"waiting for the host to answer: {error}")
            if time.monotonic() >= deadline:
                raise
            context.reconnect()
            context.sleep(pause)


ACTION = Action(
    Spec(
        name="wait_for_connection",
        summary="Wait until the host can run tasks.",
        params=(
            Param("timeout", "Maximum time in seconds.", type="float", default=600),
            Param("delay", "Seconds before the first attempt.", type="float", default=0),
            Param("sleep", "Seconds between attempts.", type="float", default=1),
            Param(
                "connect_timeout",
                "Accepted for compatibility. It has no effect.",
                type="float",
                default=5,
            ),
        ),
        returns=(("elapsed", "duration in seconds"),),
    ),
    run,
)
