"""Check the user's variables against the specifications of the roles, before any node changes."""

import re
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from provision.agent.spec import FALSE_WORDS
from provision.cluster import node_variables
from provision.cluster.cluster import Cluster
from provision.cluster.project.project_file import FILE, role_variables
from provision.cluster.project.project_roles import copies_for
from provision.errors import Location, UsageError
from provision.runner.actions.validate_argument_spec import find_errors, is_tolerated

_ROLES = ("docker", "consul", "swarm")

_SET_BY_UP = ("docker_restart",)
"""`up` gives the role its own values, so a project can use these names for anything else."""

_FORMATS = {
    "consul_containers": (
        "true|yes|on|1|false|no|off|0|none",
        "true or false, so provision ignores this value",
    ),
    "consul_log_level": (
        "trace|debug|info|warn|err|error",
        "one of TRACE, DEBUG, INFO, WARN, ERROR",
    ),
    "docker_log_max_size": (r"[\d.]+ ?[kmgtp]?i?b?", "a size such as 50m"),
}
"""Maps a variable to the pattern that its program accepts, and a description of that pattern.

A mismatch only gets a warning, because other settings can override these variables, or because
the role ignores the value.
"""


@dataclass(frozen=True, slots=True)
class _WrongValue:
    """A variable of a node, and a description of the values that it can have."""

    node: str
    name: str
    expected: str

    def line(self, cluster: Cluster, *, needed_by: str) -> str:
        place = _place(cluster, self.node, self.name)
        return f"{place}: {needed_by} needs {self.name} as {self.expected}"


def check(cluster: Cluster, *, install: bool) -> list[str]:
    """Return a warning for each variable on which a playbook may fail later.

    Raises:
        UsageError: the playbook of `up` would fail on a variable.
    """
    has_inventory = any(node.inventory for node in cluster.declaration.nodes)
    if not has_inventory and not cluster.variables:
        return []
    # A project's copy of a role has its own specification, which the playbook checks.
    skipped = set(copies_for(cluster.store, cluster.project.folder)) if install else set()
    if not cluster.has_consul:
        skipped.add("consul")
    nodes = cluster.declaration.names if has_inventory else cluster.declaration.names[:1]
    values = {node: node_variables.declared_variables(cluster, node) for node in nodes}
    fatal: dict[str, None] = {}
    later: dict[str, None] = {}
    for role in _ROLES:
        if role in skipped:
            continue
        runs_now = install and role != "swarm"
        for wrong in _problems(role, values):
            line = wrong.line(cluster, needed_by=f"the role {role}")
            written = node_variables.written_variables(cluster, wrong.node)[wrong.name]
            # A template may give another value when the facts are known.
            if runs_now and not _is_template(written):
                fatal[line] = None
            else:
                later[line] = None
        for wrong in _malformed(role, values):
            later[wrong.line(cluster, needed_by=role.title())] = None
    if fatal:
        raise UsageError(
            "nothing was changed, because the roles do not accept these variables:"
            + "".join(f"\n  {line}" for line in (*fatal, *later)),
            hint="correct them, or rename those that belong to another role",
        )
    return list(later)


def set_by_up(cluster: Cluster, nodes: Sequence[str]) -> dict[str, bool]:
    """Return the variables that `up` replaces, as the switches that the role docker accepts."""
    values = [node_variables.declared_variables(cluster, node) for node in nodes]
    return {
        name: all(str(variables.get(name)).lower() not in FALSE_WORDS for variables in values)
        for name in _SET_BY_UP
    }


def _problems(role: str, values: Mapping[str, Mapping[str, Any]]) -> Iterator[_WrongValue]:
    """Yield each value that the role's specification refuses."""
    specs = role_variables(role)
    for node, variables in values.items():
        for name in sorted((variables.keys() & specs.keys()) - set(_SET_BY_UP)):
            if _is_template(variables[name]):  # It needs facts.
                continue
            # The errors are not shown, because they quote the value, which may come from a vault.
            if not is_tolerated(find_errors({name: specs[name]}, {name: variables[name]})):
                yield _WrongValue(node, name, _expected(specs[name]))


def _malformed(role: str, values: Mapping[str, Mapping[str, Any]]) -> Iterator[_WrongValue]:
    """Yield each value whose format its program refuses."""
    for name in sorted(_FORMATS.keys() & role_variables(role).keys()):
        pattern, expected = _FORMATS[name]
        for node, variables in values.items():
            if name not in variables or _is_template(variables[name]):
                continue
            if not re.fullmatch(pattern, str(variables[name]), re.IGNORECASE):
                yield _WrongValue(node, name, expected)


def _is_template(value: Any) -> bool:
    return "{{" in str(value) or "{%" in str(value)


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
