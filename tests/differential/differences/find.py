"""Deliberate differences of find and stat. ``@/`` is the test's folder."""

import fnmatch
import posixpath
import re
import time

from tests.differential.comparison import Difference, Example
from tests.differential.expected_files import Disk
from tests.differential.folder import PAST, file, folder

_AGES = {"1d": 86400, "-1w": -604800, "3600": 3600, "2H": 7200, "-9000w": -9000 * 604800}
_SIZES = {"1": 1, "-4": -4, "1k": 1024, "-1K": -1024, "0": 0, "4b": 4, "1m": 1 << 20}
_MODES = {"0644": 0o644, "600": 0o600, "u=rw,go=r": 0o644, "o=r": 0o004, "a+X": 0, "0": 0}


def _items(value):
    return [item.strip() for item in value.split(",")] if isinstance(value, str) else value


def _walk(disk, args, top, depth=1):
    """Yield the path and the inode of everything that a search examines."""
    real = disk.resolve(top)
    for name, inode in disk.inodes.items():
        if name != "." and (posixpath.dirname(name) or ".") == real:
            path = posixpath.normpath(posixpath.join(top, posixpath.basename(name)))
            yield path, inode
            descends = args.get("recurse") and depth != args.get("depth")
            if descends and disk.kind(name, args.get("follow", False)) == "folder":
                yield from _walk(disk, args, path, depth + 1)


def _is_named(args, key, name):
    items = _items(args.get(key, []))
    if args.get("use_regex"):
        return any(re.match(item, name) for item in items)
    return any(fnmatch.fnmatchcase(name, item) for item in items)


def _is_within(limit, value):
    return limit is None or (value >= limit if limit >= 0 else value <= -limit)


def _contains(args, inode):
    pattern = args.get("contains")
    if pattern is None or (not pattern and args.get("file_type", "file") != "file"):
        return True
    if inode.kind != "file":
        return False
    errors = "strict" if "encoding" in args else "surrogateescape"
    try:
        text = inode.content.decode(args.get("encoding", "utf-8"), errors).replace("\r\n", "\n")
    except UnicodeDecodeError:
        return False
    if args.get("read_whole_file"):
        return re.search(pattern, text)
    return any(re.match(pattern, line) for line in text.splitlines(keepends=True))


def _is_selected(args, name, inode):
    kind = inode.kind.replace("folder", "directory")
    bits = _MODES.get(args.get("mode"))
    return (
        args.get("depth", 0) >= 0
        and (args.get("hidden") or not name.startswith("."))
        and (args.get("patterns", []) == [] or _is_named(args, "patterns", name))
        and not _is_named(args, "excludes", name)
        and args.get("file_type", "file") in ("any", kind)
        and _is_within(_AGES.get(args.get("age")), time.time() - (inode.mtime or PAST))
        and (kind != "file" or _is_within(_SIZES.get(args.get("size")), len(inode.content)))
        and (
            bits is None
            or (inode.mode == bits if args.get("exact_mode", True) else inode.mode & bits)
        )
        and _contains(args, inode)
    )


def _finds_what_it_should(example, ours, theirs):
    """Check provision's result against a search of the snapshot, and against shared entries."""
    if any(step.failed for step in (*ours[1:], *theirs[1:])):
        return False
    args, disk = example.args, Disk(ours.before)
    roots = {root: root.removeprefix("@/") for root in _items(args["paths"])}
    skipped = sorted(root for root, top in roots.items() if disk.kind(top) != "folder")
    paths = [
        f"@/{path}"
        for root in _items(args["paths"])
        for path, inode in _walk(disk, args, roots[root])
        if _is_selected(args, posixpath.basename(path), inode)
    ]
    found, others = ours.first.returned, theirs.first.returned
    return (
        ours.check == ours.first == ours.second
        and set(found) == {*paths, "matched", "skipped_paths"}
        and (found["matched"], found["skipped_paths"]) == (len(paths), skipped)
        and all(found[path] == others.get(path, found[path]) for path in paths)
    )


def _applies_contains_to_every_type(example, ours, theirs):
    args = example.args
    is_ignored = bool(args.get("contains")) and args.get("file_type", "file") != "file"
    return is_ignored and _finds_what_it_should(example, ours, theirs)


def _skips_only_the_file(example, ours, theirs):
    errors = str(theirs.first.result.get("skipped_paths"))
    return "Failed to decode" in errors and _finds_what_it_should(example, ours, theirs)


def _counts_depth_from_the_path(example, ours, theirs):
    is_deeper = "depth" in example.args and re.search(r"/\.?/", str(example.args["paths"]))
    return bool(is_deeper) and _finds_what_it_should(example, ours, theirs)


def _trims_lists_in_text(example, ours, theirs):
    texts = [example.args.get(key) for key in ("patterns", "excludes")]
    has_spaces = any(_items(text) != text.split(",") for text in texts if isinstance(text, str))
    return has_spaces and _finds_what_it_should(example, ours, theirs)


def _describes_more(example, ours, theirs):
    if example.module != "stat" or ours.first.failed:
        return False
    found = ours.first.returned
    if theirs.first.failed:
        return "Not a directory" in theirs.first.result["msg"] and found == {"exists": False}
    numbers = {"pw_name": str(found.get("uid")), "gr_name": str(found.get("gid"))}
    return found == {**numbers, **theirs.first.returned}


def _has_no_limit(example, ours, theirs):
    if example.args.get("limit") != 0 or ours.first.failed:
        return False
    return theirs.first.failed and ours.first.result["msg"] == "All paths examined"


_FILES = {"d": folder(), "d/f": file(b"old"), "f": file(b"new")}

DIFFERENCES = (
    Difference(
        "`find`",
        "With `contains`, only files that match are found. Ansible ignores it unless `file_type` "
        "is `file`, so a following task may delete too much.",
        Example("find", {"paths": "@/", "file_type": "any", "contains": "new"}, _FILES),
        _applies_contains_to_every_type,
    ),
    Difference(
        "`find`",
        "`contains` goes on after a file that is not valid text. Ansible skips the rest of the "
        "search path, so its result depends on the order of the files.",
        Example("find", {"paths": "@/", "contains": "x"}, {"f": file(b"\xff")}),
        _skips_only_the_file,
    ),
    Difference(
        "`find`",
        "`depth` counts from the search path. Ansible goes one level deeper for each `./` or "
        "repeated `/` in it.",
        Example("find", {"paths": "@/./d", "recurse": True, "depth": 1}, {"d/e/f": file()}),
        _counts_depth_from_the_path,
    ),
    Difference(
        "`find`",
        "`limit: 0` finds all files, with a warning. Ansible refuses it.",
        Example("find", {"paths": "@/", "limit": 0}, _FILES),
        _has_no_limit,
    ),
    Difference(
        "`stat`",
        "A path below a file does not exist, and an owner without a name has its number as "
        "`pw_name` or `gr_name`. Ansible fails for the path, and omits these keys.",
        Example("stat", {"path": "@/f/x"}, _FILES),
        _describes_more,
    ),
)

KNOWN = (
    *DIFFERENCES,
    # docs/reference/compatibility.md lists this one for all modules.
    Difference("", "spaces around the items of a list are removed", None, _trims_lists_in_text),
)
