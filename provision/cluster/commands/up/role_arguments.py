"""Check the user's variables against the specifications of the roles, before any node changes."""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping
from pathlib import Path
from typing import Any

from provision.cluster import node_variables
from provision.cluster.cluster import Cluster
from provision.cluster.project.project_file import FILE, role_variables
from provision.cluster.project.project_roles import copies_for
from provision.errors import Location, UsageError
from provision.runner.actions.validate_argument_spec import find_errors, is_tolerated

_ROLES = ("docker", "consul", "swarm")


def check(cluster: Cluster, *, install: bool) -> list[str]:
    """Return a warning for each variable on which only a later command would fail.

    Raises:
        UsageError: the playbook of `up` would fail on a variable.
    """
    has_inventory = any(node.inventory for node in cluster.declaration.nodes)
    if not has_inventory and not cluster.variables:
        return []
    # A project's copy of a role has its own specification, which the playbook checks.
    skipped = set(copies_for(cluster.store, cluster.project.folder)) if install else set()
    skipped |= set() if cluster.has_consul else {"consul"}
    nodes = cluster.declaration.names if has_inventory else cluster.declaration.names[:1]
    values = {node: node_variables.declared_variables(cluster, node) for node in nodes}
    fatal: list[str] = []
    later: list[str] = []
    for role in _ROLES:
        if role not in skipped:
            runs_now = install and role != "swarm"
            (fatal if runs_now else later).extend(dict.fromkeys(_problems(cluster, role, values)))
    if fatal:
        raise UsageError(
            "nothing was changed, because the roles do not accept these variables:"
            + "".join(f"\n  {line}" for line in (*fatal, *later)),
            hint="correct them, or rename those that belong to another role",
        )
    return [f"`bootstrap` would fail: {line}" for line in later]


def _problems(
    cluster: Cluster, role: str, values: Mapping[str, Mapping[str, Any]]
) -> Iterator[str]:
    specs = role_variables(role)
    for node, variables in values.items():
        for name in sorted(variables.keys() & specs.keys()):
            if re.search(r"\{[{%]", str(variables[name])):  # It needs facts.
                continue
            errors = find_errors({name: specs[name]}, {name: variables[name]})
            if not is_tolerated(errors):
                # The errors quote the value, which may come from a vault.
                expected = _expected(specs[name])
                yield f"{_place(cluster, node, name)}: the role {role} needs {name} as {expected}"


def _expected(spec: Mapping[str, Any]) -> str:
    if choices := spec.get("choices"):
        return f"one of {', '.join(repr(choice) for choice in choices)}"
    if options := spec.get("options"):
        keys = (f"{key} ({_expected(option)})" for key, option in options.items())
        return f"a {spec['type']} with the keys {', '.join(keys)}"
    kinds = {
        "bool": "true or false",
        "int": "a whole number",
        "dict": "a mapping",
        "list": "a list",
    }
    return kinds.get(spec.get("type", "str"), "text")


def _place(cluster: Cluster, node: str, name: str) -> Location | str:
    if name not in cluster.variables:
        return node_variables.place_of(cluster, node, name) or node
    if cluster.project.variables.get(name) != cluster.variables[name]:
        return "-e"
    file = (cluster.project.folder or Path()) / FILE
    lines = file.read_text("utf-8", "replace").splitlines() if file.is_file() else []
    for number, line in enumerate(lines, 1):
        if re.match(rf"[^#]*\b{name}\b", line):
            return f"{FILE}:{number}"
    return FILE
