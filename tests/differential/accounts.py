"""Starting states for user, group, authorized_key and cron on a node.

A state maps /etc/passwd and its like to additional lines, and other paths to entries:
``[kind, mode, uid, gid, content]``.
"""

import base64
from typing import Any

State = dict[str, Any]

USER, UID = "pdann", 6001
HOME = f"/home/{USER}"
KEYS_FILE = f"{HOME}/.ssh/authorized_keys"
CRONTAB = f"/var/spool/cron/crontabs/{USER}"
CRON_FILE = "/etc/cron.d/pdjobs"
PASSWORD_DAY = 19000
HASH, OTHER_HASH = (f"$6$salt${letter * 86}" for letter in "xy")


def _key(letter: bytes) -> str:
    data = b"\0\0\0\x0bssh-ed25519\0\0\0\x20" + letter * 32
    return f"ssh-ed25519 {base64.b64encode(data).decode()}"


KEY_A, KEY_B, KEY_C = map(_key, (b"a", b"b", b"c"))


def file(content: str = "", mode: str = "644", owner: int = 0) -> list[Any]:
    return ["file", mode, owner, owner, content]


def folder(mode: str = "755", owner: int = 0) -> list[Any]:
    return ["folder", mode, owner, owner, ""]


def link(target: str) -> list[Any]:
    return ["link", "777", 0, 0, target]


def crontab(text: str) -> list[Any]:
    """Return a table with a header, because Debian's crontab hides the first three comments."""
    return file(f"# DO NOT EDIT\n#\n#\n{text}", "600", UID)


def accounts(
    exists: bool = True,
    member_of: tuple[str, ...] = (),
    password: str = HASH,
    ages: str = "0:99999:7::",
    home_owner: int | None = UID,
) -> State:
    """Return the user pdbob, the groups pda and pdb, and the user pdann if it ``exists``."""
    groups = {"pda": 6101, "pdb": 6102, "pdbob": 6002, **({USER: UID} if exists else {})}
    members = {name: USER if exists and name in member_of else "" for name in groups}
    members["pdb"] = ",".join(filter(None, ["pdbob", members["pdb"]]))
    state: State = {
        "/etc/passwd": ["pdbob:x:6002:6002::/home/pdbob:/bin/sh"],
        "/etc/shadow": [f"pdbob:{HASH}:{PASSWORD_DAY}:0:99999:7:::"],
        "/etc/group": [f"{name}:x:{gid}:{members[name]}" for name, gid in groups.items()],
        "/etc/gshadow": [f"{name}:!::{members[name]}" for name in groups],
        "/home/pdbob": folder(owner=6002),
        "/home/pdbob/thesis": file("Bob's", owner=6002),
        "/srv/pd": folder(),
    }
    if exists:
        state["/etc/passwd"].append(f"{USER}:x:{UID}:{UID}:Ann:{HOME}:/bin/sh")
        state["/etc/shadow"].append(f"{USER}:{password}:{PASSWORD_DAY}:{ages}:")
        state[f"/var/mail/{USER}"] = file("mail", "660", UID)
    if home_owner is not None:
        state[HOME] = folder("750", home_owner)
        state[f"{HOME}/thesis"] = file("Ann's", owner=home_owner)
    return state


def with_keys(text: str, mode: str = "600", owner: int = UID, folder_mode: str = "700") -> State:
    """Return the accounts, with this text in pdann's authorized_keys."""
    ssh = {f"{HOME}/.ssh": folder(folder_mode, owner), KEYS_FILE: file(text, mode, owner)}
    return accounts() | ssh


def with_jobs(text: str, mode: str = "644") -> State:
    """Return the accounts, with this text in a file in /etc/cron.d."""
    return accounts() | {CRON_FILE: file(text, mode)}
