"""Manage a marked block of lines in a text file."""

from __future__ import annotations

import re
from typing import Any, Dict, List

from provision.agent import editing
from provision.agent.spec import Param, Spec
from provision.agent.task import ModuleTask

SPEC = Spec(
    name="blockinfile",
    summary="Insert, update or remove a marked block of lines in a text file.",
    params=(
        *editing.PARAMS,
        Param(
            "state",
            "Whether the block should exist.",
            default="present",
            choices=("present", "absent"),
        ),
        Param("block", "The lines. An empty block is removed.", default="", aliases=("content",)),
        Param(
            "marker",
            "The lines around the block. {mark} is replaced by marker_begin and marker_end.",
            default="# {mark} ANSIBLE MANAGED BLOCK",
        ),
        Param("marker_begin", "The value of {mark} before the block.", default="BEGIN"),
        Param("marker_end", "The value of {mark} after the block.", default="END"),
        Param("insertafter", "Where to insert a new block: EOF, or after the line that matches."),
        Param("insertbefore", "Where to insert a new block: BOF, or before the line that matches."),
        Param("create", "Create the file if it is missing.", type="bool", default=False),
        Param("append_newline", "Add an empty line after the block.", type="bool", default=False),
        Param("prepend_newline", "Add an empty line before the block.", type="bool", default=False),
    ),
    mutually_exclusive=(("insertbefore", "insertafter"),),
    diff=True,
    returns=editing.RETURNS,
    source="https://docs.ansible.com/ansible/latest/collections/ansible/builtin/blockinfile_module.html",
)


def run(task: ModuleTask) -> Dict[str, Any]:
    args = task.args
    present = args["state"] == "present" and args["block"] != ""
    before = editing.load(task, args["create"])
    if before is None and args["state"] == "absent":
        return {"changed": False, "msg": f"File {args['path']} not present"}
    lines = editing.lines_of(before or "")
    begin = args["marker"].replace("{mark}", args["marker_begin"])
    end = args["marker"].replace("{mark}", args["marker_end"])
    block: List[str] = []
    if present:
        # YAML adds one newline at the end. Further ones are empty lines.
        body = re.sub(r"\n\Z", "", args["block"]).split("\n")
        block = [line + "\n" for line in [begin, *body, end]]
    after = _edit(task, lines, begin, end, block)
    if before is None:
        msg = "File created"
    elif not block:
        msg = "Block removed"
    else:
        msg = "Block inserted"
    return editing.finish(task, before, "".join(after), msg)


def _edit(task: ModuleTask, lines: List[str], begin: str, end: str, block: List[str]) -> List[str]:
    args = task.args
    starts = [i for i, line in enumerate(lines) if line.rstrip("\r\n") == begin]
    ends = [i for i, line in enumerate(lines) if line.rstrip("\r\n") == end]
    if starts and ends and starts[-1] < ends[-1]:
        first, last = starts[-1], ends[-1] + 1
    elif not block:
        return lines
    else:
        first = last = _insertion(task, lines)
    head, tail = lines[:first], lines[last:]
    if block:
        if head and not head[-1].endswith("\n"):
            head = [*head[:-1], head[-1] + "\n"]
        if args["prepend_newline"] and head and head[-1].strip():
            block = ["\n", *block]
        if args["append_newline"] and tail and tail[0].strip():
            block = [*block, "\n"]
    return [*head, *block, *tail]


def _insertion(task: ModuleTask, lines: List[str]) -> int:
    before, after = task.args["insertbefore"], task.args["insertafter"]
    if before == "BOF" or after == "BOF":
        return 0
    if before in (None, "EOF") and after in (None, "", "EOF"):
        return len(lines)
    pattern = before if before is not None else after
    try:
        expression = re.compile(pattern)
    except re.error as error:
        raise task.fail(f"'{pattern}' is not a regular expression: {error}") from None
    matching_lines: List[int] = []
    if expression.flags & re.MULTILINE:
        # With (?m), the pattern can span lines, and its first match counts.
        text = "".join(lines)
        match = expression.search(text)
        if match:
            matching_lines = [text.count("\n", 0, match.end() if before is None else match.start())]
    else:
        matching_lines = [i for i, line in enumerate(lines) if expression.search(line)]
    if not matching_lines:
        return len(lines)
    return matching_lines[-1] if before is not None else matching_lines[-1] + 1
