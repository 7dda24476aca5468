"""Hide the values of vaults in the commands that print variables without running a playbook."""

from collections.abc import Mapping
from typing import Any

from provision.inventory import Host, Inventory
from provision.inventory.model import merge_variables
from provision.inventory.variable_files import EncryptedFiles
from provision.inventory.vault import Vault
from provision.located import VaultText
from provision.runner.masking import HIDDEN


class VariableMask:
    """Replaces the variables that are written in encrypted files, however short their values are.

    Attributes:
        has_hidden: whether it has replaced a value.
    """

    def __init__(self, *, is_on: bool) -> None:
        self.has_hidden = False
        self._is_on = is_on
        self._is_from_vault = EncryptedFiles().contain

    def __call__(self, variables: Mapping[str, Any]) -> Mapping[str, Any]:
        """Return variables as one file or inventory sets them, without the secret values."""
        if not (self._is_on and Vault.plaintexts):
            return variables
        has_encrypted_file = self._is_from_vault(variables)
        return {
            name: self._hidden(value, is_secret=has_encrypted_file or self._is_from_vault(name))
            for name, value in variables.items()
        }

    def of_host(self, inventory: Inventory, host: Host) -> Mapping[str, Any]:
        """Return the merged variables of a host without the secret values."""
        variables = inventory.variables(host)  # This decrypts the host's files.
        if not (self._is_on and Vault.plaintexts):
            return variables
        merged: dict[str, Any] = {}
        for _, layer in inventory.layers(host):
            masked = self(layer)
            merged = merge_variables(merged, masked) if inventory.merges else {**merged, **masked}
        return merged

    def _hidden(self, value: Any, *, is_secret: bool) -> Any:
        if isinstance(value, VaultText) or value is None:
            return value
        is_secret = is_secret or self._is_from_vault(value)
        if isinstance(value, Mapping):
            return {key: self._hidden(part, is_secret=is_secret) for key, part in value.items()}
        if isinstance(value, list | tuple):
            return [self._hidden(part, is_secret=is_secret) for part in value]
        self.has_hidden |= is_secret
        return HIDDEN if is_secret else value
