"""Read and change mode, owner, flags and SELinux context of paths."""

from __future__ import annotations

import grp
import os
import pwd
import re
import stat
from typing import Any, Callable, Dict, Iterable, List, Mapping, NamedTuple, Optional, Tuple, Union

from provision.agent import process
from provision.agent.filesystem import files, modes, safe_path, selinux
from provision.agent.spec import Param
from provision.agent.task import ModuleFailed, ModuleTask

PARAMS = (
    Param(
        "mode",
        "Permissions: octal (quote it: '0644') or symbolic ('u=rw,g=r,o=r', 'u+x').",
        type="raw",
    ),
    Param("owner", "The owning user, by name or number."),
    Param("group", "The owning group, by name or number."),
    Param(
        "attributes",
        "The file system's flags, as for chattr: +i, -i, =i or i (the same as =i).",
        aliases=("attr",),
    ),
    Param("seuser", "The user of its SELinux context; no effect where SELinux is off."),
    Param("serole", "The role of its SELinux context."),
    Param("setype", "The type of its SELinux context. _default uses the policy's type."),
    Param("selevel", "The level of its SELinux context."),
)


_Changes = Dict[str, Tuple[Any, Any]]
"""The current and the requested value of each attribute that differs."""


class Change(NamedTuple):
    """The permission changes that were made, or would be made in check mode."""

    changed: bool
    before: Dict[str, Any]
    after: Dict[str, Any]


def user_id(owner: Union[str, int]) -> Optional[int]:
    """Return the number of a user, given by name or number, or None if there is no such user."""
    text = str(owner)
    if text.isdigit():
        return int(text)
    try:
        return pwd.getpwnam(text).pw_uid
    except KeyError:
        return None


def group_id(group: Union[str, int]) -> Optional[int]:
    """Return the number of a group, given by name or number, or None if there is no such group."""
    text = str(group)
    if text.isdigit():
        return int(text)
    try:
        return grp.getgrnam(text).gr_gid
    except KeyError:
        return None


def missing_accounts(args: Mapping[str, Any]) -> List[str]:
    """Return warnings for check mode if ``owner`` or ``group`` does not exist."""
    warnings = []
    for kind, number, value, by_name, by_number in (
        ("user", "uid", args.get("owner"), pwd.getpwnam, pwd.getpwuid),
        ("group", "gid", args.get("group"), grp.getgrnam, grp.getgrgid),
    ):
        text = str(value or "")
        try:
            if text.isdigit():
                by_number(int(text))
            elif text:
                by_name(text)
        except KeyError:
            name = f"{number} {text}" if text.isdigit() else f"name '{text}'"
            warnings.append(f"failed to look up {kind} with {name}; an earlier task must create it")
    return warnings


def ids(args: Mapping[str, Any]) -> Tuple[int, int]:
    """Return the IDs of ``owner`` and ``group`` for files.replace, with -1 for an unset one.

    Raises:
        ModuleFailed: there is no such user or group.
    """
    uid, gid = _requested_ids(args)
    if uid is None:
        raise ModuleFailed(f"there is no user '{args['owner']}' to own the file")
    if gid is None:
        raise ModuleFailed(f"there is no group '{args['group']}' to own the file")
    return uid, gid


def validate(args: Mapping[str, Any], check: bool) -> None:
    """Raise ModuleFailed for an invalid mode, owner, group or flag, before anything changes.

    In check mode, assume that an earlier task would have created a missing owner or group.
    """
    for name in ("mode", "directory_mode"):
        if args.get(name) not in (None, ""):
            modes.parse_mode(args[name])
    if args.get("attributes"):
        wanted_flags(args["attributes"], "")
    if not check:
        ids(args)


def _requested_ids(args: Mapping[str, Any]) -> Tuple[Optional[int], Optional[int]]:
    """Return the same as ``ids``, with None for a user or group that does not exist."""
    owner, group = args.get("owner"), args.get("group")
    return (
        -1 if owner in (None, "") else user_id(str(owner)),
        -1 if group in (None, "") else group_id(str(group)),
    )


def new_mode(args: Mapping[str, Any], path: str) -> Optional[int]:
    """Return the mode for a regular file that is about to be written, or None if none is given."""
    if args.get("mode") in (None, ""):
        return None
    uid, gid = _requested_ids(args)
    owner = (-1 if uid is None else uid, -1 if gid is None else gid)
    return modes.parse_mode(args["mode"], files.default_mode(safe_path.status(path), owner))


