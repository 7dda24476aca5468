"""The variables that the shipped roles declare in their specifications."""

from functools import cache
from typing import Any

from provision.cluster.inventories import names
from provision.located import plain_yaml
from provision.resources import resource


def role_variables(role: str) -> dict[str, Any]:
    """Return the specification of each variable of a shipped role."""
    file = resource("playbooks", "roles", role, "meta", "argument_specs.yml")
    entries = plain_yaml(file.read_text(encoding="utf-8"), str(file))["argument_specs"].values()
    return {name: spec for entry in entries for name, spec in entry["options"].items()}


def is_declared(name: str) -> bool:
    """Return whether a shipped role has a setting. The user's own may have the same prefix."""
    role = name.partition("_")[0]
    return role in names.ROLES and names.is_setting(name) and name in _names_of(role)


@cache
def _names_of(role: str) -> frozenset[str]:
    return frozenset(role_variables(role))
