"""Create a file from fragments in a directory."""

from __future__ import annotations

import os
import re
from typing import Any, Dict, Iterable, List, Match, Optional

from provision.agent.filesystem import files, permissions
from provision.agent.filesystem.files import sha1
from provision.agent.modules import copy
from provision.agent.spec import Param, Spec
from provision.agent.task import ModuleFailed, ModuleTask

SPEC = Spec(
    name="assemble",
    summary="Create a file from the fragments in a directory, in the order of their names.",
    params=(
        Param("src", "The directory with the fragments.", type="path", required=True),
        Param("dest", "The file to create.", type="path", required=True),
        Param("delimiter", "Text on a line of its own between fragments. \\n is a newline."),
        Param("remote_src", "src is on the node.", type="bool", default=True),
        Param("regexp", "Only use fragments whose names match."),
        Param("ignore_hidden", "Skip names that begin with a dot.", type="bool", default=False),
        Param("decrypt", "Decrypt vault files on the controller.", type="bool", default=True),
        *permissions.PARAMS,
        files.BACKUP,
        files.VALIDATE,
        files.UNSAFE_WRITES,
    ),
    diff=True,
    returns=copy.SPEC.returns,
    source="https://docs.ansible.com/ansible/latest/collections/ansible/builtin/assemble_module.html",
)

_ESCAPES = re.compile(r"\\(?:x.{0,2}|u.{0,4}|U.{0,8}|[0-7]{1,3}|[\\abfnrtv'\"\n]|\Z)")


def run(task: ModuleTask) -> Dict[str, Any]:
    args = task.args
    src = args["src"]
    if not os.path.isdir(src):
        problem = "is not a directory" if os.path.exists(src) else "does not exist"
        raise task.fail(f"the directory of fragments {src} {problem}", src=src)
    names = fragment_names(os.listdir(src), args["regexp"], args["ignore_hidden"])
    paths = [os.path.join(src, name) for name in names]
    content = join_fragments(
        (files.read_bytes(path) for path in paths if os.path.isfile(path)), args["delimiter"]
    )
    dest = args["dest"]
    if os.path.isdir(dest):
        raise task.fail(f"{dest} is a directory, not a file", dest=dest)
    task.args = dict(args, force=True)
    path = os.path.realpath(dest) if _is_current_link(task, dest, content) else dest
    result = copy.put(task, path, sha1(content), content, src)
    return {"msg": "OK", **result, "dest": dest}


def _is_current_link(task: ModuleTask, dest: str, content: bytes) -> bool:
    """Return whether dest is a link whose target needs no change. Other links are replaced."""
    return (
        os.path.islink(dest)
        and os.path.isfile(dest)
        and files.read_bytes(dest) == content
        and not permissions.apply(dest, task.args, check=True).changed
    )


def fragment_names(names: Iterable[str], pattern: Optional[str], no_hidden: bool) -> List[str]:
    """Return the names of the fragments, in order.

    Raises:
        ModuleFailed: ``pattern`` is not a regular expression.
    """
    try:
        expression = re.compile(pattern or "")
    except re.error as error:
        raise ModuleFailed(f"regexp is not a regular expression: {error}") from None
    return sorted(
        name
        for name in names
        if expression.search(name) and not (no_hidden and name.startswith("."))
    )


def join_fragments(fragments: Iterable[bytes], delimiter: Optional[str]) -> bytes:
    """Join the fragments. Each begins on a new line.

    Raises:
        ModuleFailed: ``delimiter`` contains an invalid escape sequence.
    """
    try:
        # Only the escapes are decoded, because the codec reads all other text as Latin-1.
        separator = _ESCAPES.sub(_unescape, delimiter or "").encode("utf-8", "surrogateescape")
    except UnicodeDecodeError as error:
        raise ModuleFailed(
            f"delimiter contains an invalid escape sequence: {error.reason}",
            hint=r"write a backslash as \\",
        ) from None
    parts: List[bytes] = []
    for fragment in fragments:
        if parts and not parts[-1].endswith(b"\n"):
            parts.append(b"\n")
        if parts and separator:
            parts.append(separator)
            if not separator.endswith(b"\n"):
                parts.append(b"\n")
        parts.append(fragment)
    return b"".join(parts)


def _unescape(match: Match[str]) -> str:
    return match.group().encode().decode("unicode-escape")
