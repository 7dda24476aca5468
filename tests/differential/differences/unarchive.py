"""The deliberate differences of unarchive.

One example can show several. provision's run must be exactly what `Model` computes. Each function
then returns the aspects in which the reference deviates for its reason: `_ALL`, `_FILES`,
`_CHANGED`, `_SECOND`, or those of certain paths. No other aspect may differ.
"""

from fnmatch import fnmatch

from tests.differential.archive_inputs import Unpacking
from tests.differential.comparison import Difference
from tests.differential.folder import FUTURE, file, folder, link
from tests.differential.promises import Promise, converges, parents, refuses_hard_link
from tests.differential.unpack_model import Model, described, inodes

_ALL, _FILES, _CHANGED, _SECOND = "all", "files", "changed", "second run"
_ABSENT = (None, None, None)


def _attributes(paths):
    return {("attributes", path) for path in paths}


def _entries(paths):
    return {(aspect, path) for path in paths for aspect in ("content", "attributes")}


def _paths(model, names):
    """Return the paths of members, before and after following links."""
    return {path for name in names for path in (model.path(name), model.places.get(name)) if path}


def _with_parents(paths):
    return {folder for path in paths for folder in (path, *parents(path))}


def _below(paths, *runs):
    names = {name for run in runs for name in (*run.before, *run.first.state)}
    return {name for name in names if {name, *parents(name)} & set(paths)}


def _unpacked(theirs):
    return "extract_results" in theirs.first.result


def keeps_promise(case, before, result, state):
    """Return whether a first run of provision has done what the model says."""
    model = Model(case, before)
    actual, expected = described(inodes(state)), described(model.tree)
    if model.refusal:
        return bool(result.get("failed")) and state == before
    if result.get("failed"):
        # Hard links between users are only examined when their mode or owner is set.
        return (
            "is a hard link in a directory of" in result["msg"]
            and any(len(model_entry[2]) > 1 for model_entry in expected.values())
            and {name: (entry[0], entry[2]) for name, entry in actual.items()}
            == {name: (entry[0], entry[2]) for name, entry in expected.items()}
        )
    return (
        actual == expected
        and result["changed"] == (model.unpacks or state != before)
        and result.get("files") == (model.files() if case.args.get("list_files") else None)
    )


def _deviations(ours, theirs):
    """Return the aspects in which the runs differ, each as a set of which one needs a reason."""
    our, their = ours.first, theirs.first
    if our.failed or their.failed or our.returned["handler"] != their.returned["handler"]:
        return [{_ALL}]
    pairs = {
        _FILES: (our.returned, their.returned),
        _CHANGED: (our.changed, their.changed),
        _SECOND: (converges(theirs), True),
    }
    aspects = [{aspect} for aspect, (left, right) in pairs.items() if left != right]
    states = [described(inodes(state)) for state in (our.state, their.state, ours.before)]
    for name in {*our.state, *their.state}:
        left, right, old = (state.get(name, _ABSENT) for state in states)
        if left != right:
            # What happens to one name of a file also happens to its hard links.
            names = {name}.union(*(entry[2] or () for entry in (left, right, old)))
            aspect = "attributes" if left[0] == right[0] else "content"
            aspects.append({(aspect, other) for other in names})
    return aspects


def _differences(*rows):
    def explains(own):
        def check(example, ours, theirs):
            case, first, second = example.state, ours.first, ours.second
            if not keeps_promise(case, ours.before, first.result, first.state):
                return False
            is_stable = second.state == first.state and second.returned == first.returned
            if not is_stable or second.changed or second.failed != first.failed:
                return False
            model = Model(case, ours.before)
            reasons = {rule: rule(case, model, ours, theirs) or set() for _, _, rule in rows}
            known = set().union(*reasons.values())
            deviations = [aspects | {_ALL} for aspects in _deviations(ours, theirs)]
            return all(aspects & known for aspects in deviations) and any(
                aspects & reasons[own] for aspects in deviations
            )

        return check

    return tuple(Difference("`unarchive`", text, case, explains(own)) for text, case, own in rows)


def _checks_first(case, model, ours, theirs):
    # The reference overlooks a wrong kind of file if it is newer, or if nothing else differs.
    is_overlooked = case.args.get("keep_newer") or not _unpacked(theirs)
    if model.refusal not in (None, "unsafe") and (theirs.first.failed or is_overlooked):
        return {_ALL}
    return None


def _protects(case, model, ours, theirs):
    return {_ALL} if model.refusal == "unsafe" or refuses_hard_link(ours) else None


def _keeps_links_to_folders(case, model, ours, theirs):
    replaced = {path for path in model.folder_links if _kind(theirs, path) != "link"}
    if not replaced:
        # If the link stays, the reference gives the task's mode and owner to its target.
        folders = [name for name in model.places if case.packed[name].kind == "folder"]
        links = {path for path in _paths(model, folders) if _kind(ours, path) == "link"}
        return _attributes(links | set(map(model.follow, links)))
    if ours.first.failed or theirs.first.failed:
        return {_ALL}
    paths = _below(replaced, ours, theirs)
    behind = [name for name in model.places if model.path(name) in paths]
    return _entries(paths | _paths(model, behind))