def apply(path: str, args: Mapping[str, Any], check: bool, follow: bool = True) -> Change:
    """Set the given ``mode``, ``owner`` and ``group`` of an existing path.

    Parameters:
        check: only report what would change. Assume that an earlier task would have created a
            missing owner or group.
        follow: follow a symbolic link.

    Raises:
        ModuleFailed: unknown user or group, invalid mode, or permission denied.
    """
    change = _apply(path, path, args, True, follow)
    if check or not change.changed:
        return change
    # Most files need no change. Only those that do are opened and compared again.
    try:
        with safe_path.pinned(path, follow) as pinned:
            return _apply(pinned, path, args, False, follow=safe_path.CAN_PIN)
    except OSError as error:
        raise _failure(path, error) from None


def _apply(path: str, name: str, args: Mapping[str, Any], check: bool, follow: bool) -> Change:
    """Do the work of ``apply``. ``name`` is the path in messages."""
    info = os.stat(path) if follow else os.lstat(path)
    try:
        changes = _apply_owner(path, args, check, follow, info)
        if changes and not check:
            # chown clears set-ID bits. A symbolic mode must not restore them for the new owner.
            info = os.stat(path, follow_symlinks=follow)
        changes.update(_apply_mode(path, args, check, info))
        changes.update(_apply_context(path, name, args, check, follow))
    except OSError as error:
        raise _failure(name, error) from None
    changes.update(_apply_flags(path, name, args, check, info))
    before = {key: current for key, (current, _) in changes.items()}
    after = {key: requested for key, (_, requested) in changes.items()}
    return Change(bool(changes), before, after)


def _failure(path: str, error: OSError) -> ModuleFailed:
    return ModuleFailed(f"cannot set the mode or owner of {path}: {error.strerror}", path=path)


def present(path: str, args: Mapping[str, Any]) -> Change:
    """Return how ``args`` differ from the current file, or from the defaults of a new file."""
    if os.path.exists(path):
        return apply(path, args, check=True)
    default = 0o666 & ~files.umask()
    requested = new_mode(args, path)
    uid, gid = ids(args)
    before: Dict[str, Any] = {}
    after: Dict[str, Any] = {}
    if requested not in (None, default):
        before["mode"], after["mode"] = f"{default:04o}", f"{requested:04o}"
    if uid not in (-1, os.geteuid()):
        before["owner"], after["owner"] = os.geteuid(), uid
    if gid not in (-1, os.getegid()):
        before["group"], after["group"] = os.getegid(), gid
    return Change(bool(after), before, after)


def replace(
    path: str,
    content: Union[bytes, str, Iterable[bytes]],
    args: Mapping[str, Any],
    check: Optional[Callable[[str], None]] = None,
    times: Optional[Tuple[int, int]] = None,
) -> None:
    """Replace a file atomically like files.replace, and apply its permissions from ``args``.

    Raises:
        ModuleFailed: the file cannot be written, or its permissions cannot be set.
    """
    if args.get("attributes"):
        wanted_flags(args["attributes"], "")
    context = selinux.context_of(path, follow=True)
    files.replace(
        path,
        content,
        mode=new_mode(args, path),
        owner=ids(args),
        check=check,
        unsafe_writes=bool(args.get("unsafe_writes")),
        times=times,
    )
    if context is not None and context != selinux.context_of(path):
        with safe_path.pinned(path) as pinned:
            selinux.change(pinned, context, follow=True)
    apply(path, {name: args.get(name) for name in ("attributes", *selinux.PARTS)}, False)


def diff(path: str, change: Change) -> Dict[str, Any]:
    """Return the ``diff`` of changed permissions."""
    return {
        "before": change.before,
        "after": change.after,
        "before_header": path,
        "after_header": path,
    }


def _apply_owner(
    path: str, args: Mapping[str, Any], check: bool, follow: bool, info: os.stat_result
) -> _Changes:
    changes: _Changes = {}
    uid, gid = _requested_ids(args) if check else ids(args)
    if uid not in (-1, info.st_uid):
        changes["owner"] = info.st_uid, args["owner"] if uid is None else uid
    if gid not in (-1, info.st_gid):
        changes["group"] = info.st_gid, args["group"] if gid is None else gid
    if changes and uid is not None and gid is not None and not check:
        os.chown(path, uid, gid, follow_symlinks=follow)
    return changes


