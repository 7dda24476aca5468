"""The changes that `plan` shows, from which ``plan.py`` derives the steps of `up`."""

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from typing import Any

from provision.cluster.commands.up import inventory_plan
from provision.cluster.model.changes import Change, Effect, Kind, Verb
from provision.cluster.model.declaration import Declaration, DeclaredNode
from provision.cluster.servers import NewServers
from provision.cluster.survey import effects, restart
from provision.cluster.survey.addresses import ServerAddresses
from provision.cluster.survey.model import Survey
from provision.errors import ProvisionError
from provision.inventory.rehearsal import Rehearsal
from provision.machines.driver import MachineState

_REPLACED_PARTS = {"demote": "role", inventory_plan.APPLY: "settings"}
"""The part of a node that a change with this verb replaces."""


@dataclass(frozen=True, slots=True)
class UpPlan:
    """The changes that bring a cluster to a new declaration, in order.

    Parameters:
        old: the current declaration; None if the cluster has no machines.
        effects: the volumes, containers and services that stop, move or are deleted.
        variables: the old and new value of each variable that changes.
        addresses: the addresses of each existing server that answered.
        warnings: what users have to know about the addresses that this plan selects.
        failures: the errors for which `up` would refuse, by new server, or by "cluster NAME" for an
            unmet requirement.
        notes: the parts of the project's files that are not applied or not compared.
        rehearsal: the servers whose places the machines take, if the cluster is a rehearsal.
        new_servers: the existing servers that become nodes.
    """

    old: Declaration | None
    new: Declaration
    changes: Sequence[Change]
    effects: Sequence[Effect] = ()
    variables: Mapping[str, tuple[Any, Any]] = field(default_factory=dict)
    addresses: Sequence[ServerAddresses] = ()
    warnings: Sequence[str] = ()
    failures: Mapping[str, ProvisionError] = field(default_factory=dict)
    notes: Sequence[str] = ()
    rehearsal: Rehearsal | None = None
    new_servers: NewServers = field(default_factory=NewServers)

    @property
    def reduces(self) -> bool:
        """Return whether a node is demoted or removed."""
        return any(change.verb in ("demote", "remove") for change in self.changes)

    @property
    def changes_members(self) -> bool:
        """Return whether nodes are reduced, or begin or cease to follow an inventory."""
        return self.reduces or bool(self.nodes(inventory_plan.APPLY))

    @property
    def needs_approval(self) -> bool:
        """Return whether members change, or existing servers are adopted."""
        return self.changes_members or bool(self.new_servers)

    def nodes(self, verb: str) -> list[str]:
        """Return the names of the nodes with this kind of change."""
        return [change.node for change in self.changes if change.verb == verb]

    @property
    def new_nodes(self) -> list[str]:
        """Return the names of the nodes that are created or adopted."""
        return [*self.nodes("create"), *self.nodes("adopt")]

    @property
    def reboots(self) -> list[str]:
        """Return the names of the nodes whose machines restart."""
        names = [change.node for change in self.changes if change.program == "machine"]
        return [name for name in names if name not in self.new.plain_names]

    @property
    def software(self) -> str:
        return "Docker and Consul" if self.new.has_consul else "Docker"

    def cost(self) -> str:
        """Return how the number of tolerated failures changes, or "" if it stays the same."""
        old = len(self.old.managers) if self.old else 0
        new = len(self.new.managers)
        if old in (0, new):
            return ""
        subject = "managers"
        if self.new.has_consul:
            subject += ", which are also the Consul servers"
        return (
            f"{subject}: {old} -> {new}; tolerated failures: {(old - 1) // 2} -> {(new - 1) // 2}"
        )


def compare(
    before: Declaration | None, after: Declaration, states: Mapping[str, MachineState]
) -> UpPlan:
    """Return the changes of machines and roles that lead from one declaration to another.

    Parameters:
        states: the states of the machines that exist.
    """
    changes = _changes_of_members(before, after) if before else []
    for node in after.machines:
        state = states.get(node.name)
        roles = "plain machine" if node.is_plain else after.resolve(node).roles
        if state is None:
            changes.append(_addition(node, roles))
            continue
        if state is not MachineState.RUNNING:
            changes.append(Change("start", node.name, f"{roles}; its machine is {state}"))
        was_plain = before is not None and node.name in before.plain_names
        if was_plain and not node.is_plain:
            changes.append(Change("adopt", node.name, f"plain machine -> {roles}"))
    return UpPlan(before, after, changes)


def _changes_of_members(before: Declaration, after: Declaration) -> list[Change]:
    """Return the promotions, demotions and removals, and the addition or the end of Consul."""
    staying = [node.name for node in before.nodes if node.name in after.names]
    old_managers = {node.name for node in before.managers}
    new_managers = {node.name for node in after.managers}
    promoted = [name for name in staying if name in new_managers - old_managers]
    demoted = [name for name in staying if name in old_managers - new_managers]
    leaving = [node for node in before.nodes if node.name not in after.names]
    leaving.sort(key=lambda node: (node.is_manager, -node.index))

    promotion, demotion, departure = "worker -> manager", "manager -> worker", "leave swarm"
    if before.has_consul and after.has_consul:
        promotion += ", Consul server"
        demotion += ", Consul client"
        departure += " and Consul"
    removal = f"drain, {departure}, destroy with its volumes"

    # In this order, each step keeps the quorum, and the command can be run again after it.
    changes = [Change("promote", name, promotion) for name in promoted]
    changes += [Change("demote", name, demotion) for name in reversed(demoted)]
    for node in leaving:
        details = f"demote, {removal}" if node.is_manager else removal
        changes.append(Change("remove", node.name, details))
    if before.has_consul != after.has_consul:
        details = "add Consul" if after.has_consul else "stop managing Consul; its data stays"
        changes += [Change("configure", name, details) for name in staying]
    return changes


def _addition(node: DeclaredNode, roles: str) -> Change:
    """Return the change for a machine that does not exist in the cluster."""
    if node.is_inventory_machine:
        return Change("create", node.name, f"{roles}; {_size(node)}")
    return Change("adopt" if node.is_server else "create", node.name, roles)


def _size(node: DeclaredNode) -> str:
    cpus = "1 CPU" if node.cpus == 1 else f"{node.cpus:g} CPUs"
    disk = f"{node.disk} GiB of disk" if node.disk else ""
    return ", ".join(filter(None, [cpus, f"{node.memory} MiB", disk, node.image]))


def with_changes(plan: UpPlan, changes: Iterable[Change], survey: Survey) -> UpPlan:
    """Return a plan with more changes, and with their effects."""
    all_changes, all_effects = list(plan.changes), list(plan.effects)
    for change in changes:
        restarts = {(other.node, other.program) for other in all_changes if other.program}
        restarts_already = (change.node, change.program) in restarts
        if restarts_already or change in all_changes:
            continue
        all_changes.append(change)
        if subject := _REPLACED_PARTS.get(change.verb):
            all_effects.append(
                Effect(Verb.REPLACE, Kind.PART, f"the {subject}", change.node, change.details)
            )
        if change.program in ("docker", "machine"):
            all_effects += restart.of_restart(survey, [change.node])
            all_effects += effects.of_temporary_containers(survey, change.node)
    return replace(plan, changes=all_changes, effects=list(dict.fromkeys(all_effects)))
