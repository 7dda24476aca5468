"""Deliberate differences of file, copy, template, find and stat. ``@/`` is the test's folder."""

from __future__ import annotations

import posixpath
import re

from tests.differential.comparison import Difference, Example
from tests.differential.folder import file, folder, link

ROOT = "/world/a/b/root/"


def _name(example, key):
    return str(example.args.get(key, "")).removeprefix("@/").rstrip("/")


def _resolve(state, name, follow=True, depth=0):
    """Return the name without links."""
    parent, base = posixpath.split(name)
    name = posixpath.normpath(posixpath.join(parent and _resolve(state, parent), base))
    if not follow or depth > 8 or _kind(state, name) != "link":
        return name
    _, is_absolute, target = state[name].content.rpartition(ROOT)
    target = target if is_absolute else posixpath.join(posixpath.dirname(name), target)
    return _resolve(state, target.rstrip("/"), depth=depth + 1)


def _kind(state, name):
    return state[name].kind.replace("hard", "file") if name in state else None


def _touched(run):
    """Return the names that the first run changed."""
    before, after = run.before, run.first.state
    return {name for name in {*before, *after} if before.get(name) != after.get(name)}


def _refuses(run, reason=""):
    return (
        run.first.failed
        and reason in run.first.result["msg"]
        and run.first.state == run.second.state == run.before
    )


def _succeeds(run):
    return not (run.first.failed or run.second.failed)


def _contents(state):
    return {name: entry[:2] for name, entry in state.items()}


def _same_contents(ours, theirs):
    return (
        _succeeds(ours)
        and _succeeds(theirs)
        and _contents(ours.first.state) == _contents(theirs.first.state)
    )


def _different(ours, theirs):
    our, their = ours.first.state, theirs.first.state
    return {name for name in {*our, *their} if our.get(name) != their.get(name)}


def _only_differs_in(ours, theirs, names):
    """Return whether both leave the same contents, and other attributes only at these names."""
    shared = {ours.first.state[name].content for name in names if name in ours.first.state}
    shared |= {name for name, entry in ours.first.state.items() if entry.content in names}
    return _same_contents(ours, theirs) and _different(ours, theirs) <= {*names, *shared}


# file


def _fails_before_any_change(example, ours, theirs):
    return (
        theirs.first.failed and _refuses(ours) and not _assumes_earlier_tasks(example, ours, theirs)
    )


def _refuses_to_destroy(example, ours, theirs):
    state, path = ours.before, _resolve(ours.before, _name(example, "path"), follow=False)
    if _refuses(ours, "with a link to itself"):
        return _kind(state, path) == "file" and _kind(theirs.first.state, path) == "link"
    return _refuses(ours, "ends with . or ..") and _name(example, "path").endswith(".")


def _ignores_the_slash(example, ours, theirs):
    if example.module != "file" or not example.args["path"].endswith("/"):
        return False
    path = _resolve(ours.before, _name(example, "path"), follow=False)
    kind, state = _kind(ours.before, path), example.args.get("state")
    if state == "absent":
        return kind == "link" and _touched(ours) == {path}
    if kind == "folder" and state != "link":
        return False
    kept = {name: entry for name, entry in _contents(ours.before).items() if entry[0] != "folder"}
    after = _contents(ours.second.state)
    return all(after[name] == entry or "hard" in after[name] for name, entry in kept.items())


def _accepts_what_is_there(example, ours, theirs):
    args, state = example.args, ours.before
    if example.module == "file" and "mode must be" in str(theirs.first.result.get("msg")):
        path = _resolve(state, _name(example, "path"), follow=False)
        is_link = _kind(ours.first.state, path) == "link" and args.get("follow") is False
        return is_link and _succeeds(ours)
    if example.module != "file" or _contents(ours.second.state) != _contents(state):
        return False
    path = _resolve(state, _name(example, "path"))
    if args.get("state") == "hard":
        src = _resolve(state, _name(example, "src"))
        is_src = src in (path, _resolve(state, f"{path}/{posixpath.basename(args['src'])}"))
        twins = {src, path} == {"twin", "first twin"}
        return _succeeds(ours) and (is_src or twins)
    is_link = _kind(state, _name(example, "path")) == "link"
    return is_link and args.get("state") == "file" and theirs.first.failed and _succeeds(ours)


