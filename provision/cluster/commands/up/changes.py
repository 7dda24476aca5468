"""The changes that `plan` shows, from which ``plan.py`` derives the steps of `up`."""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from typing import Any

from provision.cluster.commands.up import inventory_plan
from provision.cluster.model.changes import Change, Effect, Kind, Verb
from provision.cluster.model.declaration import Declaration, DeclaredNode
from provision.cluster.model.shape import Shape
from provision.cluster.survey import (
    effects,
    restart,
)
from provision.cluster.survey.addresses import ServerAddresses
from provision.cluster.survey.model import Survey
from provision.errors import ProvisionError
from provision.inventory.rehearsal import Rehearsal
from provision.machines.driver import MachineState


@dataclass(frozen=True, slots=True)
class UpPlan:
    """The changes that bring a cluster to a new declaration, in order.

    Parameters:
        old: the current declaration; None if the cluster has no machines.
        effects: the volumes, containers and services that stop, move or are deleted.
        variables: the old and new value of each variable that changes.
        addresses: the addresses of each existing server that answered.
        warnings: what users have to know about the addresses that this plan selects.
        failures: the errors of the new servers that `up` would refuse.
        notes: the parts of the project's files that are not applied or not compared.
        rehearsal: the servers whose places the machines take, if the cluster is a rehearsal.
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

    @property
    def before(self) -> Shape | None:
        """Return ``old`` in the form that programs know from the result of ``up``."""
        return Shape.of(self.old) if self.old else None

    @property
    def after(self) -> Shape:
        """Return ``new`` in the form that programs know from the result of ``up``."""
        return Shape.of(self.new)

    @property
    def reduces(self) -> bool:
        """Return whether a node is demoted or removed."""
        return any(change.verb in ("demote", "remove") for change in self.changes)

    @property
    def needs_approval(self) -> bool:
        """Return whether nodes are reduced, or begin or cease to follow an inventory."""
        return self.reduces or bool(self.nodes(inventory_plan.APPLY))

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
        if self.old is None or len(self.old.managers) == len(self.new.managers):
            return ""
        if not self.old.managers:
            return ""
        old, new = len(self.old.managers), len(self.new.managers)
        subject = "managers" + (
            ", which are also the Consul servers" if self.new.has_consul else ""
        )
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
    changes = []
    if before is not None:
        staying = [
            (node, after.node(node.name)) for node in before.nodes if node.name in after.names
        ]
        promoted = [new.name for old, new in staying if new.is_manager and not old.is_manager]
        demoted = [new.name for old, new in staying if old.is_manager and not new.is_manager]
        leaving = [node for node in before.nodes if node.name not in after.names]
        has_consul = before.has_consul and after.has_consul
        server, client = (", Consul server", ", Consul client") if has_consul else ("", "")
        removal = (
            f"drain, leave swarm{' and Consul' if has_consul else ''}, destroy with its volumes"
        )
        # In this order, each step keeps the quorum, and the command can be run again after it.
        changes += [Change("promote", n, f"worker -> manager{server}") for n in promoted]
        changes += [Change("demote", n, f"manager -> worker{client}") for n in demoted[::-1]]
        changes += [
            Change("remove", node.name, f"demote, {removal}" if node.is_manager else removal)
            for node in sorted(leaving, key=lambda node: (node.is_manager, -node.index))
        ]
        if before.has_consul != after.has_consul:
            switch = "add Consul" if after.has_consul else "stop managing Consul; its data stays"
            changes += [Change("configure", new.name, switch) for _, new in staying]
    for node in after.machines:
        state = states.get(node.name)
        roles = "plain machine" if node.is_plain else after.resolve(node).roles
        if state is None and node.is_inventory_machine:
            changes.append(Change("create", node.name, f"{roles}; {_size(node)}"))
        elif state is None:
            changes.append(Change("adopt" if node.is_server else "create", node.name, roles))
        elif state is not MachineState.RUNNING:
            changes.append(Change("start", node.name, f"{roles}; its machine is {state}"))
        was_plain = before is not None and node.name in before.plain_names
        if was_plain and state is not None and not node.is_plain:
            changes.append(Change("adopt", node.name, f"plain machine -> {roles}"))
    return UpPlan(before, after, changes)


def _size(node: DeclaredNode) -> str:
    cpus = "1 CPU" if node.cpus == 1 else f"{node.cpus:g} CPUs"
    disk = f"{node.disk} GiB of disk" if node.disk else ""
    return ", ".join(filter(None, [cpus, f"{node.memory} MiB", disk, node.image]))


def with_changes(plan: UpPlan, changes: Iterable[Change], survey: Survey) -> UpPlan:
    """Return a plan with more changes, and with their effects."""
    all_changes, all_effects = list(plan.changes), list(plan.effects)
    for change in changes:
        restarts = {(other.node, other.program) for other in all_changes if other.program}
        if (change.node, change.program) in restarts or change in all_changes:
            continue
        all_changes.append(change)
        if subject := {"demote": "role", inventory_plan.APPLY: "settings"}.get(change.verb):
            all_effects.append(
                Effect(Verb.REPLACE, Kind.PART, f"the {subject}", change.node, change.details)
            )
        if change.program in ("docker", "machine"):
            all_effects += restart.of_restart(survey, [change.node])
            all_effects += effects.of_temporary_containers(survey, change.node)
    return replace(plan, changes=all_changes, effects=list(dict.fromkeys(all_effects)))
