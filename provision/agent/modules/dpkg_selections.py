"""Set dpkg's selection state of packages, such as hold."""

from __future__ import annotations

from typing import Any, Dict

from provision.agent.packages import aptget, dpkg
from provision.agent.spec import Param, Spec
from provision.agent.task import ModuleTask

SPEC = Spec(
    name="dpkg_selections",
    summary="Set a package's selection state, such as hold.",
    params=(
        Param("name", "The package.", required=True),
        Param(
            "selection",
            "The selection state.",
            required=True,
            choices=("install", "hold", "deinstall", "purge"),
        ),
    ),
    returns=(("before", "the previous state"), ("after", "the new state")),
    source="https://docs.ansible.com/ansible/latest/collections/ansible/builtin/dpkg_selections_module.html",
)


def run(task: ModuleTask) -> Dict[str, Any]:
    name, selection = task.args["name"], task.args["selection"]
    package = dpkg.packages().find(name)
    if package is None:
        if task.check:
            return {"changed": True, "before": "not present", "after": selection}
        raise task.fail(f"dpkg has no record of the package '{name}'; install it first")
    before = package.status.split(" ")[0]
    if before != selection and not task.check:
        completed = aptget.run_when_unlocked(
            task, ["dpkg", "--set-selections"], aptget.LOCK_TIMEOUT, f"{name} {selection}\n"
        )
        if completed.rc != 0:
            raise task.fail(
                f"dpkg --set-selections failed: {completed.stderr.strip()}",
                **completed._asdict(),
            )
    return {"changed": before != selection, "before": before, "after": selection}
