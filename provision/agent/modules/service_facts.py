"""Return services as facts."""

from __future__ import annotations

import os
import re
from typing import Any, Dict, List

from provision.agent import process
from provision.agent.spec import Spec
from provision.agent.system.systemd import Systemd
from provision.agent.task import ModuleTask

SPEC = Spec(
    name="service_facts",
    summary="Return all services as the fact services.",
    returns=(("ansible_facts", "services: name -> name, state, status, source"),),
    source="https://docs.ansible.com/ansible/latest/collections/ansible/builtin/service_facts_module.html",
)

RUNNING_SYSTEMD = "/run/systemd/system"
_LIST_OPTIONS = ("--no-pager", "--no-legend", "--type=service")
_PROBLEMS = ("not-found", "masked", "failed")
"""The states of a unit that are its status, whatever its file says."""
_SCRIPT = re.compile(r"^ *\[ ([+-]) \] +(\S+)", re.MULTILINE)


def run(task: ModuleTask) -> Dict[str, Any]:
    services = _init_scripts(task)  # Playbooks look for "ufw" as well as for "ufw.service".
    if os.path.isdir(RUNNING_SYSTEMD):  # Most containers do not run systemd.
        services.update(_units(task))
    if not services:
        return {"changed": False, "skipped": True, "msg": "Failed to find any services."}
    return {"changed": False, "ansible_facts": {"services": services}}


def _init_scripts(task: ModuleTask) -> Dict[str, Dict[str, str]]:
    services = {}
    if process.which("service"):
        for sign, name in _SCRIPT.findall(task.run(["service", "--status-all"]).stdout):
            state = "running" if sign == "+" else "stopped"
            services[name] = {"name": name, "state": state, "source": "sysv"}
    return services


def _units(task: ModuleTask) -> Dict[str, Dict[str, str]]:
    manager = Systemd(task)
    services = _loaded_units(manager)
    statuses = {}
    for line in manager.control("list-unit-files", *_LIST_OPTIONS).stdout.splitlines():
        words = line.split()
        if len(words) >= 2:
            statuses[words[0]] = words[1]
    states = _states(manager, [name for name in statuses if name not in services])
    for name, status in statuses.items():
        if name not in services:
            state = states.get(name, "unknown")
            services[name] = {"name": name, "state": state, "status": status, "source": "systemd"}
        elif services[name]["status"] not in _PROBLEMS:
            services[name]["status"] = status
    return services


def _loaded_units(manager: Systemd) -> Dict[str, Dict[str, str]]:
    units = manager.control("list-units", *_LIST_OPTIONS, "--plain", "--all")
    if units.rc != 0:
        raise manager.task.fail(f"systemctl list-units failed: {units.stderr.strip()}", rc=units.rc)
    services = {}
    for line in units.stdout.splitlines():
        words = line.split()
        if len(words) < 4 or not words[0].endswith(".service"):
            continue
        name, load, active, sub = words[:4]
        state = "running" if sub == "running" else "stopped"
        status = load if load in _PROBLEMS else active
        services[name] = {"name": name, "state": state, "status": status, "source": "systemd"}
    return services


def _states(manager: Systemd, names: List[str]) -> Dict[str, str]:
    """Return the states of units that systemd does not list, such as aliases of running ones."""
    names = [name for name in names if not name.endswith("@.service")]  # templates have none
    if not names:
        return {}
    answer = manager.control("show", "--property=ActiveState", "--", *names)
    states = re.findall(r"^ActiveState=(\S+)", answer.stdout, re.MULTILINE)
    return dict(zip(names, states))
