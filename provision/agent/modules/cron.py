"""Manage jobs and variables of cron."""

from __future__ import annotations

import os
import re
import shutil
import tempfile
from typing import Any, Dict, List, Optional

from provision.agent import files, safe_path
from provision.agent.spec import Param, Spec
from provision.agent.task import ModuleTask

_SPECIAL_TIMES = ("annually", "daily", "hourly", "monthly", "reboot", "weekly", "yearly")

SPEC = Spec(
    name="cron",
    summary="Manage jobs and variables of a crontab or of a file in /etc/cron.d.",
    params=(
        Param("name", "The job's or variable's name.", required=True),
        Param("job", "The job's command or the variable's value.", aliases=("value",)),
        Param(
            "state", "Whether it should exist.", default="present", choices=("absent", "present")
        ),
        Param("user", "The crontab's user, or the user that runs a job in cron_file."),
        Param("cron_file", "A file in /etc/cron.d, or an absolute path, instead of a crontab."),
        Param("minute", "0-59, *, */2.", default="*"),
        Param("hour", "0-23.", default="*"),
        Param("day", "Day of the month, 1-31.", default="*", aliases=("dom",)),
        Param("month", "1-12.", default="*"),
        Param("weekday", "0-6. 0 is Sunday.", default="*", aliases=("dow",)),
        Param("special_time", "A keyword instead of the time fields.", choices=_SPECIAL_TIMES),
        Param("disabled", "Comment the job out.", type="bool", default=False),
        Param("env", "Manage a variable instead of a job.", type="bool", default=False),
        Param("insertbefore", "Insert a new variable before this one."),
        Param("insertafter", "Insert a new variable after this one."),
        files.BACKUP,
    ),
    mutually_exclusive=(("insertbefore", "insertafter"),),
    required_if=(("state", "present", ("job",)),),
    diff=True,
    returns=(
        ("jobs", "the names of the jobs"),
        ("envs", "the names of the variables"),
        ("cron_file", "the parameter's value"),
        ("backup_file", "the backup of the previous table, if requested"),
    ),
    source="https://docs.ansible.com/ansible/latest/collections/ansible/builtin/cron_module.html",
)

_TIME_FIELDS = ("minute", "hour", "day", "month", "weekday")
_NAME_PREFIX = "#Ansible: "
_VARIABLE = re.compile(r"^\s*([A-Za-z_]\w*)\s*=")


def run(task: ModuleTask) -> Dict[str, Any]:
    args = task.args
    path = args["cron_file"]
    if path and not path.startswith("/"):
        path = os.path.join("/etc/cron.d", path)
    if path and not args["user"] and args["state"] == "present" and not args["env"]:
        raise task.fail("a cron_file needs user: the user that runs the job")
    if args["special_time"] and any(args[part] != "*" for part in _TIME_FIELDS):
        raise task.fail(f"special_time cannot be combined with {', '.join(_TIME_FIELDS)}")
    args["job"] = args["job"] and args["job"].strip("\r\n")  # `job: >` ends with a newline
    if "\n" in (args["job"] or "") or "\n" in args["name"]:
        raise task.fail("a cron job and its name must not contain newlines")
    before = _read(task, path)
    lines = before.splitlines()
    lines = _edit_variable(task, lines) if args["env"] else _edit_job(args, lines, bool(path))
    after = "".join(line + "\n" for line in lines)
    result: Dict[str, Any] = {
        "changed": after != before,
        "jobs": [line[len(_NAME_PREFIX) :] for line in lines if line.startswith(_NAME_PREFIX)],
        "envs": [match.group(1) for match in map(_VARIABLE.match, lines) if match],
    }
    if args["cron_file"]:
        result["cron_file"] = args["cron_file"]
    if task.diff and result["changed"]:
        result["diff"] = files.content_diff(path or "crontab", before.encode(), after.encode())
    if result["changed"] and not task.check:
        if args["backup"]:
            result["backup_file"] = _backup(before)
        _write(task, path, before, after)
    return result


def _backup(text: str) -> str:
    """Write a backup to the temporary folder, because cron would read a copy in /etc/cron.d."""
    handle, path = tempfile.mkstemp(prefix="crontab")
    with os.fdopen(handle, "w") as file:
        file.write(text)
    return path


def _crontab(args: Dict[str, Any], *words: str) -> List[str]:
    return ["crontab", *(["-u", args["user"]] if args["user"] else []), *words]


def _read(task: ModuleTask, path: Optional[str]) -> str:
    if path:
        return files.read_bytes(path).decode() if os.path.exists(path) else ""
    if shutil.which("crontab") is None:
        raise task.fail("this host has no crontab command: install the package cron")
    completed = task.run(_crontab(task.args, "-l"))
    if completed.rc not in (0, 1):
        raise task.fail(f"crontab -l failed: {completed.stderr.strip()}", rc=completed.rc)
    return completed.stdout if completed.rc == 0 else ""


def _write(task: ModuleTask, path: Optional[str], before: str, after: str) -> None:
    if not path:
        completed = task.run(_crontab(task.args, "-"), stdin=after)
        if completed.rc != 0:
            raise task.fail(
                f"crontab refused the new table: {completed.stderr.strip()}", rc=completed.rc
            )
        return
    if after.strip() or not os.path.exists(path):
        files.existing_parent(task, path)
        files.replace(path, after.encode(), mode=None if before else 0o644)
    else:
        safe_path.remove(path)


def _edit_job(args: Dict[str, Any], lines: List[str], with_user: bool) -> List[str]:
    mark = _NAME_PREFIX + args["name"]
    job = _job_line(args, with_user) if args["state"] == "present" else None
    new_lines: List[str] = []
    placed = False
    index = 0
    while index < len(lines):
        if lines[index] != mark:
            new_lines.append(lines[index])
            index += 1
            continue
        index += 2
        if job is not None and not placed:
            new_lines += [mark, job]
            placed = True
    if job is not None and not placed:
        new_lines += [mark, job]
    return new_lines


def _job_line(args: Dict[str, Any], with_user: bool) -> str:
    if args["special_time"]:
        when = "@" + args["special_time"]
    else:
        when = " ".join(args[key] for key in _TIME_FIELDS)
    user = f"{args['user']} " if with_user else ""
    return f"{'#' if args['disabled'] else ''}{when} {user}{args['job']}"


def _edit_variable(task: ModuleTask, lines: List[str]) -> List[str]:
    args = task.args
    variable = f'{args["name"]}="{args["job"]}"' if args["state"] == "present" else None
    new_lines: List[str] = []
    placed = False
    for line in lines:
        match = _VARIABLE.match(line)
        if not match or match.group(1) != args["name"]:
            new_lines.append(line)
        elif variable is not None and not placed:
            new_lines.append(variable)
            placed = True
    if variable is not None and not placed:
        neighbor = args["insertbefore"] or args["insertafter"]
        names = [match.group(1) if match else None for match in map(_VARIABLE.match, new_lines)]
        if neighbor and neighbor not in names:
            raise task.fail(f"there is no variable '{neighbor}' to insert {args['name']} next to")
        index = 0
        if neighbor:
            index = names.index(neighbor) + (1 if args["insertafter"] else 0)
        new_lines.insert(index, variable)
    return new_lines
