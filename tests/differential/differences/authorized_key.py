"""The deliberate differences of authorized_key."""

import re
from pathlib import PurePath
from typing import Any

from tests.differential.account_rules import (
    Rule,
    changed_paths,
    changing,
    converges,
    differences,
    lacks_last_line_end,
    lines_in,
    refuses,
    text_of,
)
from tests.differential.accounts import (
    KEY_A,
    KEY_B,
    KEY_C,
    KEYS_FILE,
    UID,
    USER,
    State,
    accounts,
    file,
    link,
    with_keys,
)
from tests.differential.comparison import Example, Run, Step


def _keys_file(example: Example) -> str:
    return example.args.get("path", KEYS_FILE)


def _requested(example: Example) -> str:
    key = example.args["key"]
    return example.state[key.removeprefix("file://")][-1] if key.startswith("file://") else key


def _has_valid_key(lines: list[str]) -> bool:
    return any(key in line and line[0] != "#" for line in lines for key in (KEY_A, KEY_B, KEY_C))


def _is_exclusive(example: Example) -> bool:
    return bool(example.args.get("exclusive")) and example.args.get("state") != "absent"


def _keeps_access(example: Example, ours: Run, theirs: Run) -> bool:
    has_space = ", " in example.args.get("key_options", "").rpartition('"')[2]
    if has_space and example.args.get("state") != "absent" and refuses(ours, "key_options"):
        return True
    return _locks_out(example, ours) and refuses(ours, "lock")


def _locks_out(example: Example, ours: Run) -> bool:
    return (
        _is_exclusive(example)
        and _has_valid_key(lines_in(ours.before, _keys_file(example)))
        and not _has_valid_key(_requested(example).splitlines())
    )


def _key_of(line: str) -> str | None:
    match = re.search(r"ssh-\S+ \S+", line)
    return match.group() if match and line[0] != "#" else None


def _wanted_lines(example: Example) -> dict[str, str]:
    """Return the line for each requested key. The last one counts."""
    lines = {}
    for line in _requested(example).splitlines():
        if key := _key_of(line):
            options, _, comment = (part.strip() for part in line.partition(key))
            parts = (
                example.args.get("key_options", options),
                key,
                example.args.get("comment", comment),
            )
            lines[key] = " ".join(filter(None, parts))
    return lines


def _is_as_requested(example: Example, before: list[str], after: list[str]) -> bool:
    """Return whether the requested keys are as requested, and other lines are untouched."""
    wanted = _wanted_lines(example)
    old, new = (
        [line for line in lines if _key_of(line) not in wanted] for lines in (before, after)
    )
    if _is_exclusive(example):
        old = [line for line in old if line[:1] in ("", "#")]
    own = set() if example.args.get("state") == "absent" else set(wanted.values())
    return "\n".join(old).rstrip() == "\n".join(new).rstrip() and set(after) - set(new) == own


def _has_right_owners(example: Example, ours: Run) -> bool:
    """Return whether only the file and its directories changed, and as they should."""
    args, path, after = example.args, _keys_file(example), ours.first.state
    present, managed = args.get("state") != "absent", args.get("manage_dir", True)
    folders = [str(folder) for folder in PurePath(path).parents]
    if args.get("follow") and ours.before.get(path, [""])[0] == "link":
        path = ours.before[path][-1]
    allowed = {path, *(folder for folder in folders if folder not in ours.before)}
    if present and managed:
        allowed.add(folders[0])
        if after[folders[0]][1:4] != ["700", UID, UID]:
            return False
    owners = [["file", "600", UID, UID]]
    if path in ours.before and (not present or ("path" in args and not managed)):
        owners = [ours.before[path][:4]]
        if owners[0][0] == "link":
            owners = [ours.before[ours.before[path][-1]][:4]]
    return changed_paths(ours.before, after) <= allowed and after[path][:4] in owners


def _edits_only_its_keys(example: Example, ours: Run) -> bool:
    before, after = (
        lines_in(state, _keys_file(example)) for state in (ours.before, ours.first.state)
    )
    return (
        converges(ours)
        and ours.first.returned == ours.second.returned == {"keyfile": _keys_file(example)}
        and _is_as_requested(example, before, after)
        and (not ours.first.changed or (before != after and _has_right_owners(example, ours)))
    )


def _predicts_without_user(example: Example, ours: Run, theirs: Run) -> bool:
    if any(line.startswith(f"{USER}:") for line in ours.before["/etc/passwd"]):
        return False
    if not all(step.failed and step.state == ours.before for step in ours[2:]):
        return False
    if "path" not in example.args:
        return ours.check.changed and "Either user must exist" in (theirs.check.result["msg"] or "")
    if _locks_out(example, ours):
        return ours.check.failed and "lock" in ours.check.result["msg"]
    before = lines_in(ours.before, _keys_file(example))
    return not ours.check.failed and ours.check.changed != _is_as_requested(example, before, before)


