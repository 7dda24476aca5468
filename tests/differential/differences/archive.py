"""The deliberate differences of archive."""

from __future__ import annotations

import fnmatch
from dataclasses import replace

from tests.differential.archive_inputs import Packing
from tests.differential.comparison import Run
from tests.differential.folder import file, folder, link
from tests.differential.promises import (
    Promise,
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
    steps = ours[1:]
    if all(step.failed and step.state == ours.before for step in steps[1:]):
        return ours if theirs.first.failed or refuses_hard_link(ours) else None
    return None


def _accepts_more(case, ours, theirs):
    if not theirs.first.failed or ours.first.failed or ours.second.state != ours.first.state:
        return None
    message = theirs.first.result["msg"]
    if "no source paths" in message or ("not a valid format" in message and not wrote(ours)):
        return ours if ours.first.state.keys() == ours.before.keys() else None
    reasons = ("not a valid format", "contained in source", "Traceback", "rror deleting", "remov")
    return ours if _archives(ours.first.state) and any(map(message.__contains__, reasons)) else None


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
    if not case.args.get("remove") or ours.first.failed or theirs.first.failed:
        return None
    if case.exists and not wrote(ours) and ours.first.state.keys() == ours.before.keys():
        removed = {
            ours.before[name].kind for name in ours.before.keys() - theirs.first.state.keys()
        }
        return ours if removed <= {"folder"} or "exclusion_patterns" in case.args else None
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
        "archive in its place. A hard link in one user's folder to another user's file is not "
        "read.",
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
