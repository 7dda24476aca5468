"""The deliberate differences of user, group, authorized_key and cron.

One example can show several differences. Each rule therefore checks provision's promise, and blurs
only its own aspect of the runs. What remains after all applicable rules must be equal.
"""

from __future__ import annotations

import re
from collections.abc import Callable
from dataclasses import replace
from typing import Any, NamedTuple

from tests.differential.accounts import (
    CRON_FILE,
    CRONTAB,
    HASH,
    HOME,
    KEY_A,
    KEY_B,
    KEY_C,
    KEYS_FILE,
    USER,
    State,
    accounts,
    file,
    link,
    with_jobs,
    with_keys,
)
from tests.differential.comparison import STEPS, Difference, Example, Run, Step

Blur = Callable[[Example, str, Step], Any]


class Rule(NamedTuple):
    subject: str
    text: str
    example: Example
    applies: Callable[[Example, Run, Run], bool]
    blur: Blur | None = None
    """None means that the runs cannot be compared, so ``applies`` checks the whole result."""


def _refuses(ours: Run, reason: str) -> bool:
    return all(
        step.failed and step.state == ours.before and reason in step.result["msg"]
        for step in ours[1:]
    )


def _converges(ours: Run) -> bool:
    return (
        not any(step.failed for step in ours[1:])
        and ours.check.changed == ours.first.changed == (ours.first.state != ours.before)
        and (ours.second.changed, ours.second.state) == (False, ours.first.state)
    )


def _lines(state: State, path: str) -> list[str]:
    entry = state.get(path, ["file", ""])
    if entry[0] == "link":
        return _lines(state, entry[-1])
    return re.split(r"\r?\n", entry[-1].rstrip("\r\n")) if entry[-1].strip("\r\n") else []


def _lacks_last_line_end(state: State, path: str) -> bool:
    entry = state.get(path, ["file", ""])
    if entry[0] == "link":
        return _lacks_last_line_end(state, entry[-1])
    return entry[-1][-1:] not in ("", "\n")


def _changing(step: Step, change: Callable[[str, Any], Any]) -> Step:
    return replace(step, state={path: change(path, value) for path, value in step.state.items()})


# user and group


def _predicts_success(example: Example, ours: Run, theirs: Run) -> bool:
    missing = r"^Group \S* does not exist|^Either user must exist"
    return not ours.check.failed and bool(re.search(missing, theirs.check.result["msg"] or ""))


def _refuses_password(example: Example, ours: Run, theirs: Run) -> bool:
    return bool({":", "\n"} & set(example.args.get("password", ""))) and _refuses(ours, "hash")


def _is_already_set(example: Example, ours: Run, theirs: Run) -> bool:
    args = example.args
    has_no_password = f"{USER}:!:" in "".join(ours.first.state["/etc/shadow"])
    has_no_effect = "password_expire_account_disable" in args or (
        args.get("password_lock") is False and has_no_password
    )
    return (
        has_no_effect
        and theirs.second.changed
        and not ours.second.changed
        and ours.first.changed == (ours.first.state != ours.before)
    )


def _checks_new_home(example: Example, ours: Run, theirs: Run) -> bool:
    if not re.search(r"directory .* exists", theirs.first.result.get("msg", "")):
        return False
    if example.args["home"] == HOME + "/" or HOME not in ours.before:
        return not ours.first.failed and ours.first.returned["home"] == example.args["home"]
    return ours.first.failed and ours.second.failed and ours.second.state == ours.before


def _applies_umask(example: Example, ours: Run, theirs: Run) -> bool:
    if "umask" not in example.args or ours.first.failed:
        return False
    home = ours.first.returned["home"].rstrip("/")
    mode = f"{0o777 & ~int(example.args['umask'], 8):o}"
    return home not in ours.before and ours.first.state.get(home, [])[:2] == ["folder", mode]


def _blur_home_mode(example: Example, name: str, step: Step) -> Step:
    home = example.args.get("home", HOME).rstrip("/")
    return _changing(step, lambda path, entry: entry[2:] if path == home else entry)


