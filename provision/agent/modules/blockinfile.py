"""Manage a marked block of lines in a text file."""

from __future__ import annotations

import re
from typing import Any, Dict, List, Optional, Tuple

from provision.agent.filesystem import editing
from provision.agent.spec import Param, Spec
from provision.agent.task import ModuleTask

SPEC = Spec(
    name="blockinfile",
    summary="Insert, update or remove a marked block of lines in a text file.",
    params=(
        *editing.PARAMS,
        editing.ENCODING,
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
    before = editing.load(task, args["create"])
    if before is None and args["state"] == "absent":
        return {"changed": False, "msg": f"File {args['path']} not present"}
    lines = editing.split_at_any_line_end(before or "")
    begin = args["marker"].replace("{mark}", args["marker_begin"])
    end = args["marker"].replace("{mark}", args["marker_end"])
    block = ""
    if args["state"] == "present" and args["block"]:
        body = args["block"] if args["block"].endswith("\n") else args["block"] + "\n"
        block = f"{begin}\n{body}{end}\n"
    first, last = _old_block(lines, begin, end, args["block"]) or (_insertion(task, lines),) * 2
    head, tail = lines[:first], lines[last:]
    if head and not head[-1].endswith("\n"):
        head[-1] += "\n"
    if args["state"] == "present":
        if args["prepend_newline"] and head and head[-1] != "\n":
            head.append("\n")
        if args["append_newline"] and tail and tail[0] != "\n":
            tail.insert(0, "\n")
    msg = "File created" if before is None else "Block inserted" if block else "Block removed"
    return editing.finish(task, before, "".join([*head, block, *tail]), msg)


def _old_block(lines: List[str], begin: str, end: str, body: str) -> Optional[Tuple[int, int]]:
    """Return the range of the last complete block. A stray marker never extends it."""
    texts = [line.rstrip("\r\n") for line in lines]
    begin, end = begin.rstrip("\r"), end.rstrip("\r")
    stop = max((i + 1 for i, text in enumerate(texts) if text == end), default=0)
    start = max((i for i, text in enumerate(texts[:stop]) if text == begin), default=None)
    if start is None:
        return None
    # If the block itself contains the end marker, only the last one can end it.
    return start, stop if end in body.splitlines() else texts.index(end, start) + 1


def _insertion(task: ModuleTask, lines: List[str]) -> int:
    args = task.args
    name = "insertbefore" if args["insertbefore"] is not None else "insertafter"
    is_after = name == "insertafter"
    if args[name] == "BOF":
        return 0
    if is_after and args[name] in (None, "EOF"):
        return len(lines)
    anchor = editing.expression(task, name)
    if anchor.flags & re.MULTILINE:
        # With (?m), the pattern can span lines, and its first match counts.
        match = anchor.search("".join(lines))
        index = match.string.count("\n", 0, match.span()[is_after]) if match else None
    else:
        index = max((i for i, line in enumerate(lines) if anchor.search(line)), default=None)
    return len(lines) if index is None else index + is_after
