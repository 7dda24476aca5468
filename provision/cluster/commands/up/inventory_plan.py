"""Decide what the users' inventories change on running nodes, or refuse it. This asks no node."""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace

from provision.cluster.cluster import Cluster
from provision.cluster.commands.up import inventory_resets, inventory_values
from provision.cluster.commands.up.inventory_values import Hosts, Switch, value_of
from provision.cluster.inventories import names
from provision.cluster.inventories.logins import first_inventory
from provision.cluster.model.changes import Change
from provision.cluster.model.declaration import Declaration, DeclaredNode
from provision.cluster.node_variables import require_readable, setting
from provision.cluster.survey.model import NodeSurvey, Survey
from provision.errors import UsageError

APPLY = "apply"
"""The verb of changes that need approval, because the user may not expect them."""

_FIXED = {"consul_datacenter": "dc1", "consul_data_dir": "/var/lib/consul"}
"""The settings that cannot change once Consul runs, with their defaults."""


def carry(present: Cluster, cluster: Cluster) -> Cluster:
    """Return the saved cluster with the inventories of its new declaration."""
    new = {node.name: node for node in cluster.declaration.nodes}

    def updated(node: DeclaredNode) -> DeclaredNode:
        other = new.get(node.name, node)
        return replace(
            node,
            inventory=other.inventory,
            inventory_variables=other.inventory_variables,
            connection=other.connection,
        )

    declaration = present.declaration.with_nodes(map(updated, present.declaration.nodes))
    if not first_inventory(declaration):  # Only servers that are not adopted yet have one.
        declaration = declaration.with_nodes(
            replace(node, inventory_variables=()) for node in declaration.nodes
        )
    return replace(present, declaration=declaration)


def refuse(present: Cluster | None, cluster: Cluster, survey: Survey) -> None:
    """Raise an error if settings cannot be read, or contradict a running swarm or Consul."""
    saved_nodes = present.declaration.nodes if present else ()
    nodes = [*cluster.declaration.nodes, *saved_nodes]
    has_inventory = any(node.inventory or node.inventory_variables for node in nodes)
    if not has_inventory:
        return
    require_readable(cluster)
    _refuse_activation(cluster, survey)
    if not cluster.has_consul:
        return
    settings = {name: _fixed_settings(cluster, name) for name in cluster.declaration.names}
    _refuse_several_datacenters(settings)
    if present is None:
        return
    for name, node in survey.nodes.items():
        if name in settings:
            _refuse_other_settings(name, node, settings[name])


def _refuse_activation(cluster: Cluster, survey: Survey) -> None:
    """Raise UsageError if an inventory would activate a server that is drained in its swarm."""
    for name, inventory in inventory_values.hosts_of(cluster).items():
        node = survey.nodes.get(name)
        if node is None:
            continue
        is_declared_active = value_of(inventory, name, names.AVAILABILITY) == "active"
        if not is_declared_active or not node.is_new:
            continue
        members = [row for other in survey.nodes.values() for row in other.schedule.nodes]
        for member in members:
            availability = member["Spec"]["Availability"]
            if member["ID"] == node.swarm.get("NodeID") and availability != "active":
                raise UsageError(
                    f"nothing was changed, because {name} has the availability {availability} in "
                    f"its swarm, but {names.AVAILABILITY} is active in the inventory",
                    hint=f"set it to {availability} there, or activate the node with `docker node "
                    "update --availability active`",
                )


def _fixed_settings(cluster: Cluster, name: str) -> dict[str, str]:
    return {key: str(setting(cluster, name, key, default)) for key, default in _FIXED.items()}


def _refuse_several_datacenters(settings: Mapping[str, Mapping[str, str]]) -> None:
    datacenters = {values["consul_datacenter"]: name for name, values in settings.items()}
    if len(datacenters) > 1:
        places = ", ".join(f"{value} for {name}" for value, name in datacenters.items())
        raise UsageError(
            f"consul_datacenter is {places}, but a cluster has only one datacenter",
            hint="set it only for the group all",
        )


