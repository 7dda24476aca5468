"""Manage user accounts."""

from __future__ import annotations

import grp
import os
import re
import time
from typing import Any, Dict, List

from provision.agent.filesystem import safe_path, selinux
from provision.agent.filesystem.safe_path import without_trailing_slashes
from provision.agent.spec import STATE, Param, Spec
from provision.agent.system import accounts
from provision.agent.task import ModuleTask

_DIGEST_LENGTHS = {"1": 22, "5": 43, "6": 86}
"""The lengths of the last part of a hash with MD5, SHA-256 and SHA-512, by its first part."""

_NO_HOME = ("/nonexistent", "/var/empty")

SPEC = Spec(
    name="user",
    summary="Manage user accounts.",
    params=(
        Param("name", "The user.", required=True, aliases=("user",)),
        STATE,
        Param("uid", "Its number.", type="int"),
        Param("uid_min", "The lowest number for a new user.", type="int"),
        Param("uid_max", "The highest number for a new user.", type="int"),
        Param("non_unique", "Allow a number that another user has.", type="bool", default=False),
        Param("comment", "The full name or a description (GECOS)."),
        Param("group", "The main group."),
        Param(
            "groups", "Additional groups. An empty list removes all.", type="list", elements="str"
        ),
        Param("append", "Add groups without removing others.", type="bool", default=False),
        Param("shell", "The login shell.", type="path"),
        Param("home", "The home directory.", type="path"),
        Param(
            "create_home",
            "Create the home directory.",
            type="bool",
            default=True,
            aliases=("createhome",),
        ),
        Param(
            "move_home", "Move the old home directory to the new path.", type="bool", default=False
        ),
        Param("skeleton", "The folder to copy into a new home directory."),
        Param("umask", "The umask for a new home directory, in octal."),
        Param("system", "Create a system account.", type="bool", default=False),
        Param(
            "local",
            "Only look in /etc/passwd and /etc/group, not in directories such as LDAP. This does "
            "not need libuser.",
            type="bool",
            default=False,
        ),
        Param("seuser", "The SELinux user of a new account; no effect where SELinux is off."),
        Param("password", "The password's hash, as in /etc/shadow.", secret=True),
        Param(
            "update_password",
            "Whether to set the password always, or only for a new user.",
            default="always",
            choices=("always", "on_create"),
        ),
        Param("password_lock", "Lock or unlock the password.", type="bool"),
        Param("password_expire_max", "Days until the password expires.", type="int"),
        Param("password_expire_min", "Days until the password can be changed.", type="int"),
        Param("password_expire_warn", "Days of warning before it expires.", type="int"),
        Param(
            "password_expire_account_disable",
            "Days between the password's expiry and the account's.",
            type="int",
        ),
        Param(
            "expires", "When the account expires, in epoch seconds. Negative: never.", type="float"
        ),
        Param(
            "remove", "With state=absent, also remove the user's files.", type="bool", default=False
        ),
        Param(
            "force",
            "With state=absent, remove users that are logged in. With generate_ssh_key, replace "
            "the key in every run.",
            type="bool",
            default=False,
        ),
        Param("generate_ssh_key", "Create an SSH key pair.", type="bool", default=False),
        Param("ssh_key_type", "Its type.", default="rsa"),
        Param("ssh_key_bits", "The key's size. Default: that of ssh-keygen.", type="int"),
        Param("ssh_key_file", "The key's path, relative to the home directory.", type="path"),
        Param("ssh_key_comment", "The key's comment."),
        Param("ssh_key_passphrase", "The key's passphrase.", secret=True),
    ),
    returns=(
        ("name", "the user"),
        ("uid", "its number"),
        ("group", "the main group's number"),
        ("groups", "its additional groups"),
        ("home", "the home directory"),
        ("shell", "its shell"),
        ("comment", "the description"),
        ("append, move_home", "the parameters' values, for an existing user"),
        ("create_home, system", "the parameters' values, for a new user"),
        ("remove, force", "the parameters' values, for a removed user"),
        ("password", "a placeholder, if a password was given"),
        ("stdout, stderr", "the output of useradd, usermod or userdel, if any"),
        ("ssh_public_key", "the public key, if requested"),
        ("ssh_key_file", "the private key's path"),
        ("ssh_fingerprint", "the key's fingerprint"),
    ),
    refused=(
        ("authorization", "only available on Solaris"),
        ("hidden", "only available on macOS"),
        ("login_class", "only available on BSD"),
        ("profile", "only available on Solaris"),
        ("role", "only available on Solaris"),
    ),
    source="https://docs.ansible.com/ansible/latest/collections/ansible/builtin/user_module.html",
)

