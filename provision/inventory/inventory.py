"""The inventory: hosts, groups, and the variables of each host with Ansible's precedence.

https://docs.ansible.com/ansible/latest/reference_appendices/config.html#variable-precedence
"""

import copy
from collections.abc import Callable, Iterable, Mapping, Sequence
from pathlib import Path
from typing import Any

from provision import text_files
from provision.errors import DataError, InventoryError, Location
from provision.inventory.model import Group, Host, InventoryData
from provision.inventory.patterns import LOCALHOST, Matcher, split_pattern
from provision.inventory.variable_files import VariableFolder
from provision.inventory.vault import Vault
lazy from provision.inventory.consul import ClusterConsul
lazy from provision.inventory.rehearsal import Rehearsal
lazy from provision.transport.target import Target

VarsPlugins = Callable[[Path, Host | Group], list[tuple[str, Mapping[str, Any]]]]
"""Takes an inventory or playbook folder and a host or group, and returns layers of variables."""

Layers = list[tuple[str, Mapping[str, Any]]]
"""Pairs of a label and variables, lowest precedence first."""


class Inventory:
    """Hosts and groups with their variables. ``load_inventory`` creates it.

    Parameters:
        folders: the folders that contain group_vars and host_vars, in the order of the sources.

    Attributes:
        sources: the inventory sources, as given to ``load_inventory``.
        hosts: the hosts by name, in the order of the sources.
        groups: the groups by name, including ``all`` and ``ungrouped``.
        confined_to: the only machines to which playbooks connect, by name; None for any.
        rehearsal: the servers whose places these machines take; None if they take none.
        consul: the tokens of the cluster's Consul; None without a cluster, or without ACLs.
        left_out: the hosts that are in ``groups`` and ``hostvars``, but that no pattern selects.
        has_optional_passwords: whether a password that cannot be rendered counts as not set.
    """

    def __init__(
        self,
        data: InventoryData,
        folders: Sequence[Path] = (),
        vault: Vault | None = None,
        sources: Sequence[str] = (),
    ) -> None:
        self.sources = tuple(sources)
        self._data = data
        self.hosts: dict[str, Host] = data.hosts
        self.groups: dict[str, Group] = data.groups
        self.vault = vault
        self.confined_to: Mapping[str, Target] | None = None
        self.rehearsal: Rehearsal | None = None
        self.consul: ClusterConsul | None = None
        self.left_out: set[str] = set()
        self.has_optional_passwords = False
        self._source_folders = [VariableFolder(folder, vault) for folder in folders]
        self._playbook_folders: list[VariableFolder] = []
        self._matcher = Matcher(self.hosts, self.groups)
        self._variables: dict[str, dict[str, Any]] = {}
        self._groups_map: dict[str, list[str]] | None = None
        self._additions: list[Callable[[], object]] = []
        self._plugins: VarsPlugins = lambda folder, entity: []
        self._ignored_files: set[str] = set()
        self._layer_changes: list[Callable[[Host, Layers], Layers]] = []
        self._arrange: Callable[[InventoryData], InventoryData] | None = None

    @property
    def warnings(self) -> list[str]:
        """Return warnings about probable mistakes in the sources and variable files."""
        folders = [*self._source_folders, *self._playbook_folders]
        file_warnings = [warning for folder in folders for warning in folder.ignored_files()]
        return [*self._data.warnings, *file_warnings]

    @property
    def playbook_folders(self) -> list[Path]:
        """Return the folder of the last ``load_adjacent``, if there was one."""
        return [folder.folder for folder in self._playbook_folders]

    @property
    def merges(self) -> bool:
        """Return whether dictionaries that are set in several places are merged."""
        return self._data.merges

    @property
    def is_arranged(self) -> bool:
        """Return whether ``arrange`` has changed the hosts and groups of the sources."""
        return self._arrange is not None

    def new_data(self) -> InventoryData:
        """Return an empty inventory with the same settings, to read the sources again."""
        return self._data.new()

    def match(self, pattern: str | Sequence[str], *, strict: bool = False) -> list[Host]:
        """Return the hosts that a pattern selects, each once and in Ansible's order.

        Parameters:
            pattern: a pattern such as ``web:&staging:!web3``, ``*.example.org``, ``~regex``, or
                ``web[0]``, or a list of patterns. It can select ``localhost`` even if no source
                names it.
            strict: reject names that are neither a host nor a group.

        Raises:
            InventoryError: the pattern is invalid, or a name is unknown and ``strict`` is set.
        """
        hosts = self._matcher.match(pattern, strict)
        if not self.left_out:
            return hosts
        left_out = self._left_out_of(pattern)
        return [host for host in hosts if host.name not in left_out]

    def match_left_out(self, pattern: str | Sequence[str]) -> list[str]:
        """Return the names of the hosts that a pattern would select if they were not left out."""
        left_out = self._left_out_of(pattern)
        hosts = self._matcher.match(pattern, strict=False) if left_out else []
        return [host.name for host in hosts if host.name in left_out]

    def _left_out_of(self, pattern: str | Sequence[str]) -> set[str]:
        """A pattern that names localhost selects it, whether or not an inventory lists it."""
        return self.left_out - set(split_pattern(pattern)).intersection(LOCALHOST)

    def unknown_names(self, pattern: str | Sequence[str]) -> list[tuple[str, str | None]]:
        """Return the names in a pattern that are neither a host nor a group, each with a hint."""
        return self._matcher.unknown_names(pattern)

    def limit(self, pattern: str, *, strict: bool = True) -> set[str]:
        """Return the names of the hosts that ``--limit`` selects.

        Parameters:
            pattern: as for ``match``. ``@FILE`` reads patterns from a file, one per line.
            strict: reject names that are neither a host nor a group.

        Raises:
            InventoryError: the pattern is invalid or unknown, or the file cannot be read.
        """
        return {host.name for host in self.match(self.limit_terms(pattern), strict=strict)}

    @staticmethod
    def limit_terms(pattern: str) -> list[str]:
        """Return the terms of ``--limit``, with those in the files that it names."""
        terms: list[str] = []
        for term in split_pattern(pattern):
            terms.extend(_read_limit_file(Path(term[1:])) if term.startswith("@") else [term])
        return terms

    def add_host(
        self, name: str, groups: Iterable[str] = (), vars: Mapping[str, Any] | None = None
    ) -> bool:
        """Add a host or extend it, for the module add_host.

        Returns:
            whether the inventory changed.
        """
        variables = dict(vars or {})
        groups = list(groups)
        self.left_out.discard(name)
        self._additions.append(lambda: self._add_host(name, groups, variables))
        return self._add_host(name, groups, variables)

    def _add_host(self, name: str, groups: Iterable[str], variables: Mapping[str, Any]) -> bool:
        is_new = name not in self.hosts
        host = self._data.host(name)
        size_before = self._size([host])
        if is_new:  # as in Ansible, `all` lists it before the hosts of the child groups
            self.groups["all"].add_host(host)
        own_groups = [self._data.group(group) for group in groups]
        for group in own_groups:
            group.add_host(host)
        changed = any(
            key not in host.vars or host.vars[key] != value for key, value in variables.items()
        )
        host.vars.update(variables)
        self._update([host], own_groups)
        return is_new or changed or size_before != self._size([host])

    def add_group(self, name: str, hosts: Iterable[str] = (), parents: Iterable[str] = ()) -> bool:
        """Add a group or extend it, for the module group_by.

        Returns:
            whether the inventory changed.
        """
        hosts, parents = list(hosts), list(parents)
        # A refresh can remove some of the hosts.
        self._additions.append(
            lambda: self._add_group(name, [host for host in hosts if host in self.hosts], parents)
        )
        return self._add_group(name, hosts, parents)

    def _add_group(self, name: str, hosts: Iterable[str], parents: Iterable[str]) -> bool:
        count_before = len(self.hosts), len(self.groups)
        group = self._data.group(name)
        members = [self._data.host(host) for host in hosts]
        size_before = self._size([group, *members])
        parent_groups = [self._data.group(parent) for parent in parents if parent != "all"]
        for parent in parent_groups:
            self._data.add_child(parent, group)
        for host in members:
            if group not in host.all_groups():
                group.add_host(host)
        self._update(members, [group, *parent_groups])
        is_new = count_before != (len(self.hosts), len(self.groups))
        return is_new or size_before != self._size([group, *members])

    @staticmethod
    def _size(members: Iterable[Host | Group]) -> int:
        """Return how many groups directly contain these members, without the automatic groups."""
        return sum(
            group.name not in ("all", "ungrouped")
            for member in members
            for group in (member.groups if isinstance(member, Host) else member.parents)
        )

    def replace(self, data: InventoryData) -> None:
        """Replace the hosts and groups, and repeat all calls of ``add_host`` and ``add_group``."""
        self._data = self._arrange(data) if self._arrange else data
        self.hosts, self.groups = self._data.hosts, self._data.groups
        self._matcher = Matcher(self.hosts, self.groups)
        self._update()
        for add in self._additions:
            add()

    def arrange(self, arrange: Callable[[InventoryData], InventoryData]) -> None:
        """Pass the hosts and groups through a function, now and after each ``replace``."""
        self._arrange = arrange
        self.replace(self._data)

    def beside(self, other: Inventory) -> Inventory:
        """Return a view of this inventory with the playbook folder and vars plugins of another."""
        view = copy.copy(self)
        view._playbook_folders = other._playbook_folders
        view._plugins = other._plugins
        view._variables = {}
        return view

    def load_adjacent(self, directory: Path) -> None:
        """Use the group_vars and host_vars next to a playbook. They override the inventory's.

        They also replace those of the previous playbook.
        """
        current_folders = [folder.folder.absolute() for folder in self._playbook_folders]
        if current_folders != [directory.absolute()]:
            self._playbook_folders = [VariableFolder(directory, self.vault)]
            self._variables.clear()

    def ignore_file(self, path: Path) -> None:
        """Leave out the variables of one file in ``group_vars`` or ``host_vars``."""
        self._ignored_files.add(str(path))
        self._variables.clear()

    def use_plugins(self, plugins: VarsPlugins) -> None:
        """Use the variables of vars plugins. Variable files in the same folder override them."""
        self._plugins = plugins
        self._variables.clear()

    def change_layers(self, change: Callable[[Host, Layers], Layers]) -> None:
        """Pass the layers of each host through one more function, which can change variables."""
        self._layer_changes.append(change)
        self._variables.clear()

    def layers(self, host: Host) -> list[tuple[str, Mapping[str, Any]]]:
        """Return all variables of a host by their origin, lowest precedence first.

        Returns:
            pairs of a label and variables. The label is the path of a variable file, or a text
            such as ``group web (inventory)``.
        """
        all_group = self.groups["all"]
        other_groups = [group for group in host.all_groups() if group is not all_group]
        layers: list[tuple[str, Mapping[str, Any]]] = [
            (f"group {group.name} (inventory)", group.vars)
            for group in (all_group, *other_groups)
            if group.vars
        ]
        folders = (*self._source_folders, *self._playbook_folders)
        for groups in ([all_group], other_groups):
            for folder in folders:
                for group in groups:
                    layers += self._plugins(folder.folder, group)
                    layers += [(str(path), data) for path, data in folder.of_group(group.name)]
        if host.vars:
            layers.append((f"host {host.name} (inventory)", host.vars))
        for folder in folders:
            layers += self._plugins(folder.folder, host)
            layers += [(str(path), data) for path, data in folder.of_host(host.name)]
        layers = [(label, data) for label, data in layers if label not in self._ignored_files]
        for change in self._layer_changes:
            layers = change(host, layers)
        return layers

    def variables(self, host: Host) -> dict[str, Any]:
        """Return the merged variables of a host. Do not change the result, which is cached.

        Dictionaries of the same name replace each other, unless the inventory merges them.
        """
        variables = self._variables.get(host.name)
        if variables is None:
            variables = {}
            for _, layer in self.layers(host):
                variables = self._data.combine(variables, layer)
            self._variables[host.name] = variables
        return variables

    def group_names(self, host: Host) -> list[str]:
        """Return the names of a host's groups and their ancestors except ``all``, sorted."""
        return sorted(group.name for group in host.all_groups() if group.name != "all")

    def groups_map(self) -> dict[str, list[str]]:
        """Return the host names of all groups, including those in their descendants.

        Do not change the result, which is cached.
        """
        if self._groups_map is None:
            self._groups_map = {
                name: [host.name for host in group.members()] for name, group in self.groups.items()
            }
        return self._groups_map

    def _update(self, hosts: list[Host] | None = None, groups: list[Group] | None = None) -> None:
        """Complete the relations of the changed hosts and groups, and clear the caches."""
        self._data.complete(hosts, groups)
        self._variables.clear()
        self._groups_map = None


def _read_limit_file(path: Path) -> list[str]:
    try:
        lines = text_files.decode(text_files.read_bytes(path), str(path)).splitlines()
    except DataError as error:
        raise InventoryError(error.message, at=error.at, hint=error.hint) from None
    except OSError as error:
        reason = error.strerror
        if isinstance(error, IsADirectoryError):
            reason = "it must be a file"
        raise InventoryError(
            f"cannot read this limit file: {reason}", at=Location(str(path))
        ) from None
    return [term for line in lines for term in split_pattern(line)]
