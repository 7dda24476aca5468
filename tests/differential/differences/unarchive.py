"""The deliberate differences of unarchive."""

from __future__ import annotations

import fnmatch
import posixpath
from dataclasses import replace

from tests.differential.archive_inputs import Unpacking
from tests.differential.comparison import Run
from tests.differential.folder import FUTURE, file, folder, link
from tests.differential.promises import (
    Promise,
    content,
    converges,
    differences,
    parents,
    refuses_hard_link,
    with_states,
    wrote,
)


def _places(case):
    """Return the archive's entries by their paths in the snapshot, without the stripped ones."""
    options = " ".join(case.args.get("extra_opts") or [])
    count = int(options[-1]) if options.startswith("--strip") else 0
    has_dot = case.layout == "dot" and case.kind != "zip"
    count = max(0, count - has_dot)
    return {
        "/".join(["out", *name.split("/")[count:]]): case.packed[name]
        for name in (case.packed if has_dot else case.names)
        if name.count("/") >= count
    }


def _has_only_members(case, ours):
    """Return whether all that provision has changed is a member of the archive, or its folder."""
    places, after = _places(case), ours.first.state
    contents = {entry[:2] for entry in places.values()} | {("folder", b"")}
    contents |= (
        {content(ours.before, name) for name in places} if "keep_newer" in case.args else set()
    )
    has_links = any(entry.kind == "link" for entry in [*ours.before.values(), *places.values()])
    return all(
        content(after, name) == content(ours.before, name)
        or (
            content(after, name) in contents
            and (has_links or any(name in (place, *parents(place)) for place in places))
        )
        for name in {*ours.before, *after}
    )


def _checks_first(case, ours, theirs):
    if not (ours.first.failed and ours.second.failed and ours.second.state == ours.before):
        return None
    # The reference overlooks a wrong kind of file if it is newer, or if nothing else differs.
    message = ours.first.result["msg"]
    is_overlooked = "away" in message and (case.args.get("keep_newer") or not wrote(theirs))
    return ours if theirs.first.failed or is_overlooked else None


def _protects(case, ours, theirs):
    is_refused = ours.first.failed and "is not safe" in ours.first.result["msg"]
    if is_refused and ours.second.state == ours.before:
        return ours
    return ours if refuses_hard_link(ours) and _has_only_members(case, ours) else None


def _keeps_links_to_folders(case, ours, theirs):
    for name, entry in ours.before.items():
        if entry.kind == "link" and _places(case).get(name, file()).kind == "folder":
            target = posixpath.normpath(posixpath.join(posixpath.dirname(name), entry.content))
            is_kept = ours.second.state[name][:2] == entry[:2]
            leads_to_folder = ours.first.state.get(target, file()).kind != "file"
            if is_kept and leads_to_folder and converges(ours) and _has_only_members(case, ours):
                return ours
    return None


def _accepts_patterns(case, ours, theirs):
    if not converges(ours) or not _has_only_members(case, ours):
        return None
    patterns = [*case.args.get("include", []), *case.args.get("exclude", [])]
    message = theirs.first.result.get("msg", "")
    if theirs.first.failed:
        is_unmatched = "Not found in archive" in message or "found no files" in message
        is_unzip = case.kind == "zip" and "failed to unpack" in message
        return ours if patterns and (is_unmatched or is_unzip) else None
    names = [name + "/" * (case.packed[name].kind == "folder") for name in case.names]
    for pattern in case.args.get("exclude", []):
        if case.kind == "zip":
            matched = fnmatch.filter(names, pattern)
            is_lenient = not matched or any(
                name not in matched and any(fnmatch.filter(parents(f"{name}/x"), pattern))
                for name in names
            )
        else:
            is_lenient = pattern.startswith("./") and case.layout != "dot"
        bare = pattern.removeprefix("./")
        forms = (bare, f"{bare}/*", f"*/{bare}", f"*/{bare}/*")
        is_effective = any(fnmatch.filter(names, form) for form in forms)
        if is_lenient and is_effective and set(ours.first.state) <= set(theirs.first.state):
            return ours
    return None


