"""Return services as facts."""

from __future__ import annotations

import os
import re
from typing import Any, Dict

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

_SCRIPT = re.compile(r"^ *\[ ([+-]) \] +(\S+)", re.MULTILINE)


def run(task: ModuleTask) -> Dict[str, Any]:
    has_systemd = os.path.isdir("/run/systemd/system")  # Most containers do not run systemd.
    services = _units(task) if has_systemd else _init_scripts(task)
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
    list_options = ("--no-pager", "--no-legend", "--plain", "--all", "--type=service")
    units = manager.control("list-units", *list_options)
    if units.rc != 0:
        raise task.fail(f"systemctl list-units failed: {units.stderr.strip()}", rc=units.rc)
    services: Dict[str, Dict[str, str]] = {}
    for line in units.stdout.splitlines():
        words = line.split()
        if len(words) < 4 or not words[0].endswith(".service"):
            continue
        name, load, active, sub = words[:4]
        state = "running" if sub == "running" else "stopped"
        if active == "failed":
            state = "failed"
        services[name] = {
            "name": name,
            "state": state,
            "status": "not-found" if load == "not-found" else "unknown",
            "source": "systemd",
        }
    files = manager.control("list-unit-files", *list_options[:2], "--type=service")
    for line in files.stdout.splitlines():
        words = line.split()
        if len(words) < 2:
            continue
        entry = services.setdefault(
            words[0], {"name": words[0], "state": "inactive", "source": "systemd"}
        )
        entry["status"] = words[1]
    return services