def _changes_the_new_link(example, ours, theirs):
    args, state = example.args, ours.first.state
    if example.module != "file" or args.get("state") not in ("link", "hard"):
        return False
    path = _resolve(ours.before, _name(example, "path"), follow=False)
    replaces_link = _kind(ours.before, path) == "link"
    old, new = _resolve(ours.before, path), _resolve(state, path)
    if args["state"] == "link":
        return replaces_link and _only_differs_in(ours, theirs, {old, new, path})
    src = _resolve(ours.before, _name(example, "src"), follow=False)
    is_linked = (state.get(path) or ())[:2] == ("hard", src) or state.get(src, ())[:2] == (
        "hard",
        path,
    )
    is_linked = is_linked or src in ("twin", path)
    if _kind(state, src) == "link":  # a snapshot shows a hard link to it as another link
        is_linked = is_linked or state.get(path, ())[:2] == state[src][:2]
    return (replaces_link or _kind(state, src) == "link") and _succeeds(ours) and is_linked


def _sets_the_times_that_it_can(example, ours, theirs):
    failure = theirs.first.result.get("msg", "") if theirs.first.failed else ""
    return "modification or access time" in failure and not ours.first.failed


# copy


def _written(example, ours):
    """Return the file that a copy of one file writes."""
    dest = _name(example, "dest")
    if _kind(ours.first.state, _resolve(ours.first.state, dest)) == "folder":
        dest += "/" + posixpath.basename(_name(example, "src"))
    follows = example.args.get("follow") and _resolve(ours.before, dest) in ours.first.state
    return _resolve(ours.before, dest, follow=follows)


def _copies_a_folder(example, ours):
    src = _resolve(ours.before, _name(example, "src"))
    return example.module == "copy" and src != "." and _kind(ours.before, src) == "folder"


def _keeps_attributes(example, ours, theirs):
    args = example.args
    if example.module != "copy" or _copies_a_folder(example, ours):
        return False
    dest, src = _written(example, ours), _resolve(ours.before, _name(example, "src"))
    old, new = ours.before.get(_resolve(ours.before, dest)), ours.first.state.get(dest)
    has_no_mode = "content" in args and args.get("mode") == "preserve"
    is_link = _kind(ours.before, dest) == "link"
    if not (has_no_mode or is_link or (old and args.get("remote_src"))) or not new:
        return False
    keeps_mode = (
        not old or ("mode" in args and not has_no_mode) or not (old.mode ^ new.mode) & 0o777
    )
    keeps_owner = not old or "owner" in args or "group" in args or old.owner == new.owner
    names = {dest, src} if "validate" in args else {dest}
    return keeps_mode and keeps_owner and _only_differs_in(ours, theirs, names)


def _keeps_the_source(example, ours, theirs):
    args, src = example.args, _resolve(ours.before, _name(example, "src"))
    if not args.get("remote_src") or "validate" not in args or src in _touched(ours):
        return False
    dest = _written(example, ours)
    if " " in args["src"] and "failed to validate" in theirs.first.result.get("msg", ""):
        return _succeeds(ours) and ours.first.state[dest].content == ours.before[src].content
    return bool(_touched(theirs) & {src, "first twin"}) and _only_differs_in(
        ours, theirs, {src, dest}
    )


def _keeps_the_destination(example, ours, theirs):
    if example.module not in ("copy", "template"):
        return False
    if _refuses(ours, "with content, dest must name a file"):
        return _kind(ours.before, _resolve(ours.before, _name(example, "dest"))) == "folder"
    dest = _written(example, ours)
    is_kept = example.args.get("force") is False and _succeeds(ours) and not _touched(ours)
    return (
        is_kept
        and _kind(ours.before, dest) == "link"
        and _resolve(ours.before, dest) not in ours.before
    )