_YEAR_10000 = 253402300800


def run(task: ModuleTask) -> Dict[str, Any]:
    args = task.args
    name = args["name"]
    account = accounts.find(name, args["local"])
    result: Dict[str, Any] = {"changed": False, "name": name, "state": args["state"]}
    if args["state"] == "absent":
        if account:
            result.update(changed=True, remove=args["remove"], force=args["force"])
            options = ["-r"] if args["remove"] else []
            options += ["-f"] if args["force"] else []
            result.update(_run(task, ["userdel", *options, name]))
        return result
    _check_values(task, created=account is None)
    _check_groups(task)
    options = _differences(task, account)
    if account is None:
        result.update(changed=True, create_home=args["create_home"], system=args["system"])
        result.update(_run(task, ["useradd", *_creation_options(task), *options, name]))
    elif options:
        result["changed"] = True
        result.update(_run(task, ["usermod", *options, name]))
    if _set_password(task, created=account is None):
        result["changed"] = True
    if _set_aging(task):
        result["changed"] = True
    if account is not None and args["create_home"] and _make_home(task):
        result["changed"] = True
    if args["generate_ssh_key"]:
        from provision.agent.system import user_keys

        user_keys.ensure(task, result)
    return _add_account_details(task, result)


def _run(task: ModuleTask, command: List[str]) -> Dict[str, Any]:
    """Run a program, and return its output as a part of the result."""
    if task.check:
        return {}
    completed = task.run(command)
    if completed.rc != 0:
        reason = (completed.stderr or completed.stdout).strip()
        if command[0] == "userdel" and accounts.find(task.args["name"]) is None:
            reason += "; the account is removed, but some of its files remain"
        raise task.fail(
            f"{command[0]} {task.args['name']} failed: {reason}",
            rc=completed.rc,
            name=task.args["name"],
        )
    output = {"stdout": completed.stdout, "stderr": completed.stderr}
    output = {key: text for key, text in output.items() if text}
    return dict(output, **{f"{key}_lines": text.splitlines() for key, text in output.items()})


def _check_values(task: ModuleTask, created: bool) -> None:
    """Refuse values that would fail only after the account has changed."""
    args = task.args
    password = args["password"] if created or args["update_password"] == "always" else None
    # chpasswd would read a second line as the password of another user.
    if any(character in (password or "") for character in ":\n"):
        raise task.fail(
            f"the password of {args['name']} is not a hash, because it contains a colon or a "
            "line break; use the filter password_hash, or trim"
        )
    if (args["umask"] or "").strip("01234567"):
        raise task.fail(f"umask '{args['umask']}' is not an octal number, such as '027'")
    if args["expires"] is not None and not args["expires"] < _YEAR_10000:
        raise task.fail("expires is after the year 9999: give it in seconds, or -1 for never")


def _check_groups(task: ModuleTask) -> None:
    args = task.args
    requested = [args["group"]] if args["group"] else []
    missing = accounts.missing_groups(requested + _groups(args))
    # In check mode, assume that an earlier task would have created them.
    if missing and not task.accepts_missing:
        raise task.fail(
            f"there is no group {', '.join(missing)}; create it first with the group module",
            name=args["name"],
        )


