"""Manage keys and values in Consul."""

from __future__ import annotations

import base64
import posixpath
from typing import Any, Dict, List, Optional
from urllib.parse import quote

from provision.agent.consul.api import COLLECTION, CONNECTION, Answer, Consul, connect
from provision.agent.spec import Param, Spec
from provision.agent.task import ModuleTask

SPEC = Spec(
    name="consul_kv",
    collection=COLLECTION,
    summary="Read, write, lock or delete a key in Consul.",
    params=(
        Param("key", "The key, or a prefix with recurse.", required=True),
        Param(
            "state",
            "present: write the value, or read it if value is omitted. absent: delete the key. "
            "acquire, release: lock or unlock the key with the session.",
            default="present",
            choices=("present", "absent", "acquire", "release"),
        ),
        Param("value", "The value. Also required to lock."),
        Param("recurse", "Read or delete all keys with this prefix.", type="bool"),
        Param(
            "retrieve",
            "Return the stored value after writing it.",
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
    key = _Key(connect(args), args)
    if args["state"] == "absent":
        return _absent(task, key)
    if args["state"] in ("acquire", "release"):
        return _lock(task, key)
    if args["value"] is None:
        return _result(task, key.read(), False)
    return _present(task, key)


class _Key:
    def __init__(self, consul: Consul, args: Dict[str, Any]) -> None:
        self._consul = consul
        self._path = "/kv/" + quote(args["key"].lstrip("/"), safe="/")
        self._datacenter = args["datacenter"]
        self._recurse = bool(args["recurse"])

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
    if args["recurse"]:
        raise task.fail("recurse cannot be used with value: a prefix has no value of its own")
    answer = key.read()
    current = answer.data or {}
    flags = None if args["flags"] is None else _number(task, "flags")
    same_flags = flags is None or current.get("Flags") == flags
    if current and current["Value"] == args["value"] and same_flags:
        return _result(task, answer, False)
    conflict = _cas_conflict(task, current)
    if conflict:
        return dict(_result(task, answer, False), msg=conflict)
    if not task.check:
        # Consul resets flags that are omitted from a write.
        new_flags = flags if flags is not None else current.get("Flags") or None
        if not key.write(args["value"], cas=args["cas"], flags=new_flags):
            raise task.fail(
                f"{args['key']} was changed by another client at the same time; see cas"
            )
    return _written_result(task, key, answer)


def _cas_conflict(task: ModuleTask, current: Dict[str, Any]) -> Optional[str]:
    """Return why cas prevents the write. This is not a failure: cas=0 means "if missing"."""
    if task.args["cas"] is None:
        return None
    requested, index = _number(task, "cas"), current.get("ModifyIndex", 0)
    if requested == index:
        return None
    return f"{task.args['key']} was not written: cas is {requested}, its ModifyIndex {index}"


def _lock(task: ModuleTask, key: _Key) -> Dict[str, Any]:
    args = task.args
    answer = key.read()
    current = answer.data or {}
    holds_lock = current.get("Session") == args["session"]
    acquire = args["state"] == "acquire"
    same_value = current.get("Value") == args["value"]
    if (acquire and holds_lock and same_value) or (not acquire and not holds_lock):
        return _result(task, answer, False)
    if acquire and current.get("Session") and not holds_lock:
        raise task.fail(
            f"{args['key']} is held by another session, {current['Session']}", data=current
        )
    if not task.check and not key.write(args["value"], **{args["state"]: args["session"]}):
        raise task.fail(f"session {args['session']} could not {args['state']} {args['key']}")
    return _written_result(task, key, answer)


def _absent(task: ModuleTask, key: _Key) -> Dict[str, Any]:
    if task.args["recurse"] and not posixpath.normpath("/" + task.args["key"]).strip("/"):
        raise task.fail(
            f"cannot delete '{task.args['key']}' with recurse: this prefix matches every key in "
            "Consul; set key to a specific prefix, such as app/"
        )
    answer = key.read()
    if answer.data and not task.check and not key.delete(task.args["cas"]):
        raise task.fail(f"{task.args['key']} was not deleted: its ModifyIndex is not cas")
    result = _result(task, answer, bool(answer.data))
    if task.diff:
        result["diff"] = {"before": {"value": _values(answer.data)}, "after": {"value": None}}
    return result


def _written_result(task: ModuleTask, key: _Key, before: Answer) -> Dict[str, Any]:
    after = key.read() if task.args["retrieve"] and not task.check else before
    result = _result(task, after, True)
    if task.diff:
        old, new = _values(before.data), task.args["value"]
        result["diff"] = {"before": {"value": old}, "after": {"value": new}}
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
    try:
        return int(task.args[param], 10)
    except ValueError:
        raise task.fail(f"{param}: '{task.args[param]}' is not a number") from None