def _keeps_public_key(example: Example, ours: Run, theirs: Run) -> bool:
    lost = set(theirs.before) - set(theirs.check.state)
    return "generate_ssh_key" in example.args and lost == {f"{HOME}/.ssh/id_ed25519.pub"}


def _ignores_unused_option(example: Example, ours: Run, theirs: Run) -> bool:
    args = example.args
    return (
        example.module == "group"
        and bool(args.get("non_unique"))
        and "gid" not in args
        and "following are missing" in theirs.first.result["msg"]
    )


# authorized_key


def _keys_file(example: Example) -> str:
    return example.args.get("path", KEYS_FILE)


def _requested(example: Example) -> str:
    key = example.args["key"]
    return example.state[key.removeprefix("file://")][-1] if key.startswith("file://") else key


def _keeps_access(example: Example, ours: Run, theirs: Run) -> bool:
    if example.module != "authorized_key":
        return False
    has_space = ", " in example.args.get("key_options", "").rpartition('"')[2]
    if has_space and _refuses(ours, "key_options"):
        return True
    valid = any(key in _requested(example) for key in (KEY_A, KEY_B, KEY_C))
    return bool(example.args.get("exclusive")) and not valid and _refuses(ours, "lock")


def _edits_only_its_keys(example: Example, ours: Run) -> bool:
    """Return whether the requested keys are as requested, and other lines are untouched."""
    keys = re.findall(r"ssh-\S+ \S+", _requested(example))
    before, after = (
        _lines(state, _keys_file(example)) for state in (ours.before, ours.first.state)
    )

    def is_own(line: str) -> bool:
        return not line.startswith("#") and any(f" {key} " in f" {line} " for key in keys)

    present = example.args.get("state") != "absent"
    others = [line for line in before if not is_own(line)]
    if present and example.args.get("exclusive"):
        others = [line for line in others if line[:1] in ("", "#")]
    own = "\n".join(filter(is_own, after))
    return (
        _converges(ours)
        and "\n".join(others).rstrip() == "\n".join(x for x in after if not is_own(x)).rstrip()
        and all((key in own) == present for key in keys)
    )


def _keeps_lines(example: Example, ours: Run, theirs: Run) -> bool:
    return example.module == "authorized_key" and _edits_only_its_keys(example, ours)


def _blur_lines(example: Example, name: str, step: Step) -> Step:
    exclusive = example.args.get("exclusive") and example.args.get("state") != "absent"

    def words(path: str, entry: Any) -> Any:
        if not path.endswith("keys") or entry[0] != "file":
            return entry
        lines = {" ".join(line.split()) for line in entry[-1].splitlines()}
        return [*entry[:-1], {line for line in lines if not (exclusive and line[:1] in ("", "#"))}]

    return _changing(step, words)


def _has_duplicates(lines: list[str]) -> bool:
    keys = [key for line in lines if line[:1] != "#" for key in re.findall(r"ssh-\S+ \S+", line)]
    return len(keys) != len(set(keys))


def _copes_with_keys(example: Example, ours: Run, theirs: Run) -> bool:
    if example.module != "authorized_key":
        return False
    before = _lines(ours.before, _keys_file(example))
    crashed = re.search("UnicodeDecodeError|Failed to create", theirs.first.result.get("msg", ""))
    only_comments = example.args.get("exclusive") and any(line[:1] in ("", "#") for line in before)
    return bool(
        crashed
        or (_lacks_last_line_end(ours.before, _keys_file(example)) and theirs.second.changed)
        or _has_duplicates(before)
        or (_has_duplicates(_requested(example).splitlines()) and theirs.second.changed)
        or (only_comments and not ours.first.changed)
    ) and _edits_only_its_keys(example, ours)


def _keeps_owner(example: Example, ours: Run, theirs: Run) -> bool:
    args = example.args
    central = "path" in args and args.get("manage_dir") is False
    if example.module != "authorized_key" or not (central or args.get("state") == "absent"):
        return False
    return (
        all(
            ours.first.state[path][:4] == entry[:4]
            for path, entry in ours.before.items()
            if entry[:1] in (["file"], ["folder"])
        )
        and _keys_file(example) in ours.before
    )


