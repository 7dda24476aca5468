"""Query and change systemd units."""

from __future__ import annotations

import os
from typing import Any, Dict

from provision.agent.task import Completed, ModuleTask

_SUFFIXES = (
    ".service",
    ".socket",
    ".target",
    ".timer",
    ".mount",
    ".automount",
    ".path",
    ".slice",
    ".scope",
    ".device",
    ".swap",
)
ENABLED_STATES = (
    "enabled",
    "enabled-runtime",
    "alias",
    "static",
    "indirect",
    "generated",
    "transient",
)


class Systemd:
    """A wrapper around systemctl for one scope: system, user or global."""

    def __init__(self, task: ModuleTask, scope: str = "system") -> None:
        self.task = task
        self.options = [] if scope == "system" else [f"--{scope}"]
        self.env = {"LC_ALL": "C.UTF-8", "SYSTEMD_PAGER": "", "SYSTEMD_COLORS": "0"}
        if scope == "user" and "XDG_RUNTIME_DIR" not in {**os.environ, **task.env}:
            self.env["XDG_RUNTIME_DIR"] = f"/run/user/{os.geteuid()}"  # sudo removes it

    def control(self, *words: str) -> Completed:
        """Run ``systemctl WORDS``."""
        return self.task.run(["systemctl", *self.options, *words], env=self.env)

    def must(self, *words: str) -> None:
        """Run ``systemctl WORDS``. Raises ModuleFailed if it fails."""
        completed = self.control(*words)
        if completed.rc != 0:
            output = (completed.stderr or completed.stdout).strip()
            raise self.task.fail(f"systemctl {' '.join(words)} failed: {output}", rc=completed.rc)

    def show(self, unit: str) -> Dict[str, str]:
        """Return all properties of a unit.

        Raises:
            ModuleFailed: systemd does not answer.
        """
        completed = self.control("show", "--no-pager", unit)
        if completed.rc != 0:
            output = (completed.stderr or completed.stdout).strip()
            hint = ""
            if "not been booted with systemd" in output or "Failed to connect to bus" in output:
                hint = "; this module needs a node whose process 1 is systemd"
            raise self.task.fail(f"systemctl show {unit} failed: {output}{hint}", rc=completed.rc)
        return properties(completed.stdout)

    def describe(self, unit: str) -> Dict[str, str]:
        """Return a unit's properties. Where systemd does not run, only its files can tell some."""
        completed = self.control("show", "--no-pager", unit)
        status = properties(completed.stdout) if completed.rc == 0 else {}
        if "LoadState" in status:
            return status
        file_state = self.control("is-enabled", unit).stdout.strip()
        if file_state and file_state != "not-found":
            return {"LoadState": "loaded", "UnitFileState": file_state.split()[-1]}
        return self.show(unit)

    def is_offline(self) -> bool:
        """Return whether systemctl ignores requests on purpose, as it does in a chroot."""
        completed = self.control("is-active", "default.target")
        return "ignoring" in completed.stdout + completed.stderr

    def status_text(self, unit: str) -> str:
        """Return the last lines of the unit's status and journal."""
        status = self.control("status", "--no-pager", "--full", "--lines=20", unit)
        lines = [line.rstrip() for line in status.stdout.splitlines() if line.strip()]
        return "\n".join(lines[-25:])


def full_name(name: str) -> str:
    """Return a unit's name with its suffix. A plain name means a service."""
    return name if name.endswith(_SUFFIXES) else name + ".service"


def properties(text: str) -> Dict[str, str]:
    """Parse the output of ``systemctl show``. A value in braces may span lines."""
    values: Dict[str, str] = {}
    key = ""
    for line in text.split("\n"):
        name, equals, value = line.partition("=")
        if key and values[key].count("{") > values[key].count("}"):
            values[key] += "\n" + line
        elif equals:
            key = name
            values[key] = value
    return values


STATES = ("reloaded", "restarted", "started", "stopped")

_RUNNING = ("active", "activating", "reloading")


