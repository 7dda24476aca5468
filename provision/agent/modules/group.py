"""Manage groups."""

from __future__ import annotations

import grp
from typing import Any, Dict, List, Optional

from provision.agent.spec import STATE, Param, Spec
from provision.agent.system import accounts
from provision.agent.task import ModuleTask

SPEC = Spec(
    name="group",
    summary="Manage groups.",
    params=(
        Param("name", "The group.", required=True),
        STATE,
        Param("gid", "Its number.", type="int"),
        Param("system", "Create a system group.", type="bool", default=False),
        Param("non_unique", "Allow a number that another group has.", type="bool", default=False),
        Param("gid_min", "The lowest number for a new group.", type="int"),
        Param("gid_max", "The highest number for a new group.", type="int"),
        Param(
            "local",
            "Only look in /etc/group, not in directories such as LDAP. This does not need libuser.",
            type="bool",
            default=False,
        ),
        Param("force", "Remove it even if it is a user's main group.", type="bool", default=False),
    ),
    returns=(
        ("name", "the group"),
        ("gid", "its number"),
        ("state", "present or absent"),
        ("system", "the parameter's value"),
    ),
    source="https://docs.ansible.com/ansible/latest/collections/ansible/builtin/group_module.html",
)


def run(task: ModuleTask) -> Dict[str, Any]:
    args = task.args
    name, state, gid = args["name"], args["state"], args["gid"]
    group = _find(name, args["local"])
    command: Optional[List[str]] = None
    if state == "absent":
        if group:
            command = ["groupdel", *(["-f"] if args["force"] else []), name]
    elif group is None or (gid is not None and gid != group.gr_gid):
        command = ["groupadd" if group is None else "groupmod"]
        if group is None:
            command += ["-r"] if args["system"] else []
            for limit in ("gid_min", "gid_max"):
                if args[limit] is not None:
                    command += ["-K", f"{limit.upper()}={args[limit]}"]
        command += ["-g", str(gid)] if gid is not None else []
        command += ["-o"] if args["non_unique"] and gid is not None else []
        command.append(name)
    result: Dict[str, Any] = {"changed": bool(command), "name": name, "state": state}
    if command and not task.check:
        completed = task.run(command)
        if completed.rc != 0:
            raise task.fail(
                f"{command[0]} {name} failed: {(completed.stderr or completed.stdout).strip()}",
                rc=completed.rc,
                name=name,
            )
    if state == "present":
        group = _find(name, args["local"])
        result["system"] = args["system"]
        result["gid"] = group.gr_gid if group else gid
    return result


def _find(name: str, local: bool) -> Optional[grp.struct_group]:
    if local:
        return accounts.local_group(name)
    try:
        return grp.getgrnam(name)
    except KeyError:
        return None