def _blur_owner(example: Example, name: str, step: Step) -> Step:
    folder = _keys_file(example).rpartition("/")[0]
    return _changing(
        step,
        lambda path, entry: (
            [entry[0], entry[-1]] if path.endswith("keys") or path == folder else entry
        ),
    )


def _keeps_target(example: Example, ours: Run, theirs: Run) -> bool:
    entry = ours.before.get(_keys_file(example), ["none"])
    replaced = entry[0] == "link" and not example.args.get("follow")
    return (
        example.module == "authorized_key"
        and replaced
        and ours.first.state[entry[-1]] == ours.before[entry[-1]]
    )


def _blur_target(example: Example, name: str, step: Step) -> Step:
    target = example.state[_keys_file(example)][-1]
    return _changing(step, lambda path, entry: [entry[-1]] if path == target else entry)


# cron


def _table(example: Example) -> str:
    return CRON_FILE if "cron_file" in example.args else CRONTAB


def _refuses_newline(example: Example, ours: Run, theirs: Run) -> bool:
    return "\n" in example.args.get("job", "").strip() and _refuses(ours, "newlines")


def _backs_up_exactly(example: Example, ours: Run, theirs: Run) -> bool:
    if example.module != "cron" or not example.args.get("backup"):
        return False
    backups = ours.first.state["backups"]
    old = _lines(ours.before, _table(example))
    # Debian's crontab shows a carriage return as \r.
    return len(backups) <= 1 and all(
        _lines({"": file(text.replace("\\r\n", "\n"))}, "") == old for text in backups
    )


def _blur_backups(example: Example, name: str, step: Step) -> Step:
    words = {tuple(text.split()) for text in step.state["backups"] if not step.failed}
    return replace(step, state=step.state | {"backups": words})


def _listed(example: Example, state: State) -> list[str]:
    """Return the table's lines. Debian's crontab shows a carriage return as backslash and r."""
    if _table(example) == CRONTAB and CRONTAB in state:
        state = {CRONTAB: file(state[CRONTAB][-1].replace("\r", "\\r"))}
    return _lines(state, _table(example))


def _copes_with_table(example: Example, ours: Run, theirs: Run) -> bool:
    if example.module != "cron":
        return False
    args = example.args
    before, after = (_listed(example, state) for state in (ours.before, ours.first.state))
    text = "".join(line + "\n" for line in before)
    is_odd = re.search(r"\x0c|^#Ansible: .*\n(#Ansible: |\n*\Z)|^\S+ = ", text, re.MULTILINE)
    if not is_odd and not (
        theirs.first.failed and _lacks_last_line_end(ours.before, _table(example))
    ):
        return False
    if ours.first.failed:
        return theirs.first.failed and _table_is_kept(example, ours)
    if args.get("env"):
        own = re.compile(rf"^{re.escape(args['name'])} ?=.*\n", re.MULTILINE)
        wanted = f'{args["name"]}="{args["job"]}"\n'
    else:
        mark = f"#Ansible: {args['name']}\n"
        own = re.compile(
            rf"^{re.escape(mark)}(?!#Ansible: )(.*\n)?|^{re.escape(mark)}", re.MULTILINE
        )
        wanted = f" {args['job'].strip()}\n"
    new_text = "".join(line + "\n" for line in after)
    entries = [match.group() for match in own.finditer(new_text)]
    rest = own.sub("", text).rstrip()
    if args.get("state") == "absent":
        return _converges(ours) and new_text.rstrip() == rest
    adopted = not args.get("env") and new_text.replace(mark, "").rstrip() == rest
    return (
        _converges(ours)
        and entries[0].endswith(wanted)
        and (adopted or own.sub("", new_text).rstrip() == rest)
    )


def _table_is_kept(example: Example, ours: Run) -> bool:
    return ours.second.state.get(_table(example)) == ours.before.get(_table(example))


def _key_example(state: State, key: str = KEY_A + " ann", **args: Any) -> Example:
    return Example("authorized_key", {"user": USER, "key": key, **args}, state)


