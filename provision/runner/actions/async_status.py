"""async_status: return the status of a background task from its file in ``ansible_async_dir``."""

from provision.agent.modules.async_status import SPEC
from provision.runner.actions.background import job_status
from provision.runner.context import Action, TaskContext
from provision.runner.outcome import Result


def run(context: TaskContext) -> Result:
    return job_status(context, context.args)


_PUBLIC_PARAMS = tuple(param for param in SPEC.params if not param.name.startswith("_"))
ACTION = Action(SPEC._replace(params=_PUBLIC_PARAMS), run)
