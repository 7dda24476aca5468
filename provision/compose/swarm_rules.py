"""Find the settings of a service that a swarm refuses, although the Compose format allows them.

Each rule refuses only what every supported Engine refuses.

Source: moby/swarmkit (manager/controlapi, manager/constraint and template)
"""

import re
from collections.abc import Iterator, Mapping
from typing import Any

from provision.compose.section import Section
from provision.errors import DataError

_MIN_MEMORY = 4 * 1024 * 1024
_MIN_NANO_CPUS = 10**6
_MIN_HEALTH_NANOSECONDS = 10**6
_HEALTH_KEYS = {"interval": "Interval", "timeout": "Timeout", "start_period": "StartPeriod"}

_CONSTRAINT_KEY = re.compile(r"[a-z_][a-z0-9_.-]+", re.IGNORECASE)
_CONSTRAINT_VALUE = re.compile(r"[a-z0-9\s:_.*()?+\[\]\\^$|/-]+", re.IGNORECASE)

_ACTION = re.compile(
    r"""\{\{(?:-\s)?\s*(?:(/\*.*?\*/[\s-]*|(?:"(?:[^"\\]|\\.)*"|'(?:[^'\\]|\\.)*'|`[^`]*`"""
    r"""|[^"'`])*?)\}\})?""",
    re.DOTALL,
)
"""An action of a Go template. The group is None if the action is not closed."""
_CONTROL_WORDS = frozenset(
    ("and", "block", "break", "continue", "define", "else", "end", "if", "or", "range", "with")
)
_TEMPLATE_WORDS = _CONTROL_WORDS | {
    "call", "eq", "false", "ge", "gt", "html", "index", "join", "js", "le", "len", "lt", "ne",
    "nil", "not", "print", "printf", "println", "slice", "template", "true", "urlquery",
}  # fmt: skip
_TEMPLATE_FIELDS = {
    "Service": ("ID", "Name", "Labels"),
    "Node": ("ID", "Hostname", "Platform"),
    "Task": ("ID", "Name", "Slot"),
    "Expand": (),
}


def check_service(section: Section, spec: Mapping[str, Any]) -> None:
    """Raise DataError if a swarm would refuse the Spec that was translated from the section."""
    deploy, task = section.section("deploy"), spec["TaskTemplate"]
    container = task["ContainerSpec"]
    _check_resources(deploy.section("resources"), task.get("Resources", {}))
    _check_updates(deploy, spec)
    _check_constraints(deploy.section("placement"))
    for key, field in _HEALTH_KEYS.items():
        if 0 < container.get("Healthcheck", {}).get(field, 0) < _MIN_HEALTH_NANOSECONDS:
            raise section.section("healthcheck").invalid(
                key, "at least 1ms", "write a duration such as 10s"
            )
    for key, subject, text in _templates(container):
        if not _is_template(text):
            # The message leaves out the text, which may be a password.
            raise DataError(
                f"{section.name}.{key}: {subject} contains '{{{{', so a swarm reads it as a Go "
                "template, and it is not a valid one",
                at=section.location(key),
                hint='write {{"{{"}} for a literal {{, or use a field of .Service, .Node or .Task, '
                "such as {{.Task.Slot}}",
            )


def _check_resources(resources: Section, spec: Mapping[str, Any]) -> None:
    for key in ("limits", "reservations"):
        section, amounts = resources.section(key), spec.get(key.capitalize(), {})
        if 0 < amounts.get("MemoryBytes", 0) < _MIN_MEMORY:
            raise section.invalid(
                "memory", "at least 4M", "write a size such as 512M; a plain number means bytes"
            )
        if 0 < amounts.get("NanoCPUs", 0) < _MIN_NANO_CPUS:
            raise section.invalid("cpus", "at least 0.001", "write 0.5 for half a CPU")


def _check_updates(deploy: Section, spec: Mapping[str, Any]) -> None:
    if "UpdateConfig" not in spec:
        return
    if spec["Mode"].keys() & {"ReplicatedJob", "GlobalJob"}:
        raise DataError(
            f"{deploy.name}: a job cannot have an update_config",
            at=deploy.location("update_config"),
            hint="remove update_config; a changed job runs again from the start",
        )
    if spec["UpdateConfig"].get("MaxFailureRatio", 0) > 1:
        raise deploy.section("update_config").invalid(
            "max_failure_ratio", "between 0 and 1", "write 0.2 to tolerate 20% of failed tasks"
        )


def _check_constraints(placement: Section) -> None:
    for constraint in placement.texts("constraints"):
        key, value = (side.strip() for side in re.split(r"[!=]=", constraint, maxsplit=1))
        if not value:
            problem, hint = "has no value", "add the value, or set the variable that it comes from"
        elif not _CONSTRAINT_KEY.fullmatch(key):
            problem, hint = "has an invalid key", "use a key such as node.role or node.labels.NAME"
        elif not _CONSTRAINT_VALUE.fullmatch(value):
            problem = "has a character that a swarm does not allow in a value"
            hint = "write one value per constraint, without quotes, commas or other operators"
        else:
            continue
        raise DataError(
            f"{placement.name}.constraints: '{constraint}' {problem}",
            at=placement.location("constraints"),
            hint=hint,
        )


def _templates(container: Mapping[str, Any]) -> Iterator[tuple[str, str, str]]:
    """Yield the Compose key, a description and the text of each value that a swarm expands."""
    for entry in container.get("Env", ()):
        name, _, value = entry.partition("=")
        yield "environment", f"the value of {name}", value
    yield "hostname", "the name", container.get("Hostname", "")
    for mount in container.get("Mounts", ()):
        yield "volumes", f"the source of {mount['Target']}", mount.get("Source", "")
        yield "volumes", f"the target {mount['Target']}", mount["Target"]


def _is_template(text: str) -> bool:
    """Return False if Go certainly fails to expand the text. The Engine decides the other cases."""
    actions = [match[1] for match in _ACTION.finditer(text)]
    if not all(actions):
        return False
    words = {match[0] for action in actions if (match := re.match(r"[A-Za-z_]\w*", action))}
    if words - _TEMPLATE_WORDS:
        return False
    if words & _CONTROL_WORDS:
        return True  # A field may be in a branch that does not run, or belong to another value.
    paths = (re.match(r"\.([A-Za-z_]\w*)(?:\.(\w+))?", action) for action in actions)
    return all(
        path[1] in _TEMPLATE_FIELDS and path[2] in (None, *_TEMPLATE_FIELDS[path[1]])
        for path in paths
        if path
    )
