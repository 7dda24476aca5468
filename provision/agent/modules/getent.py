"""Look up entries in the system's databases."""

from __future__ import annotations

from typing import Any, Dict, List, Optional

from provision.agent.spec import Param, Spec
from provision.agent.task import ModuleTask

SPEC = Spec(
    name="getent",
    summary="Return entries of passwd, group, hosts and other databases as facts.",
    params=(
        Param("database", "The database, such as passwd, group or hosts.", required=True),
        Param("key", "The entry. Default: all."),
        Param("service", "The source, such as files or ldap."),
        Param("split", "The separator of fields. Default: the database's own."),
        Param("fail_key", "Fail if there is no such entry.", type="bool", default=True),
    ),
    returns=(("ansible_facts", "getent_DATABASE: key -> fields"),),
    source="https://docs.ansible.com/ansible/latest/collections/ansible/builtin/getent_module.html",
)

_EXIT_CODE_REASONS = {
    1: "a wrong argument, or the database is unknown",
    2: "there is no such entry",
    3: "this database cannot be listed",
}


def run(task: ModuleTask) -> Dict[str, Any]:
    args = task.args
    command = ["getent", args["database"]]
    command += [args["key"]] if args["key"] is not None else []
    command += ["-s", args["service"]] if args["service"] else []
    completed = task.run(command)
    name = "getent_" + args["database"]
    entries: Dict[str, Optional[List[str]]] = {}
    if completed.rc == 0:
        colons = args["database"] in ("passwd", "shadow", "group", "gshadow")
        split = args["split"] or (":" if colons else None)
        for line in completed.stdout.splitlines():
            words = line.split(split)
            if words:
                entries[words[0]] = words[1:]
    elif completed.rc == 2 and not args["fail_key"] and args["key"] is not None:
        entries[args["key"]] = None
    else:
        why = completed.stderr.strip() or _EXIT_CODE_REASONS.get(
            completed.rc, f"exit status {completed.rc}"
        )
        key = f" {args['key']}" if args["key"] is not None else ""
        raise task.fail(f"getent {args['database']}{key}: {why}", rc=completed.rc)
    result: Dict[str, Any] = {"changed": False, "ansible_facts": {name: entries}}
    if completed.rc == 2:
        result["msg"] = "One or more supplied key could not be found in the database."
    return result
