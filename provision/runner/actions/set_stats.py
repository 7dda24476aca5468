"""set_stats: add custom values to the summary at the end of the run."""

from provision.agent.spec import TRUE_WORDS, Param, Spec
from provision.errors import TaskFailed
from provision.playbook.values import is_variable_name
from provision.runner.context import Action, TaskContext
from provision.runner.keywords import render_bool
from provision.runner.outcome import Result


def run(context: TaskContext) -> Result:
    args = context.args
    data = args["data"]
    if not isinstance(data, dict):
        raise TaskFailed("The 'data' option needs to be a dictionary/hash", at=context.task.at)
    for name in data:
        if not is_variable_name(name):
            raise TaskFailed(
                f"Invalid variable name '{name}'",
                at=context.task.at,
                hint="use letters, digits and underscores, and do not start with a digit",
            )
    hosts = [context.host] if args["per_host"] else [""]
    if args["per_host"] and render_bool(
        context.task.settings.run_once, context.scope, context.run.templar
    ):
        hosts = context.play.batch
    aggregate = str(args["aggregate"]).lower() in TRUE_WORDS
    context.run.keep_stats(hosts, data, aggregate)
    stats = {"data": data, "per_host": args["per_host"], "aggregate": aggregate}
    return {"changed": False, "ansible_stats": stats}


ACTION = Action(
    Spec(
        name="set_stats",
        summary="Add custom values to the summary at the end of the run and to its JSON report.",
        params=(
            Param("data", "Mapping of names to values.", type="raw", required=True),
            Param("per_host", "Store the values separately per host.", type="bool", default=False),
            Param(
                "aggregate",
                "Add to existing numbers, strings and lists, and merge mappings, instead of "
                "replacing them. Values other than true count as false.",
                type="raw",
                default=True,
            ),
        ),
        returns=(("ansible_stats", "the values"),),
    ),
    run,
)
