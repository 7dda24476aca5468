"""The deliberate differences of archive."""

import fnmatch
from dataclasses import replace
from errno import ELOOP, ENOENT, ENOTDIR

from tests.differential.archive_inputs import Packing
from tests.differential.comparison import Run
from tests.differential.folder import file, folder, link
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


def _archives(state):
    return {name: entry for name, entry in state.items() if entry.kind == "archive"}


def _sources(state):
    return {name: entry for name, entry in state.items() if entry.kind != "archive"}


def _fails_cleanly(case, ours, theirs):
    if not all(step.failed and step.state == ours.before for step in ours[2:]):
        return None
    # For a single broken link, the reference writes an empty zip archive and reports success.
    is_empty = [entry.content for entry in _archives(theirs.first.state).values()] == [("zip", {})]
    message = ours.first.result["msg"]
    is_broken = any(f"[Errno {code}]" in message for code in (ENOENT, ENOTDIR, ELOOP))
    is_hidden = is_empty and is_broken
    return ours if theirs.first.failed or is_hidden or refuses_hard_link(ours) else None


def _is_listed(name, patterns):
    return any(
        name.count("/") == pattern.rstrip("/").count("/") and fnmatch.fnmatch(name, pattern)
        for pattern in patterns
    )


def _selected_files(case, ours):
    """Return the content of each file that the task selects, by its name in the archive."""
    patterns = case.args.get("exclusion_patterns", [])
    root = ours.first.returned["arcroot"].rpartition("/in/")[2]
    selected = {}
    for name in case.tree:
        kind, data = content(case.tree, name)
        paths = [name, *parents(name)]
        is_selected = any(
            _is_listed(path, case.args["path"])
            and not _is_listed(path, case.args.get("exclude_path", []))
            for path in paths
        )
        names = [form for path in paths for form in (path.removeprefix(root), f"/{path}")]
        is_excluded = any(fnmatch.filter(names, pattern) for pattern in patterns)
        if kind == "file" and is_selected and not is_excluded:
            selected[name.removeprefix(root)] = data
    return selected


def _has_all_files(case, ours):
    stored = {
        name: member[0]
        for entry in _archives(ours.first.state).values()
        for name, member in entry.content[1].items()
    }
    return bool(_archives(ours.first.state)) and all(
        stored.get(name, stored.get("")) == data
        for name, data in _selected_files(case, ours).items()
    )


def _keeps_everything(ours):
    return not wrote(ours) and ours.second.state.keys() == ours.before.keys()


def _accepts_more(case, ours, theirs):
    if not theirs.first.failed or ours.first.failed or ours.second.state != ours.first.state:
        return None
    message = theirs.first.result["msg"]
    if "no source paths" in message or ("not a valid format" in message and not wrote(ours)):
        return ours if _keeps_everything(ours) else None
    reasons = ("not a valid format", "contained in source", "Traceback", "rror deleting", "remov")
    is_listed = any(map(message.__contains__, reasons))
    # It stumbles over a broken link that its patterns do not exclude.
    is_listed |= "Errors when writing" in message and "exclusion_patterns" in case.args
    return ours if is_listed and _has_all_files(case, ours) else None


def _excludes_folders(case, ours, theirs):
    patterns = [*case.args.get("exclusion_patterns", []), "*out.x"]

    def without_excluded(state):
        state = dict(state)
        for name, entry in _archives(state).items():
            kind, members = entry.content
            ours_now = _archives(ours.first.state).get(name, entry).content[1]
            kept = {
                member: ours_now.get(member) if value[0] is None else value
                for member, value in members.items()
                if member in ours_now
                or not any(fnmatch.filter([member, *parents(member)], item) for item in patterns)
            }
            state[name] = entry._replace(content=(kind, kept))
        return state

    return with_states(theirs, without_excluded)


def _removes_only_members(case, ours, theirs):
    """Accept that more stays. The test itself checks that all removed files are in the archive."""
    if not case.args.get("remove") or ours.first.failed:
        return None
    if case.exists and case.args.get("dest") == "../out.x" and _keeps_everything(ours):
        is_quiet = not (ours.second.failed or ours.second.changed)
        return ours if is_quiet and not _selected_files(case, ours) else None
    if theirs.first.failed:
        return None
    kept = {
        name: entry for name, entry in _sources(ours.first.state).items() if name in ours.before
    }
    can_keep = "exclusion_patterns" in case.args or case.args.get("dest") == "app/out.x"
    can_keep |= any(
        case.tree.get(path.rstrip("/"), file()).kind == "link" for path in case.args["path"]
    )
    first = (
        replace(theirs.first, state={**theirs.first.state, **kept}) if can_keep else theirs.first
    )
    # The reference leaves a broken link, although it is in the archive.
    links = {name for name, entry in ours.before.items() if entry.kind == "link"} - kept.keys()
    first = replace(first, state={name: first.state[name] for name in first.state.keys() - links})
    is_safe = _archives(ours.second.state) == _archives(ours.first.state)
    return Run(theirs.before, theirs.check, first, ours.second if is_safe else theirs.second)


def _reports_exactly(case, ours, theirs):
    if ours.first.failed or theirs.first.failed:
        return None
    check = replace(ours.first, state=ours.before)
    first = replace(theirs.first, changed=ours.first.state != ours.before)
    if not first.changed and ours.first.returned["dest_state"] == "compress":
        first = replace(first, returned={**first.returned, "dest_state": "compress"})
    second = theirs.second
    if converges(ours) and not case.args.get("remove"):
        second = replace(first, changed=False)
    return Run(theirs.before, check, first, second)


_TREE = {"app": folder(), "app/conf": folder(), "app/conf/a.ini": file(b"1"), "app/run": file()}
_TASK = {"path": ["app"], "dest": "../out.x"}
DIFFERENCES = differences(
    "`archive`",
    Promise(
        "If a file cannot be read, `dest` stays as it was. Ansible leaves an empty or partial "
        "archive in its place, and can report success. A hard link in one user's folder to another "
        "user's file is not read.",
        Packing({"app": link("nowhere")}, _TASK, exists=True),
        _fails_cleanly,
    ),
    Promise(
        "The task succeeds if `exclude_path` leaves nothing, if `dest` exists and is not an "
        "archive, or if `remove` meets a link, overlapping paths or a new `dest` among them. "
        "Ansible fails.",
        Packing(_TREE, {**_TASK, "exclude_path": ["app"]}),
        _accepts_more,
    ),
    Promise(
        "A folder that matches `exclusion_patterns` is left out with its content, and patterns "
        "match the names in the archive in all formats. Ansible still adds the folder's content, "
        "matches only whole paths for zip, can store a hard link without its excluded content, and "
        "can add `dest` to itself.",
        Packing(_TREE, {**_TASK, "exclusion_patterns": ["app/conf"]}),
        _excludes_folders,
    ),
    Promise(
        "`remove` removes only what is in the finished archive, and nothing if a file changed "
        "meanwhile. It never replaces `dest` with an archive without files. Ansible also removes "
        "excluded files, leaves broken links, and a second run can replace the archive with an "
        "empty one.",
        Packing(_TREE, {**_TASK, "exclusion_patterns": ["*.ini"], "remove": True}),
        _removes_only_members,
    ),
    Promise(
        "`changed` and `dest_state` follow from the content, also in check mode. Ansible goes by "
        "names and headers, and returns `absent` in check mode.",
        Packing(_TREE, _TASK),
        _reports_exactly,
    ),
)
