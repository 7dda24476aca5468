"""Describe the supported Python API, which docs/reference/python.md lists."""

import ast
import enum
import importlib
import inspect
from collections.abc import Iterable, Iterator
from pathlib import Path
from typing import Any

import provision
from tests.contract.facts import Attributes, Facts, Key, one_of

MODULES = (
    "provision.agent.spec",
    "provision.agent.task",
    "provision.api",
    "provision.cli",
    "provision.cluster.up",
    "provision.compose",
    "provision.errors",
    "provision.inventory",
    "provision.machines.driver",
    "provision.machines.store",
    "provision.playbook",
    "provision.templating",
    "provision.verify.checks.base",
)
EARLIER_MODULES = (
    "provision.cluster.consul.operation",
    "provision.verify.plan",
    "provision.verify.probes.base",
)
PARTLY_SUPPORTED = {"provision.cluster.up": ["Shape", "Up", "up"]}
# Other annotations name classes, whose names can change without any effect on callers.
SIMPLE_TYPES = {"None", "Path", "bool", "bytes", "float", "int", "str"}

Found = Iterator[tuple[Key, Attributes]]


def describe(recorded: Iterable[Key]) -> Facts:
    """Return the facts about all names in the supported modules, and about the recorded names."""
    names = {key[1:3] for key in recorded if key[0] == "python" and len(key) > 2}
    for module in MODULES + EARLIER_MODULES:
        names.update((module, name) for name in _public_names(module))
    facts: Facts = {}
    for module, name in names:
        try:
            value = getattr(importlib.import_module(module), name)
        except ImportError, AttributeError:
            continue  # The comparison reports it.
        facts.update(describe_value(value, ("python", module, name)))
    return facts


def _public_names(module: str) -> list[str]:
    """Return a module's ``__all__``, or else the public names that it defines."""
    path = Path(provision.__file__).parents[1].joinpath(*module.split("."))
    source = path / "__init__.py" if path.is_dir() else path.with_suffix(".py")
    if not source.exists():
        return []
    exported = PARTLY_SUPPORTED.get(module) or vars(importlib.import_module(module)).get("__all__")
    if exported:
        return list(exported)
    names = []
    for node in ast.parse(source.read_text()).body:
        if isinstance(node, ast.FunctionDef | ast.ClassDef):
            names.append(node.name)
        elif isinstance(node, ast.Assign | ast.AnnAssign):
            targets = node.targets if isinstance(node, ast.Assign) else [node.target]
            names += [target.id for target in targets if isinstance(target, ast.Name)]
    return [name for name in names if not name.startswith("_")]


def describe_value(value: Any, key: Key) -> Found:
    """Describe a function with its arguments, a class with its members, or another value."""
    if inspect.isclass(value):
        yield key, {"callable": ""}
        yield from _class(value, key)
    elif inspect.isfunction(value):
        yield key, {"callable": ""}
        yield from _arguments(value, key)
    else:
        yield key, {}


def _class(described: type, key: Key) -> Found:
    classes = [base for base in described.__mro__ if base.__module__ == described.__module__]
    classes += [base for base in described.__mro__ if base.__module__.startswith("provision.")]
    if issubclass(described, BaseException):
        for base in described.__mro__[1:-2]:
            yield (*key, f"subclass of {base.__name__}"), {}
    is_protocol = getattr(described, "_is_protocol", False)
    if not is_protocol and not issubclass(described, enum.Enum):
        constructor = described.__new__ if issubclass(described, tuple) else described.__init__  # type: ignore[misc]
        yield (*key, "()"), {}
        if inspect.isfunction(constructor):
            yield from _arguments(constructor, (*key, "()"), bound=True)
    names = {name for base in classes for name in (*vars(base), *inspect.get_annotations(base))}
    for name in (name for name in names if not name.startswith("_")):
        member = inspect.getattr_static(described, name, None)
        if new_name := getattr(member, "new_name", None):  # from deprecation.attribute
            member = inspect.getattr_static(described, new_name, None)
        function = getattr(member, "__func__", member)
        if not inspect.isfunction(function):
            yield (*key, name), {}
            continue
        # Users implement protocols, so a new method breaks their classes.
        yield (*key, name), {"callable": "", **({"required": ""} if is_protocol else {})}
        bound = not isinstance(member, staticmethod)
        yield from _arguments(function, (*key, name), bound=bound, by_name=not is_protocol)


def _arguments(function: Any, key: Key, *, bound: bool = False, by_name: bool = True) -> Found:
    """Describe arguments. provision calls the methods of a protocol by position."""
    old_keywords = getattr(function, "old_keywords", {})
    parameters = list(inspect.signature(function).parameters.values())[bound:]
    for position, parameter in enumerate(parameters, 1):
        if parameter.kind in (parameter.VAR_POSITIONAL, parameter.VAR_KEYWORD):
            yield (*key, "*" if parameter.kind is parameter.VAR_POSITIONAL else "**"), {}
            continue
        names = [
            parameter.name,
            *(old for old, new in old_keywords.items() if new == parameter.name),
        ]
        attributes = {}
        if parameter.kind is not parameter.KEYWORD_ONLY:
            attributes["position"] = str(position)
            if parameter.kind is parameter.POSITIONAL_ONLY or not by_name:
                names = [f"argument {position}"]
        if (types := set(str(parameter.annotation).split(" | "))) <= SIMPLE_TYPES:
            attributes["type"] = one_of(types)
        if parameter.default is parameter.empty:
            attributes["required"] = ""
            if len(names) > 1:
                attributes["also"] = one_of(names)
        for name in names:
            yield (*key, name), attributes
    yield from (((*key, old), {}) for old, new in old_keywords.items() if not new)
