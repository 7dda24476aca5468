"""Manage a line in a text file."""

from __future__ import annotations

import re
from typing import Any, Callable, Dict, List, Match, Optional, Tuple

from provision.agent import editing
from provision.agent.spec import Param, Spec
from provision.agent.task import ModuleTask

SPEC = Spec(
    name="lineinfile",
    summary="Add, change or remove a line in a text file.",
    params=(
        *editing.PARAMS,
        Param(
            "state", "Whether it should exist.", default="present", choices=("present", "absent")
        ),
        Param("line", "The line.", aliases=("value",)),
        Param(
            "regexp",
            "A regular expression. With present, the last matching line is replaced. With absent, "
            "all matching lines are removed.",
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

_Finder = Callable[[str], Optional[Match[str]]]


def run(task: ModuleTask) -> Dict[str, Any]:
    args = task.args
    if args["backrefs"] and args["regexp"] is None:
        raise task.fail("backrefs needs regexp")
    find = _finder(task)
    if args["state"] == "absent":
        return _absent(task, find)
    if args["line"] is None:
        raise task.fail("state=present needs line")
    before = editing.load(task, args["create"])
    lines = editing.lines_of(before or "")
    lines, msg = _place_line(task, lines, find)
    after = "".join(lines)
    result = _finish(task, before, after if msg or before is not None else None, msg)
    if args["regexp"] == "" or args["search_string"] == "":
        result["warnings"] = ["an empty regexp or search_string matches every line; use ^ instead"]
    return result


def _finish(
    task: ModuleTask, before: Optional[str], after: Optional[str], msg: str
) -> Dict[str, Any]:
    result = editing.finish(task, before, after, msg)
    return dict(result, backup=result.pop("backup_file", ""))


def _regex_finder(task: ModuleTask, name: str) -> _Finder:
    try:
        return re.compile(task.args[name]).search
    except re.error as error:
        raise task.fail(f"{name} is not a regular expression: {error}") from None


def _finder(task: ModuleTask) -> Optional[_Finder]:
    if task.args["regexp"] is not None:
        return _regex_finder(task, "regexp")
    if task.args["search_string"] is not None:
        return re.compile(re.escape(task.args["search_string"])).search
    return None


def _text(line: str) -> str:
    return line.rstrip("\r\n")


def _absent(task: ModuleTask, find: Optional[_Finder]) -> Dict[str, Any]:
    line = task.args["line"]
    if find is None and line is None:
        raise task.fail("state=absent needs line, search_string or regexp")
    before = editing.load(task, create=True)
    if before is None:
        return {"changed": False, "msg": "file not present", "found": 0}
    lines = editing.lines_of(before)
    remaining = [
        other
        for other in lines
        if not (find(_text(other)) if find is not None else _text(other) == line.rstrip("\r\n"))
    ]
    removed = len(lines) - len(remaining)
    result = _finish(task, before, "".join(remaining), f"{removed} line(s) removed")
    return dict(result, found=removed)


def _place_line(
    task: ModuleTask, lines: List[str], find: Optional[_Finder]
) -> Tuple[List[str], str]:
    """Return the new lines, and a description of the change ("" for none)."""
    args = task.args
    new_line: str = args["line"]
    first = args["firstmatch"]
    matches = [i for i, line in enumerate(lines) if find and find(_text(line))]
    equal_indexes = [i for i, line in enumerate(lines) if _text(line) == _text(new_line)]
    if matches:
        index = matches[0] if first else matches[-1]
        if args["backrefs"] and find:
            match = find(_text(lines[index]))
            new_line = match.expand(new_line) if match else new_line
        return _replace_line(lines, index, new_line)
    if args["backrefs"]:
        return lines, ""
    if equal_indexes:
        return _replace_line(lines, equal_indexes[0] if first else equal_indexes[-1], new_line)
    index = _insertion_index(task, lines)
    # Only the last line of a file can lack a newline.
    if index == len(lines) and lines and not lines[-1].endswith(("\n", "\r")):
        lines = [*lines[:-1], lines[-1] + "\n"]
    return [*lines[:index], _text(new_line) + "\n", *lines[index:]], "line added"


def _replace_line(lines: List[str], index: int, new_line: str) -> Tuple[List[str], str]:
    """Replace a line. The new one ends with a plain newline."""
    if lines[index] == _text(new_line) + "\n":
        return lines, ""
    return [*lines[:index], _text(new_line) + "\n", *lines[index + 1 :]], "line replaced"


def _insertion_index(task: ModuleTask, lines: List[str]) -> int:
    args = task.args
    before, after = args["insertbefore"], args["insertafter"]
    if before == "BOF":
        return 0
    if after == "BOF":
        return 0
    if before in (None, "EOF") and after in (None, "", "EOF"):
        return len(lines)
    name = "insertbefore" if before is not None else "insertafter"
    find = _regex_finder(task, name)
    places = [i for i, line in enumerate(lines) if find(_text(line))]
    if not places:
        return len(lines)
    place = places[0] if args["firstmatch"] else places[-1]
    return place if before is not None else place + 1
