"""Vars plugins, which add variables to the hosts and groups of an inventory.

They are written for ansible-core's classes, so they need an installed ansible-core.

https://docs.ansible.com/ansible/latest/plugins/vars.html
"""

import functools
from collections.abc import Mapping
from importlib import import_module
from pathlib import Path
from typing import Any

from provision.errors import InventoryError
from provision.installed_ansible import how_to_install
from provision.inventory import Group, Host
from provision.inventory.vault import Vault
from provision.located import trust
from provision.templating.plugin_values import without_marks
from provision.templating.plugins import PLUGINS


class VarsPlugins:
    """Returns the variables of the user's plugins for a folder and a host or group.

    Raises:
        InventoryError: ansible-core is not installed.
    """

    def __init__(self, vault: Vault | None) -> None:
        loader = PLUGINS.loader("vars")
        if loader is None:
            raise InventoryError(
                "vars plugins need ansible-core", hint=how_to_install("ansible.builtin")
            )
        enabled = import_module("ansible.constants").VARIABLE_PLUGINS_ENABLED
        plugins = {
            plugin.ansible_name: plugin for plugin in loader.all() if _is_enabled(plugin, enabled)
        }
        for name in enabled:
            if plugin := loader.get(name):
                plugins.setdefault(plugin.ansible_name, plugin)
        plugins.pop("ansible.builtin.host_group_vars", None)  # provision reads these files itself
        self._plugins = plugins
        self._files = _file_loader(vault)
        self._layers = functools.cache(self._run_plugins)  # many hosts are in the same groups

    def __call__(self, folder: Path, entity: Host | Group) -> list[tuple[str, Mapping[str, Any]]]:
        return self._layers(folder, "host" if isinstance(entity, Host) else "group", entity.name)

    def _run_plugins(
        self, folder: Path, kind: str, name: str
    ) -> list[tuple[str, Mapping[str, Any]]]:
        entity = getattr(import_module(f"ansible.inventory.{kind}"), kind.capitalize())(name)
        layers = []
        for plugin_name, plugin in self._plugins.items():
            try:
                variables = _convert(plugin.get_vars(self._files, str(folder.absolute()), [entity]))
            except Exception as error:  # noqa: BLE001 - foreign code may raise anything
                raise InventoryError(f"the vars plugin '{plugin_name}' failed: {error}") from None
            layers.append((f"vars plugin {plugin_name}", variables))
        return layers


def _file_loader(vault: Vault | None) -> Any:
    """Return ansible-core's file loader, configured with the vault passwords."""
    loader = import_module("ansible.parsing.dataloader").DataLoader()
    if vault is not None:
        api = import_module("ansible.parsing.vault")
        secrets = [(name, api.VaultSecret(secret)) for name, secret in vault.secrets.items()]
        loader.set_vault_secrets(secrets)
        if not api.VaultSecretsContext.current(optional=True):
            api.VaultSecretsContext.initialize(api.VaultSecretsContext(secrets))
    return loader


def _convert(value: Any) -> Any:
    """Return a plugin's data. As under Ansible, text is a template only if the plugin trusts it."""
    if isinstance(value, Mapping):
        return {without_marks(key): _convert(item) for key, item in value.items()}
    if isinstance(value, list | tuple):
        return [_convert(item) for item in value]
    if isinstance(value, import_module("ansible.parsing.vault").EncryptedString):
        value = str(value)
    is_trusted = import_module("ansible.template").is_trusted_as_template(value)
    return trust(without_marks(value)) if is_trusted else without_marks(value)


def _is_enabled(plugin: Any, enabled: list[str]) -> bool:
    """Return whether a plugin is enabled. Most are enabled by default."""
    legacy_setting = getattr(plugin, "REQUIRES_WHITELIST", False)
    return not getattr(plugin, "REQUIRES_ENABLED", legacy_setting) or plugin.ansible_name in enabled
