"""Run `service` with the ``module_defaults`` of `systemd`, on the nodes that use systemd."""

from provision.agent.spec import ArgumentError
from provision.errors import TaskFailed
from provision.playbook.settings import SYSTEMD_FOR_SERVICE
from provision.runner.context import TaskContext
from provision.runner.outcome import Result


def run(context: TaskContext) -> Result:
    defaults = context.defaults_of(SYSTEMD_FOR_SERVICE)
    if defaults and _uses_systemd(context):
        for param in context.spec.params:
            names = (param.name, *param.aliases)
            if any(name in context.given_args for name in names):
                defaults = {name: value for name, value in defaults.items() if name not in names}
        try:
            context.args = context.spec.validate({**defaults, **context.given_args})
        except ArgumentError as error:
            raise TaskFailed(error.message, at=context.task.at, hint=error.hint) from None
    return context.call("service", context.args)


def _uses_systemd(context: TaskContext) -> bool:
    if context.args["use"] == "systemd":
        return True
    return context.session.facts.get("service_mgr") == "systemd"
