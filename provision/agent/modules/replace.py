"""Replace text in a file with a regular expression."""

from __future__ import annotations

import re
from typing import Any, Dict, Optional

from provision.agent import editing
from provision.agent.spec import Param, Spec
from provision.agent.task import ModuleTask

SPEC = Spec(
    name="replace",
    summary="Replace all matches of a regular expression in a text file.",
    params=(
        *editing.PARAMS,
        Param("regexp", "What to replace. ^ and $ match at each line.", required=True),
        Param("replace", r"The new text, with \1 and \g<name>. Default: remove.", default=""),
        Param("after", "Only after the match of this expression. In it, . matches newlines."),
        Param("before", "Only before the match of this expression."),
        Param("encoding", "The file's encoding.", default="utf-8"),
    ),
    diff=True,
    returns=editing.RETURNS,
    source="https://docs.ansible.com/ansible/latest/collections/ansible/builtin/replace_module.html",
)


def run(task: ModuleTask) -> Dict[str, Any]:
    args = task.args
    text = editing.load(task, create=False)
    if text is None:
        return {"changed": False, "msg": "", "rc": 0}
    needs_recoding = args["encoding"].lower().replace("-", "") != "utf8"
    original_text = text
    if needs_recoding:
        text = _recode(task, text.encode("utf-8", "surrogateescape"), args["encoding"])
    start, stop = _section(task, text)
    if start is None or stop is None:
        return {
            "changed": False,
            "msg": "Pattern for before/after params did not match the given file",
            "rc": 0,
        }
    try:
        part, count = re.subn(args["regexp"], args["replace"], text[start:stop], flags=re.M)
    except (re.error, IndexError) as error:
        raise task.fail(f"Unable to process replace due to error: {error}") from None
    after = text[:start] + part + text[stop:]
    if needs_recoding:
        try:
            after = after.encode(args["encoding"]).decode("utf-8", "surrogateescape")
        except UnicodeEncodeError as error:
            raise task.fail(f"cannot write the file as {args['encoding']}: {error}") from None
    return dict(editing.finish(task, original_text, after, f"{count} replacements made"), rc=0)


def _recode(task: ModuleTask, data: bytes, encoding: str) -> str:
    try:
        return data.decode(encoding)
    except (LookupError, UnicodeDecodeError) as error:
        raise task.fail(f"cannot read the file as {encoding}: {error}") from None


def _section(task: ModuleTask, text: str) -> "tuple[Optional[int], Optional[int]]":
    after, before = task.args["after"], task.args["before"]
    start, stop = 0, len(text)
    try:
        if after:
            match = re.search(after, text, re.DOTALL)
            if not match:
                return None, None
            start = match.end()
        if before:
            starts = [
                match.start() for match in re.compile(before, re.DOTALL).finditer(text, start)
            ]
            if not starts:
                return None, None
            stop = starts[0] if after else starts[-1]  # as in Ansible
    except re.error as error:
        raise task.fail(f"after or before is not a regular expression: {error}") from None
    return start, stop
