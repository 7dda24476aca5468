"""Create, update and remove Consul's ACL objects.

Policies, roles, tokens, auth methods and binding rules work alike: the module reads a whole object,
changes it, and writes it back. Settings without a parameter are not changed.
Source: https://developer.hashicorp.com/consul/api-docs/acl
"""

from __future__ import annotations

from typing import Any, Callable, Dict, List, Mapping, NamedTuple, Optional, Tuple

from provision.agent.consul.api import Consul, ConsulError, connect
from provision.agent.task import ModuleTask

Object = Dict[str, Any]


def _equal(current: Any, requested: Any) -> bool:
    return bool(current == requested) or (not current and not requested)


class Field(NamedTuple):
    """One setting of an object.

    Parameters:
        param: the parameter.
        key: its name in Consul's object.
        encode: converts the parameter's value for Consul.
        same: compares Consul's value with the requested one.
        once: whether the setting is only sent when the object is created.
    """

    param: str
    key: str
    encode: Callable[[Any], Any] = lambda value: value
    same: Callable[[Any, Any], bool] = _equal
    once: bool = False


class Kind(NamedTuple):
    """One kind of object.

    Parameters:
        name: the name in messages and results, such as ``policy``.
        path: the path for new objects, below /v1.
        fields: its settings.
        find: returns the object that a task's arguments name, or None.
        identify: returns the last part of an existing object's path.
        hidden: keys that must not appear in a diff.
    """

    name: str
    path: str
    fields: Tuple[Field, ...]
    find: Callable[[Consul, Mapping[str, Any]], Optional[Object]]
    identify: Callable[[Object], str]
    hidden: Tuple[str, ...] = ()


def find_acl(consul: Consul, path: str) -> Optional[Object]:
    """Return the ACL object at a path, or None if there is none.

    Raises:
        ConsulError: Consul refused the request, for example because the token is unknown.
    """
    try:
        acl_object: Optional[Object] = consul.find(path).data
        return acl_object
    except ConsulError as error:
        # Consul reports a missing object and an unknown token with the same message.
        if error.status != 403 or "ACL not found" not in error.message:
            raise
        consul.get("/acl/token/self")
        return None


RETURNS_OPERATION = ("operation", "If changed: create, update or remove.")


def converge(task: ModuleTask, kind: Kind) -> Dict[str, Any]:
    """Create, update or remove the object, and return the module's result.

    Raises:
        ModuleFailed: Consul refused, or it is too old for a setting and ignored it.
    """
    consul = connect(task.args)
    current = kind.find(consul, task.args)
    if task.args["state"] == "absent":
        if current is not None and not task.check:
            consul.delete(f"{kind.path}/{kind.identify(current)}")
        return _result(task, kind, "remove" if current is not None else None, current or {}, {})
    requested = _requested_fields(kind, task.args, current is None)
    if current is None:
        created = requested if task.check else consul.put(kind.path, requested).data
        _check_accepted(task, kind, created, requested)
        return _result(task, kind, "create", {}, created)
    if not _differing_params(kind, current, requested):
        return _result(task, kind, None, current, current)
    body = dict(current, **requested)
    after = body if task.check else consul.put(f"{kind.path}/{kind.identify(current)}", body).data
    _check_accepted(task, kind, after, requested)
    return _result(task, kind, "update", current, after)


def _requested_fields(kind: Kind, args: Mapping[str, Any], new: bool) -> Object:
    return {
        field.key: field.encode(args[field.param])
        for field in kind.fields
        if args[field.param] is not None and (new or not field.once)
    }


def _differing_params(
    kind: Kind, current: Mapping[str, Any], requested: Mapping[str, Any]
) -> List[str]:
    return [
        field.param
        for field in kind.fields
        if field.key in requested
        and not field.once
        and not field.same(current.get(field.key), requested[field.key])
    ]


def _check_accepted(task: ModuleTask, kind: Kind, created: Object, requested: Object) -> None:
    ignored = _differing_params(kind, created, requested)
    if ignored:
        raise task.fail(
            f"Consul accepted the {kind.name} but not its {', '.join(ignored)}: this version of "
            "Consul does not support this setting",
            changed=True,
        )


def _result(
    task: ModuleTask, kind: Kind, operation: Optional[str], before: Object, after: Object
) -> Dict[str, Any]:
    result: Dict[str, Any] = {"changed": operation is not None}
    if operation:
        result["operation"] = operation
    if after:
        result[kind.name] = after
    if task.diff:
        versions = (before, after) if operation else ({}, {})
        result["diff"] = {
            side: {key: value for key, value in version.items() if key not in kind.hidden}
            for side, version in zip(("before", "after"), versions)
        }
    return result
