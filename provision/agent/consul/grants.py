"""The permissions of roles and tokens: policies, roles, identities and templated policies.

Each kind has a parameter, a field in Consul's object, and a function that compares two lists.
"""

from __future__ import annotations

from typing import Any, Dict, List, Mapping, Optional

from provision.agent.consul.objects import Field
from provision.agent.spec import Param
from provision.agent.task import ModuleFailed


def links(kind: str) -> Param:
    """Return the parameter for an object's policies or roles.

    Parameters:
        kind: ``policies`` or ``roles``.
    """
    return Param(
        kind,
        f"All its {kind}, each by name or id. If omitted, they are not changed.",
        type="list",
        elements="dict",
        options=(Param("name", "The name."), Param("id", "The ID.")),
    )


def service_identities(*aliases: str) -> Param:
    return Param(
        "service_identities",
        "Services that it may register and look up. If omitted, they are not changed.",
        type="list",
        elements="dict",
        options=(
            Param("service_name", "The service.", required=True, aliases=aliases),
            Param("datacenters", "Only in these datacenters.", type="list", elements="str"),
        ),
    )


def node_identities(*aliases: str) -> Param:
    return Param(
        "node_identities",
        "Nodes whose agents may use it. If omitted, they are not changed.",
        type="list",
        elements="dict",
        options=(
            Param("node_name", "The node.", required=True, aliases=aliases),
            Param("datacenter", "Its datacenter.", required=True),
        ),
    )


TEMPLATED_POLICIES = Param(
    "templated_policies",
    "Policies from Consul's templates (Consul 1.17). If omitted, they are not changed.",
    type="list",
    elements="dict",
    options=(
        Param("template_name", "Such as builtin/service.", required=True),
        Param("template_variables", "The template's variables.", type="dict"),
    ),
)


def _links(value: List[Mapping[str, Any]]) -> List[Dict[str, str]]:
    encoded_links = []
    for entry in value:
        if not entry["id"] and not entry["name"]:
            raise ModuleFailed("an entry of policies or roles has neither name nor id")
        fields = {"ID": entry["id"], "Name": entry["name"]}
        encoded_links.append({key: text for key, text in fields.items() if text})
    return encoded_links


def _same_links(current: Any, requested: List[Dict[str, str]]) -> bool:
    remaining = list(current or ())
    for requested_link in requested:
        matching = [
            link for link in remaining if all(link.get(k) == v for k, v in requested_link.items())
        ]
        if not matching:
            return False
        remaining.remove(matching[0])
    return not remaining


def _services(value: List[Mapping[str, Any]]) -> List[Dict[str, Any]]:
    return [
        _without_none(ServiceName=entry["service_name"], Datacenters=entry["datacenters"] or None)
        for entry in value
    ]


def _nodes(value: List[Mapping[str, Any]]) -> List[Dict[str, Any]]:
    return [
        {"NodeName": identity["node_name"], "Datacenter": identity["datacenter"]}
        for identity in value
    ]


def _templates(value: List[Mapping[str, Any]]) -> List[Dict[str, Any]]:
    return [
        _without_none(
            TemplateName=entry["template_name"],
            TemplateVariables={_camel(k): v for k, v in (entry["template_variables"] or {}).items()}
            or None,
        )
        for entry in value
    ]


def _camel(name: str) -> str:
    # Consul capitalizes template variables ("Name"), but community.general does not ("name").
    return name[:1].upper() + name[1:]


def _without_none(**fields: Any) -> Dict[str, Any]:
    return {key: value for key, value in fields.items() if value is not None}


def _same_set(current: Any, requested: List[Dict[str, Any]]) -> bool:
    def normalize(entries: Optional[List[Dict[str, Any]]]) -> List[str]:
        return sorted(
            repr(
                sorted(
                    (key, sorted(item) if isinstance(item, list) else item)
                    for key, item in entry.items()
                    if item and key != "TemplateID"
                )
            )
            for entry in entries or ()
        )

    return normalize(current) == normalize(requested)


POLICIES = Field("policies", "Policies", _links, _same_links)
ROLES = Field("roles", "Roles", _links, _same_links)
IDENTITIES = (
    Field("service_identities", "ServiceIdentities", _services, _same_set),
    Field("node_identities", "NodeIdentities", _nodes, _same_set),
    Field("templated_policies", "TemplatedPolicies", _templates, _same_set),
)
