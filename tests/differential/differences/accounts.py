"""The deliberate differences of user and group."""

import re
from dataclasses import replace
from pathlib import PurePath

from tests.differential.account_rules import (
    Rule,
    changed_paths,
    changing,
    converges,
    differences,
    refuses,
)
from tests.differential.accounts import (
    HASH,
    HOME,
    USER,
    State,
    accounts,
)
from tests.differential.comparison import Example, Run, Step


def _entry(state: State, name: str, table: str = "/etc/passwd") -> list[str]:
    return next((line.split(":") for line in state[table] if line.startswith(f"{name}:")), [])


def _predicts_success(example: Example, ours: Run, theirs: Run) -> bool:
    missing = re.match(r"Group \S* does not exist", theirs.check.result["msg"] or "")
    return bool(missing) and ours.check.changed


def _refuses_password(example: Example, ours: Run, theirs: Run) -> bool:
    is_used = example.args.get("update_password") != "on_create" or not _entry(ours.before, USER)
    is_invalid = bool({":", "\n"} & set(example.args.get("password", "")))
    return is_used and is_invalid and refuses(ours, "hash")


def _is_already_set(example: Example, ours: Run, theirs: Run) -> bool:
    args = example.args
    has_no_password = f"{USER}:!:" in "".join(ours.first.state["/etc/shadow"])
    has_no_effect = "password_expire_account_disable" in args or (
        args.get("password_lock") is False and has_no_password
    )
    has_no_effect |= args.get("home") == HOME + "/"
    return has_no_effect and theirs.second.changed and _reports_its_changes(ours)


def _fails_cleanly(ours: Run) -> bool:
    return ours.check.changed and all(s.failed and s.state == ours.before for s in ours[2:])


def _reports_its_changes(ours: Run) -> bool:
    return (
        not any(step.failed for step in ours[1:])
        and ours.check.changed == ours.first.changed == (ours.first.state != ours.before)
        and ours.second.changed == (ours.second.state != ours.first.state)
    )


def _checks_new_home(example: Example, ours: Run, theirs: Run) -> bool:
    home = example.args.get("home", HOME).rstrip("/")
    errors = "".join(step.result.get("msg", "") for step in theirs[2:])
    if not re.search(r"usermod: (directory .* exists|cannot rename directory)", errors):
        return False
    if home != HOME and HOME in ours.before:
        return _fails_cleanly(ours) and "cannot move" in ours.first.result["msg"]
    # usermod has changed the account, but neither the password's ages nor the owner of files.
    account, shadow = (_entry(theirs.second.state, USER, f"/etc/{x}") for x in ("passwd", "shadow"))
    for index, limit in enumerate(("min", "max", "warn"), 3):
        days = example.args.get(f"password_expire_{limit}", shadow[index])
        shadow[index] = "" if days == -1 else str(days)
    after = ours.second.state
    files = changed_paths(after, theirs.second.state) - {"/etc/shadow"}
    return (
        _reports_its_changes(ours)
        and ours.first.returned["home"] == home
        and _entry(after, USER, "/etc/shadow") == shadow
        and after.keys() == theirs.second.state.keys()
        and all(
            path.startswith((HOME, "/var/mail/"))
            and str(after[path][2]) == account[2]
            and after[path][-1] == theirs.second.state[path][-1]
            for path in files
        )
    )


def _leaves_no_home(example: Example, ours: Run, theirs: Run) -> bool:
    home = PurePath(example.args.get("home", HOME))
    litter = changed_paths(theirs.before, theirs.second.state)
    return (
        theirs.second.failed
        and str(home) in litter - set(theirs.before)
        and all(PurePath(path).is_relative_to(home) or home.is_relative_to(path) for path in litter)
        and _fails_cleanly(ours)
    )


def _expires_system_account(example: Example, ours: Run, theirs: Run) -> bool:
    return (
        bool(example.args.get("system"))
        and not _entry(ours.before, USER)
        and bool({"expires", "password_expire_account_disable"} & set(example.args))
        and theirs.first.state["/etc/shadow"] != theirs.second.state["/etc/shadow"]
        and _reports_its_changes(ours)
        and _expiry(ours.first) == _expiry(theirs.second) != _expiry(theirs.first)
    )


def _expiry(step: Step) -> list[str]:
    return _entry(step.state, USER, "/etc/shadow")[6:8]


def _blur_expiry(example: Example, name: str, step: Step) -> Step:
    if name == "first":
        shadow = [line.split(":")[:6] for line in step.state["/etc/shadow"]]
        return replace(step, state=step.state | {"/etc/shadow": shadow})
    return replace(step, changed=False) if name == "second" else step


def _applies_umask(example: Example, ours: Run, theirs: Run) -> bool:
    if "umask" not in example.args or ours.first.failed:
        return False
    home = ours.first.returned["home"].rstrip("/")
    mode = f"{0o777 & ~int(example.args['umask'], 8):o}"
    return home not in ours.before and ours.first.state.get(home, [])[:2] == ["folder", mode]


def _blur_home_mode(example: Example, name: str, step: Step) -> Step:
    home = example.args.get("home", HOME).rstrip("/")
    return changing(step, lambda path, entry: entry[2:] if path == home else entry)


def _ignores_unused_option(example: Example, ours: Run, theirs: Run) -> bool:
    args, name = example.args, example.args["name"]
    if example.module != "group" or "following are missing" not in theirs.first.result.get(
        "msg", ""
    ):
        return False
    present = args.get("state") != "absent"
    if ours.first.failed:
        is_impossible = (
            name in ("pd:x", "6101") if present else name == USER and not args.get("force")
        )
        return is_impossible and _fails_cleanly(ours)
    before, after = (
        [line for line in state["/etc/group"] if not line.startswith(f"{name}:")]
        for state in (ours.before, ours.first.state)
    )
    exists = bool(_entry(ours.first.state, name, "/etc/group"))
    return converges(ours) and before == after and exists == present


DIFFERENCES = differences(
    ("user", "group"),
    Rule(
        "`user`",
        "In check mode, a missing group is no error, because an earlier task could have "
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
        "`password_expire_account_disable`, a `home` that ends with a slash, and `password_lock: "
        "false` for an account without a password report no change if there is none. Ansible can "
        "report one each time.",
        Example("user", {"name": USER, "password_lock": False}, accounts(password="!")),
        _is_already_set,
        lambda example, name, step: replace(step, changed=False),
    ),
    Rule(
        "`user`",
        "`move_home` to an existing directory, or below a missing one, fails before anything "
        "changes, unless there is nothing to move. Ansible fails after it has assigned that path "
        "to the user.",
        Example("user", {"name": USER, "home": "/home/pdbob", "move_home": True}, accounts()),
        _checks_new_home,
    ),
    Rule(
        "`user`",
        "If the user cannot be created, neither is the home directory. Ansible leaves one behind "
        "if its parent directory was missing.",
        Example("user", {"name": USER, "home": "/srv/pd/a/b", "uid": 6002}, accounts(exists=False)),
        _leaves_no_home,
    ),
    Rule(
        "`user`",
        "`expires` and `password_expire_account_disable` apply to a new system account at once. "
        "Ansible needs a second run.",
        Example(
            "user", {"name": USER, "system": True, "expires": 1893456000}, accounts(exists=False)
        ),
        _expires_system_account,
        _blur_expiry,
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
        "`group`",
        "`non_unique` without `gid` has no effect. Ansible fails.",
        Example("group", {"name": "pdnew", "non_unique": True}, accounts()),
        _ignores_unused_option,
    ),
)
