"""Read the passwords of a cluster's command from options, ansible.cfg and the environment."""

import os
import sys
import threading
from collections.abc import Callable
from dataclasses import dataclass, field
from pathlib import Path
from typing import TYPE_CHECKING, Any

from provision.cluster.inventories.passwords import Passwords
lazy from provision.inventory.vault import LazyVault, Vault
lazy from provision.invocation.ansible_cfg import AnsibleSettings, read_settings
lazy from provision.invocation.vault_passwords import (
    configured_vault,
    password_from,
    prompt,
    vault_from,
)
lazy from provision.runner.options import RunOptions

if TYPE_CHECKING:
    from provision.inventory import Inventory


@dataclass(eq=False, repr=False)
class CommandPasswords(Passwords):
    """Passwords from the options, or else from ansible.cfg and the environment on first use.

    Parameters:
        is_adopting: the user has named the inventories for this command.
        keeps_inventories: read each inventory once, even if the command adopts nothing.
    """

    is_adopting: bool = False
    keeps_inventories: bool = field(default=False, kw_only=True)
    _results: dict[tuple[str, bool], Any] = field(default_factory=dict)
    _inventories: dict[str, Inventory] = field(default_factory=dict)
    _lock: threading.RLock = field(default_factory=threading.RLock)

    def __reduce__(self) -> tuple[type[CommandPasswords], tuple[Any, ...]]:
        """Give another process only the passwords, and nothing that was read with them."""
        vault = self.vault and Vault(self.vault.secrets)
        return CommandPasswords, (self.password, self.become_password, vault)

    def loaded(self, inventory: str, load: Callable[[], Inventory]) -> Inventory:
        """Give `up` the same servers and variables throughout, even if a script lists them."""
        reads_once = self.is_adopting or self.keeps_inventories
        if not reads_once or inventory not in self._inventories:
            self._inventories[inventory] = load()
        return self._inventories[inventory]

    def take(self, option: str, value: Any) -> None:
        """Read or ask for the password of an option, before the command shows its progress."""
        if option == "become_password_file":
            self.become_password = password_from(value, "become")
        elif option == "connection_password_file":
            self.password = password_from(value, "connection")
        elif option == "ask_become_pass":
            self.become_password = self.become_password or _prompt("become")
        elif option == "ask_pass":
            self.password = self.password or _prompt("connection")
        else:
            arguments: dict[str, Any] = {"vault_files": (), "vault_ids": (), option: value}
            vault = vault_from(**{"ask_vault_pass": False, **arguments})
            secrets = dict(self.vault.secrets) if self.vault else {}
            for name, secret in vault.secrets.items() if vault else ():
                secrets[f"{name}-{len(secrets) + 1}" if name in secrets else name] = secret
            self.vault = Vault(secrets)

    def for_login(self, inventory: str) -> str | None:
        return self.password or self._configured_password(inventory, "connection", "ask_pass")

    def for_become(self, inventory: str) -> str | None:
        return (
            self.become_password
            or self._configured_password(inventory, "become", "become_ask_pass")
            or self._configured(inventory).get("become_pass")
        )

    def for_vault(self, inventory: str) -> Vault | None:

        def read() -> Vault | None:
            return configured_vault(self._configured(inventory))

        return self.vault or LazyVault(lambda: self._once("vault", inventory, read))

    def connection_defaults(self, inventory: str) -> RunOptions:
        configured = self._configured(inventory)
        transport = configured.get("transport")
        return RunOptions(
            remote_user=configured.get("remote_user"),
            private_key=configured.get("private_key_file"),
            connection=None if transport == "smart" else transport,
            become_method=configured.get("become_method"),
            timeout=configured.get("timeout"),
            connection_variables=configured.variables,
        )

    def inventory_settings(self, inventory: str) -> dict[str, Any]:
        configured = self._configured(inventory)
        return {
            "merges": configured.get("hash_behaviour") == "merge",
            "group_names": configured.get("transform_invalid_group_chars", "ignore"),
        }

    def _configured_password(self, inventory: str, kind: str, flag: str) -> str | None:
        def read() -> str | None:
            configured = self._configured(inventory)
            if file := configured.get(f"{kind}_password_file"):
                return password_from(file, kind)
            # A script that needs no password must not fail because of a setting for playbooks.
            return _prompt(kind) if configured.get(flag) and sys.stdin.isatty() else None

        password: str | None = self._once(kind, inventory, read)
        return password

    def _configured(self, inventory: str) -> AnsibleSettings:
        is_trusted = self._is_trusted(inventory)
        configured: AnsibleSettings = self._once(
            "settings",
            inventory,
            lambda: read_settings(os.environ, trust_folder=is_trusted, warn=False),
        )
        return configured

    def _is_trusted(self, inventory: str) -> bool:
        """Return whether the current folder's ansible.cfg, which can name programs, applies."""
        return bool(inventory) and (self.is_adopting or Path(inventory).is_relative_to(Path.cwd()))

    def _once(self, name: str, inventory: str, read: Callable[[], Any]) -> Any:
        key = (name, self._is_trusted(inventory))
        with self._lock:
            if key not in self._results:
                self._results[key] = read()
            return self._results[key]


def _prompt(kind: str) -> str:
    label = "BECOME password" if kind == "become" else "SSH password"
    return prompt(label, f"--{kind}-password-file")
