"""Manage files, directories and links."""

from __future__ import annotations

import os
import time
from typing import Any, Dict, Iterator, List, Optional

from provision.agent import file_info, files, permissions, safe_path
from provision.agent.spec import Param, Spec
from provision.agent.task import ModuleTask

SPEC = Spec(
    name="file",
    summary="Manage files, directories and links, and their permissions.",
    params=(
        Param("path", "The path.", type="path", required=True, aliases=("dest", "name")),
        Param(
            "state",
            "The requested state. Default: the current one, or directory with recurse.",
            choices=("absent", "directory", "file", "hard", "link", "touch"),
        ),
        *permissions.PARAMS,
        Param("src", "The target of a link.", type="path"),
        Param(
            "recurse",
            "Also set permissions of the directory's content. Links in it are not followed.",
            type="bool",
            default=False,
        ),
        Param(
            "force",
            "Create a link even if its target is missing or it replaces a file.",
            type="bool",
            default=False,
        ),
        Param("follow", "Follow a link at path.", type="bool", default=True),
        Param("modification_time", "'preserve', 'now' or a time in modification_time_format."),
        Param("modification_time_format", "The format, as for strftime.", default="%Y%m%d%H%M.%S"),
        Param("access_time", "'preserve', 'now' or a time in access_time_format."),
        Param("access_time_format", "The format, as for strftime.", default="%Y%m%d%H%M.%S"),
        files.UNSAFE_WRITES,
    ),
    diff=True,
    returns=(
        ("path", "the path"),
        ("dest", "the path, for link, hard and touch"),
        ("src", "the link's target"),
        ("state", "the new state"),
        ("mode", 'its permissions, such as "0644"'),
        ("owner", "its user"),
        ("group", "its group"),
        ("uid", "the owner's user ID"),
        ("gid", "the group ID"),
        ("size", "bytes"),
    ),
    source="https://docs.ansible.com/ansible/latest/collections/ansible/builtin/file_module.html",
)


def run(task: ModuleTask) -> Dict[str, Any]:
    args = task.args
    path = safe_path.without_trailing_slashes(args["path"])
    if not path and args["state"] != "absent":
        raise task.fail("path is empty")
    before = file_info.state_of(path)
    state = args["state"]
    if state is None:
        state = "directory" if args["recurse"] else "file" if before == "absent" else before
    if args["recurse"] and state != "directory":
        raise task.fail("recurse needs state=directory", path=path)
    if args["src"] is not None and state not in ("link", "hard"):
        raise task.fail(f"src option requires state to be 'link' or 'hard', not '{state}'")
    if state == "hard" and args["src"] and os.path.isdir(path):
        path = os.path.join(path, os.path.basename(args["src"]))
        before = file_info.state_of(path)
    elif args["follow"] and state in ("directory", "file") and before == "link":
        path = safe_path.resolve(path)
        before = file_info.state_of(path)
    change = _Change(path, before)
    _STATES[state](task, path, before, change)
    return change.result(task, state)


class _Change:
    """The changes to a path, for the result and its diff."""

    def __init__(self, path: str, before: str) -> None:
        self.path = path
        self.changed = False
        self.state = self._old_state = before
        self.before: Dict[str, Any] = {"path": path}
        self.after: Dict[str, Any] = {"path": path}

    def becomes(self, state: str) -> None:
        self.changed = True
        self.before["state"], self.after["state"] = self._old_state, state
        self.state = state

    def note(self, change: permissions.Change) -> None:
        self.changed = self.changed or change.changed
        self.before.update(change.before)
        self.after.update(change.after)

    def result(self, task: ModuleTask, state: str) -> Dict[str, Any]:
        details = file_info.describe(self.path)
        if task.check:
            details["state"] = self.state
        result = dict(details, changed=self.changed, path=self.path)
        if task.args["path"].rstrip("/") == self.path:
            result["path"] = task.args["path"]
        if state in ("link", "hard", "touch"):
            result["dest"] = self.path
        if state in ("link", "hard"):
            result["src"] = task.args["src"]
            followed = task.args["follow"] and os.path.exists(self.path)
            if state == "link" and result["src"] is None and followed:
                result["src"] = os.readlink(self.path)
        if task.diff:
            result["diff"] = {"before": self.before, "after": self.after}
        return result