def _unpacks_emptied_folders(case, ours, theirs):
    patterns = [pattern.removeprefix("./") for pattern in case.args.get("exclude", [])]
    emptied = [
        name
        for name, entry in case.packed.items()
        if entry.kind == "folder" and f"{name}/*" in patterns
    ]
    if not emptied or not converges(ours) or theirs.first.failed:
        return None
    ends = tuple(f"/{name.rpartition('/')[2]}" for name in emptied)
    folders = {
        name: entry
        for name, entry in ours.first.state.items()
        if name.endswith(ends) and entry.kind == "folder" and name in _places(case)
    }
    adjusted = with_states(theirs, lambda state: {**state, **folders})
    steps = []
    for our, their in zip(ours[2:], adjusted[2:], strict=True):
        listed, own = (step.returned.get("files") or [] for step in (their, our))
        added = set(own) - set(listed)
        is_complete = set(listed) <= set(own) and all(
            f"/{name}"[:-1].endswith(ends) for name in added
        )
        returned = {**their.returned, "files": own} if own and is_complete else their.returned
        changed = their.changed or (our.changed and their.state != theirs.first.state)
        steps.append(replace(their, returned=returned, changed=changed))
    return Run(theirs.before, theirs.check, *steps)


def _leaves_unlisted_folders(case, ours, theirs):
    if not converges(ours) or theirs.first.failed:
        return None
    listed = set(_places(case))
    if include := case.args.get("include"):
        listed = {place for place in listed if not _is_above(place, case, include)}
    folders = {name for name, entry in ours.first.state.items() if entry.kind == "folder"}
    is_dest_listed = case.layout == "dot" and case.kind != "zip"
    expected = {}
    for name in folders - listed - {"."}:
        ours_now, before = ours.first.state[name], ours.before.get(name)
        if name == "out":
            # Only the task's values, and never the archive's.
            if is_dest_listed and (include or case.top_mode != before.mode) and ours_now == before:
                expected[name] = before
        elif before is None and ours_now.mode in (
            0o755,
            theirs.first.state.get(name, folder()).mode,
        ):
            is_restricted = ~theirs.first.state.get(name, folder()).mode & 0o700
            if name.count("/") > 1 or is_restricted:
                expected[name] = ours_now
        elif ours_now == before and name.count("/") == 1:
            expected[name] = before
    expected = {name: entry for name, entry in expected.items() if name in theirs.first.state}
    return with_states(theirs, lambda state: {**state, **expected})


def _is_above(place, case, include):
    """Return whether a folder is only unpacked as the parent of an included member."""
    names = [name for name in case.packed if f"/{name}".endswith(place.removeprefix("out"))]
    chosen = {pattern.removeprefix("./") for pattern in include}
    return any(not chosen & {name, *parents(name)} for name in names)


def _compares_content(case, ours, theirs):
    if not converges(ours):
        return None
    if theirs.first.failed:
        message = theirs.first.result["msg"]
        is_crash = "KeyError" in message or "Unexpected error when accessing" in message
        return ours if is_crash and _has_only_members(case, ours) else None
    places = _places(case)
    if case.kind == "zip" and not "".join(case.args.get("include", [])).isascii():
        # The reference unpacks such a member, but does not list it or set its mode and owner.
        our, their = ours.first.state, theirs.first.state
        is_same = all(content(our, name) == content(their, name) for name in {*our, *their})
        if is_same and ours.first.changed == (our != ours.before or wrote(ours)):
            return ours
    if case.kind == "zip" and (names := theirs.first.returned["files"]):
        names = [name.encode("cp437").decode() if "├" in name else name for name in names]
        steps = [replace(step, returned={**step.returned, "files": names}) for step in theirs[2:]]
        theirs = Run(theirs.before, theirs.check, *steps)

    def essence(state):
        """Return what makes provision unpack an archive."""
        entries = {}
        for name, entry in state.items():
            own = state[entry.content] if entry.kind == "hard" else entry
            has_owner = own.kind == "file" and case.kind != "zip"
            has_owner &= "--no-same-owner" not in case.args.get("extra_opts", [])
            # A symbolic mode starts from the current one, unless the member is unpacked again.
            mode = (
                None
                if "=" in str(case.args.get("mode")) or "+" in str(case.args.get("mode"))
                else own.mode
            )
            entries[name] = (*own[:2], mode, own.owner if has_owner else None)
        return entries

    if not wrote(ours) and essence(ours.first.state) == essence(theirs.first.state):
        is_honest = ours.first.changed == (ours.first.state != ours.before)
        if is_honest and ours.first.returned == theirs.first.returned:
            return ours
    if not wrote(theirs) and ours.first.changed and _has_only_members(case, ours):
        is_overlooked = any(
            content(ours.before, name) != content(ours.first.state, name)
            or (entry.kind == "hard" and ours.before.get(name) != ours.first.state.get(name))
            for name, entry in places.items()
        )
        if is_overlooked and not _replaced_newer(case, ours):
            return ours
    if theirs.second.changed or theirs.second.failed:
        return theirs._replace(second=replace(theirs.first, changed=False))
    return theirs


