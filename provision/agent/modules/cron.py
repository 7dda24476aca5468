"""Manage jobs and variables of cron."""

from __future__ import annotations

import os
import re
import shutil
import tempfile
from typing import Any, Dict, List, Optional

from provision.agent.filesystem import editing, files, safe_path
from provision.agent.spec import STATE, Param, Spec
from provision.agent.task import ModuleTask

_SPECIAL_TIMES = ("annually", "daily", "hourly", "monthly", "reboot", "weekly", "yearly")

SPEC = Spec(
    name="cron",
    summary="Manage jobs and variables of a crontab or of a file in /etc/cron.d.",
    params=(
        Param("name", "The job's or variable's name.", required=True),
        Param("job", "The job's command or the variable's value.", aliases=("value",)),
        STATE,
        Param("user", "The crontab's user, or the user that runs a job in cron_file."),
        Param(
            "cron_file",
            "A file in /etc/cron.d, or an absolute path, instead of a crontab.",
            type="path",
        ),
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
_VARIABLE = re.compile(r"^\s*([^\s#=][^\s=]*)\s*=")


def run(task: ModuleTask) -> Dict[str, Any]:
    args = task.args
    path = args["cron_file"]
    if path and not path.startswith("/"):
        path = os.path.join("/etc/cron.d", path)
    args["job"] = args["job"] and args["job"].strip("\r\n")  # `job: >` ends with a newline
    _validate(task)
    before = _read(task, path)
    old_lines = [line.rstrip("\r\n") for line in editing.lines_of(before)]
    lines = _edit_variable(task, old_lines) if args["env"] else _edit_job(args, old_lines)
    if args["env"] and path and _is_system_table(path) and not set(old_lines) <= set(lines):
        raise task.fail(
            f"the system's own jobs depend on {args['name']} in {path}; set it in a cron_file of "
            "your own instead"
        )
    # cron ignores a table whose last line has no line end.
    changed = lines != old_lines or (bool(before) and not before.endswith(("\n", "\r")))
    text = "\n".join(lines)
    after = text.rstrip("\n") + "\n" if text else ""
    result: Dict[str, Any] = {
        "changed": changed,
        "jobs": [line[len(_NAME_PREFIX) :] for line in lines if line.startswith(_NAME_PREFIX)],
        "envs": [name for name in map(_variable_name, lines) if name],
    }
    if args["cron_file"]:
        result["cron_file"] = args["cron_file"]
    if task.diff and result["changed"]:
        old, new = map(editing.to_bytes, (before, after))
        result["diff"] = files.content_diff(path or "crontab", old, new)
    if result["changed"] and not task.check:
        if args["backup"]:
            result["backup_file"] = _backup(before)
        _write(task, path, after)
    return result


def _validate(task: ModuleTask) -> None:
    args = task.args
    if args["cron_file"] and not args["user"] and args["state"] == "present" and not args["env"]:
        raise task.fail("a cron_file needs user: the user that runs the job")
    if args["special_time"] and any(args[part] != "*" for part in _TIME_FIELDS):
        raise task.fail(f"special_time cannot be combined with {', '.join(_TIME_FIELDS)}")
    for name in ("name", "job", "user", *_TIME_FIELDS):
        if "\n" in (args[name] or ""):
            raise task.fail(f"{name} must not contain newlines, because cron reads line by line")
    is_placed = args["state"] == "present" and (args["insertafter"] or args["insertbefore"])
    if is_placed and not args["env"]:
        task.tolerate(
            "insertafter and insertbefore do not place jobs, and Ansible refuses them; omit them"
        )
    if args["env"] and _variable_name(args["name"] + "=") != args["name"]:
        raise task.fail(f"'{args['name']}' is not a variable's name: remove spaces, # and =")


def _is_system_table(path: str) -> bool:
    return os.path.realpath(path) == os.path.realpath("/etc/crontab")


def _variable_name(line: str) -> Optional[str]:
    match = _VARIABLE.match(line)
    return match.group(1) if match else None


def _backup(text: str) -> str:
    """Write a backup to the temporary folder, because cron would read a copy in /etc/cron.d."""
    handle, path = tempfile.mkstemp(prefix="crontab")
    with os.fdopen(handle, "wb") as file:
        file.write(editing.to_bytes(text))
    return path


def _crontab(args: Dict[str, Any], *words: str) -> List[str]:
    return ["crontab", *(["-u", args["user"]] if args["user"] else []), *words]


def _read(task: ModuleTask, path: Optional[str]) -> str:
    if path:
        return editing.to_text(files.read_bytes(path)) if os.path.exists(path) else ""
    if shutil.which("crontab") is None:
        raise task.fail("this host has no crontab command: install the package cron")
    completed = task.run(_crontab(task.args, "-l"))
    if completed.rc not in (0, 1):
        raise task.fail(f"crontab -l failed: {completed.stderr.strip()}", rc=completed.rc)
    return completed.stdout if completed.rc == 0 else ""


def _write(task: ModuleTask, path: Optional[str], after: str) -> None:
    if not path:
        completed = task.run(_crontab(task.args, "-"), stdin=after)
        if completed.rc != 0:
            raise task.fail(
                f"crontab refused the new table: {completed.stderr.strip()}", rc=completed.rc
            )
        return
    if after.strip() or task.args["env"]:
        target = safe_path.resolve(path)
        files.existing_parent(task, target)
        mode = None if os.path.exists(target) else 0o644
        files.replace(target, editing.to_bytes(after), mode=mode)
    else:
        safe_path.remove(path)


def _edit_job(args: Dict[str, Any], lines: List[str]) -> List[str]:
    mark = _NAME_PREFIX + args["name"]
    entry = [mark, _job_line(args)] if args["state"] == "present" else []
    starts = [index for index, line in enumerate(lines) if line == mark]
    if not starts:
        for index, line in enumerate(lines):
            # Give the name to an equal job that has none, so that the job does not run twice.
            if line in entry and not (index and lines[index - 1].startswith(_NAME_PREFIX)):
                return [*lines[:index], mark, *lines[index:]]
        return lines + entry
    new_lines = list(lines)
    if lines[starts[0] : starts[0] + 2] != entry:
        for start in reversed(starts):
            has_job = start + 1 < len(lines) and _can_be_job(lines[start + 1])
            new_lines[start : start + (2 if has_job else 1)] = entry
    return new_lines


def _can_be_job(line: str) -> bool:
    """If someone has deleted a job, a variable or another job's name may follow its name."""
    return not line.startswith(_NAME_PREFIX) and not _variable_name(line)


def _job_line(args: Dict[str, Any]) -> str:
    if args["special_time"]:
        when = "@" + args["special_time"]
    else:
        when = " ".join(args[key] for key in _TIME_FIELDS)
    user = f"{args['user']} " if args["cron_file"] else ""
    return f"{'#' if args['disabled'] else ''}{when} {user}{args['job']}"


def _edit_variable(task: ModuleTask, lines: List[str]) -> List[str]:
    args = task.args
    name = args["name"]
    names = [_variable_name(line) for line in lines]
    if args["state"] == "absent":
        return [line for line in lines if _variable_name(line) != name]
    variable = f'{name}="{args["job"]}"'
    if name in names:
        # A table may set a variable again for the jobs further down.
        if lines[names.index(name)] == variable:
            return list(lines)
        return [variable if _variable_name(line) == name else line for line in lines]
    neighbor = args["insertbefore"] or args["insertafter"]
    if neighbor and neighbor not in names:
        raise task.fail(f"there is no variable '{neighbor}' to insert {name} next to")
    index = names.index(neighbor) + (1 if args["insertafter"] else 0) if neighbor else 0
    return [*lines[:index], variable, *lines[index:]]
