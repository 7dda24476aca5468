"""Read the playbooks and the inventory of `provision play`."""

import functools
from collections.abc import Mapping, Sequence
from contextlib import suppress
from dataclasses import replace
from pathlib import Path
from typing import Any

from provision.commands.cluster_inventory import WholeInventory, load_completed
from provision.errors import DataError, PlaybookError, TemplateError
from provision.inventory import Inventory
from provision.inventory.variable_files import read_yaml
from provision.invocation.ansible_cfg import AnsibleSettings
from provision.printing import echo
lazy from provision.commands.syntax_check import SyntaxCheck
lazy from provision.inventory import Vault
lazy from provision.playbook import load_playbook
lazy from provision.playbook.catalog import Catalog
lazy from provision.playbook.model import Playbook
lazy from provision.runner.catalog import catalog
lazy from provision.runner.connections.preconnect import preconnect
lazy from provision.runner.options import RunOptions
lazy from provision.runner.play.keywords import render_keywords
lazy from provision.runner.variables.vars_plugins import VarsPlugins
lazy from provision.templating import Templar
lazy from provision.templating.plugins import PLUGINS
lazy from provision.transport.pool import SessionPool


class PlaybookReader:
    """Read playbooks. The first one is parsed immediately, so that an error appears early.

    Parameters:
        vault: decrypts encrypted files.
        configured: contains the folders of roles, collections and modules.
        extra_vars: variables that the names of roles and imported files may contain. If they
            include ``groups``, the plays' hosts are rendered at once, and not when a play starts.
        strict: also refuse mistakes in tasks that may not run.

    Attributes:
        deferred: mistakes in tasks that may not run. Empty if ``strict`` is set.
        inventory_warnings: the warnings about the inventory that have been printed.

    Raises:
        PlaybookError: the first playbook is not valid YAML. The error also contains the mistakes in
            the other playbooks.
    """

    def __init__(
        self,
        paths: Sequence[Path],
        vault: Vault | None,
        configured: AnsibleSettings,
        extra_vars: Mapping[str, Any],
        strict: bool = False,
    ) -> None:
        self.deferred: list[PlaybookError] = []
        self.inventory_warnings: list[str] = []
        self._strict = strict
        self._variables = dict(extra_vars)
        self._has_fixed_groups = "groups" in extra_vars
        self._vault = vault
        self._configured = configured
        self._paths = paths = [self._find(path) for path in paths]
        self._parsed: dict[Path, Any] = {}
        kinds = ("callback", "filter", "lookup", "test", "vars")
        self._plugin_folders = {kind: configured.plugins(f"{kind}_plugins", kind) for kind in kinds}
        # The inventory and the fact cache may need plugins. Without plugins, Jinja is imported
        # later, while the hosts are connecting.
        if self._may_have_plugins():
            self._register_plugins()
        try:
            self._first = self._parsed[paths[0]] = read_yaml(paths[0], vault)
        except DataError:
            self.playbooks()
            raise

    def inventory(self, sources: Sequence[str], whole: WholeInventory | None = None) -> Inventory:
        """Return the inventory. Raises InventoryError."""
        inventory = load_completed(
            list(sources), self._configured, self._vault, whole, strict=self._strict
        )
        self._variables["groups"] = inventory.groups_map()
        for warning in inventory.warnings:
            echo(f"[WARNING]: {warning}", error=True)
            if warning not in self.inventory_warnings:
                self.inventory_warnings.append(warning)
        return inventory

    def playbooks(self) -> list[Playbook]:
        """Return the playbooks. Raises PlaybookError."""
        self._register_plugins()
        modules, roles = configured_catalog(self._configured), self._configured.roles_path
        playbooks = [
            load_playbook(
                path,
                modules,
                roles_path=roles,
                read=self._yaml,
                extra_vars=self._variables,
                deferred=None if self._strict else self.deferred,
            )
            for path in self._paths
        ]
        return list(map(self._with_hosts, playbooks)) if self._has_fixed_groups else playbooks

    def _with_hosts(self, playbook: Playbook) -> Playbook:
        """Return a playbook with its patterns rendered, except those that need a run's results."""
        templar, plays = Templar(vault=self._vault), list(playbook.plays)
        for index, play in enumerate(plays):
            with suppress(TemplateError):
                hosts = render_keywords(play, templar, {}, self._variables).hosts
                plays[index] = replace(play, hosts=hosts)
        return replace(playbook, plays=tuple(plays))

    def check_syntax(self) -> list[PlaybookError]:
        """Return mistakes that ``ansible-playbook --syntax-check`` accepts.

        Raises:
            PlaybookError: contains all other mistakes. With ``strict``, it contains all mistakes.
        """
        self._register_plugins()
        # Playbooks include many files more than once, and nothing changes them during the check.
        read = functools.cache(self._yaml)
        roles = self._configured.roles_path
        return SyntaxCheck(
            configured_catalog(self._configured), roles, read, self._variables, self._strict
        ).check(self._paths)

    def _find(self, path: Path) -> Path:
        """Return a playbook's file, given its path or its fully qualified name in a collection."""
        if path.exists() or path.name.count(".") < 2:
            return path
        collections = configured_catalog(self._configured).foreign.collections
        file = collections.playbook(str(path))
        if file is None and (hint := collections.playbook_hint(str(path))):
            raise PlaybookError(f"there is no playbook '{path}'", hint=hint)
        return file or path

    def use_vars_plugins(self, inventory: Inventory) -> None:
        """Add the variables of vars plugins to an inventory. Call this after ``playbooks``."""
        if self.has_vars_plugins():
            inventory.use_plugins(VarsPlugins(self._vault))

    def _may_have_plugins(self) -> bool:
        folders = [folder for folders in self._plugin_folders.values() for folder in folders]
        for path in self._paths:
            folders += [path.parent / "collections", *path.parent.glob("*_plugins")]
        return bool(self._configured.get("vars_enabled")) or any(map(Path.is_dir, folders))

    def _register_plugins(self) -> None:
        PLUGINS.configure(self._plugin_folders)
        for path in self._paths:
            PLUGINS.add(path.parent)

    def has_vars_plugins(self) -> bool:
        builtin_plugins = {"host_group_vars", "ansible.builtin.host_group_vars"}
        enabled_plugins = set(self._configured.get("vars_enabled", ())) - builtin_plugins
        return bool(enabled_plugins) or any(
            any(path.glob("*.py")) for path in PLUGINS.folders("vars")
        )

    def playbooks_while_connecting(
        self, inventory: Inventory, options: RunOptions, pool: SessionPool
    ) -> list[Playbook]:
        """Return the playbooks, and connect to the hosts of the first play at the same time."""
        # Vars plugins may change how hosts are reached.
        if self._may_have_plugins() and self.has_vars_plugins():
            return self.playbooks()
        with preconnect(self._paths[0], self._first, inventory, options, pool):
            return self.playbooks()

    def _yaml(self, path: Path) -> Any:
        return self._parsed.pop(path) if path in self._parsed else read_yaml(path, self._vault)


def configured_catalog(configured: AnsibleSettings) -> Catalog:
    """Return the module catalog with the configured search paths and rejected modules."""
    modules = catalog()
    modules.foreign.set_path(
        configured.get("collections_path"),
        configured.plugins("library", "modules"),
        configured.plugins("action_plugins", "action"),
    )
    modules.rejected = _rejected_modules(configured)
    modules.as_ansible = configured.as_ansible
    return modules


def _rejected_modules(configured: AnsibleSettings) -> frozenset[str]:
    """Return the names of the modules that playbooks must not use."""
    name = configured.get("plugin_filters_cfg")
    path = Path(name or "/etc/ansible/plugin_filters.yml")
    if not path.exists():
        if name:
            echo(f"[WARNING]: no module is rejected: {path} does not exist", error=True)
        return frozenset()
    filters = read_yaml(path, None)
    names = filters.get("module_rejectlist") if isinstance(filters, dict) else None
    return frozenset(map(str, names or ()))