def _replaced_newer(case, ours):
    return case.args.get("keep_newer") and any(
        entry.mtime == FUTURE and content(ours.first.state, name) != entry[:2]
        for name, entry in ours.before.items()
    )


def _keeps_newer(case, ours, theirs):
    if case.args.get("keep_newer") and "--no-same-owner" in case.args.get("extra_opts", []):
        # tar creates an empty folder anew, which changes its owner.
        owners = {
            name: entry.owner
            for name, entry in ours.first.state.items()
            if entry.kind == ours.before.get(name, file()).kind == "folder"
            and not any(other.startswith(f"{name}/") for other in ours.before)
        }
        return with_states(
            theirs,
            lambda state: {
                name: entry._replace(owner=owners.get(name, entry.owner))
                for name, entry in state.items()
            },
        )
    is_relevant = case.kind == "zip" and case.args.get("keep_newer")
    if not is_relevant or not converges(ours) or _replaced_newer(case, ours):
        return None
    kept = {
        name: ours.first.state[name]
        for name, entry in _places(case).items()
        if ours.before.get(name, folder()).kind != "folder"
        and content(ours.first.state, name) == content(ours.before, name)
        and (ours.before[name].kind == "hard" or ours.before[name].mtime >= entry.mtime)
    }
    differs = any(theirs.first.state.get(name) != entry for name, entry in kept.items())
    return ours if differs and _has_only_members(case, ours) else None


_NEW = {"run": file(b"new")}
DIFFERENCES = differences(
    "`unarchive`",
    Promise(
        "The whole archive is checked first, so a damaged one, or a file where `dest` has a folder "
        "with content, fails before anything changes. Ansible unpacks the other members.",
        Unpacking("tar", {"conf": file(), **_NEW}, {"conf/a.ini": file()}, {}),
        _checks_first,
    ),
    Promise(
        "An archive is refused if a member is a device or a pipe, has `..` in its name, or would "
        "be written through a link that leads out of `dest`. Ansible leaves that to tar and unzip, "
        "which create devices and follow existing links. A hard link in one user's folder to "
        "another user's file does not get `mode` or `owner`.",
        Unpacking("tar", {"conf/a.ini": file()}, {"conf": link("..")}, {}),
        _protects,
    ),
    Promise(
        "A link to a folder stays where the archive has a folder, such as `/lib`. Under Ansible, "
        "tar replaces the link with a new folder, which hides the files behind it.",
        Unpacking("tar", {"conf": folder(), **_NEW}, {"app": folder(), "conf": link("app")}, {}),
        _keeps_links_to_folders,
    ),
    Promise(
        "`include` and `exclude` accept patterns, folders, and names with or without `./` in all "
        "formats, and an exclusion that matches nothing at the top of a zip archive applies at any "
        "depth. An `include` without a match is a warning if another one matches. Ansible fails or "
        "ignores the exclusion, depending on the format.",
        Unpacking("tar", _NEW, {}, {"include": ["r*"]}),
        _accepts_patterns,
    ),
    Promise(
        "`exclude: conf/*` excludes only the content: the folder `conf` is listed, and gets `mode` "
        "and `owner`. Under Ansible, tar creates it without them, and unzip does not create it.",
        Unpacking("tar", {"conf": folder(), **_NEW}, {}, {"exclude": ["conf/*"], "mode": "0700"}),
        _unpacks_emptied_folders,
    ),
    Promise(
        "`keep_newer` keeps everything that is at least as new as the member, in zip as in tar "
        "archives. With zip, Ansible replaces newer links and files of the same age; with tar, it "
        "recreates empty folders.",
        Unpacking("zip", _NEW, {"run": file(b"my own")}, {"keep_newer": True}),
        _keeps_newer,
    ),
    Promise(
        "`dest` never gets the mode or owner of the archive's `.` entry, and existing folders that "
        "the archive does not list stay as they are, so unpacking into `/` cannot lock users out. "
        "Ansible changes `dest` and the top folders. All new folders get `owner` and `group`, "
        "and unlisted top folders get `mode` only if it gives their owner full access.",
        Unpacking("tar", _NEW, {}, {}, "dot", top_mode=0o700),
        _leaves_unlisted_folders,
    ),
    Promise(
        "An archive is unpacked if a member's type, content, mode or stored owner differs, and a "
        "second run changes nothing. Ansible also unpacks if only a time differs, overlooks some "
        "wrong types and links, can report a change in every run, and crashes on some broken links "
        "and on accented names in zip archives, which it also lists wrongly.",
        Unpacking("tar", _NEW, {"run": file(b"new", mtime=FUTURE)}, {}),
        _compares_content,
    ),
)