def _groups(args: Dict[str, Any]) -> List[str]:
    names = (name.strip() for item in args["groups"] or [] for name in item.split(","))
    return [name for name in names if name]


def _creation_options(task: ModuleTask) -> List[str]:
    """Return useradd's options that only apply to new users."""
    args = task.args
    options = ["-r"] if args["system"] else []
    for limit in ("uid_min", "uid_max"):
        if args[limit] is not None:
            options += ["-K", f"{limit.upper()}={args[limit]}"]
    options.append("-m" if args["create_home"] else "-M")
    if args["create_home"] and args["skeleton"]:
        options += ["-k", args["skeleton"]]
    if args["create_home"] and args["umask"]:
        options += ["-K", f"UMASK={args['umask']}"]
    if args["seuser"] and os.path.exists(selinux.ENFORCE_FILE):
        options += ["-Z", args["seuser"]]
    # useradd would fail to create the user's own group if a group has that name already.
    if not args["group"] and accounts.group_entry(args["name"]):
        options.append("-N")
    return options


def _differences(task: ModuleTask, account: Any) -> List[str]:
    """Return options of useradd and usermod for all settings that differ."""
    args = task.args
    options: List[str] = []
    if args["uid"] is not None and (account is None or account.pw_uid != args["uid"]):
        options += ["-u", str(args["uid"])] + (["-o"] if args["non_unique"] else [])
    if args["group"]:
        entry = accounts.group_entry(args["group"])
        if account is None or entry is None or account.pw_gid != entry.gr_gid:
            options += ["-g", args["group"]]
    if args["groups"] is not None:
        options += _group_options(args, account)
    for key, option, field in (("comment", "-c", "pw_gecos"), ("shell", "-s", "pw_shell")):
        if args[key] is not None and (account is None or getattr(account, field) != args[key]):
            options += [option, args[key]]
    home = args["home"]
    # usermod drops a slash at the end, so the account would differ in every run.
    if home is not None and (
        account is None
        or without_trailing_slashes(account.pw_dir) != without_trailing_slashes(home)
    ):
        options += ["-d", home]
        if account is not None and args["move_home"]:
            options += _move_options(task, account.pw_dir, home)
    return options


def _move_options(task: ModuleTask, old: str, new: str) -> List[str]:
    """Check the new home first, because usermod changes the account even if it cannot move."""
    if not os.path.exists(old) or task.check:
        return []  # In check mode, an earlier task could have made room.
    parent = os.path.dirname(without_trailing_slashes(new)) or "/"
    if not os.path.isdir(parent):
        reason = f"because there is no directory {parent}; create it first with the file module"
    elif not os.path.exists(new):
        return ["-m"]
    elif os.path.samefile(old, new):
        return []
    else:
        reason = "which exists; choose another path, or omit move_home to use it as it is"
    raise task.fail(
        f"cannot move the home directory {old} to {new}, {reason}", name=task.args["name"]
    )


def _group_options(args: Dict[str, Any], account: Any) -> List[str]:
    entries = {group: accounts.group_entry(group) for group in _groups(args)}
    requested = {entry.gr_name if entry else group for group, entry in entries.items()}
    if account is None:
        return ["-G", ",".join(sorted(requested))] if requested else []
    current_groups = accounts.supplementary(args["name"], args["local"])
    if args["append"]:
        missing_groups = requested - current_groups
        return ["-a", "-G", ",".join(sorted(missing_groups))] if missing_groups else []
    return ["-G", ",".join(sorted(requested))] if requested != current_groups else []