def _expected_copy(example, before):
    """Return the kind and content of each name that a copy of a folder provides."""
    args, src = example.args, _resolve(before, _name(example, "src"))
    root = _name(example, "dest")
    if not args["src"].endswith("/"):
        root += "/" + posixpath.basename(_name(example, "src"))
    expected = {root: before[src]}
    for name in before:
        if name.startswith(src + "/"):
            target = _resolve(before, name, follow=args.get("local_follow", True))
            kinds = ("file",) if args.get("remote_src") else ("file", "folder")
            source = before[target if _kind(before, target) in kinds else name]
            expected[root + name.removeprefix(src)] = source
    return expected


def _has_attributes(args, source, old, new):
    is_written = not old or old.content != source.content
    if args.get("mode") == "preserve" or (is_written and "mode" not in args):
        mode = source.mode & 0o777
    else:
        mode = {"0644": 0o644, "600": 0o600, 0o750: 0o750}.get(args.get("mode"), new.mode)
    ids = zip(("owner", "group"), new.owner or (0, 0), strict=True)
    has_owner = all(args[key] == str(number) for key, number in ids if args.get(key, "").isdigit())
    return new.mode == mode and has_owner and new.mtime == (source if is_written else old).mtime


def _copies_each_entry(example, ours, theirs):
    if not _copies_a_folder(example, ours):
        return False
    args, before, after = example.args, ours.before, ours.first.state
    expected = _expected_copy(example, before)
    if not args.get("remote_src") and ours.first.failed:
        # Which files arrive before the conflict depends on the order of the folder.
        has_conflict = any(
            (_kind(before, name), entry.kind) in (("file", "folder"), ("folder", "file"))
            for name, entry in expected.items()
        )
        is_ignored = len(expected) == 1 and not theirs.first.changed  # an empty folder
        is_blocked = has_conflict or _kind(before, _name(example, "dest")) == "file"
        return is_blocked and (theirs.first.failed or is_ignored) and set(before) <= set(after)
    if not args.get("remote_src"):
        is_empty = len(expected) == 1 and not theirs.first.changed
        return is_empty and _succeeds(ours) and _kind(after, *expected) == "folder"
    replaces = args.get("force", True)
    if _refuses(ours, f"mode {args.get('directory_mode')!r} is"):
        return True
    if _refuses(ours):
        return any(
            _kind(before, name) not in (None, entry.kind) and (replaces or entry.kind == "folder")
            for name, entry in expected.items()
        )
    for name, entry in expected.items():
        if name in before and not replaces and entry.kind != "folder":
            if after[name] != before[name]:
                return False
            continue
        if after.get(name, ())[:2] != entry[:2]:
            return False
        if entry.kind == "file" and not _has_attributes(args, entry, before.get(name), after[name]):
            return False
    others = _touched(ours) - set(expected)
    return _succeeds(ours) and not ours.second.changed and not others & set(before)


def _converts_all_line_endings(example, ours, theirs):
    if example.module != "template" or not (_succeeds(ours) and _succeeds(theirs)):
        return False
    ending = example.args.get("newline_sequence", "\n").replace("\\r\\n", "\r\n")
    if ending != "\n" and b"newline_sequence" in ours.before[_name(example, "src")].content:
        ending = "\r\n"
    dest, encoding = _name(example, "dest"), example.args.get("output_encoding", "utf-8")
    if ending == "\n" or _different(ours, theirs) != {dest}:
        return False
    our, their = (run.first.state[dest].content.decode(encoding) for run in (ours, theirs))
    lines = re.split("\r\n|\r|\n", their.rstrip("\r\n"))
    return "\n" not in our.replace(ending, "") and (
        list(filter(None, our.split(ending))) == list(filter(None, lines))
    )


# find


