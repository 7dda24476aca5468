"""Manage a line in a text file."""

from __future__ import annotations

import re
from typing import Any, Dict, List, Optional, Pattern, Tuple

from provision.agent.filesystem import editing
from provision.agent.spec import Param, Spec
from provision.agent.task import ModuleTask

SPEC = Spec(
    name="lineinfile",
    summary="Add, change or remove a line in a text file.",
    params=(
        *editing.PARAMS,
        editing.ENCODING,
        Param(
            "state", "Whether it should exist.", default="present", choices=("present", "absent")
        ),
        Param("line", "The line.", aliases=("value",)),
        Param(
            "regexp",
            "A regular expression. With present, the last matching line is replaced. With absent, "
            "all matching lines are removed. It sees each line with its newline.",
            aliases=("regex",),
        ),
        Param("search_string", "Like regexp, but for literal text."),
        Param(
            "backrefs", r"Replace \1 and \g<name> in line with groups.", type="bool", default=False
        ),
        Param("insertafter", "Where to insert a new line: EOF, or after the line that matches."),
        Param("insertbefore", "Where to insert a new line: BOF, or before the line that matches."),
        Param("firstmatch", "Use the first match instead of the last.", type="bool", default=False),
        Param("create", "Create the file if it is missing.", type="bool", default=False),
    ),
    mutually_exclusive=(
        ("insertbefore", "insertafter"),
        ("regexp", "search_string"),
    ),
    diff=True,
    returns=(
        ("msg", "a description of the change"),
        ("backup", "the backup of the previous file, if requested"),
        ("found", "how many lines were removed, for state=absent"),
    ),
    source="https://docs.ansible.com/ansible/latest/collections/ansible/builtin/lineinfile_module.html",
)


def run(task: ModuleTask) -> Dict[str, Any]:
    args = task.args
    regexp = None if args["regexp"] is None else editing.expression(task, "regexp")
    result = _absent(task, regexp) if args["state"] == "absent" else _present(task, regexp)
    if args["regexp"] == "" or args["search_string"] == "":
        result["warnings"] = ["an empty regexp or search_string matches every line; use ^ instead"]
    return dict(result, backup=result.pop("backup_file", ""))


def _absent(task: ModuleTask, regexp: Optional[Pattern[str]]) -> Dict[str, Any]:
    args = task.args
    has_pattern = regexp is not None or args["search_string"] is not None
    if not has_pattern and args["line"] is None:
        raise task.fail("state=absent needs line, search_string or regexp")
    if args["backrefs"] and args["search_string"] is not None:
        raise task.fail("backrefs needs regexp, not search_string")
    before = editing.load(task, create=True)
    if before is None:
        return {"changed": False, "msg": "file not present", "found": 0}
    lines = editing.lines_of(editing.with_newlines(before))
    remaining = [
        line
        for line in lines
        if not (_matches(task, regexp, line) if has_pattern else _same(task, line))
    ]
    removed = len(lines) - len(remaining)
    after = "".join(remaining) if removed else before
    result = editing.finish(task, before, after, f"{removed} line(s) removed")
    return dict(result, found=removed)


def _present(task: ModuleTask, regexp: Optional[Pattern[str]]) -> Dict[str, Any]:
    args = task.args
    if args["backrefs"] and regexp is None:
        raise task.fail("backrefs needs regexp")
    if args["line"] is None:
        raise task.fail("state=present needs line")
    before = editing.load(task, args["create"])
    lines = editing.lines_of(editing.with_newlines(before or ""))
    msg = _place_line(task, lines, regexp)
    return editing.finish(task, before, "".join(lines) if msg else before, msg)


def _matches(task: ModuleTask, regexp: Optional[Pattern[str]], line: str) -> bool:
    if regexp:
        return bool(regexp.search(line))
    return task.args["search_string"] is not None and task.args["search_string"] in line


def _same(task: ModuleTask, line: str) -> bool:
    wanted: str = task.args["line"]
    return line.rstrip("\r\n") == (wanted if task.as_ansible else wanted.rstrip("\r\n"))


def _place_line(task: ModuleTask, lines: List[str], regexp: Optional[Pattern[str]]) -> str:
    """Edit the lines, and return a description of the change ("" for none)."""
    args = task.args
    new_line = args["line"].rstrip("\n") + "\n"
    matches = [i for i, line in enumerate(lines) if _matches(task, regexp, line)]
    if matches:
        index = matches[0 if args["firstmatch"] else -1]
        if regexp and args["backrefs"]:
            new_line = _expand(task, regexp, lines[index])
        return _replace_line(lines, index, new_line)
    equal_indexes = [i for i, line in enumerate(lines) if _same(task, line)]
    if equal_indexes and not args["firstmatch"]:
        return _replace_line(lines, equal_indexes[-1], new_line)
    index, searched_lines = _insertion(task, lines)
    equal_indexes = [i for i in equal_indexes if i < searched_lines]
    if equal_indexes:
        return _replace_line(lines, equal_indexes[-1], new_line)
    if args["backrefs"] or (index < len(lines) and _same(task, lines[index])):
        return ""
    # Only the last line of a file can lack a newline.
    if index == len(lines) and lines and not lines[-1].endswith("\n"):
        lines[-1] += "\n"
    lines.insert(index, args["line"] + "\n" if task.as_ansible else new_line)
    return "line added"


def _expand(task: ModuleTask, regexp: Pattern[str], old_line: str) -> str:
    match = regexp.search(old_line)
    assert match is not None
    try:
        line: str = match.expand(task.args["line"])
    except (re.error, IndexError) as error:
        raise task.fail(
            f"cannot insert the groups of regexp into line: {error}",
            hint=r"with backrefs, write a group as \1 or \g<1>, and a backslash as \\",
        ) from None
    return line if line.endswith("\n") else line + "\n"


def _replace_line(lines: List[str], index: int, new_line: str) -> str:
    if lines[index] == new_line:
        return ""
    lines[index] = new_line
    return "line replaced"


def _insertion(task: ModuleTask, lines: List[str]) -> Tuple[int, int]:
    """Return the index for a new line, and the number of lines in which an equal one counts.

    As in Ansible, ``firstmatch`` ends the search for an equal line at the first anchor.
    """
    args = task.args
    name = "insertbefore" if args["insertbefore"] is not None else "insertafter"
    if args[name] == "BOF":
        return 0, len(lines)
    if not args[name] or args["insertafter"] == "EOF":
        return len(lines), len(lines)
    anchor = editing.expression(task, name)
    places = [i for i, line in enumerate(lines) if anchor.search(line) and not _same(task, line)]
    if not places:
        return len(lines), len(lines)
    offset = 1 if name == "insertafter" else 0
    if args["firstmatch"]:
        return places[0] + offset, places[0]
    return places[-1] + offset, len(lines)