def _refuse_other_settings(name: str, node: NodeSurvey, settings: Mapping[str, str]) -> None:
    """Raise UsageError if the cluster's Consul runs on a node with other fixed settings."""
    runs_own_consul = node.consul.get("origin") == "own" and node.consul.get("running")
    if not runs_own_consul:
        return
    for key, value in settings.items():
        old = node.consul.get(key.removeprefix("consul_"))
        if old and str(old).lower() != value.rstrip("/").lower():
            raise UsageError(
                f"nothing was changed, because {key} is {value}, but Consul on {name} runs "
                f"with {old} and cannot change it",
                hint=f"set {key} to {old} in the inventory or in provision.yaml",
            )


def changes(present: Cluster | None, cluster: Cluster) -> Iterator[Change]:
    """Yield a change for each running node that begins or ceases to follow an inventory.

    A stored switch or availability that an inventory changes is one too, because a command such
    as `node drain` may have set it.
    """
    if present is None:
        return
    if cluster.store.imported.exists():  # An export omits the inventory that its nodes follow.
        present = carry(present, cluster)
    before, after = present.declaration, cluster.declaration
    had_no_inventory = not first_inventory(before)
    hosts = inventory_values.hosts_of(cluster)
    yield from inventory_resets.changes(before, after, inventory_values.given_values(hosts))
    switched = [s for s in inventory_values.switches(hosts) if s.differs(before, after)]
    flips = [_flip(switch) for switch in switched if switch.holds_in(after)]
    for new in after.nodes:
        if new.name not in present.endpoints:
            continue
        old = before.node(new.name)
        is_listed = new.name in hosts
        old_settings, new_settings = _settings(cluster, old), _settings(cluster, new)

        gets_inventory = bool(new.inventory) and not old.inventory
        if had_no_inventory or gets_inventory:
            gained = _gained(old, new, new_settings - old_settings, switched, is_listed=is_listed)
            if gained:
                yield Change(APPLY, new.name, f"new from the inventory: {', '.join(gained)}")
        else:
            availability = _new_availability(before, after, new.name, hosts)
            edits = ", ".join([*flips, *availability])
            if edits:
                yield Change(APPLY, new.name, f"as the inventory says: {edits}")

        has_left = bool(old.inventory) and not is_listed
        has_other_inventory = old.inventory != new.inventory
        lost = sorted(old_settings - new_settings)
        if lost and (had_no_inventory or has_left or has_other_inventory):
            yield Change(APPLY, new.name, f"no longer from an inventory: {', '.join(lost)}")


def _settings(cluster: Cluster, node: DeclaredNode) -> set[str]:
    """Return the settings that a node has from inventories, unless provision.yaml has them."""
    settings = set(filter(names.is_setting, node.inventory_variables))
    return settings - set(cluster.project.variables)


def _flip(switch: Switch) -> str:
    transition = "false -> true" if switch.is_on else "true -> false"
    return f"{switch.variable}: {transition}"


def _gained(
    old: DeclaredNode,
    new: DeclaredNode,
    settings: set[str],
    switched: Sequence[Switch],
    *,
    is_listed: bool,
) -> list[str]:
    """Return what changes for a node when it begins to follow an inventory."""
    gained = [*sorted(settings), *(switch.variable for switch in switched)]
    if is_listed and old.availability != new.availability:
        gained.append(names.AVAILABILITY)
    if is_listed and old.role != new.role:
        gained.append(f"its group swarm_{new.role}s")
    return gained


def _new_availability(
    before: Declaration, after: Declaration, name: str, hosts: Hosts
) -> Iterator[str]:
    """Yield the change of a node's availability, if its inventory causes one."""
    old = before.resolve(before.node(name)).availability
    new = after.resolve(after.node(name)).availability
    if old == new or name not in hosts:
        return
    if value_of(hosts[name], name, names.AVAILABILITY) == new:
        yield f"{names.AVAILABILITY}: {old} -> {new}"