def _kind(run, path):
    return run.first.state[path].kind if path in run.first.state else None


def _listed(case, name):
    return name + "/" * (case.packed[name].kind == "folder")


def _accepts_patterns(case, model, ours, theirs):
    include, exclude = (case.args.get(key, []) for key in ("include", "exclude"))
    if theirs.first.failed and not ours.first.failed:
        message = theirs.first.result["msg"]
        is_unmatched = "Not found in archive" in message
        is_unmatched |= "found no files" in message and not model.selected
        is_unmatched |= theirs.first.result.get("extract_results", {}).get("rc") == 11  # unzip
        if is_unmatched:
            return {_ALL}
    # The reference unpacks these members, although they are excluded.
    ignored = [name for name in model.names if exclude and name not in model.selected]
    if model.is_zip:
        ignored = [
            name
            for name in ignored
            if not any(fnmatch(_listed(case, name), pattern) for pattern in exclude)
        ]
    elif model.has_dot or not any(pattern.startswith("./") for pattern in exclude):
        ignored = []
    if not ignored:
        # For zip, it lists a member once for each pattern that matches.
        is_repeated = any(all(fnmatch(name, item) for item in include) for name in model.selected)
        return {_FILES} if model.is_zip and len(include) > 1 and is_repeated else None
    paths = _with_parents(_paths(model, ignored))
    has_links = any(ours.before[path].kind == "link" for path in paths & ours.before.keys())
    if theirs.first.failed or has_links:
        return {_ALL}
    return {_FILES, *_entries(paths), *_attributes(["out"])}


def _unpacks_emptied_folders(case, model, ours, theirs):
    emptied = [
        name
        for name in model.selected
        if case.packed[name].kind == "folder" and f"{name}/*" in case.args.get("exclude", [])
    ]
    if emptied and model.is_zip and ours.first.failed:
        return {_ALL}
    return emptied and {_FILES, *_entries(_with_parents(_paths(model, emptied)))}


def _keeps_newer(case, model, ours, theirs):
    if not case.args.get("keep_newer"):
        return None
    if not model.is_zip:
        folders = [path for path in model.places.values() if _kind(ours, path) == "folder"]
        return _attributes(
            path
            for path in folders
            if path in ours.before and not any(path in parents(name) for name in ours.before)
        )
    newer = {path for path in model.newer if ours.before.get(path, file()).kind != "folder"}
    # After a newer file, the reference passes `include` to unzip as further exclusions.
    if newer and (case.args.get("include") or theirs.first.failed):
        return {_ALL}
    return newer and {_FILES, *_entries(newer), *_attributes(_with_parents(newer))}


def _leaves_unlisted_folders(case, model, ours, theirs):
    paths = _paths(model, model.selected)
    unlisted = _with_parents(paths) - paths - {"out"}
    return _attributes(unlisted | ({"out"} if model.has_dot else set()))


def _compares_content(case, model, ours, theirs):
    if ours.first.failed:
        return None
    paths = _paths(model, model.selected)
    accented = {path for path in paths if model.is_zip and not path.isascii()}
    if theirs.first.failed:
        message = theirs.first.result["msg"]
        is_crash = "KeyError" in message and model.is_zip
        is_crash |= "Unexpected error when accessing" in message
        return {_ALL} if is_crash else None
    aspects = {_CHANGED, _SECOND, *_attributes(accented), *([_FILES] if accented else [])}
    if model.unpacks and not _unpacked(theirs):
        return aspects | _entries(_with_parents(paths))
    return aspects | _attributes(paths if _unpacked(theirs) and not model.unpacks else [])


_NEW = {"run": file(b"new")}
DIFFERENCES = _differences(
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
        "A link to a folder stays where the archive has a folder, such as `/lib`, unless the "
        "archive replaces its target. Under Ansible, tar replaces the link with a new folder, "
        "which hides the files behind it, or its target gets `mode` and `owner`.",
        Unpacking("tar", {"conf": folder(), **_NEW}, {"app": folder(), "conf": link("app")}, {}),
        _keeps_links_to_folders,
    ),
    Promise(
        "`include` and `exclude` accept patterns, folders, and names with or without `./` in all "
        "formats, and an exclusion that matches nothing at the top of a zip archive applies at any "
        "depth. An `include` without a match is a warning if another one matches. Ansible fails, "
        "ignores the exclusion or lists a member twice, depending on the format.",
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
        "archives. With zip, Ansible replaces newer links and files of the same age, and after a "
        "newer file, it does not list it or set its mode and owner, and inverts `include`. With "
        "tar, it recreates empty folders.",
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
