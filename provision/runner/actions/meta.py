"""meta: control the play, for example run handlers now or end the play."""

from provision.agent.spec import Param, Spec
from provision.playbook.model import Task
from provision.runner.context import Action, TaskContext
from provision.runner.events import Status
from provision.runner.outcome import Outcome, Result
from provision.runner.play.cursor import Step
from provision.runner.play.state import PlayState

_DESCRIPTIONS = {
    "clear_facts": "facts cleared",
    "clear_host_errors": "cleared host errors",
    "end_batch": "ending batch",
    "end_host": "ending play for {host}",
    "end_play": "ending play",
    "end_role": "ending role {role} for {host}",
    "flush_handlers": "triggered running handlers for {host}",
    "noop": "noop",
    "refresh_inventory": "inventory successfully refreshed",
    "reset_connection": "reset connection",
}
"""The text that ``-vv`` shows for each operation, as in Ansible."""
_PER_HOST = frozenset({"noop", "reset_connection", "end_host", "end_role", "flush_handlers"})


def run(context: TaskContext) -> Result:
    operation = context.args["free_form"]
    if operation == "reset_connection":
        context.run.sessions.reset(context.connection.target)
    elif operation == "refresh_inventory":
        context.run.refresh_inventory()
        context.play.refresh_hosts()
    elif operation != "noop":
        context.outcome.meta = operation
    return {"changed": False, "msg": operation}


def apply(play: PlayState, host: str, step: Step, operation: str) -> None:
    """Apply an operation to the play after the host has finished the task."""
    run = play.run
    cursor = play.cursors[host]
    if operation == "flush_handlers":
        cursor.flush(step.path)
    elif operation == "end_host":
        cursor.stop()
        play.remove_host(host)
    elif operation == "end_role":
        cursor.end_role(step.task)
    elif operation in ("end_batch", "end_play"):
        for name, other in play.cursors.items():
            other.stop()
            if other.failed:
                run.failed.add(name)
        play.ended = operation == "end_play"
    elif operation == "clear_facts":
        for name in play.batch:
            run.collected(name).clear_facts()
    elif operation == "clear_host_errors":
        for name in play.hosts:
            run.failed.discard(name)
            run.unreachable.discard(name)
        for other in play.cursors.values():
            other.clear_failure()


def concerns_all_hosts(task: Task) -> bool:
    """Return whether the first host runs a ``meta`` task on behalf of all hosts."""
    return _operation_of(task) not in _PER_HOST


def describe(host: str, task: Task, outcome: Outcome) -> str:
    """Return the text that ``-vv`` shows for a ``meta`` task, as in Ansible."""
    operation = _operation_of(task)
    if outcome.status is Status.SKIPPED:
        return f"{operation} conditional evaluated to False, continuing execution for {host}"
    role = task.role.name if task.role else ""
    return _DESCRIPTIONS.get(operation, operation).format(host=host, role=role)


def _operation_of(task: Task) -> str:
    return str(task.args.get("free_form", "")) if isinstance(task.args, dict) else ""


ACTION = Action(
    Spec(
        name="meta",
        summary="Control the play, for example run handlers now or end the play.",
        params=(Param("free_form", "Operation.", required=True, choices=tuple(_DESCRIPTIONS)),),
        free_form="free_form",
    ),
    run,
)
