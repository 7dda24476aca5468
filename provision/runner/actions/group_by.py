"""group_by: add hosts to groups whose names come from variables."""

from provision.agent.spec import Param, Spec
from provision.runner.context import Action, TaskContext
from provision.runner.outcome import Result


def run(context: TaskContext) -> Result:
    group = str(context.args["key"]).replace(" ", "-")
    parents = [str(parent).replace(" ", "-") for parent in context.args["parents"]]
    with context.run.lock:
        changed = context.run.inventory.add_group(group, [context.host], parents)
        if stand_ins := context.run.options.stand_ins:
            for host in stand_ins.followers_of(context.host):
                own = stand_ins.translated(group, host, context.host, "")
                context.run.inventory.add_group(own, [host], parents)
        context.run.refresh_groups()
    return {"changed": changed, "add_group": group, "parent_groups": parents}


ACTION = Action(
    Spec(
        name="group_by",
        summary="Add the host to a group, whose name usually contains a variable.",
        params=(
            Param("key", "Name of the group.", required=True),
            Param("parents", "Parents of the group.", type="list", default=["all"]),
        ),
        returns=(("add_group", "the group"), ("parent_groups", "its parents")),
    ),
    run,
)
