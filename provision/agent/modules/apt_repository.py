"""Manage apt's repositories in one-line files (sources.list(5))."""

from __future__ import annotations

import glob
import os
import re
from typing import Any, Dict, List, NamedTuple

from provision.agent.filesystem import editing, files, permissions
from provision.agent.packages import aptget
from provision.agent.spec import STATE, Param, Spec
from provision.agent.task import ModuleFailed, ModuleTask, Unsupported

SPEC = Spec(
    name="apt_repository",
    summary="Manage apt's repositories in one-line files.",
    params=(
        Param("repo", "The line: deb [options] URI suite components.", required=True),
        STATE,
        Param("codename", "The release of a `ppa:` line. Ansible's module runs such a task."),
        Param("filename", "The file in sources.list.d, without .list."),
        Param("mode", "Its permissions.", type="raw"),
        Param(
            "update_cache",
            "Fetch the package lists after a change.",
            type="bool",
            default=True,
            aliases=("update-cache",),
        ),
        Param("update_cache_retries", "How many retries.", type="int", default=5),
        Param(
            "update_cache_retry_max_delay", "The longest pause in seconds.", type="int", default=12
        ),
        Param("validate_certs", "Has no effect.", type="bool", default=True),
        Param("install_python_apt", "Has no effect.", type="bool", default=True),
    ),
    diff=True,
    returns=(
        ("repo", "the line"),
        ("sources_added", "the files that were created"),
        ("sources_removed", "the files that were removed"),
    ),
    source="https://docs.ansible.com/ansible/latest/collections/ansible/builtin/apt_repository_module.html",
)

_SOURCES_FILE = "/etc/apt/sources.list"
_SOURCES_FOLDER = "/etc/apt/sources.list.d"
_LINE = re.compile(r"^(deb|deb-src)\s+(?:\[([^\]]*)\]\s+)?(\S+)\s+(\S+)\s*(.*)$")


class Source(NamedTuple):
    """The content of a line. Lines with the same content are the same repository."""

    kind: str
    options: "frozenset[str]"
    uri: str
    suite: str
    components: "frozenset[str]"


def run(task: ModuleTask) -> Dict[str, Any]:
    args = task.args
    if args["repo"].startswith("ppa:"):
        raise Unsupported(
            "ppa: lines are not supported; use deb822_repository with the PPA's URI and key"
        )
    source = _parse(args["repo"])
    if source is None:
        raise task.fail(f"'{args['repo']}' is not 'deb [options] URI suite components'")
    result: Dict[str, Any] = {
        "changed": False,
        "repo": args["repo"],
        "state": args["state"],
        "sources_added": [],
        "sources_removed": [],
    }
    before = {path: editing.to_text(files.read_bytes(path)) for path in _paths(task, source)}
    after = _edit(task, before, source)
    changed = sorted(path for path in after if after[path] != before.get(path, ""))
    result["changed"] = bool(changed)
    if task.diff and changed:
        texts = ["".join(side.get(path, "") for path in changed) for side in (before, after)]
        old, new = map(editing.to_bytes, texts)
        result["diff"] = files.content_diff(", ".join(changed), old, new)
    result["sources_added"] = [path for path in changed if path not in before]
    result["sources_removed"] = [
        path for path in changed if path != _SOURCES_FILE and not after[path].strip()
    ]
    if not changed or task.check:
        return result
    _write(task, {path: after[path] for path in changed})
    if args["update_cache"]:
        try:
            retries, max_delay = args["update_cache_retries"], args["update_cache_retry_max_delay"]
            aptget.update(task, retries, max_delay, aptget.LOCK_TIMEOUT)
        except ModuleFailed:
            # A broken repository would make all later updates fail.
            _write(task, {path: before.get(path, "") for path in changed})
            raise
    return result


def _paths(task: ModuleTask, source: Source) -> List[str]:
    """Return apt's files, and the file to add to, which may be in another folder."""
    paths = [_SOURCES_FILE, *sorted(glob.glob(_SOURCES_FOLDER + "/*.list"))]
    paths += [_own_path(task, source)] if task.args["state"] == "present" else []
    return [path for path in paths if os.path.exists(path)]


def _own_path(task: ModuleTask, source: Source) -> str:
    path = os.path.join(_SOURCES_FOLDER, task.args["filename"] or _file_name(source))
    return path if path.endswith(".list") else path + ".list"


def _parse(line: str) -> Any:
    match = _LINE.match(line.split(" #", maxsplit=1)[0].strip())
    if not match:
        return None
    kind, options, uri, suite, components = match.groups()
    return Source(
        kind,
        frozenset((options or "").split()),
        uri.rstrip("/"),
        suite,
        frozenset(components.split()),
    )


def _edit(task: ModuleTask, before: Dict[str, str], requested: Source) -> Dict[str, str]:
    if task.args["state"] == "absent":
        return {
            path: "".join(line for line in editing.lines_of(text) if _parse(line) != requested)
            for path, text in before.items()
        }
    if any(_parse(line) == requested for text in before.values() for line in text.splitlines()):
        return {}
    path = _own_path(task, requested)
    text = before.get(path, "")
    if text and not text.endswith("\n"):
        text += "\n"
    return {path: text + task.args["repo"].strip() + "\n"}


def _file_name(source: Source) -> str:
    location = re.sub(r"^\w+://(?:[^@/]*@)?", "", source.uri)
    words = [location, source.suite]
    return re.sub(r"[^A-Za-z0-9.]+", "_", "_".join(words)).strip("_").replace(".", "_")


def _write(task: ModuleTask, texts: Dict[str, str]) -> None:
    for path, text in texts.items():
        if path != _SOURCES_FILE and not text.strip():
            os.unlink(path)
            continue
        files.existing_parent(task, path)
        mode = permissions.new_mode(task.args, path)
        if mode is None and not os.path.exists(path):
            # apt downloads files as another user, who must be able to read this file.
            mode = 0o644
        files.replace(path, editing.to_bytes(text), mode=mode)