def _ensure_absent(task: ModuleTask, path: str, before: str, change: _Change) -> None:
    if before == "absent":
        return
    change.becomes("absent")
    if task.diff and before == "directory":
        change.before["path_content"] = _content(path)
    if task.check:
        return
    try:
        safe_path.remove(path)
    except FileNotFoundError:
        pass
    except OSError as error:
        raise task.fail(f"cannot remove {path}: {error.strerror}") from None


def _content(path: str) -> Dict[str, List[str]]:
    """Return all paths in a directory, for the diff."""
    content: Dict[str, List[str]] = {"directories": [], "files": []}
    for folder, directories, names in os.walk(path):
        content["directories"] += [os.path.join(folder, name) for name in directories]
        content["files"] += [os.path.join(folder, name) for name in names]
    return content


def _ensure_directory(task: ModuleTask, path: str, before: str, change: _Change) -> None:
    if before not in ("absent", "directory"):
        raise task.fail(f"{path} already exists as a {before}", path=path)
    if before == "absent":
        change.becomes("directory")
        if task.check:
            return
        folder = ""
        for part in path.strip("/").split("/") if path.startswith("/") else path.split("/"):
            folder = os.path.join(folder or ("/" if path.startswith("/") else ""), part)
            if os.path.isdir(folder):
                continue
            try:
                with safe_path.pinned_name(folder) as name:
                    os.mkdir(name)
            except FileExistsError:
                if not os.path.isdir(folder):
                    raise task.fail(f"{folder} already exists and is not a directory") from None
            except OSError as error:
                raise task.fail(f"cannot create the directory {folder}: {error.strerror}") from None
            permissions.apply(folder, task.args, False)
    change.note(permissions.apply(path, task.args, task.check, task.args["follow"]))
    if task.args["recurse"]:
        for child in _tree(path):
            child_change = permissions.apply(child, task.args, task.check, follow=False)
            change.changed = change.changed or child_change.changed


def _tree(path: str) -> Iterator[str]:
    for folder, directories, names in os.walk(path):
        for name in directories + names:
            yield os.path.join(folder, name)


def _ensure_file(task: ModuleTask, path: str, before: str, change: _Change) -> None:
    if before == "absent" and task.check:
        # An earlier task would have created it.
        change.becomes("file")
        return
    if before not in ("file", "hard") and not os.path.isfile(path):
        raise task.fail(
            f"{path} is {'absent' if before == 'absent' else 'a ' + before}, cannot continue; "
            "use state=touch for an empty file, or the copy module for one with content",
            path=path,
            state=before,
        )
    _apply_attributes(task, path, change)
    _set_times(task, path, change, default="preserve")


def _apply_attributes(task: ModuleTask, path: str, change: _Change) -> None:
    """Apply attributes to a link's target if it exists, or to the link with ``follow: false``."""
    follow = task.args["follow"]
    if os.path.exists(path) if follow else os.path.lexists(path):
        change.note(permissions.apply(path, task.args, task.check, follow))


def _touch(task: ModuleTask, path: str, before: str, change: _Change) -> None:
    if before == "absent":
        change.becomes("file")
        if task.check or not files.existing_parent(task, path):
            return
        try:
            with safe_path.pinned_name(path) as name:
                os.close(os.open(name, os.O_WRONLY | os.O_CREAT | os.O_NOFOLLOW, 0o666))
        except OSError as error:
            raise task.fail(f"cannot create {path}: {error.strerror}") from None
    elif not os.path.exists(path):
        raise task.fail(
            f"{path} is a link to {os.path.realpath(path)}, which does not exist", path=path
        )
    _set_times(task, path, change, default="now")
    _apply_attributes(task, path, change)


