"""package: install packages with the module for the node's package manager."""

from dataclasses import replace

from provision.agent.modules import apt
from provision.agent.spec import ArgumentError, Param, Spec
from provision.errors import TaskFailed
from provision.playbook.foreign import ForeignSpec
from provision.runner.context import Action, TaskContext
from provision.runner.foreign import call as foreign
from provision.runner.outcome import Result

_STATES = {"installed": "present", "removed": "absent"}


def run(context: TaskContext) -> Result:
    package_args = {name: value for name, value in context.args.items() if name != "use"}
    if package_args["name"] is None:  # as in a task that only has update_cache
        del package_args["name"]
    package_args["state"] = _STATES.get(package_args["state"], package_args["state"])
    manager = context.args["use"]
    if manager == "auto":
        manager = context.scope.get("ansible_package_use") or context.session.facts["pkg_mgr"]
    spec = context.run.catalog.find(str(manager))
    if spec is None:
        raise TaskFailed(
            f"there is no module for the package manager '{manager}'",
            at=context.task.at,
            hint="set `use` to the name of a module that manages packages",
        )
    defaults = context.defaults_of(spec.name)
    if "state" in defaults and "state" not in context.given_args:
        del package_args["state"]
    package_args = {**defaults, **package_args}
    if isinstance(spec, ForeignSpec):
        return foreign.run(replace(context, spec=spec, args=package_args))
    try:
        args = spec.validate(package_args)
    except ArgumentError as error:
        raise TaskFailed(error.message, at=context.task.at, hint=error.hint) from None
    return context.call(spec.name, args)


ACTION = Action(
    Spec(
        name="package",
        summary="Manage packages with the module for the node's package manager, such as `apt`. It "
        "accepts all parameters of that module.",
        params=(
            Param(
                "name",
                "Names of packages.",
                type="list",
                elements="str",
                aliases=("package", "pkg"),
            ),
            Param(
                "state",
                "State of the packages.",
                default="present",
                choices=("absent", "installed", "latest", "present", "removed"),
            ),
            Param("use", "Module to use, such as apt or dnf.", default="auto"),
        ),
        diff=True,
        returns=apt.SPEC.returns,
        source="https://docs.ansible.com/ansible/latest/collections/ansible/builtin/package_module.html",
    ),
    run,
)
