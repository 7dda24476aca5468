"""Manage systemd units."""

from __future__ import annotations

from typing import Any, Dict

from provision.agent.spec import Param, Spec
from provision.agent.system import systemd
from provision.agent.system.systemd import Systemd
from provision.agent.task import ModuleTask

SPEC = Spec(
    name="systemd",
    summary="Start, stop, enable and mask systemd units, and reload systemd itself.",
    aliases=("systemd_service",),
    params=(
        Param("name", "The unit. Without a suffix, a service.", aliases=("service", "unit")),
        Param("state", "The requested state or action.", choices=systemd.STATES),
        Param("enabled", "Whether to start it at boot.", type="bool"),
        Param("force", "Replace conflicting links when enabling.", type="bool", default=False),
        Param("masked", "Whether to prevent any start.", type="bool"),
        Param(
            "daemon_reload",
            "Reload systemd's unit files first.",
            type="bool",
            default=False,
            aliases=("daemon-reload",),
        ),
        Param(
            "daemon_reexec",
            "Restart the systemd process itself first.",
            type="bool",
            default=False,
            aliases=("daemon-reexec",),
        ),
        Param(
            "scope",
            "The manager: the system's, the user's, or for all users.",
            default="system",
            choices=("system", "user", "global"),
        ),
        Param("no_block", "Do not wait for the operation.", type="bool", default=False),
    ),
    returns=(
        ("name", "the unit"),
        ("state", "started or stopped"),
        ("enabled", "whether it starts at boot"),
        ("status", "the unit's properties before the change"),
    ),
    source="https://docs.ansible.com/ansible/latest/collections/ansible/builtin/systemd_service_module.html",
)


def run(task: ModuleTask) -> Dict[str, Any]:
    args = task.args
    manager = Systemd(task, args["scope"])
    if not task.check:
        if args["daemon_reexec"]:
            manager.must("daemon-reexec")
        if args["daemon_reload"]:
            manager.must("daemon-reload")
    if args["name"] is None:
        if args["state"] or args["enabled"] is not None or args["masked"] is not None:
            raise task.fail("state, enabled and masked need name")
        return {"changed": False, "name": None, "status": {}}
    return systemd.converge(task, manager)