def _set_times(task: ModuleTask, path: str, change: _Change, default: str) -> None:
    args = task.args
    info = os.stat(path)
    now = time.time_ns()
    mtime = _parse_time(
        task, args["modification_time"] or default, args["modification_time_format"]
    )
    atime = _parse_time(task, args["access_time"] or default, args["access_time_format"])
    times = (
        info.st_atime_ns if atime is None else now if atime < 0 else atime,
        info.st_mtime_ns if mtime is None else now if mtime < 0 else mtime,
    )
    if times != (info.st_atime_ns, info.st_mtime_ns):
        change.changed = True
        change.before.update(atime=info.st_atime_ns / 1e9, mtime=info.st_mtime_ns / 1e9)
        change.after.update(atime=times[0] / 1e9, mtime=times[1] / 1e9)
        if not task.check:
            with safe_path.pinned(path) as pinned:
                os.utime(pinned, ns=times)


def _parse_time(task: ModuleTask, text: str, layout: str) -> Optional[int]:
    """Return nanoseconds since the epoch, None for preserve, or -1 for now."""
    if text == "preserve":
        return None
    if text == "now":
        return -1
    try:
        return int(time.mktime(time.strptime(text, layout))) * 10**9
    except (ValueError, OverflowError):
        raise task.fail(f"the time '{text}' does not have the format '{layout}'") from None


def _ensure_link(task: ModuleTask, path: str, before: str, change: _Change) -> None:
    args = task.args
    src = args["src"]
    if src is None:
        if before != "link":
            raise task.fail("src is required for creating new symlinks", path=path)
        src = os.readlink(path)
    target = os.path.join(os.path.dirname(path), src)
    missing = args["src"] is not None and not os.path.exists(target)
    if missing and not args["force"] and not task.check:
        raise task.fail(
            f"the link's target {target} does not exist; use force=true to create the link anyway",
            path=path,
            src=src,
        )
    if before == "directory":
        if not args["force"] or os.listdir(path):
            why = "it is not empty" if args["force"] else "force is not set"
            raise task.fail(f"refusing to replace the directory {path} with a link: {why}")
    elif before in ("file", "hard") and not args["force"]:
        raise task.fail(f"refusing to replace the file {path} with a link: force is not set")
    if before != "link" or os.readlink(path) != src:
        change.becomes("link")
        if before == "link":
            change.before["src"] = os.readlink(path)
            change.after["src"] = src
        if task.check:
            return
        files.existing_parent(task, path)
        if before == "directory":
            with safe_path.pinned_name(path) as name:
                os.rmdir(name)
        _link_atomically(task, path, lambda name: os.symlink(src, name))
    _apply_attributes(task, path, change)


def _ensure_hard_link(task: ModuleTask, path: str, before: str, change: _Change) -> None:
    args = task.args
    src = args["src"]
    if src is None:
        if before != "hard":
            raise task.fail("src is required for creating new hardlinks", path=path)
        src = path
    if not os.path.exists(src):
        if task.check:
            change.becomes("hard")
            return
        raise task.fail("src does not exist", path=path, dest=path, src=src)
    if before == "directory":
        raise task.fail(f"refusing to replace the directory {path} with a hard link")
    is_other_file = before in ("file", "hard") and not os.path.samefile(src, path)
    if is_other_file and not args["force"]:
        raise task.fail(f"refusing to replace {path} with a hard link: force is not set")
    if before in ("absent", "link") or is_other_file:
        change.becomes("hard")
        if task.check:
            return
        files.existing_parent(task, path)
        with safe_path.pinned_name(src) as source:
            _link_atomically(task, path, lambda name: os.link(source, name))
    _apply_attributes(task, path, change)


def _link_atomically(task: ModuleTask, path: str, create_link: Any) -> None:
    """Create a link with a temporary name and rename it, so that the path always exists."""
    with safe_path.pinned_name(path) as name:
        temporary = os.path.join(os.path.dirname(name), f".provision-{os.getpid()}.tmp")
        try:
            create_link(temporary)
            os.replace(temporary, name)
        except OSError as error:
            if os.path.lexists(temporary):
                os.unlink(temporary)
            raise task.fail(f"cannot link {path}: {error.strerror}") from None


_STATES = {
    "absent": _ensure_absent,
    "directory": _ensure_directory,
    "file": _ensure_file,
    "hard": _ensure_hard_link,
    "link": _ensure_link,
    "touch": _touch,
}
