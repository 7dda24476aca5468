"""Find files by name, age, size and content."""

from __future__ import annotations

import fnmatch
import os
import re
import stat
import time
from typing import Any, Callable, Dict, Iterator, List, Optional, Pattern

from provision.agent.filesystem import file_info, files, modes, safe_path
from provision.agent.spec import Param, Spec
from provision.agent.task import ModuleFailed, ModuleTask

SPEC = Spec(
    name="find",
    summary="Find files on the node.",
    params=(
        Param(
            "paths",
            "The directories to search.",
            type="list",
            elements="path",
            required=True,
            aliases=("name", "path"),
        ),
        Param(
            "patterns",
            "Names to include.",
            type="list",
            elements="str",
            aliases=("pattern",),
            keep_empty=True,
        ),
        Param(
            "excludes",
            "Names to exclude.",
            type="list",
            elements="str",
            aliases=("exclude",),
            keep_empty=True,
        ),
        Param("use_regex", "Names are regular expressions, not globs.", type="bool", default=False),
        Param(
            "file_type",
            "The type of file.",
            default="file",
            choices=("any", "directory", "file", "link"),
        ),
        Param("recurse", "Search subdirectories.", type="bool", default=False),
        Param("depth", "The maximum depth. 1 is the directory itself.", type="int"),
        Param("hidden", "Include names that begin with a dot.", type="bool", default=False),
        Param("follow", "Follow links to directories.", type="bool", default=False),
        Param("age", "The minimum age, such as 5d or 1h. Negative values are a maximum."),
        Param(
            "age_stamp",
            "The timestamp that age refers to.",
            default="mtime",
            choices=("atime", "ctime", "mtime"),
        ),
        Param("size", "The minimum size, such as 10m. Negative values are a maximum."),
        Param("contains", "A regular expression that has to match a line."),
        Param(
            "read_whole_file", "Match contains against the whole file.", type="bool", default=False
        ),
        Param("encoding", "The encoding for contains."),
        Param("mode", "The permissions, octal or symbolic.", type="raw"),
        Param(
            "exact_mode",
            "Require permissions equal to mode. If false, any one of its permissions is enough.",
            type="bool",
            default=True,
        ),
        Param("get_checksum", "Return a checksum per file.", type="bool", default=False),
        files.CHECKSUM_ALGORITHM,
        Param("limit", "Stop after this many files.", type="int"),
    ),
    returns=(
        ("files", "the files: path, mode, size, mtime and so on"),
        ("matched", "how many files matched"),
        ("examined", "how many names were examined"),
        ("skipped_paths", "path -> error of directories that could not be read"),
    ),
    source="https://docs.ansible.com/ansible/latest/collections/ansible/builtin/find_module.html",
)

_TIME = {"s": 1, "m": 60, "h": 3600, "d": 86400, "w": 604800}
_SIZE = {"b": 1, "k": 1 << 10, "m": 1 << 20, "g": 1 << 30, "t": 1 << 40}
_TYPES = {"file": stat.S_ISREG, "directory": stat.S_ISDIR, "link": stat.S_ISLNK}


def run(task: ModuleTask) -> Dict[str, Any]:
    args = task.args
    limit = _limit(task)
    age = _quantity(task, "age", _TIME, "s")
    size = _quantity(task, "size", _SIZE, "b")
    is_included = _name_matcher(task, "patterns")
    is_excluded = _name_matcher(task, "excludes")
    # An empty expression matches any line. As in Ansible, it only filters a search for files.
    has_contains = args["contains"] or (args["contains"] == "" and args["file_type"] == "file")
    contains = _expression(task, args["contains"]) if has_contains else None
    matches: List[Dict[str, Any]] = []
    skipped: Dict[str, str] = {}
    examined = [0]
    now = time.time()
    for path in _walk(args, skipped, examined):
        name = os.path.basename(path)
        if (is_included and not is_included(name)) or (is_excluded and is_excluded(name)):
            continue
        try:
            info = os.lstat(path)
        except OSError:
            continue
        if args["file_type"] != "any" and not _TYPES[args["file_type"]](info.st_mode):
            continue
        if not _meets_limit(age, now - getattr(info, "st_" + args["age_stamp"])):
            continue
        if args["mode"] not in (None, "") and not _matches_mode(args, info):
            continue
        if stat.S_ISREG(info.st_mode):
            if not _meets_limit(size, info.st_size):
                continue
            if contains and not _matches_content(path, contains, args):
                continue
        elif contains:
            continue
        matches.append(_entry(path, info, args))
        if len(matches) == limit:
            break
    result = {
        "changed": False,
        "files": matches,
        "matched": len(matches),
        "examined": examined[0],
        "skipped_paths": skipped,
        "msg": "Limit of matches reached" if len(matches) == limit else "All paths examined",
    }
    if skipped:
        result["msg"] = "Not all paths examined, check warnings for details"
        result["warnings"] = [f"{path} was skipped: {why}" for path, why in skipped.items()]
    return result


