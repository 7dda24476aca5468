"""Manage user accounts."""

from __future__ import annotations

import os
import time
from typing import Any, Dict, List, Optional, Tuple

from provision.agent import accounts, files, safe_path, selinux
from provision.agent.spec import Param, Spec
from provision.agent.task import ModuleTask

SPEC = Spec(
    name="user",
    summary="Manage user accounts.",
    params=(
        Param("name", "The user.", required=True, aliases=("user",)),
        Param(
            "state", "Whether it should exist.", default="present", choices=("absent", "present")
        ),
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
            "With state=absent, remove users that are logged in.",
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
        ("groups", "the requested additional groups"),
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
            success_codes = (0, 12) if args["remove"] else (0,)
            result.update(_run(task, ["userdel", *options, name], success_codes))
        return result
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
    if _set_aging(task, created=account is None):
        result["changed"] = True
    if account is not None and args["create_home"] and _make_home(task):
        result["changed"] = True
    if args["generate_ssh_key"]:
        ensure_ssh_key(task, result)
    return _add_account_details(task, result)


def _run(
    task: ModuleTask, command: List[str], success_codes: Tuple[int, ...] = (0,)
) -> Dict[str, Any]:
    """Run a program, and return its output as a part of the result."""
    if task.check:
        return {}
    completed = task.run(command)
    if completed.rc not in success_codes:
        reason = (completed.stderr or completed.stdout).strip()
        raise task.fail(
            f"{command[0]} {task.args['name']} failed: {reason}",
            rc=completed.rc,
            name=task.args["name"],
        )
    output = {"stdout": completed.stdout, "stderr": completed.stderr}
    output = {key: text for key, text in output.items() if text}
    return dict(output, **{f"{key}_lines": text.splitlines() for key, text in output.items()})


def _check_groups(task: ModuleTask) -> None:
    args = task.args
    requested = [args["group"]] if args["group"] else []
    missing = accounts.missing_groups(requested + _groups(args))
    # In check mode, assume that an earlier task would have created them.
    if missing and not task.check:
        raise task.fail(
            f"there is no group {', '.join(missing)}; create it first with the group module",
            name=args["name"],
        )


def _groups(args: Dict[str, Any]) -> List[str]:
    return [group for group in args["groups"] or [] if group]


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
    for key, option, field in (
        ("comment", "-c", "pw_gecos"),
        ("shell", "-s", "pw_shell"),
        ("home", "-d", "pw_dir"),
    ):
        if args[key] is not None and (account is None or getattr(account, field) != args[key]):
            options += [option, args[key]]
            if key == "home" and account is not None and args["move_home"]:
                options.append("-m")
    return options


def _group_options(args: Dict[str, Any], account: Any) -> List[str]:
    entries = {group: accounts.group_entry(group) for group in _groups(args)}
    requested = {entry.gr_name if entry else group for group, entry in entries.items()}
    if account is None:
        return ["-G", ",".join(sorted(requested))] if requested else []
    current_groups = accounts.supplementary(args["name"], args["local"])
    # The user's main group counts as one of the groups.
    main_groups = {
        group for group, entry in entries.items() if entry and entry.gr_gid == account.pw_gid
    }
    if args["append"]:
        missing_groups = requested - current_groups - main_groups
        return ["-a", "-G", ",".join(sorted(missing_groups))] if missing_groups else []
    return (
        ["-G", ",".join(sorted(requested))]
        if requested - main_groups != current_groups - main_groups
        else []
    )


def _set_password(task: ModuleTask, created: bool) -> bool:
    args = task.args
    shadow = accounts.shadow(args["name"])
    current_hash = shadow.password if shadow else ""
    changed = False
    requested_hash = args["password"]
    if requested_hash is not None and (created or args["update_password"] == "always"):
        unlocked_hash = current_hash.lstrip("!")
        if requested_hash.lstrip("!") != unlocked_hash or (
            created and requested_hash != current_hash
        ):
            changed = True
            if not task.check:
                # Use stdin, because every user can read command lines.
                completed = task.run(["chpasswd", "-e"], stdin=f"{args['name']}:{requested_hash}\n")
                if completed.rc != 0:
                    raise task.fail(f"chpasswd failed: {completed.stderr.strip()}", rc=completed.rc)
                shadow = accounts.shadow(args["name"])
                current_hash = shadow.password if shadow else ""
    if args["password_lock"] is not None and args["password_lock"] != current_hash.startswith("!"):
        if current_hash.startswith("!") and not current_hash.lstrip("!"):
            # There is no password to unlock, and usermod refuses to do so.
            return changed
        changed = True
        _run(task, ["usermod", "-L" if args["password_lock"] else "-U", args["name"]])
    return changed


def _set_aging(task: ModuleTask, created: bool) -> bool:
    args = task.args
    shadow = accounts.shadow(args["name"])
    options: List[str] = []
    for key, option, current_value in (
        ("password_expire_max", "-M", shadow.maximum if shadow else ""),
        ("password_expire_min", "-m", shadow.minimum if shadow else ""),
        ("password_expire_warn", "-W", shadow.warning if shadow else ""),
        ("password_expire_account_disable", "-I", shadow.inactive if shadow else ""),
    ):
        if args[key] is not None and str(args[key]) != current_value:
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
    if not home or not account or os.path.exists(home):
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
        )
    if args["groups"] is not None:
        result["groups"] = ",".join(_groups(args))
    if "create_home" not in result:
        result.update(append=args["append"], move_home=args["move_home"])
    if args["password"] is not None:
        result["password"] = "NOT_LOGGING_PASSWORD"
        if args["password"][:1] not in ("$", "!", "*", "") and len(args["password"]) != 13:
            message = "password does not look like a hash: use the password_hash filter"
            result["warnings"] = [f"{message}, or nobody will be able to log in with it"]
    return result


def ensure_ssh_key(task: ModuleTask, result: Dict[str, Any]) -> None:
    """Create the key pair that the ``user`` module's arguments describe, if it is missing.

    Parameters:
        result: receives ``ssh_key_file``, ``ssh_public_key`` and ``ssh_fingerprint``.
    """
    args = task.args
    account = accounts.find(args["name"])
    if account is None:
        return
    path = os.path.join(account.pw_dir, args["ssh_key_file"] or f".ssh/id_{args['ssh_key_type']}")
    result["ssh_key_file"] = path
    if not os.path.exists(path):
        result["changed"] = True
        if task.check:
            return
        _make_key(task, path, (account.pw_uid, account.pw_gid))
    public_key: Optional[str] = None
    if os.path.exists(path + ".pub"):
        public_key = files.read_bytes(path + ".pub").decode().strip()
        completed = task.run(["ssh-keygen", "-lf", "-"], stdin=public_key + "\n")
        result["ssh_fingerprint"] = completed.stdout.strip()
    result["ssh_public_key"] = public_key


def _make_key(task: ModuleTask, path: str, owner: Tuple[int, int]) -> None:
    import tempfile

    args = task.args
    folder = os.path.dirname(path)
    if not os.path.isdir(folder):
        with safe_path.pinned_name(folder) as name:
            os.mkdir(name, 0o700)
        with safe_path.pinned(folder) as pinned:
            os.chown(pinned, *owner)
    # ssh-keygen follows links, so it must not write to the user's directory.
    with tempfile.TemporaryDirectory(prefix="provision-key-") as private_folder:
        key = os.path.join(private_folder, "key")
        comment = args["ssh_key_comment"] or f"ansible-generated on {os.uname().nodename}"
        command = ["ssh-keygen", "-q", "-t", args["ssh_key_type"], "-C", comment, "-f", key]
        if args["ssh_key_bits"]:
            command += ["-b", str(args["ssh_key_bits"])]
        _generate_key(task, command, args["ssh_key_passphrase"])
        files.replace(path + ".pub", key + ".pub", mode=0o644, owner=owner)
        files.replace(path, key, mode=0o600, owner=owner)


def _generate_key(task: ModuleTask, command: List[str], passphrase: Optional[str]) -> None:
    if not passphrase:
        task.run([*command, "-N", ""], must_succeed=True)
        return
    import tempfile

    # ssh-keygen gets the passphrase from a helper program, so that no command line contains it.
    handle, helper = tempfile.mkstemp(prefix="provision-askpass-")
    try:
        os.write(handle, b'#!/bin/sh\nprintf "%s\\n" "$PROVISION_PASSPHRASE"\n')
        os.fchmod(handle, 0o700)
        os.close(handle)
        env = {
            "SSH_ASKPASS": helper,
            "SSH_ASKPASS_REQUIRE": "force",
            "DISPLAY": ":0",
            "PROVISION_PASSPHRASE": passphrase,
        }
        task.run(command, env=env, must_succeed=True)
    finally:
        os.unlink(helper)
