"""Manage keys and values in Consul."""

from __future__ import annotations

import base64
import posixpath
from typing import Any, Dict, List, Optional, Tuple
from urllib.parse import quote

from provision.agent.consul.api import COLLECTION, CONNECTION, Answer, Consul, connect
from provision.agent.conversion import to_json, to_text
from provision.agent.spec import Param, Spec
from provision.agent.task import ModuleTask

SPEC = Spec(
    name="consul_kv",
    collection=COLLECTION,
    summary="Read, write, lock or delete a key in Consul.",
    params=(
        Param(
            "key",
            "The key, or a prefix with recurse, such as app/db. It has no leading slash.",
            required=True,
        ),
        Param(
            "state",
            "present: write the value, or read it if value is omitted. absent: delete the key. "
            "acquire, release: lock or unlock the key with the session.",
            default="present",
            choices=("present", "absent", "acquire", "release"),
        ),
        Param(
            "value",
            "The value. A list or dict is written as JSON. Also required to lock.",
            structure="keep",
        ),
        Param("recurse", "Read or delete all keys with this prefix.", type="bool"),
        Param(
            "retrieve",
            "Return the stored entry as data when value is set.",
            type="bool",
            default=True,
        ),
        Param("session", "The session for acquire and release."),
        Param(
            "cas",
            "Only write if the key's ModifyIndex has this value, or with 0, if the key does not "
            "exist. Otherwise nothing changes, and msg contains the reason.",
        ),
        Param("flags", "A number stored with the value. If omitted, it is not changed."),
        Param("datacenter", "The datacenter. Default: the agent's."),
        *CONNECTION,
    ),
    diff=True,
    required_if=(
        ("state", "acquire", ("session", "value")),
        ("state", "release", ("session", "value")),
    ),
    returns=(
        ("key", "The key."),
        ("data", "The stored entry, or a list of entries with recurse."),
        ("index", "Its ModifyIndex, or Consul's index."),
        ("msg", "Why cas prevented the write."),
    ),
    source="https://developer.hashicorp.com/consul/api-docs/kv",
)


def run(task: ModuleTask) -> Dict[str, Any]:
    args = task.args
    reads = args["state"] == "present" and args["value"] is None
    _check_key(task, reads)
    key = _Key(connect(args), args, bool(args["recurse"]) and (reads or args["state"] == "absent"))
    if args["state"] == "absent":
        return _absent(task, key)
    if args["state"] in ("acquire", "release"):
        return _lock(task, key)
    if reads:
        return _result(task, key.read(), False)
    return _present(task, key)


def _check_key(task: ModuleTask, reads: bool) -> None:
    """Refuse the keys that an empty variable produces, and those that Consul would rewrite."""
    key = task.args["key"]
    is_root = not posixpath.normpath("/" + key).strip("/")
    deletes_tree = task.args["state"] == "absent" and task.args["recurse"]
    if deletes_tree and is_root:
        raise task.fail(
            f"cannot delete '{key}' with recurse: this prefix matches every key in Consul; "
            "set key to a specific prefix, such as app/"
        )
    segments = key.lstrip("/").split("/")
    if key.startswith("/") and not reads and (deletes_tree or is_root):
        problem = "begins with a slash"
    elif "" in segments[:-1]:
        problem = "contains two slashes in a row"
    elif "." in segments or ".." in segments:
        problem = "contains . or .. as a segment"
    else:
        if key.startswith("/"):
            task.tolerate(
                f"the leading slash of key '{key}' is ignored, and Ansible refuses it; remove it"
            )
        return
    raise task.fail(
        f"key '{key}' {problem}, so it could match other keys than intended; "
        "check whether a variable in it is empty"
    )


class _Key:
    def __init__(self, consul: Consul, args: Dict[str, Any], recurse: bool) -> None:
        self._consul = consul
        self._path = "/kv/" + quote(args["key"].lstrip("/"), safe="/")
        self._datacenter = args["datacenter"]
        self._recurse = recurse

    def read(self) -> Answer:
        # A consistent read sees what earlier tasks wrote through another server.
        query = {"dc": self._datacenter, "recurse": self._recurse, "consistent": True}
        answer = self._consul.find(self._path, query)
        entries = [_entry(entry) for entry in answer.data or ()]
        if self._recurse:
            return Answer(entries, answer.raft_index)
        return Answer(entries[0] if entries else None, answer.raft_index)

    def write(self, value: str, **query: Any) -> bool:
        body = value.encode("utf-8", "surrogateescape")
        return bool(self._consul.put(self._path, body, dict(query, dc=self._datacenter)).data)

    def delete(self, cas: Optional[str]) -> bool:
        query = {"dc": self._datacenter, "recurse": self._recurse, "cas": cas}
        return bool(self._consul.delete(self._path, query).data)


