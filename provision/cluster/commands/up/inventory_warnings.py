"""Name the parts of the users' inventories that have no effect. This reaches no node."""

from collections.abc import Iterator, Mapping
from typing import Any

from provision import grouping
from provision.cluster.cluster import Cluster
from provision.cluster.commands.up import inventory_values
from provision.cluster.commands.up.misspellings import misspellings
from provision.cluster.inventories import links, merged, names, roles
from provision.cluster.model.declaration import Declaration, DeclaredNode
from provision.cluster.model.request import ClusterRequest
from provision.cluster.node_variables import written_variables
from provision.inventory import Inventory

_OPTIONS = {"ansible_host": "address", "ansible_user": "user", "ansible_port": "port"}


def warnings(cluster: Cluster, request: ClusterRequest) -> Iterator[str]:
    """Yield each part of the inventories that has no effect, with the reason."""
    declaration = cluster.declaration
    sources = merged.read_all(cluster.store, declaration)
    for path in dict.fromkeys(node.inventory for node in declaration.nodes if node.inventory):
        if path not in sources:
            yield f"the inventory {path} does not exist; run `provision up INVENTORY` if it moved"
            continue
        yield from sources[path].warnings
        yield from misspellings(sources[path])
        yield from _other_hosts(declaration, path, sources[path])
    for reason, variables in _ignored_variables(cluster, request).items():
        yield f"ignoring {', '.join(sorted(variables))} in the inventory, because {reason}"


def _other_hosts(declaration: Declaration, path: str, inventory: Inventory) -> Iterator[str]:
    """Yield the differences between the hosts of an inventory and the nodes of the cluster."""
    if declaration.is_rehearsal:  # Its other hosts are plain machines, or the notes name them.
        return
    members = {host.name for host in roles.members(inventory)}
    others = [str(name) for name in inventory.hosts if name not in declaration.names]
    outside = [name for name in others if name not in members]
    if outside:
        yield (
            f"ignoring {grouping.names(outside)}, because only the hosts in {names.MANAGERS} and "
            f"{names.WORKERS} become nodes"
        )
    if declaration.inventory_machines:  # The plan has a change for each other difference.
        return
    pending = [name for name in others if name in members]
    if pending:
        yield (
            f"the inventory has hosts that are not in the cluster: {grouping.names(pending)}; run "
            f"`provision up {path}` to adopt them"
        )
    for node in declaration.nodes:
        if node.inventory == path and node.name not in members:
            yield (
                f"the inventory no longer makes {node.name} a node, but it stays a member; run "
                f"`provision node remove {node.name}` to remove it"
            )


def _ignored_variables(cluster: Cluster, request: ClusterRequest) -> dict[str, set[str]]:
    """Return the variables that have no effect, by the reason."""
    hosts = inventory_values.hosts_of(cluster)
    named = {node.name for node in request.named}
    ignored: dict[str, set[str]] = {}
    for name, inventory in hosts.items():
        node = cluster.declaration.node(name)
        variables = inventory.variables(inventory.hosts[name])
        effective = written_variables(cluster, name)
        for variable, value in variables.items():
            if reason := _why_ignored(cluster, node, variable, value, effective):
                ignored.setdefault(reason, set()).add(variable)
        if name in named or node.is_inventory_machine:
            continue
        for variable in _changed_logins(node, variables):
            reason = "only `provision up INVENTORY` changes how servers are reached"
            ignored.setdefault(reason, set()).add(variable)
    for switch in inventory_values.switches(hosts):
        if not switch.holds_in(cluster.declaration):
            reason = "an option or provision.yaml has priority"
            ignored.setdefault(reason, set()).add(switch.variable)
    return ignored


def _why_ignored(
    cluster: Cluster, node: DeclaredNode, variable: str, value: Any, effective: Mapping[str, Any]
) -> str:
    """Return why a variable of a host has no effect, or "" if it needs no warning."""
    if variable in names.GENERATED:
        return "the cluster creates its own secrets and certificates"
    is_overridden = variable in cluster.variables
    # The plan's notes name what a machine does not get.
    is_dropped = variable not in effective or variable == links.CONSUL_CONFIG
    is_adapted = node.is_inventory_machine and is_dropped
    is_merged = variable == names.LABELS and bool(node.labels)
    if (is_adapted or is_merged) and not is_overridden:
        return ""
    text = str(value).lower()
    is_off = text in ("false", "no")
    if variable.endswith("host_key_checking") and is_off:
        return "a cluster always checks host keys"
    if variable == "ansible_ssh_executable":
        return "a cluster uses the ssh in PATH"
    keeps_login_user = variable == "ansible_become" and is_off
    becomes_other_user = variable in ("ansible_become_user", "ansible_sudo_user") and text != "root"
    if keeps_login_user or becomes_other_user:
        return "a cluster's commands run as root"
    if not names.is_setting(variable) or effective.get(variable) == value:
        return ""
    if is_overridden:
        return "-e or provision.yaml has priority"
    return "the cluster has stored another value, which has priority"


def _changed_logins(node: DeclaredNode, variables: Mapping[str, Any]) -> Iterator[str]:
    """Yield the variables that would reach a server in another way than the stored one."""
    for variable, option in (_OPTIONS | names.SERVER_OPTIONS).items():
        value = variables.get(variable)
        is_literal = value is not None and "{{" not in str(value)
        if is_literal and str(value) != node.options.get(option):
            yield variable