def _keeps_lines(example: Example, ours: Run, theirs: Run) -> bool:
    return _edits_only_its_keys(example, ours)


def _blur_lines(example: Example, name: str, step: Step) -> Step:
    exclusive = _is_exclusive(example)

    def words(path: str, entry: Any) -> Any:
        if not path.endswith("keys") or entry[0] != "file":
            return entry
        lines = {" ".join(line.split()) for line in entry[-1].splitlines()}
        return [*entry[:-1], {line for line in lines if not (exclusive and line[:1] in ("", "#"))}]

    return changing(step, words)


def _has_duplicates(lines: list[str]) -> bool:
    keys = list(filter(None, map(_key_of, lines)))
    return len(keys) != len(set(keys))


def _copes_with_keys(example: Example, ours: Run, theirs: Run) -> bool:
    before = text_of(ours.before, _keys_file(example)).splitlines()
    crashed = re.search("UnicodeDecodeError|Failed to create", theirs.first.result.get("msg", ""))
    only_comments = _is_exclusive(example) and any(line[:1] in ("", "#") for line in before)
    return bool(
        crashed
        or (lacks_last_line_end(ours.before, _keys_file(example)) and theirs.second.changed)
        or _has_duplicates(before)
        or (_has_duplicates(_requested(example).splitlines()) and theirs.second.changed)
        or (only_comments and not ours.first.changed)
    ) and _edits_only_its_keys(example, ours)


def _keeps_owner(example: Example, ours: Run, theirs: Run) -> bool:
    args = example.args
    central = "path" in args and args.get("manage_dir") is False
    if not (central or args.get("state") == "absent"):
        return False
    return (
        all(
            ours.first.state[path][:4] == entry[:4]
            for path, entry in ours.before.items()
            if entry[:1] in (["file"], ["folder"])
        )
        and _keys_file(example) in ours.before
        and _edits_only_its_keys(example, ours)
    )


def _blur_owner(example: Example, name: str, step: Step) -> Step:
    folder = _keys_file(example).rpartition("/")[0]
    return changing(
        step,
        lambda path, entry: (
            [entry[0], entry[-1]] if path.endswith("keys") or path == folder else entry
        ),
    )


def _keeps_target(example: Example, ours: Run, theirs: Run) -> bool:
    entry = ours.before.get(_keys_file(example), ["none"])
    replaced = entry[0] == "link" and not example.args.get("follow")
    return replaced and ours.first.state[entry[-1]] == ours.before[entry[-1]]


def _blur_target(example: Example, name: str, step: Step) -> Step:
    target = example.state[_keys_file(example)][-1]
    return changing(step, lambda path, entry: [entry[-1]] if path == target else entry)


def _key_example(state: State, key: str = KEY_A + " ann", **args: Any) -> Example:
    return Example("authorized_key", {"user": USER, "key": key, **args}, state)


DIFFERENCES = differences(
    ("authorized_key",),
    Rule(
        "`authorized_key`",
        "In check mode, a missing user is no error, because an earlier task could have created it. "
        "Ansible fails unless `path` is set.",
        _key_example(accounts(exists=False)),
        _predicts_without_user,
    ),
    Rule(
        "`authorized_key`",
        "A task fails if `exclusive` would leave no valid key, or if `key_options` would make a "
        "key unreadable. Ansible locks the user out, for example if `key` is empty.",
        _key_example(with_keys(KEY_B + "\n"), "", exclusive=True),
        _keeps_access,
    ),
    Rule(
        "`authorized_key`",
        "Keys that occur twice, other encodings, a last line without a line end and a missing "
        "home directory are handled in one run. Ansible fails, overlooks a duplicate, appends the "
        "key to that line, or reports a change in every run.",
        _key_example(with_keys(f"no-pty {KEY_A} ann\n{KEY_A} ann\n")),
        _copes_with_keys,
    ),
    Rule(
        "`authorized_key`",
        "Owners and modes stay as they are when a key is removed, or added to an existing `path` "
        "with `manage_dir: false`. Ansible gives the file to the user, who can then edit it.",
        _key_example(with_keys("", "644", 0), path=KEYS_FILE, manage_dir=False),
        _keeps_owner,
        _blur_owner,
    ),
    Rule(
        "`authorized_key`",
        "Without `follow`, a link's target is untouched. Ansible gives it to the user.",
        _key_example(with_keys("") | {KEYS_FILE: link("/srv/pd/keys"), "/srv/pd/keys": file()}),
        _keeps_target,
        _blur_target,
    ),
    Rule(
        "`authorized_key`",
        "Other lines keep their text and place, and `exclusive` keeps comments. Ansible rewrites "
        "all lines, ends a key without a comment with a space, and moves a changed key to the end.",
        _key_example(with_keys(f"# team\n{KEY_B}\n"), exclusive=True),
        _keeps_lines,
        _blur_lines,
    ),
)