def _present(task: ModuleTask, key: _Key) -> Dict[str, Any]:
    args = task.args
    answer = key.read()
    current = answer.data or {}
    value, flags = _requested(task, current)
    if (current.get("Value"), current.get("Flags")) == (value, flags):
        return _unwritten_result(task, answer)
    conflict = _cas_conflict(task, current)
    if conflict:
        message = f"{args['key']} was not written: {conflict}"
        return dict(_unwritten_result(task, answer), msg=message)
    if not task.check and not key.write(value, cas=args["cas"], flags=flags):
        raise task.fail(f"{args['key']} was changed by another client at the same time; see cas")
    return _written_result(task, key, answer, value)


def _requested(task: ModuleTask, current: Dict[str, Any]) -> Tuple[str, int]:
    """Return the value and the flags that the key should have."""
    # Ansible writes a list or dict in Python's notation, which stays in place.
    texts = [to_json(task.args["value"]), to_text(task.args["value"])]
    value = current["Value"] if current.get("Value") in texts else texts[0]
    # Consul resets flags that are omitted from a write.
    flags = current.get("Flags", 0) if task.args["flags"] is None else _number(task, "flags")
    return value, flags


def _cas_conflict(task: ModuleTask, current: Dict[str, Any]) -> Optional[str]:
    """Return why cas prevents a change. 0 means that the key must not exist."""
    if task.args["cas"] is None:
        return None
    requested, index = _number(task, "cas"), current.get("ModifyIndex", 0)
    if requested == index:
        return None
    return f"cas is {requested}, its ModifyIndex {index}"


def _lock(task: ModuleTask, key: _Key) -> Dict[str, Any]:
    args = task.args
    if args["cas"] is not None:
        raise task.fail(f"Consul cannot combine cas with state={args['state']}; remove cas")
    answer = key.read()
    current = answer.data or {}
    value, flags = _requested(task, current)
    holds_lock = current.get("Session") == args["session"]
    acquire = args["state"] == "acquire"
    is_current = (current.get("Value"), current.get("Flags")) == (value, flags)
    if (acquire and holds_lock and is_current) or (not acquire and not holds_lock):
        return _result(task, answer, False)
    if acquire and current.get("Session") and not holds_lock:
        raise task.fail(
            f"{args['key']} is held by another session, {current['Session']}", data=current
        )
    if not task.check and not key.write(value, flags=flags, **{args["state"]: args["session"]}):
        raise task.fail(f"session {args['session']} could not {args['state']} {args['key']}")
    return _written_result(task, key, answer, value)


def _absent(task: ModuleTask, key: _Key) -> Dict[str, Any]:
    args = task.args
    if args["recurse"] and args["cas"] is not None:
        raise task.fail("cas cannot be used to delete with recurse: it applies to a single key")
    answer = key.read()
    if answer.data:
        conflict = _cas_conflict(task, answer.data)
        if conflict or not (task.check or key.delete(args["cas"])):
            reason = conflict or "another client changed it at the same time"
            raise task.fail(f"{args['key']} was not deleted: {reason}")
    result = _result(task, answer, bool(answer.data))
    if task.diff:
        result["diff"] = {"before": {"value": _values(answer.data)}, "after": {"value": None}}
    return result


def _unwritten_result(task: ModuleTask, answer: Answer) -> Dict[str, Any]:
    result = _result(task, answer, False)
    return result if task.args["retrieve"] else dict(result, data=None)


def _written_result(task: ModuleTask, key: _Key, before: Answer, value: str) -> Dict[str, Any]:
    after = key.read() if task.args["retrieve"] and not task.check else before
    result = dict(_unwritten_result(task, after), changed=True)
    if task.diff:
        result["diff"] = {"before": {"value": _values(before.data)}, "after": {"value": value}}
    return result


def _result(task: ModuleTask, answer: Answer, changed: bool) -> Dict[str, Any]:
    index = answer.raft_index
    if isinstance(answer.data, dict):
        index = answer.data["ModifyIndex"]
    return {"changed": changed, "key": task.args["key"], "data": answer.data, "index": index}


def _entry(entry: Dict[str, Any]) -> Dict[str, Any]:
    raw = base64.b64decode(entry["Value"]) if entry["Value"] is not None else b""
    return dict(entry, Value=raw.decode("utf-8", "surrogateescape"))


def _values(data: Any) -> Any:
    entries: List[Dict[str, Any]] = data if isinstance(data, list) else [data] if data else []
    values = {entry["Key"]: entry["Value"] for entry in entries}
    return values if isinstance(data, list) else next(iter(values.values()), None)


def _number(task: ModuleTask, param: str) -> int:
    text = task.args[param].strip()
    if not (text.isdecimal() and int(text) < 2**64):
        raise task.fail(f"{param}: '{text}' is not a number from 0 to 2^64 - 1")
    return int(text)