def _set_password(task: ModuleTask, created: bool) -> bool:
    args = task.args
    shadow = accounts.shadow(args["name"])
    current_hash = shadow.password if shadow else ""
    requested_hash, lock = args["password"], args["password_lock"]
    outdated = (
        requested_hash is not None
        and args["update_password"] == "always"
        and requested_hash.lstrip("!") != current_hash.lstrip("!")
    )
    if outdated or (created and requested_hash is not None):
        if not task.check:
            # Use stdin, because every user can read command lines.
            line = f"{args['name']}:{'!' if lock else ''}{requested_hash}\n"
            completed = task.run(["chpasswd", "-e"], stdin=line)
            if completed.rc != 0:
                raise task.fail(f"chpasswd failed: {completed.stderr.strip()}", rc=completed.rc)
        return True
    if lock is None or lock == current_hash.startswith("!"):
        return False
    if current_hash and not current_hash.lstrip("!"):
        # Unlocking would allow a login without a password.
        return False
    _run(task, ["usermod", "-L" if lock else "-U", args["name"]])
    return True


def _set_aging(task: ModuleTask) -> bool:
    args = task.args
    shadow = accounts.shadow(args["name"])
    options: List[str] = []
    for key, option, current_value in (
        ("password_expire_max", "-M", shadow.maximum if shadow else ""),
        ("password_expire_min", "-m", shadow.minimum if shadow else ""),
        ("password_expire_warn", "-W", shadow.warning if shadow else ""),
        ("password_expire_account_disable", "-I", shadow.inactive if shadow else ""),
    ):
        if args[key] is not None and str(args[key]) != (current_value or "-1"):
            options += [option, str(args[key])]
    if args["expires"] is not None:
        never = args["expires"] < 0
        day = "" if never else str(int(args["expires"] // 86400))
        if day != (shadow.expires if shadow else ""):
            expiry_date = "-1" if never else time.strftime("%Y-%m-%d", time.gmtime(args["expires"]))
            options += ["-E", expiry_date]
    if options:
        _run(task, ["chage", *options, args["name"]])
    return bool(options)


def _make_home(task: ModuleTask) -> bool:
    account = accounts.find(task.args["name"])
    home = task.args["home"] or (account.pw_dir if account else None)
    if not home or not account or home in _NO_HOME or os.path.exists(home):
        return False
    if task.check:
        return True
    skeleton = task.args["skeleton"] or "/etc/skel"
    mode = accounts.default_umask_mode()
    if task.args["umask"]:
        mode = 0o777 & ~int(task.args["umask"], 8)
    try:
        safe_path.make_directories(os.path.dirname(home.rstrip("/")))
        with safe_path.pinned_name(home) as name:
            if os.path.isdir(skeleton):
                import shutil

                shutil.copytree(skeleton, name, symlinks=True)
            else:
                os.mkdir(name)
        with safe_path.pinned(home) as pinned:
            os.chmod(pinned, mode)
        accounts.own_tree(home, account.pw_uid, account.pw_gid)
    except OSError as error:
        raise task.fail(f"cannot create the home directory {home}: {error}") from None
    return True


def _add_account_details(task: ModuleTask, result: Dict[str, Any]) -> Dict[str, Any]:
    args = task.args
    account = accounts.find(args["name"])
    if account:
        result.update(
            uid=account.pw_uid,
            group=account.pw_gid,
            home=account.pw_dir,
            shell=account.pw_shell,
            comment=account.pw_gecos,
            groups=",".join(
                group.gr_name
                for group in grp.getgrall()
                if account.pw_name in group.gr_mem and group.gr_gid != account.pw_gid
            ),
        )
    if "create_home" not in result:
        result.update(append=args["append"], move_home=args["move_home"])
    if args["password"] is not None:
        result["password"] = "NOT_LOGGING_PASSWORD"
        if not looks_like_hash(args["password"]):
            message = "password does not look like a hash: use the password_hash filter"
            result.setdefault("warnings", []).append(
                f"{message}, or nobody will be able to log in with it"
            )
    return result


def looks_like_hash(password: str) -> bool:
    """Return whether a value for /etc/shadow is a hash, empty, or locks the password."""
    if not password.startswith("$"):
        return password[:1] in ("!", "*", "") or len(password) == 13
    parts = password.split("$")
    length = _DIGEST_LENGTHS.get(parts[1])
    return length is None or bool(re.fullmatch(rf"[./0-9A-Za-z]{{{length}}}", parts[-1]))