def _applies_contains_to_every_type(example, ours, theirs):
    args, found = example.args, ours.first.returned
    if not args.get("contains") or args.get("file_type", "file") == "file" or ours.first.failed:
        return False
    paths = [path for path in found if path.startswith("@")]
    return all(found[path]["isreg"] and path in theirs.first.returned for path in paths)


def _skips_only_the_file(example, ours, theirs):
    if example.module != "find" or ours.first.failed or theirs.first.failed:
        return False
    errors = str(theirs.first.result["skipped_paths"])
    paths = [path for path in theirs.first.returned if path.startswith("@")]
    return "Failed to read" in errors and all(path in ours.first.returned for path in paths)


def _counts_depth_from_the_path(example, ours, theirs):
    args = example.args
    if not args.get("depth") or ours.first.failed or "/./" not in str(args["paths"]):
        return False
    our, their = ({p for p in run.first.returned if p.startswith("@")} for run in (ours, theirs))
    roots = args["paths"].split(",") if isinstance(args["paths"], str) else args["paths"]
    return our <= their and not any(
        path.startswith(root) and path.removeprefix(root).count("/") < args["depth"]
        for path in their - our
        for root in (posixpath.normpath(text) + "/" for text in roots)
    )


def _describes_more(example, ours, theirs):
    if example.module != "stat" or ours.first.failed:
        return False
    found = ours.first.returned
    if theirs.first.failed:
        return "Not a directory" in theirs.first.result["msg"] and found == {"exists": False}
    numbers = {"pw_name": str(found.get("uid")), "gr_name": str(found.get("gid"))}
    return found == {**numbers, **theirs.first.returned}


# Differences that docs/compatibility.md and docs/security.md already list.


def _assumes_earlier_tasks(example, ours, theirs):
    return theirs.check.failed and ours.check.changed and ours[2:] == theirs[2:]


def _refuses_foreign_links(example, ours, theirs):
    messages = [step.result["msg"] for step in ours[1:] if step.failed]
    return any("run the task with become_user" in message for message in messages)


def _trims_lists_in_text(example, ours, theirs):
    texts = [example.args.get(key) for key in ("patterns", "excludes")]
    items = [item for text in texts if isinstance(text, str) for item in text.split(",")]
    return any(item != item.strip() for item in items) and ours.first.failed == theirs.first.failed


def _follows_no_links_in_folders(example, ours, theirs):
    if example.module != "file" or not example.args.get("recurse"):
        return False
    top = _resolve(ours.before, _name(example, "path"))
    inside = {name for name in ours.before if f"{name}/".startswith(f"{top}/")}
    links = {name for name in inside if _kind(ours.before, name) == "link"}
    targets = {_resolve(ours.before, name) for name in links}
    return (
        bool(links)
        and _succeeds(ours)
        and _touched(ours) <= inside
        and (theirs.first.failed or _different(ours, theirs) <= links | targets)
    )


_FILES = {"d": folder(), "d/f": file(b"old"), "f": file(b"new", 0o600), "to d": link("d")}
_ON_NODE = {"remote_src": True, "src": "@/f", "dest": "@/d/f"}

