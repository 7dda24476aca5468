"""add_host: add a host to the inventory for the rest of the run."""

from typing import Any

from provision.agent.spec import Param, Spec
from provision.runner.context import Action, TaskContext
from provision.runner.outcome import Result
from provision.runner.variables.reserved import refuse_computed

_OWN_PARAMS = ("name", "groups")


def run(context: TaskContext) -> Result:
    args = context.args
    variables: dict[str, Any] = {key: args[key] for key in args if key not in _OWN_PARAMS}
    refuse_computed(variables, context.task.at)
    name = str(args["name"])
    host, _, port = name.partition(":")
    if port.isdigit() and name.count(":") == 1:
        name = host
        variables.setdefault("ansible_ssh_port", int(port))
    groups = [str(group) for group in args["groups"] or ()]
    with context.run.lock:
        changed = context.run.inventory.add_host(name, groups, variables)
        context.run.refresh_groups()
        if changed:
            context.play.add_host_name(name)
    new_host = {"host_name": name, "groups": groups, "host_vars": variables}
    return {"changed": changed, "add_host": new_host}


ACTION = Action(
    Spec(
        name="add_host",
        summary="Add a host to the inventory for the rest of the run.",
        params=(
            Param("name", "Name of the host.", required=True, aliases=("hostname", "host")),
            Param(
                "groups",
                "Groups to add the host to.",
                type="list",
                elements="str",
                aliases=("group", "groupname"),
            ),
        ),
        returns=(("add_host", "the host, its groups and variables"),),
    ),
    run,
)
