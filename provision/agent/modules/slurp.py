"""Read a file from the node."""

from __future__ import annotations

import base64
import errno
import os
from typing import Any, Dict

from provision.agent.filesystem import files
from provision.agent.filesystem.files import sha1
from provision.agent.protocol import MAX_REPLY_BLOB
from provision.agent.spec import Param, Spec
from provision.agent.task import ModuleFailed, ModuleTask

SPEC = Spec(
    name="slurp",
    summary="Read a file from the node.",
    params=(
        Param("src", "The file.", type="path", required=True, aliases=("path",)),
        Param("armor", "Return base64. Otherwise, return text.", type="bool", default=True),
        Param(
            "as_blob",
            "Send the content as bytes next to the result. Set by the controller (fetch).",
            type="bool",
            default=False,
        ),
    ),
    returns=(
        ("content", "the content"),
        ("encoding", "base64, or utf-8 without armor"),
        ("source", "the file"),
        ("checksum", "the content's SHA-1, if it is sent as bytes"),
    ),
    source="https://docs.ansible.com/ansible/latest/collections/ansible/builtin/slurp_module.html",
)


def run(task: ModuleTask) -> Dict[str, Any]:
    path = task.args["src"]
    if os.path.isdir(path):
        raise task.fail(f"{path} is a directory and cannot be read as a file", source=path)
    # Reading a file that cannot be sent could exhaust the node's memory.
    if os.path.isfile(path) and os.path.getsize(path) > MAX_REPLY_BLOB:
        limit = MAX_REPLY_BLOB >> 20
        raise task.fail(f"{path} is too large to be sent; the limit is {limit} MiB", source=path)
    try:
        content = files.read_bytes(path)
    except ModuleFailed as error:
        is_missing = error.message.endswith(os.strerror(errno.ENOENT))
        if is_missing and not task.args["as_blob"]:  # Playbooks look for these words.
            raise task.fail(f"File not found: {error.message}") from None
        raise
    result = {"changed": False, "source": path}
    if task.args["as_blob"]:
        task.reply_blob = content
        return dict(result, checksum=sha1(content), size=len(content))
    if not task.args["armor"]:
        return dict(result, content=content.decode("utf-8", "surrogateescape"), encoding="utf-8")
    return dict(result, content=base64.b64encode(content).decode(), encoding="base64")
