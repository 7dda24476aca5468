"""Hosts and groups, and their relations."""

import re
from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any

from provision.errors import InventoryError, Location
from provision.inventory.hostnames import expand_entry

PRIORITY = "ansible_group_priority"
MAX_HOSTS = 500_000
"""The maximum size of an inventory. A few lines with ranges could otherwise fill the memory."""


@dataclass(slots=True, eq=False)
class Host:
    """A host of the inventory.

    Parameters:
        groups: the groups that contain the host directly.
        vars: the variables from inventory sources, without those from host_vars.
        source: the inventory source that named the host first.
        implicit: whether this is the implicit ``localhost``, which is in no source or group.
    """

    name: str
    groups: list[Group] = field(default_factory=list)
    vars: dict[str, Any] = field(default_factory=dict)
    source: str | None = None
    implicit: bool = False
    at: Location | None = None

    def __repr__(self) -> str:
        return f"Host({self.name!r})"

    def all_groups(self) -> list[Group]:
        """Return the host's groups and their ancestors, the lowest precedence first.

        The precedence of their variables depends on depth, priority, and name, in this order.
        """
        groups = {ancestor.name: ancestor for group in self.groups for ancestor in group.lineage()}
        return sorted(groups.values(), key=lambda group: (group.depth, group.priority, group.name))


@dataclass(slots=True, eq=False)
class Group:
    """A group of the inventory.

    Parameters:
        vars: the variables from inventory sources, without those from group_vars.
        priority: ``ansible_group_priority``. Of groups with the same depth, the highest wins.
        depth: the length of the longest path from ``all`` to this group.
        hosts: the hosts that the group contains directly.
    """

    name: str
    vars: dict[str, Any] = field(default_factory=dict)
    priority: int = 1
    depth: int = 0
    children: list[Group] = field(default_factory=list)
    parents: list[Group] = field(default_factory=list)
    hosts: list[Host] = field(default_factory=list)
    at: Location | None = None

    def __repr__(self) -> str:
        return f"Group({self.name!r})"

    def lineage(self) -> Iterator[Group]:
        """Yield the group and its ancestors, each once, nearest first."""
        return _breadth_first(self, lambda group: group.parents)

    def members(self) -> list[Host]:
        """Return the hosts of the group and its descendants, each once, in inventory order."""
        hosts: dict[str, Host] = {}
        for group in _breadth_first(self, lambda group: group.children):
            for host in group.hosts:
                hosts.setdefault(host.name, host)
        return list(hosts.values())

    def contains(self, other: Group) -> bool:
        """Return whether ``other`` is this group or one of its descendants."""
        return any(group is self for group in other.lineage())

    def add_child(self, child: Group) -> None:
        """Add a child group. The caller has checked that this does not form a cycle."""
        if self in child.parents:
            return
        self.children.append(child)
        child.parents.append(self)
        child.increase_depth(self.depth + 1)

    def increase_depth(self, depth: int) -> None:
        """Set the depth to at least this value, and update the descendants."""
        queue = [(self, depth)]
        while queue:
            group, minimum = queue.pop()
            if minimum > group.depth:
                group.depth = minimum
                queue.extend((child, minimum + 1) for child in group.children)

    def add_host(self, host: Host) -> None:
        """Add a host to this group."""
        # Search the host's groups, which are few, instead of the group's hosts, which can be many.
        if self not in host.groups:
            self.hosts.append(host)
            host.groups.append(self)

    def remove_host(self, host: Host) -> None:
        """Remove a host from this group."""
        if self in host.groups:
            self.hosts.remove(host)
            host.groups.remove(self)


