"""Start, stop and enable services."""

from __future__ import annotations

import glob
import os
import shlex
import shutil
import time
from typing import Any, Dict

from provision.agent.facts.system import service_manager
from provision.agent.modules import systemd
from provision.agent.spec import Param, Spec
from provision.agent.task import ModuleTask, Unsupported

_UNUSED_PARAMS = ("arguments", "pattern", "runlevel", "sleep")

SPEC = Spec(
    name="service",
    summary="Start, stop and enable services (with systemd or init scripts).",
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
    if task.args["use"] == "auto" and service_manager() != "systemd" and not _systemctl_works(task):
        return _use_init_script(task)
    parameters = {param.name for param in systemd.SPEC.params}
    unused = [name for name in _UNUSED_PARAMS if task.args[name] not in (None, "default")]
    task.args = {name: value for name, value in task.args.items() if name in parameters}
    result = systemd.run(task)
    if unused:
        text = "these parameters have no effect with systemd: {}".format(", ".join(unused))
        result.setdefault("warnings", []).append(text)
    return result


def _systemctl_works(task: ModuleTask) -> bool:
    """Return whether an imitation of systemctl answers, as in some images. Ansible ignores it."""
    if task.as_ansible or not shutil.which("systemctl"):
        return False
    name = task.args["name"]
    return not name or "LoadState=" in task.run(["systemctl", "show", "--no-pager", name]).stdout


def _use_init_script(task: ModuleTask) -> Dict[str, Any]:
    """Manage a service without systemd, as in most containers."""
    args = task.args
    name, state, enabled = args["name"], args["state"], args["enabled"]
    if args["daemon_reload"] or args["daemon_reexec"] or args["masked"] is not None:
        raise task.fail("daemon_reload, daemon_reexec and masked need systemd, which does not run")
    if not name or (state is None and enabled is None):
        raise task.fail("name is required, and so is state or enabled")
    script = os.path.join("/etc/init.d", name)
    if not os.path.isfile(script):
        raise task.fail(f"Could not find the requested service {name}: no systemd and no {script}")
    update = shutil.which("update-rc.d", path="/usr/sbin:/sbin") or ""
    if args["pattern"] or (enabled is not None and not update):
        raise Unsupported(
            "without systemd, pattern is not supported, and enabled needs update-rc.d"
        )
    commands = []
    is_enabled = bool(glob.glob(f"/etc/rc?.d/S??{glob.escape(name)}"))
    if enabled is not None and enabled != is_enabled:
        verbs = ["defaults", "enable"] if enabled else ["disable"]
        commands += [[update, name, verb] for verb in verbs]
    verbs = {"restarted": ["stop", "start"], "reloaded": ["reload"]}.get(state, [])
    if state and not verbs:
        is_running = task.run([script, "status"]).rc == 0
        if is_running != (state == "started"):
            verbs = ["stop" if is_running else "start"]
    commands += [[script, verb, *shlex.split(args["arguments"] or "")] for verb in verbs]
    for command in [] if task.check else commands:
        task.run(command, must_succeed=True)
        if state == "restarted" and command[0] == script:
            time.sleep(1 if args["sleep"] is None else args["sleep"])
    return {"changed": bool(commands), "name": name, "status": {}}