def _limit(task: ModuleTask) -> Optional[int]:
    limit: Optional[int] = task.args["limit"]
    if limit == 0:
        task.tolerate("limit 0 finds all files, and Ansible refuses it; omit limit")
        return None
    if limit is not None and limit < 0:
        raise task.fail(f"limit is {limit}; use 1 or more, or omit it to find all files")
    return limit


def _walk(args: Dict[str, Any], skipped: Dict[str, str], examined: List[int]) -> Iterator[str]:
    """Yield the paths to examine. A folder's files precede its subfolders."""
    for search_path in args["paths"]:
        root = safe_path.without_trailing_slashes(search_path)
        if not os.path.isdir(root):
            skipped[search_path] = f"'{search_path}' is not a directory"
            continue

        def failed(error: OSError) -> None:
            skipped[str(error.filename)] = str(error.strerror)

        for folder, directories, names in os.walk(root, onerror=failed, followlinks=args["follow"]):
            examined[0] += len(directories) + len(names)
            directories.sort()
            for name in sorted(names) + directories:
                # The content of a hidden directory is not itself hidden.
                if (args["hidden"] or not name.startswith(".")) and (args["depth"] or 0) >= 0:
                    yield _normalized(os.path.join(folder, name))
            depth = 1 if folder == root else len(os.path.relpath(folder, root).split("/")) + 1
            if not args["recurse"] or (args["depth"] and depth >= args["depth"]):
                directories[:] = []


def _normalized(path: str) -> str:
    """Remove ``.`` and repeated slashes. ``..`` stays, because it may follow a link."""
    return path if ".." in path.split("/") else os.path.normpath(path)


def _quantity(task: ModuleTask, name: str, units: Dict[str, int], default: str) -> Optional[float]:
    text = task.args[name]
    if text is None:
        return None
    match = re.match(r"^(-?\d+)([a-z]?)$", text.strip().lower())
    if not match or (match.group(2) or default) not in units:
        raise task.fail(f"{name} '{text}' is not a number with one of the units {', '.join(units)}")
    return float(int(match.group(1)) * units[match.group(2) or default])


def _meets_limit(limit: Optional[float], value: float) -> bool:
    if limit is None:
        return True
    return value >= limit if limit >= 0 else value <= -limit


def _expression(task: ModuleTask, text: str) -> "Pattern[str]":
    try:
        return re.compile(text)
    except re.error as error:
        raise task.fail(f"'{text}' is not a regular expression: {error}") from None


def _name_matcher(task: ModuleTask, key: str) -> Optional[Callable[[str], bool]]:
    patterns = task.args[key]
    if not patterns:
        return None
    if task.args["use_regex"]:
        compiled = [_expression(task, pattern) for pattern in patterns]
        return lambda name: any(expression.match(name) for expression in compiled)
    return lambda name: any(fnmatch.fnmatchcase(name, pattern) for pattern in patterns)


def _matches_mode(args: Dict[str, Any], info: os.stat_result) -> bool:
    actual_mode = stat.S_IMODE(info.st_mode)
    requested_mode = modes.parse_mode(args["mode"])
    return (
        actual_mode == requested_mode if args["exact_mode"] else bool(actual_mode & requested_mode)
    )


def _matches_content(path: str, pattern: "Pattern[str]", args: Dict[str, Any]) -> bool:
    errors = "surrogateescape" if args["encoding"] is None else "strict"
    try:
        with open(path, encoding=args["encoding"] or "utf-8", errors=errors) as file:
            if args["read_whole_file"]:
                return bool(pattern.search(file.read()))
            return any(pattern.match(line) for line in file)
    except LookupError:
        raise ModuleFailed(f"'{args['encoding']}' is not an encoding") from None
    except (OSError, ValueError):
        return False


def _entry(path: str, info: os.stat_result, args: Dict[str, Any]) -> Dict[str, Any]:
    entry = file_info.properties(path, info)
    for name, number in (("pw_name", "uid"), ("gr_name", "gid")):
        if entry[name] == str(entry[number]):  # the account does not exist
            entry[name] = ""
    if args["get_checksum"] and entry["isreg"]:
        try:
            entry["checksum"] = files.digest(path, args["checksum_algorithm"])
        except OSError:
            entry["checksum"] = None
    return entry
