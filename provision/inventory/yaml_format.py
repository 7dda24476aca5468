"""Inventories in YAML format: a mapping of groups with hosts, vars, and children.

https://docs.ansible.com/ansible/latest/plugins/inventory/yaml.html
"""

from typing import Any

from provision.errors import InventoryError, Location, did_you_mean
from provision.inventory.model import Group, InventoryData
from provision.inventory.variable_files import type_name
from provision.located import location_of

_KEYS = ("hosts", "vars", "children")


class PluginNeeded(InventoryError):
    """An inventory source is the configuration of an inventory plugin."""


def read_yaml(data: Any, file: str, inventory: InventoryData, *, in_folder: bool = False) -> None:
    """Add the hosts and groups of a parsed YAML inventory.

    Parameters:
        in_folder: whether the user has only named its folder, which may have files of variables.

    Raises:
        PluginNeeded: the file configures an inventory plugin.
        InventoryError: the data is not a mapping of groups, or a group has an unknown key.
    """
    at = location_of(data) or Location(file, 1, 1)
    if data is None or data == {}:
        inventory.warnings.append(f"the inventory {file} is empty")
        return
    if not isinstance(data, dict):
        raise InventoryError(
            f"a YAML inventory must be a mapping of groups, not a {type_name(data)}",
            at=at,
            hint="begin the file with 'all:' or the name of a group",
        )
    if plugin_at := plugin_location(data, file):
        raise PluginNeeded(f"this inventory needs the plugin '{data['plugin']}'", at=plugin_at)
    skipped = [name for name, body in data.items() if not isinstance(body, dict | None)]
    if in_folder and skipped:
        inventory.warnings.append(
            f"ignoring {', '.join(map(str, skipped))} in {file}, because an inventory has only "
            "groups; variables belong in group_vars"
        )
    for name, body in data.items():
        if not (in_folder and name in skipped):
            _read_group(name, body, _key_at(data, name) or at, inventory)


def plugin_location(data: Any, file: str) -> Location | None:
    """Return where a parsed file names an inventory plugin, or None if it is a plain inventory."""
    if not isinstance(data, dict) or isinstance(data.get("plugin"), dict | None):
        return None
    return _key_at(data, "plugin") or Location(file)


def _key_at(mapping: Any, key: Any) -> Location | None:
    return getattr(mapping, "key_at", {}).get(key)


def _read_group(name: Any, body: Any, at: Location, inventory: InventoryData) -> Group:
    if not isinstance(name, str):
        raise InventoryError(f"the group name {name!r} is not a string", at=at)
    group = inventory.group(name, at)
    if body is None:
        return group
    if not isinstance(body, dict):
        raise InventoryError(
            f"the group '{name}' must be a mapping, not a {type_name(body)}",
            at=location_of(body) or at,
            hint="write hosts, vars, or children below it",
        )
    for key in body:
        if key not in _KEYS:
            raise InventoryError(
                f"the group '{name}' has an unknown key '{key}'",
                at=_key_at(body, key),
                hint=did_you_mean(str(key), _KEYS)
                or "use hosts, vars, and children; other groups belong under children",
            )
    for variable, value in _entries(body, "vars", name).items():
        inventory.set_group_var(group, variable, value, _key_at(body["vars"], variable))
    # As in Ansible, the order in the file decides which value of a host's variable wins.
    for key in body:
        if key == "children":
            for child, child_body in _entries(body, key, name).items():
                child_at = _key_at(body[key], child) or at
                child_group = _read_group(child, child_body, child_at, inventory)
                inventory.add_child(group, child_group, child_at)
        elif key == "hosts":
            for entry, variables in _entries(body, key, name).items():
                _read_host(entry, variables, group, _key_at(body[key], entry) or at, inventory)
    return group


def _entries(body: dict[Any, Any], key: str, group: str) -> dict[Any, Any]:
    value = body.get(key)
    if value is None:
        return {}
    if isinstance(value, str) and key != "vars":
        return {value: None}
    if not isinstance(value, dict):
        raise InventoryError(
            f"'{key}' of the group '{group}' must be a mapping, not a {type_name(value)}",
            at=location_of(value) or _key_at(body, key),
            hint="write each entry as 'name:' on its own line, without a dash",
        )
    return value


def _read_host(
    entry: Any, variables: Any, group: Group, at: Location, inventory: InventoryData
) -> None:
    if not isinstance(entry, str):
        raise InventoryError(
            f"the host name {entry!r} is not a string", at=at, hint=f'quote it: "{entry}"'
        )
    if not isinstance(variables, dict | None):
        raise InventoryError(
            f"the variables of '{entry}' must be a mapping, not a {type_name(variables)}",
            at=location_of(variables) or at,
        )
    for name in variables or ():
        if not isinstance(name, str):
            raise InventoryError(
                f"the variable name {name!r} is not a string", at=_key_at(variables, name)
            )
    for host in inventory.add_entry(entry, group, at):
        host.vars = inventory.combine(host.vars, variables or {})