class InventoryData:
    """The hosts and groups of all inventory sources, by name and in the order of the sources.

    Parameters:
        merges: merge dictionaries that are set in several places, instead of replacing them.
        group_names: as for ``load_inventory``.

    Attributes:
        source: the inventory source that is being read.
        ignored_extensions, ignored_patterns: as for ``load_inventory``.
        warnings: probable mistakes in the sources.
    """

    def __init__(self, merges: bool = False, group_names: str = "ignore") -> None:
        self.merges = merges
        self.group_names = group_names
        self.hosts: dict[str, Host] = {}
        self.groups: dict[str, Group] = {}
        self.source: str | None = None
        self.ignored_extensions: Sequence[str] | None = None
        self.ignored_patterns: Sequence[str] = ()
        self.warnings: list[str] = []
        self.group("all").add_child(self.group("ungrouped"))

    def new(self) -> InventoryData:
        """Return an empty inventory with the same settings."""
        data = InventoryData(self.merges, self.group_names)
        data.ignored_extensions = self.ignored_extensions
        data.ignored_patterns = self.ignored_patterns
        return data

    def group(self, name: str, at: Location | None = None) -> Group:
        """Return a group, and create it if necessary."""
        if not name or not isinstance(name, str):
            raise InventoryError(f"{name!r} is not a group name", at=at)
        name = self.group_name(name)
        return self.groups.setdefault(name, Group(name, at=at))

    def group_name(self, name: str) -> str:
        """Return the name that a group gets, whose invalid characters may be replaced."""
        if self.group_names == "ignore":
            return name
        valid_name = re.sub(r"^\d|\W", "_", name)
        if valid_name == name:
            return name
        replaces = self.group_names != "never"
        if self.group_names != "silently":
            action = "and automatically replaced" if replaces else "but not replaced"
            warning = f"Invalid characters were found in group names {action}: {name}"
            if warning not in self.warnings:
                self.warnings.append(warning)
        return valid_name if replaces else name

    def host(self, name: str, at: Location | None = None) -> Host:
        """Return a host, and create it if necessary."""
        if not name or not isinstance(name, str):
            raise InventoryError(
                f"{name!r} is not a host name",
                at=at,
                hint=f'quote it: "{name}"' if name is not None else None,
            )
        return self.hosts.setdefault(name, Host(name, source=self.source, at=at))

    def add_entry(self, entry: str, group: Group, at: Location | None = None) -> list[Host]:
        """Add the hosts of an entry such as ``web[1:3]:2222`` to a group."""
        names, port = expand_entry(entry, at)
        new_hosts = sum(name not in self.hosts for name in names)
        if len(self.hosts) + new_hosts > MAX_HOSTS:
            raise InventoryError(f"the inventory has more than {MAX_HOSTS} hosts", at=at)
        hosts = [self.host(name, at) for name in names]
        for host in hosts:
            group.add_host(host)
            if port is not None:
                host.vars["ansible_port"] = port
        return hosts

    def add_child(self, parent: Group, child: Group, at: Location | None = None) -> None:
        """Make a group the child of another.

        Raises:
            InventoryError: the groups would form a cycle.
        """
        if child.contains(parent):
            raise InventoryError(
                f"the group '{child.name}' cannot be a child of '{parent.name}', "
                f"because '{child.name}' contains it",
                at=at,
            )
        parent.add_child(child)

    def set_group_var(self, group: Group, name: str, value: Any, at: Location | None) -> None:
        """Set a variable of a group, or its priority if the name is ansible_group_priority."""
        if name != PRIORITY:
            group.vars = self.combine(group.vars, {name: value})
            return
        try:
            group.priority = int(value)
        except TypeError, ValueError:
            raise InventoryError(f"{PRIORITY} must be a number, not {value!r}", at=at) from None

    def combine(self, variables: dict[str, Any], other: Mapping[str, Any]) -> dict[str, Any]:
        """Return ``variables`` updated with ``other``, which takes precedence.

        ``variables`` is changed in place unless dictionaries are merged.
        """
        if self.merges:
            return merge_variables(variables, other)
        variables.update(other)
        return variables

    def complete(
        self, hosts: Collection[Host] | None = None, groups: Collection[Group] | None = None
    ) -> None:
        """Add groups without a parent to ``all``, and hosts without a group to ``ungrouped``.

        Parameters:
            hosts, groups: those that have changed since the last call. The default is all.
        """
        hosts = self.hosts.values() if hosts is None else hosts
        groups = self.groups.values() if groups is None else groups
        all_group, ungrouped = self.groups["all"], self.groups["ungrouped"]
        for group in groups:
            if group is not all_group and not group.parents:
                all_group.add_child(group)
        for host in hosts:
            if any(group not in (all_group, ungrouped) for group in host.groups):
                ungrouped.remove_host(host)
            else:
                ungrouped.add_host(host)
        for name in (*(host.name for host in hosts), *(group.name for group in groups)):
            if name in self.groups and name in self.hosts:
                warning = f"'{name}' is the name of a group and of a host: patterns select the host"
                if warning not in self.warnings:
                    self.warnings.append(warning)


def merge_variables(variables: Mapping[str, Any], other: Mapping[str, Any]) -> dict[str, Any]:
    """Merge two mappings recursively. ``other`` has precedence."""
    merged = dict(variables)
    for key, value in other.items():
        existing = merged.get(key)
        if isinstance(value, dict) and isinstance(existing, dict):
            merged[key] = merge_variables(existing, value)
        else:
            merged[key] = value
    return merged


def _breadth_first(start: Group, neighbors: Callable[[Group], list[Group]]) -> Iterator[Group]:
    seen = {start.name}
    level = [start]
    while level:
        yield from level
        next_level = []
        for group in level:
            for neighbor in neighbors(group):
                if neighbor.name not in seen:
                    seen.add(neighbor.name)
                    next_level.append(neighbor)
        level = next_level
