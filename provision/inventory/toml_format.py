"""Inventories in TOML format: tables as in YAML, except that ``children`` is a list of names.

https://docs.ansible.com/ansible/latest/plugins/inventory/toml.html
"""

import re
from typing import Any
lazy import tomllib

from provision.errors import InventoryError, Location
from provision.located import trust

_KEYS = ("hosts", "vars", "children")
_GROUP_TABLE = re.compile(r"^\s*\[[^\]]+\.(hosts|vars)\b", re.MULTILINE)


def parse_toml(text: str, file: str) -> dict[str, Any] | None:
    """Return the groups in the form of a YAML inventory, or None if the text may be INI.

    Raises:
        InventoryError: the text has tables of an inventory, but is not valid TOML.
    """
    at = Location(file)
    try:
        groups = tomllib.loads(text)
    except tomllib.TOMLDecodeError as error:
        if _GROUP_TABLE.search(text):
            raise InventoryError(f"this is not valid TOML: {error}", at=at) from None
        return None
    tables = {name: group for name, group in groups.items() if isinstance(group, dict)}
    if not any(key in group for group in tables.values() for key in _KEYS):
        return None
    for name, group in tables.items():
        if isinstance(group.get("hosts"), list):
            raise InventoryError(
                f"'hosts' of the group '{name}' must be a table, not a list",
                at=at,
                hint=f"write a table [{name}.hosts.NAME] for each host",
            )
        if isinstance(group.get("children"), list):
            group["children"] = dict.fromkeys(map(str, group["children"]))
    return dict(trust(tables, at))  # As in Ansible, other keys, such as a title, are no groups.