def _apply_mode(path: str, args: Mapping[str, Any], check: bool, info: os.stat_result) -> _Changes:
    # Symbolic links have no mode of their own on Linux.
    if args.get("mode") in (None, "") or stat.S_ISLNK(info.st_mode):
        return {}
    current_mode = stat.S_IMODE(info.st_mode)
    bits = modes.parse_mode(args["mode"], current_mode, stat.S_ISDIR(info.st_mode))
    if bits == current_mode:
        return {}
    if not check:
        os.chmod(path, bits)
    return {"mode": (f"{current_mode:04o}", f"{bits:04o}")}


def _apply_context(
    path: str, name: str, args: Mapping[str, Any], check: bool, follow: bool
) -> _Changes:
    if all(args.get(name) in (None, "") for name in selinux.PARTS):
        return {}
    current_context = selinux.context_of(path, follow)
    context = selinux.requested_context(name, args, current_context)
    if context is None or context == current_context:
        return {}
    if not check:
        selinux.change(path, context, follow)
    return {"secontext": (current_context, context)}


def _apply_flags(
    path: str, name: str, args: Mapping[str, Any], check: bool, info: os.stat_result
) -> _Changes:
    """Set the flags last, because an immutable file cannot be changed. Links have no flags."""
    text = args.get("attributes")
    if text in (None, "") or stat.S_ISLNK(info.st_mode):
        return {}
    # lsattr and chattr do not follow links, and a pinned path is a link.
    with safe_path.pinned_name(os.path.realpath(path)) as file:
        current_flags = flags_of(file) or ""
        requested = wanted_flags(text, current_flags)
        if set(requested) == set(current_flags):
            return {}
        if not check:
            try:
                change_flags(file, text)
            except ModuleFailed as error:
                raise ModuleFailed(error.message.replace(file, name), path=name) from None
    return {"attributes": (current_flags, text)}


FLAGS_CHANGE = re.compile(r"^([-+=]?)([A-Za-z]*)$")


def flags_of(path: str) -> Optional[str]:
    """Return the flags of a path, or None if lsattr(1) is missing or cannot read them."""
    output = _run_program(["lsattr", "-d", "--", path])
    return output.split()[0].replace("-", "") if output else None


def wanted_flags(text: str, present: str) -> str:
    """Return the flags after applying ``+i``, ``-i``, ``=i`` or ``i`` (the same as ``=i``).

    Raises:
        ModuleFailed: the text is not in this format.
    """
    match = FLAGS_CHANGE.match(text)
    if not match:
        raise ModuleFailed(f"attributes '{text}' is not +, - or = followed by chattr(1) flags")
    operator, letters = match.groups()
    if operator == "+":
        return present + "".join(letter for letter in letters if letter not in present)
    if operator == "-":
        return "".join(letter for letter in present if letter not in letters)
    return letters


def change_flags(path: str, text: str) -> None:
    """Apply ``+i``, ``-i``, ``=i`` or ``i``. Raises ModuleFailed."""
    operator, letters = FLAGS_CHANGE.match(text).groups()  # type: ignore[union-attr]
    if _run_program(["chattr", (operator or "=") + letters, "--", path], must=True) is None:
        raise ModuleFailed(f"cannot set attributes of {path}: chattr is not installed", path=path)


def _run_program(command: "list[str]", must: bool = False) -> Optional[str]:
    try:
        rc, out, err = process.run(command)
    except OSError:
        return None
    if rc and must:
        raise ModuleFailed(f"{' '.join(command)}: {err.strip() or f'exit status {rc}'}")
    return None if rc else out


def make_directories(task: ModuleTask, path: str) -> None:
    """Create a directory and its parents with ``directory_mode``, owner and group."""
    args = dict(task.args, mode=task.args.get("directory_mode"))
    missing = []
    current = safe_path.without_trailing_slashes(path)
    while not os.path.isdir(current):
        missing.append(current)
        current = os.path.dirname(current) or "."
    for folder in reversed(missing):
        try:
            safe_path.make_directories(folder)
        except OSError as error:
            raise task.fail(f"cannot create the directory {folder}: {error.strerror}") from None
        apply(folder, args, False)
