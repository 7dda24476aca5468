"""Manage host keys in a known_hosts file."""

from __future__ import annotations

import base64
import hashlib
import hmac
import os
from typing import Any, Dict, List, NamedTuple, Optional

from provision.agent.filesystem import editing, file_info, files, permissions
from provision.agent.spec import STATE, Param, Spec
from provision.agent.task import ModuleFailed, ModuleTask

SPEC = Spec(
    name="known_hosts",
    summary="Add or remove a host's keys in a known_hosts file.",
    params=(
        Param(
            "name",
            "The host's name, or [host]:port if its port is not 22.",
            required=True,
            aliases=("host",),
        ),
        Param(
            "key",
            "The output of ssh-keyscan for the host. With state=absent, only keys of the same type "
            "are removed.",
        ),
        Param("path", "The file.", type="path", default="~/.ssh/known_hosts"),
        Param("hash_host", "Hash the host's name.", type="bool", default=False),
        STATE,
    ),
    required_if=(("state", "present", ("key",)),),
    diff=True,
    returns=(("name", "the host"), ("key", "the lines given"), ("path", "the file")),
    source="https://docs.ansible.com/ansible/latest/collections/ansible/builtin/known_hosts_module.html",
)


class _Entry(NamedTuple):
    """A line of the file, as in sshd(8). ``hosts`` is "" for other lines."""

    marker: str
    hosts: str
    kind: str
    key: str
    line: str


def run(task: ModuleTask) -> Dict[str, Any]:
    args = task.args
    name, path = args["name"].lower(), args["path"]
    if "," in name:
        raise task.fail(
            "Comma separated list of names is not supported. Please pass a single name to lookup "
            "in the known_hosts file."
        )
    requested = _requested_keys(task, name)
    before = _read(path)
    entries = [_entry(line) for line in editing.lines_of(before)]
    remaining = entries
    if args["state"] == "absent":
        remaining = [
            entry
            for entry in entries
            if not _has_name(entry, name) or not _is_removed(entry, requested)
        ]
    else:
        for entry in requested:
            remaining = _with_key(remaining, entry, name, args["hash_host"])
    after = (
        "".join(_with_newline(entry.line) for entry in remaining)
        if remaining != entries
        else before
    )
    result: Dict[str, Any] = {
        "changed": after != before,
        "name": args["name"],
        "key": args["key"],
        "path": path,
        "hash_host": args["hash_host"],
        "state": args["state"],
    }
    result["diff"] = files.content_diff(path, editing.to_bytes(before), editing.to_bytes(after))
    if after != before and not task.check:
        _write(task, path, after)
    return dict(result, **file_info.describe(path))


def _read(path: str) -> str:
    if not os.path.exists(path):
        return ""
    return files.read_bytes(path).decode("utf-8", "surrogateescape")


def _write(task: ModuleTask, path: str, text: str) -> None:
    files.existing_parent(task, path)
    permissions.replace(path, text.encode("utf-8", "surrogateescape"), {})


def _requested_keys(task: ModuleTask, name: str) -> List[_Entry]:
    """Return the task's keys. Raises ModuleFailed if they are invalid or for another host."""
    text = task.args["key"] or ""
    lines = [line.strip() for line in text.splitlines()]
    entries = [_entry(line) for line in lines if line and not line.startswith("#")]
    for entry in entries:
        try:
            base64.b64decode(entry.key, validate=True)
            usable = bool(entry.hosts and entry.key)
        except ValueError:
            usable = False
        if not usable:
            raise ModuleFailed(
                f"key has to be a line of a known_hosts file, such as '{name} ssh-ed25519 "
                "AAAA...': host, key type and key"
            )
        if not _has_name(entry, name):
            raise ModuleFailed(
                "Host parameter does not match hashed host field in supplied key",
                hint=f"correct name or key: the key belongs to {entry.hosts}, not to {name}",
            )
    if text and not entries:
        raise ModuleFailed("key does not contain a key")
    return entries


def _entry(line: str) -> _Entry:
    words = line.split()
    if not words or words[0].startswith("#"):
        return _Entry("", "", "", "", line)
    marker = words.pop(0) if words[0].startswith("@") else ""
    hosts, kind, key = [*words, "", "", ""][:3]
    return _Entry(marker, hosts, kind, key, line)


def _has_name(entry: _Entry, name: str) -> bool:
    """Return whether the entry contains this name. Patterns do not count."""
    hosts = entry.hosts
    if hosts.startswith("|1|"):
        parts = hosts.split("|")
        return len(parts) == 4 and parts[3] == _digest(parts[2], name)
    return name in hosts.lower().split(",")


def _replace_each_other(entry: _Entry, other: _Entry) -> bool:
    """Return whether these keys replace each other. A host can have several authorities."""
    if (entry.kind, entry.marker) != (other.kind, other.marker):
        return False
    return not entry.marker or entry.key == other.key


def _is_removed(entry: _Entry, requested: List[_Entry]) -> bool:
    """Without keys, revocations and authorities stay, as with ``ssh-keygen -R``."""
    if not requested:
        return not entry.marker
    return any(_replace_each_other(entry, key) for key in requested)


def _digest(salt: str, name: str) -> Optional[str]:
    try:
        key = base64.b64decode(salt)
    except ValueError:
        return None
    return base64.b64encode(hmac.new(key, name.encode(), hashlib.sha1).digest()).decode()


def _with_key(entries: List[_Entry], new: _Entry, name: str, hashed: bool) -> List[_Entry]:
    """Return the entries with the new key added, replacing the host's key of the same type."""
    replaced_entries = [
        entry for entry in entries if _replace_each_other(entry, new) and _has_name(entry, name)
    ]
    for index, entry in enumerate(replaced_entries):
        if entry.key == new.key and _covers(entry, new, hashed):
            # As in Ansible, other keys of this type count as outdated only before this one.
            return [other for other in entries if other not in replaced_entries[:index]]
    hosts = _hashed(name) if hashed else new.hosts
    words = [new.marker, hosts, new.kind, new.key]
    line = " ".join(word for word in words if word) if hashed else new.line
    return [*(entry for entry in entries if entry not in replaced_entries), _entry(line)]


def _covers(entry: _Entry, new: _Entry, hashed: bool) -> bool:
    """Return whether the entry names all hosts of the new one, in the requested form."""
    if hashed or new.hosts.startswith("|1|"):
        return entry.hosts.startswith("|1|")
    return set(new.hosts.lower().split(",")) <= set(entry.hosts.lower().split(","))


def _hashed(name: str) -> str:
    salt = base64.b64encode(os.urandom(20)).decode()
    return f"|1|{salt}|{_digest(salt, name)}"


def _with_newline(line: str) -> str:
    return line if line.endswith("\n") else line + "\n"
