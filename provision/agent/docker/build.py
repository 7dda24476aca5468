"""Build an image from a folder on the node.

Sources: https://docs.docker.com/reference/api/engine/ (Build an image) and
https://docs.docker.com/build/concepts/context/#dockerignore-files
"""

from __future__ import annotations

import os
import re
import tarfile
import tempfile
from typing import Any, Dict, List, Pattern, Tuple

from provision.agent.docker.engine_api import Engine
from provision.agent.docker.images import read_progress
from provision.agent.docker.registries import build_login_header
from provision.agent.filesystem import safe_path
from provision.agent.task import ModuleFailed

_WILDCARDS = re.compile(r"\*\*/|\*\*|\*|\?|\[[^\]]*\]|\\.|[^*?\[\\]+|.", re.DOTALL)


def build(engine: Engine, name: str, options: Dict[str, Any], sends_logins: bool = True) -> None:
    """Build an image and give it a name.

    Parameters:
        options: the parameter ``build`` of the module docker_image.
        sends_logins: whether the Engine gets all of the user's logins, to pull base images.

    Raises:
        ModuleFailed: the folder cannot be read, or the build failed.
    """
    dockerfile = os.path.normpath(os.path.join(options["path"], options["dockerfile"]))
    dockerfile = os.path.relpath(dockerfile, options["path"])
    if dockerfile.startswith(".."):
        raise ModuleFailed(f"the Dockerfile must be inside {options['path']}")
    query = {
        "t": name,
        "dockerfile": dockerfile,
        "buildargs": {str(k): str(v) for k, v in (options["args"] or {}).items()} or None,
        "cachefrom": options["cache_from"],
        "labels": {str(k): str(v) for k, v in (options["labels"] or {}).items()} or None,
        "networkmode": options["network"],
        "nocache": options["nocache"],
        "platform": options["platform"],
        "pull": options["pull"],
        "rm": options["rm"],
        "target": options["target"],
    }
    with tempfile.TemporaryFile() as context:
        try:
            with safe_path.pinned(options["path"]) as folder:
                ignore_file = os.path.join(folder, ".dockerignore")
                # The classic builder reads these two files from the archive.
                write_context(context, folder, ignore_file, (dockerfile, ".dockerignore"))
        except OSError as error:
            raise ModuleFailed(f"cannot read {options['path']}: {error.strerror}") from None
        context.seek(0)
        logins = build_login_header() if sends_logins else {}
        headers = {"Content-Type": "application/x-tar", **logins}
        read_progress(engine.waiting().request("POST", "/build", query, context, headers))


def write_context(file: Any, folder: str, ignore_file: str, kept: Tuple[str, ...] = ()) -> None:
    """Write an archive of a folder without its ignored paths, except ``kept``. Raises OSError."""
    patterns: List[Tuple[bool, Pattern[str]]] = []
    if os.path.isfile(ignore_file):
        with safe_path.pinned(ignore_file) as pinned, open(pinned, encoding="utf-8-sig") as lines:
            patterns = _read_patterns(lines.read())

    def is_ignored(name: str) -> bool:
        if name in kept:
            return False
        matching = [ignored for ignored, pattern in patterns if pattern.match(name)]
        return bool(matching) and matching[-1]

    def unreadable(error: OSError) -> None:
        if not is_ignored(os.path.relpath(error.filename, folder)):
            raise error

    added = {""}

    def add(name: str) -> None:
        if name not in added:
            added.add(name)
            add(os.path.dirname(name))  # An ignored folder with an exception keeps its mode.
            archive.add(os.path.join(folder, name), name, recursive=False)

    with tarfile.open(fileobj=file, mode="w|") as archive:
        for parent, folders, names in os.walk(folder, onerror=unreadable):
            for name in sorted(folders + names):
                relative_path = os.path.relpath(os.path.join(parent, name), folder)
                if not is_ignored(relative_path):
                    add(relative_path)


def _read_patterns(text: str) -> List[Tuple[bool, Pattern[str]]]:
    """Parse a ``.dockerignore`` into (whether to ignore, pattern) pairs. The last match wins."""
    patterns = []
    for line in map(str.strip, text.splitlines()):
        if not line or line.startswith("#"):
            continue
        ignored = not line.startswith("!")
        path = os.path.normpath(line.lstrip("!").strip()).lstrip("/")
        regex = "".join(map(_as_regex, _WILDCARDS.findall(path)))
        # A pattern that matches a folder applies to everything inside it.
        patterns.append((ignored, re.compile(f"(?:{regex})(?:/.*)?$", re.DOTALL)))
    return patterns


def _as_regex(part: str) -> str:
    wildcards = {"**/": "(?:.*/)?", "**": ".*", "*": "[^/]*", "?": "[^/]"}
    if part in wildcards:
        return wildcards[part]
    if part.startswith("[") and part.endswith("]"):
        return part
    return re.escape(part[1:] if part.startswith("\\") and len(part) > 1 else part)
