"""Create a file from fragments in a directory."""

from __future__ import annotations

import os
import re
from typing import Any, Dict, Iterable, List, Optional

from provision.agent import files, permissions
from provision.agent.files import sha1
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
    result = copy.put(task, dest, sha1(content), content, src)
    return dict({"msg": "OK"}, **result)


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
    """Join the fragments. Each begins on a new line."""
    separator = (delimiter or "").encode().decode("unicode-escape").encode()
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