DIFFERENCES = (
    Difference(
        "`file`, `copy`",
        "An invalid `mode`, `owner`, `group` or time fails the task before anything changes. "
        "Ansible first creates the path, or replaces a file with the link. Content that "
        "`validate` rejects leaves no backup.",
        Example(
            "file",
            {"path": "@/f", "src": "@/d", "state": "link", "force": True, "mode": "0999"},
            _FILES,
        ),
        _fails_before_any_change,
    ),
    Difference(
        "`file`",
        "provision refuses to replace a file with a link to itself, and to remove `/` or a path "
        "that ends with `.` or `..`. Ansible destroys the content.",
        Example("file", {"path": "@/f", "src": "f", "state": "link", "force": True}, _FILES),
        _refuses_to_destroy,
    ),
    Difference(
        "`file`",
        "A `/` at the end of `path` is ignored, except that no file is removed or replaced then. "
        "For a link to a folder, `state: absent` removes the link; Ansible empties the folder and "
        "fails.",
        Example("file", {"path": "@/to d/", "state": "absent"}, _FILES),
        _ignores_the_slash,
    ),
    Difference(
        "`file`",
        "`state: hard` accepts a path that is `src` or leads to it, and `state: file` with "
        "`follow: false` a link to a file. Ansible fails, or replaces the path with `force`. "
        "The `mode` of a link itself is ignored, even an invalid one.",
        Example("file", {"path": "@/f", "src": "@/f", "state": "hard"}, _FILES),
        _accepts_what_is_there,
    ),
    Difference(
        "`file`",
        "`state: hard` replaces a symbolic link, and sets the attributes of the new link. Ansible "
        "changes the previous target instead, keeps a symbolic link that leads to `src`, and "
        "reports a change in every run if `src` is one.",
        Example(
            "file",
            {"path": "@/x", "src": "@/f", "state": "hard", "mode": "0640"},
            {**_FILES, "x": link("d/f")},
        ),
        _changes_the_new_link,
    ),
    Difference(
        "`file`",
        "Times are set on each new folder of a path, and skipped for a link without a target. "
        "Ansible fails in both cases.",
        Example("file", {"path": "@/a/b", "state": "directory", "access_time": "now"}),
        _sets_the_times_that_it_can,
    ),
    Difference(
        "`copy`",
        "A replaced file keeps its mode and owner unless the task sets them, so that a private "
        "file stays private. Ansible drops them with `remote_src` and for a link at `dest`, and "
        "takes `mode: preserve` with `content` for `0600`.",
        Example("copy", _ON_NODE, _FILES),
        _keeps_attributes,
    ),
    Difference(
        "`copy`",
        "`validate` with `remote_src` leaves the source alone. Ansible gives it the task's mode "
        "and owner, and fails if its path has a space.",
        Example(
            "copy", {**_ON_NODE, "dest": "@/new", "validate": "test -f %s", "mode": "0640"}, _FILES
        ),
        _keeps_the_source,
    ),
    Difference(
        "`copy`",
        "`force: false` keeps a link without a target, and `content` is refused for a link to a "
        "folder. Ansible may replace the link, and writes a file with a random name to the folder.",
        Example("copy", {**_ON_NODE, "dest": "@/x", "force": False}, {**_FILES, "x": link("y")}),
        _keeps_the_destination,
    ),
    Difference(
        "`copy` of a folder",
        "An empty folder is copied too. With `remote_src`, `force`, `owner`, `directory_mode` and "
        "`local_follow` (on by default, for links to files) apply to each copied entry, and "
        "entries of different types under one name fail the task before any change. Ansible "
        "ignores such entries, skips the whole folder without `force`, and changes the owner of "
        "everything in `dest`.",
        Example(
            "copy",
            {**_ON_NODE, "src": "@/d/", "dest": "@/e", "force": False},
            {**_FILES, "e": folder()},
        ),
        _copies_each_entry,
    ),
    Difference(
        "`template`",
        "`newline_sequence` applies to the whole file. Ansible keeps the line endings of values, "
        "which mixes both kinds, and may add empty lines at the end.",
        Example(
            "template",
            {"src": "@/f", "dest": "@/new", "newline_sequence": "\r\n"},
            {"f": file(b"{{ lines }}.")},
        ),
        _converts_all_line_endings,
    ),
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
        "`depth` counts from the search path. Ansible goes one level deeper for each `./` in it.",
        Example("find", {"paths": "@/./d", "recurse": True, "depth": 1}, {"d/e/f": file()}),
        _counts_depth_from_the_path,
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
    Difference("", "check mode assumes earlier tasks", None, _assumes_earlier_tasks),
    Difference("", "links of other users are refused", None, _refuses_foreign_links),
    Difference("", "spaces around the items of a list are removed", None, _trims_lists_in_text),
    Difference("", "recurse follows no links", None, _follows_no_links_in_folders),
)
