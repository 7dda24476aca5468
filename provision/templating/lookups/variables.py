"""Lookups of variables, of hosts and of settings."""

import re
from functools import partial
from typing import Any

from jinja2.utils import missing

from provision.errors import TemplateError, did_you_mean
from provision.installed_ansible import how_to_install
from provision.templating.filters.lists import flatten
from provision.templating.lazy import finalize
from provision.templating.lookups.base import Lookup, Request
from provision.templating.plugins import PLUGINS
from provision.templating.undefined import UndefinedVariable
lazy from provision.inventory.model import Group, Host
lazy from provision.inventory.patterns import Matcher

_NO_DEFAULT = object()


def vars_(request: Request) -> list[Any]:
    """Return the values of variables by their names."""
    default = request.take(default=_NO_DEFAULT)["default"]
    values: list[Any] = []
    for name in flatten(request.terms):
        if not isinstance(name, str):
            raise TemplateError(f"Variable name must be 'str' not '{type(name).__name__}'")
        value = request.scope.lookup(name)
        if value is missing:
            if default is _NO_DEFAULT:
                failure = UndefinedVariable(f"No variable named '{name}' was found")
                raise failure.hinted_by(partial(did_you_mean, name, request.scope))
            value = default
        values.append(value)
    return values


def varnames(request: Request) -> list[Any]:
    """Return the names of variables that match regular expressions."""
    request.take()
    names: list[Any] = []
    for pattern in map(finalize, flatten(request.terms)):
        if not isinstance(pattern, str):
            raise TemplateError(
                f"Invalid setting identifier {pattern!r}: varnames needs regular expressions"
            )
        try:
            compiled = re.compile(pattern)
        except re.error as error:
            raise TemplateError(
                f"Unable to use '{pattern}' as a regular expression: {error}"
            ) from None
        names.extend(name for name in request.scope if compiled.search(name))
    return names


def inventory_hostnames(request: Request) -> list[Any]:
    """Return the names of the hosts that a pattern selects."""
    request.take()
    hosts: dict[str, Host] = {}
    groups: dict[str, Group] = {}
    for name, members in request.scope.get("groups", {}).items():
        groups[name] = Group(name)
        groups[name].hosts = [hosts.setdefault(member, Host(member)) for member in members]
    selected = Matcher(hosts, groups).match(request.texts(), strict=False)
    return [host.name for host in selected]


def config(request: Request) -> list[Any]:
    """Return settings by their names in Ansible.

    An installed ansible-core provides the settings that have no meaning in provision.
    """
    options = request.take(on_missing="error", plugin_type="", plugin_name="", show_origin=False)
    settings, names = request.scope.templar.settings, request.texts()
    needs_ansible = options["plugin_type"] or options["show_origin"]
    unknown_names = names if needs_ansible else [name for name in names if name not in settings]
    if unknown_names and (run := PLUGINS.lookup("ansible.builtin.config")):
        return list(run(request.terms, request.options, request.scope))
    if unknown_names and options["on_missing"] == "error":
        raise TemplateError(
            f"there is no setting '{unknown_names[0]}'",
            hint=did_you_mean(unknown_names[0], settings) or how_to_install("ansible.builtin"),
        )
    return [settings[name] for name in names if name not in unknown_names]


VARIABLES: dict[str, Lookup] = {
    "config": config,
    "vars": vars_,
    "varnames": varnames,
    "inventory_hostnames": inventory_hostnames,
}