def _job_example(text: str, job: str = "true", **args: Any) -> Example:
    args |= {"name": "backup", "job": job, "user": USER, "cron_file": "pdjobs"}
    return Example("cron", args, with_jobs(text))


_RULES = (
    Rule(
        "`user`, `authorized_key`",
        "In check mode, a missing group or user is no error, because an earlier task could have "
        "created it. Ansible fails.",
        Example("user", {"name": USER, "groups": "pdnone"}, accounts()),
        _predicts_success,
        lambda example, name, step: (
            replace(step, failed=False, changed=False, returned={}) if name == "check" else step
        ),
    ),
    Rule(
        "`user`",
        "A `password` with a colon or a line break is refused before anything changes, also in "
        "check mode. Ansible leaves that to `usermod`.",
        Example("user", {"name": USER, "password": HASH + "\n"}, accounts()),
        _refuses_password,
    ),
    Rule(
        "`user`",
        "`password_expire_account_disable`, and `password_lock: false` for an account without "
        "a password, report no change if there is none. Ansible can report one each time.",
        Example("user", {"name": USER, "password_lock": False}, accounts(password="!")),
        _is_already_set,
        lambda example, name, step: replace(step, changed=False),
    ),
    Rule(
        "`user`",
        "`move_home` to an existing directory fails before anything changes, unless there is "
        "nothing to move. Ansible fails after it has assigned that directory to the user.",
        Example("user", {"name": USER, "home": "/home/pdbob", "move_home": True}, accounts()),
        _checks_new_home,
    ),
    Rule(
        "`user`",
        "`umask` applies to every new home directory. Ansible ignores it for an existing user, "
        "and if the parent directory is missing.",
        Example("user", {"name": USER, "umask": "077"}, accounts(home_owner=None)),
        _applies_umask,
        _blur_home_mode,
    ),
    Rule(
        "`user`",
        "Check mode with `generate_ssh_key` and `force` changes nothing. Ansible deletes the "
        "public key.",
        Example(
            "user",
            {"name": USER, "generate_ssh_key": True, "ssh_key_type": "ed25519", "force": True},
            with_keys("") | {f"{HOME}/.ssh/id_ed25519.pub": file(KEY_A)},
        ),
        _keeps_public_key,
        lambda example, name, step: replace(step, state={}) if name == "check" else step,
    ),
    Rule(
        "`group`",
        "`non_unique` without `gid` has no effect. Ansible fails.",
        Example("group", {"name": "pdnew", "non_unique": True}, accounts()),
        _ignores_unused_option,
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
    Rule(
        "`cron`",
        "A `job` with several lines is refused. Ansible writes it, and adds its other lines again "
        "in every run.",
        _job_example("", "true\nfalse"),
        _refuses_newline,
    ),
    Rule(
        "`cron`",
        "Tables that were edited by hand are read as cron reads them: `NAME = value` is a "
        "variable, a form feed ends no line, and a name whose job was deleted does not hide the "
        "next job. Ansible adds duplicates, damages such lines, or fails.",
        _job_example("#Ansible: other\n"),
        _copes_with_table,
    ),
    Rule(
        "`cron`",
        "A backup is an exact copy. Ansible changes its line ends, and writes one for an "
        "invalid task.",
        _job_example("# note", backup=True),
        _backs_up_exactly,
        _blur_backups,
    ),
)


def _explanation(rule: Rule) -> Callable[[Example, Run, Run], bool]:
    def explains(example: Example, ours: Run, theirs: Run) -> bool:
        if not rule.applies(example, ours, theirs):
            return False
        if rule.blur is None:
            return True
        sides = [list(ours[1:]), list(theirs[1:])]
        for other in _RULES:
            if other.blur and other.applies(example, ours, theirs):
                sides = [
                    [other.blur(example, *pair) for pair in zip(STEPS, steps, strict=True)]
                    for steps in sides
                ]
        return sides[0] == sides[1]

    return explains


DIFFERENCES = tuple(Difference(*rule[:3], _explanation(rule)) for rule in _RULES)
