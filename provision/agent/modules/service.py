"""Start, stop and enable services."""

from __future__ import annotations

from typing import Any, Dict

from provision.agent.modules import systemd
from provision.agent.spec import Param, Spec
from provision.agent.task import ModuleTask

_UNUSED_PARAMS = ("arguments", "pattern", "runlevel", "sleep")

SPEC = Spec(
    name="service",
    summary="Start, stop and enable services (with systemd).",
    params=(
        *systemd.SPEC.params,
        Param("arguments", "Has no effect with systemd.", aliases=("args",)),
        Param("pattern", "Has no effect with systemd."),
        Param("runlevel", "Has no effect with systemd.", default="default"),
        Param("sleep", "Has no effect with systemd.", type="int"),
        Param("use", "The service manager.", default="auto", choices=("auto", "systemd")),
    ),
    returns=systemd.SPEC.returns,
    source="https://docs.ansible.com/ansible/latest/collections/ansible/builtin/service_module.html",
)


def run(task: ModuleTask) -> Dict[str, Any]:
    parameters = {param.name for param in systemd.SPEC.params}
    unused = [name for name in _UNUSED_PARAMS if task.args[name] not in (None, "default")]
    task.args = {name: value for name, value in task.args.items() if name in parameters}
    result = systemd.run(task)
    if unused:
        text = "these parameters have no effect with systemd: {}".format(", ".join(unused))
        result.setdefault("warnings", []).append(text)
    return result
