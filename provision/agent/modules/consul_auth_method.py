"""Manage auth methods in Consul, which turn other identities into tokens."""

from __future__ import annotations

from typing import Any, Dict, Mapping, Optional
from urllib.parse import quote

from provision.agent.consul.api import COLLECTION, CONNECTION, Consul
from provision.agent.consul.objects import RETURNS_OPERATION, Field, Kind, converge, find_acl
from provision.agent.quantities import same_duration
from provision.agent.spec import Param, Spec
from provision.agent.task import ModuleTask

SPEC = Spec(
    name="consul_auth_method",
    collection=COLLECTION,
    summary="Create, change or remove an auth method in Consul.",
    params=(
        Param("name", "The method's name.", required=True),
        Param("state", default="present", choices=("present", "absent")),
        Param(
            "type",
            "Its type. Required to create it, and cannot be changed. oidc needs Consul Enterprise.",
            choices=("kubernetes", "jwt", "oidc", "aws-iam"),
        ),
        Param("config", "All settings of this type. Required to create it.", type="dict"),
        Param("description", "A description. If omitted, it is not changed."),
        Param("display_name", "A name for display."),
        Param("max_token_ttl", "The maximum lifetime of its tokens, such as 5m."),
        Param("token_locality", "Where its tokens are valid.", choices=("local", "global")),
        *CONNECTION,
    ),
    diff=True,
    returns=(("auth_method", "Consul's description of the method."), RETURNS_OPERATION),
    source="https://developer.hashicorp.com/consul/api-docs/acl/auth-methods",
)


def _find(consul: Consul, args: Mapping[str, Any]) -> Optional[Dict[str, Any]]:
    return find_acl(consul, "/acl/auth-method/" + quote(args["name"], safe=""))


def _same_config(current: Any, requested: Mapping[str, Any]) -> bool:
    # Consul adds omitted settings with empty values.
    return _without_empty(current or {}) == _without_empty(requested)


def _without_empty(settings: Mapping[str, Any]) -> Dict[str, Any]:
    return {key: value for key, value in settings.items() if value not in (None, "", [], {})}


_KIND = Kind(
    name="auth_method",
    path="/acl/auth-method",
    fields=(
        Field("name", "Name"),
        Field("type", "Type"),
        Field("config", "Config", same=_same_config),
        Field("description", "Description"),
        Field("display_name", "DisplayName"),
        Field("max_token_ttl", "MaxTokenTTL", same=same_duration),
        Field("token_locality", "TokenLocality"),
    ),
    find=_find,
    identify=lambda method: quote(method["Name"], safe=""),
    hidden=("Config",),
)


def run(task: ModuleTask) -> Dict[str, Any]:
    return converge(task, _KIND)