def converge(task: ModuleTask, manager: Systemd) -> Dict[str, Any]:
    """Mask, enable and start a unit (or the opposite), skipping steps that are not needed.

    Returns:
        The result: changed, name, state, enabled and ``status``, the unit's previous properties.

    Raises:
        ModuleFailed: there is no such unit, or systemctl failed. If a unit does not start, the
            message contains its last log lines.
    """
    name, state, enabled, masked = (
        task.args[key] for key in ("name", "state", "enabled", "masked")
    )
    if any(character in name for character in "*?["):
        # An empty variable in "{{ app }}*" would stop every service, including sshd.
        stops_all = state in ("stopped", "restarted") and name[0] in "*?["
        if stops_all or enabled is False or masked:
            raise task.fail(
                f"'{name}' is a pattern, which could stop units that you did not mean; "
                "loop over the units' names instead",
                name=name,
            )
        task.tolerate(
            f"'{name}' is a pattern, which Ansible refuses; loop over the units' names instead"
        )
    unit = full_name(name)
    status = manager.describe(unit)
    is_running = "ActiveState" in status
    result: Dict[str, Any] = {
        "changed": False,
        "name": name,
        "status": status if is_running else {},
    }
    exists = status.get("LoadState") not in (None, "not-found")
    if not exists and (state or enabled is not None or masked is False):
        if not task.accepts_missing:
            raise task.fail(
                f"Could not find the requested service {name}: there is no unit {unit}",
                name=name,
                status=status,
            )
        # An earlier task would have installed it.
        result.update(changed=True, warnings=[f"there is no unit {unit} yet"])
        return result
    mask_changed = _mask(task, manager, unit, status, result)
    if mask_changed and not task.check:
        status = manager.describe(unit)
    if enabled is not None:
        _enable(task, manager, unit, status, result)
    if state is not None and is_running:
        _start(task, manager, unit, status, result)
    elif state is not None:
        _skip_start(task, manager, unit, state, result)
    return result


def _skip_start(
    task: ModuleTask, manager: Systemd, unit: str, state: str, result: Dict[str, Any]
) -> None:
    """Warn of a state that cannot be set in a chroot. Raises ModuleFailed anywhere else."""
    if not manager.is_offline():
        raise task.fail(
            f"Service is in unknown state: {unit} cannot be {state}, because systemd does not "
            "answer; this needs a node whose process 1 is systemd",
            status={},
        )
    result["state"] = state
    result["warnings"] = [f"{unit} is not {state}, because systemd is offline or this is a chroot"]


def _mask(
    task: ModuleTask, manager: Systemd, unit: str, status: Dict[str, str], result: Dict[str, Any]
) -> bool:
    masked = task.args["masked"]
    is_masked = status.get("LoadState") == "masked" or status.get("UnitFileState") in (
        "masked",
        "masked-runtime",
    )
    if masked is None or masked == is_masked:
        return False
    result["changed"] = True
    if not task.check:
        manager.must("mask" if masked else "unmask", unit)
    return True


def _enable(
    task: ModuleTask, manager: Systemd, unit: str, status: Dict[str, str], result: Dict[str, Any]
) -> None:
    enabled = task.args["enabled"]
    force = ["--force"] if task.args["force"] else []
    state = status.get("UnitFileState", "")
    if state in ("", "generated"):
        # Only is-enabled reports the state of a unit that was generated from an init script.
        output = manager.control("is-enabled", unit).stdout.split()
        state = output[-1] if output else ""
    if state == "indirect":
        # The lines after the state are the links of the units that this one enables.
        lines = manager.control("is-enabled", "--full", unit).stdout.strip().splitlines()
        is_enabled = len(lines) > 1
    else:
        is_enabled = state in ENABLED_STATES and state != "enabled-runtime"
    is_fixed = state in ("static", "generated", "transient", "alias")
    needs_change = is_enabled != enabled and not is_fixed
    if needs_change:
        result["changed"] = True
        if not task.check:
            manager.must("enable" if enabled else "disable", *force, unit)
    result["enabled"] = enabled


def _start(
    task: ModuleTask, manager: Systemd, unit: str, status: Dict[str, str], result: Dict[str, Any]
) -> None:
    state = task.args["state"]
    no_block = ["--no-block"] if task.args["no_block"] else []
    result["state"] = "stopped" if state == "stopped" else "started"
    running = status.get("ActiveState") in _RUNNING
    action = ""
    if state == "started":
        action = "" if running else "start"
    elif state == "stopped":
        # systemd also reports "activating" for a unit in a restart loop.
        needs_stop = running or status.get("ActiveState") == "deactivating"
        action = "stop" if needs_stop else ""
    elif state == "reloaded":
        action = "reload" if running else "start"
    else:
        action = "restart"
    if not action:
        return
    result["changed"] = True
    if task.check:
        return
    completed = manager.control(action, *no_block, unit)
    if completed.rc != 0:
        output = (completed.stderr or completed.stdout).strip()
        raise task.fail(
            f"Unable to {action} service {result['name']}: {output}\n{manager.status_text(unit)}",
            rc=completed.rc,
            name=result["name"],
            status=manager.show(unit),
        )
