"""Manage the keys that apt trusts for all repositories."""

from __future__ import annotations

import glob
import os
from typing import Any, Dict, List

from provision.agent.packages import signing_keys
from provision.agent.spec import Param, Spec
from provision.agent.task import ModuleTask

SPEC = Spec(
    name="apt_key",
    summary="Add or remove keys that apt trusts for all repositories (needs apt-key; "
    "deb822_repository trusts a key for one repository).",
    params=(
        Param("id", "The key's ID: 8, 16 or more hexadecimal digits."),
        Param("url", "The URL of the key."),
        Param("data", "The key itself."),
        Param("file", "A file on the node with the key.", type="path"),
        Param("keyserver", "A key server that has the key with this ID."),
        Param("keyring", "The file with the keys, instead of apt's own.", type="path"),
        Param("state", "Whether to trust it.", default="present", choices=("absent", "present")),
        Param("validate_certs", "Check the server's certificate.", type="bool", default=True),
    ),
    mutually_exclusive=(("data", "file", "keyserver", "url"),),
    returns=(
        ("id", "the key's ID"),
        ("short_id", "its last 8 digits"),
        ("fp", "its last 16 digits"),
        ("key_id", "the ID in capitals"),
        ("before", "the IDs of the keys that apt trusted before"),
        ("after", "the IDs of the keys that it trusts now, if the task changed them"),
    ),
    source="https://docs.ansible.com/ansible/latest/collections/ansible/builtin/apt_key_module.html",
)


def run(task: ModuleTask) -> Dict[str, Any]:
    args = task.args
    source = args["url"] or args["data"] or args["file"]
    name = args["id"]
    if not name:
        if not source:
            raise task.fail("id is required, or one of url, data and file")
        with signing_keys.key_file(task, source) as (_, keys):
            name = keys.ids[0]
    key_id = name.strip().upper()
    key_id = key_id[2:] if key_id.startswith("0X") else key_id
    if len(key_id) < 8 or key_id.strip("0123456789ABCDEF"):
        raise task.fail("Invalid key_id", id=name)
    before = _trusted(task)
    is_trusted = any(key.endswith(key_id[-16:]) for key in before)
    result: Dict[str, Any] = {
        "changed": is_trusted != (args["state"] == "present"),
        "id": name,
        "short_id": key_id[-8:],
        "fp": key_id[-16:],
        "key_id": key_id,
        "before": [key[-8:] for key in before] if len(key_id) == 8 else before,
    }
    if not result["changed"] or task.check:
        return result
    if is_trusted:
        _apt_key(task, "del", key_id[-8:])
    elif args["keyserver"]:
        _apt_key(task, "adv", "--no-tty", "--keyserver", args["keyserver"], "--recv", key_id)
    elif source:
        with signing_keys.key_file(task, source) as (path, _):
            _apt_key(task, "add", path)
    else:
        raise task.fail("to add a key, one of url, data, file and keyserver is required")
    result["after"] = _trusted(task)
    if is_trusted == any(key.endswith(key_id[-16:]) for key in result["after"]):
        raise task.fail(f"apt-key did not change the key {name}: is this the ID of a subkey?")
    return result


def _trusted(task: ModuleTask) -> List[str]:
    """Return the IDs of all keys that apt trusts, without apt-key, which takes seconds."""
    paths = [task.args["keyring"] or "/etc/apt/trusted.gpg"]
    if not task.args["keyring"]:
        paths += sorted(glob.glob("/etc/apt/trusted.gpg.d/*.[ag][sp][cg]"))
    existing = [path for path in paths if os.path.exists(path)]
    return signing_keys.read(task, *existing).ids if existing else []


def _apt_key(task: ModuleTask, *words: str) -> None:
    options = ["--keyring", task.args["keyring"]] if task.args["keyring"] else []
    environment = {"LC_ALL": "C.UTF-8", "APT_KEY_DONT_WARN_ON_DANGEROUS_USAGE": "1"}
    task.run(["apt-key", *options, *words], env=environment, must_succeed=True)
