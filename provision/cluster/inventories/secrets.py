"""Find the variables whose rendered values come from a vault."""

from collections.abc import Callable, Mapping
from functools import cache
from pathlib import Path
from typing import Any

from provision.cluster.inventories import source
from provision.errors import TemplateError
from provision.inventory import Host, Inventory
from provision.inventory.vault import HEADER, is_encrypted
from provision.located import VaultText, location_of


def from_vault(
    inventory: Inventory,
    host: Host,
    extra: Mapping[str, Any],
    rendered: Mapping[str, Any],
    facts: Callable[[str], Mapping[str, Any]] = lambda name: {},
) -> list[str]:
    """Return the names of the rendered variables that cannot get their values without a vault.

    The other parameters are those of ``source.scope_of``.
    """

    @cache
    def is_encrypted_file(path: str) -> bool:
        try:
            with Path(path).open("rb") as file:
                return is_encrypted(file.read(len(HEADER)))
        except OSError:
            return False

    def locked(*layers: Mapping[str, Any]) -> dict[str, Any]:
        """Return the variables from encrypted files, with values that cannot be decrypted."""
        places = {
            name: location_of(value) or location_of(name)  # A number has no location.
            for layer in layers
            for name, value in layer.items()
        }
        secret = (name for name, at in places.items() if at and is_encrypted_file(at.file))
        return dict.fromkeys(secret, VaultText(HEADER))

    def overrides(name: str) -> dict[str, Any]:
        other = inventory.hosts.get(name) or Host(name)
        layers = [variables for _, variables in inventory.layers(other)]
        return {**locked(*layers), **facts(name)}

    scope = source.scope_of(inventory, host, {**extra, **locked(extra)}, None, overrides)

    def needs_vault(name: str) -> bool:
        try:
            return bool(scope[name] != rendered[name])
        except TemplateError:
            return True

    return [name for name in rendered if needs_vault(name)]
