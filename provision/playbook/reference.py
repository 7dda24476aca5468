"""Find Ansible's module for a task that is valid, but that provision's own module cannot run."""

import functools
from collections.abc import Mapping
from importlib import import_module
from pathlib import Path
from typing import Any

from provision.agent.catalog import resolve
from provision.agent.spec import ArgumentError, Spec
from provision.installed_ansible import how_to_install, installed_ansible
from provision.playbook.catalog import Catalog
from provision.playbook.foreign import ForeignSpec
from provision.templating import is_template
from provision.templating.plugins import PLUGINS

_ACTIONS = ("package", "template")
"""Actions that only call a module. Ansible's versions of the others cannot change this run."""
_EQUIVALENT = frozenset(
    {"apt", "apt_repository", "command", "dnf", "package", "package_facts", "ping", "service"}
    | {"setup", "shell", "slurp"}
)
"""Modules that turn off their own tolerances, or have none."""


def is_stricter(spec: Spec, args: Mapping[str, Any]) -> bool:
    """Return whether Ansible's module may fail or report a change where provision's does not."""
    if spec.name in ("copy", "template"):
        return bool(args.get("remote_src") or args.get("attributes"))
    return spec.name not in _EQUIVALENT and _is_replaceable(spec)


def find(spec: Spec, catalog: Catalog) -> ForeignSpec | None:
    """Return Ansible's module of the same name, or None if it is not installed."""
    if not _is_replaceable(spec) or installed_ansible() is None:
        return None
    other = catalog.foreign.find(catalog.foreign.current_name(spec.fqcn))
    return None if other is None or other.refusal else other


def find_accepting(
    spec: Spec, args: Mapping[str, Any], error: ArgumentError, catalog: Catalog
) -> ForeignSpec | None:
    """Return Ansible's module if it documents the arguments that provision's has refused.

    A typo is therefore still found before the run starts.
    """
    other = find(spec, catalog) if error.unsupported else None
    if other is None or not _are_documented(args, _options(other.path, other.collection)):
        return None
    return other


def hint_for(spec: Spec, error: ArgumentError, catalog: Catalog) -> str | None:
    """Return the hint of an error, and how to get Ansible's module if that would help."""
    if error.param in dict(spec.refused) and find(spec, catalog) is None:
        return "; ".join(filter(None, (error.hint, install_hint(spec))))
    return error.hint


def install_hint(spec: Spec) -> str | None:
    """Return how to get Ansible's module of the same name, or None if it could not be used."""
    if not _is_replaceable(spec):
        return None
    return (
        f"Ansible's module runs such a task if it is installed; {how_to_install(spec.collection)}"
    )


def _is_replaceable(spec: Spec) -> bool:
    if isinstance(spec, ForeignSpec) or spec.name == "async_status":
        return False
    return spec.name in _ACTIONS or resolve(spec.fqcn) is not None


@functools.cache
def _options(path: Path, collection: str) -> Mapping[str, Any]:
    """Return the documented options of a module, including those that it shares with others."""
    fragments = PLUGINS.loader("fragment")
    if fragments is None:  # ansible-core is too old
        return {}
    try:
        documentation, *_ = import_module("ansible.utils.plugin_docs").get_docstring(
            str(path), fragments, collection_name=collection, plugin_type="module"
        )
    except import_module("ansible.errors").AnsibleError:
        return {}
    options: Mapping[str, Any] = (documentation or {}).get("options") or {}
    return options


def _are_documented(args: Mapping[str, Any], options: Mapping[str, Any]) -> bool:
    by_name = {
        alias: option
        for name, option in options.items()
        for alias in (name, *(option.get("aliases") or ()))
    }
    return all(name in by_name and _is_valid(value, by_name[name]) for name, value in args.items())


def _is_valid(value: Any, option: Mapping[str, Any]) -> bool:
    if isinstance(value, list):
        return all(_is_valid(item, option) for item in value)
    if isinstance(value, dict):
        return not option.get("suboptions") or _are_documented(value, option["suboptions"])
    if value is None or isinstance(value, bool) or is_template(value) or not option.get("choices"):
        return True
    words = str(value).split(",") if option.get("type") == "list" else [str(value)]
    return {str(choice) for choice in option["choices"]}.issuperset(words)
