"""The steps that change a node's place in the swarm and in Consul."""

from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass

from provision.access.homes import Homes, data_of
from provision.access.swarm import answering_manager
from provision.cluster.consul import departure as consul_departure
from provision.cluster.credentials import consul_tls
from provision.cluster.model.changes import Effect
from provision.cluster.model.declaration import Declaration
from provision.cluster.model.quorum import require_without
from provision.cluster.nodes import port_restriction
from provision.cluster.nodes.observe import cluster_state, contents
from provision.cluster.placement import hold, homes, pins, rejoin
from provision.cluster.steps.operation import SETTLE_TIMEOUT, Operation
from provision.cluster.steps.step import Reach, Step
from provision.cluster.survey.effects import Disposal, of_ended_tasks
from provision.cluster.swarm import departure as swarm_departure
from provision.cluster.swarm import overlay_repair
from provision.cluster.swarm.drain import apply_availability, drain, look_at
from provision.errors import MachineError
from provision.notices import Notice
from provision.terminal import clean


@dataclass(frozen=True, kw_only=True)
class NodeStep(Step[Operation]):
    """A step that may be part of the removal of nodes.

    Parameters:
        disposal: is compared with the nodes again before the step. A drain and a departure remove
            the containers that show which data is in use, so they look as well.
    """

    disposal: Disposal | None = None

    def look_again(self, operation: Operation, /) -> Sequence[Effect]:
        if (disposal := self.disposal) is None or not disposal.nodes:
            return ()
        cluster, sessions = operation.cluster, operation.sessions
        return disposal.effects(contents(cluster, sessions, disposal.nodes, force=disposal.force))


@dataclass(frozen=True)
class Declare(NodeStep):
    """Save a declaration, which `bootstrap` applies if the command is interrupted."""

    subject: str
    declaration: Declaration

    disturbs = False

    def describe(self) -> str:
        return f"record {self.subject}"

    def run(self, operation: Operation, /) -> None:
        operation.cluster.declaration = self.declaration
        operation.cluster.save()
        consul_tls.ensure(operation.cluster)


@dataclass(frozen=True)
class _SetAvailability(NodeStep):
    node: str
    identity: str

    availability = "active"
    repairs = True
    may_run_unlocked = False

    def describe(self) -> str:
        return f"set the availability of {self.node} to {self.availability}"

    def run(self, operation: Operation, /) -> None:
        manager, node = answering_manager(operation.view), operation.cluster.node(self.node)
        apply_availability(operation, manager, node, self.identity, self.availability)


class Pause(_SetAvailability):
    availability = "pause"


class Activate(_SetAvailability):
    disturbs = False

    def run(self, operation: Operation, /) -> None:
        rejoin.label_homes(operation)  # Its unused volumes may have been pruned meanwhile.
        super().run(operation)


@dataclass(frozen=True)
class Drain(_SetAvailability):
    """Drain a node; see ``swarm.drain``. With a ``disposal``, it is about to leave."""

    wait: float | None
    staying: Collection[str] = ()
    hint: str = ""

    def describe(self) -> str:
        return f"drain {self.node}"

    def look_again(self, operation: Operation, /) -> Sequence[Effect]:
        if self.disposal:
            return super().look_again(operation)
        manager = answering_manager(operation.view)  # It knows whose data is disposable.
        return of_ended_tasks(look_at(operation, [self.node, manager.name]), self.node)

    def run(self, operation: Operation, /) -> None:
        manager, node = answering_manager(operation.view), operation.cluster.node(self.node)
        if self.disposal:
            hold.release(operation, manager, self.identity)
        try:
            drain(operation, node, manager, self.identity, self.wait, self.staying)
        except MachineError as error:
            error.hint = self.hint or error.hint
            raise


@dataclass(frozen=True)
class Label(NodeStep):
    node: str
    identity: str
    new: Mapping[str, str]
    removed: Sequence[str]

    disturbs = False

    def describe(self) -> str:
        changes = [*map("=".join, self.new.items()), *(f"remove {key}" for key in self.removed)]
        return f"label {self.node}: {', '.join(changes)}"

    def run(self, operation: Operation, /) -> None:
        args = {"labels": self.new, "labels_to_remove": self.removed}
        manager = answering_manager(operation.view)
        row = hold.change(operation, manager, self.identity, **args)["node"]
        text = ", ".join(map("=".join, sorted((row["Spec"].get("Labels") or {}).items())))
        operation.progress(f"{self.node}: {text or 'no labels'}")


@dataclass(frozen=True)
class Pin(NodeStep):
    """Keep services without a home with their data. ``homes`` counts their tasks per host name."""

    manager: str
    homes: Mapping[str, Mapping[str, int]]

    reach = Reach.MACHINES

    def describe(self) -> str:
        return f"constrain {', '.join(self.homes)} to the nodes that have the data"

    def run(self, operation: Operation, /) -> None:
        pins.pin(operation, operation.cluster.node(self.manager), self.homes)
        for service, hosts in self.homes.items():
            operation.progress(
                clean(
                    Notice.note(
                        f"service {service} is constrained to its data on {', '.join(hosts)} "
                        "until it runs again; this replaces the version that a rollback returns to"
                    )
                )
            )


@dataclass(frozen=True)
class RecordHomes(NodeStep):
    """Make a node the home of single replicas that run there. This restarts no task.

    A drain can last for good, and `status`, `start` and moves know why a service with a home waits.
    """

    node: str
    services: Sequence[str]

    def describe(self) -> str:
        return f"record {self.node} as the home of {', '.join(self.services)}"

    def run(self, operation: Operation, /) -> None:
        view = operation.view
        for service in self.services:
            swarm = Homes.read(view)
            data = data_of(swarm.specs[service])
            homes.record(swarm, homes.marked(view, service, self.node, data))
            operation.progress(clean(f"{self.node}: now the home of service {service}"))


class Unpin(NodeStep):
    def describe(self) -> str:
        return "remove the temporary constraints of services that run with their data again"

    def run(self, operation: Operation, /) -> None:
        pins.release_after_outage(operation, SETTLE_TIMEOUT)


@dataclass(frozen=True)
class Demote(NodeStep):
    node: str

    def describe(self) -> str:
        return f"demote {self.node} to a worker"

    def run(self, operation: Operation, /) -> None:
        node, state = operation.cluster.node(self.node), cluster_state(operation)
        require_without(state.quorums, node.name, "demote", force=True)
        for entry in state.members or ():
            if entry.name == node.name:
                manager = answering_manager(operation.view, exclude=node)
                swarm_departure.demote(operation, manager, entry)
        if state.consul is not None and node.name in state.consul.members:
            consul_departure.leave(operation, node, is_reachable=True, disable=False)
            consul_departure.forget_raft(operation, node)


@dataclass(frozen=True)
class FinishRole(NodeStep):
    node: str
    parts: Collection[str]

    def describe(self) -> str:
        return f"check the networks after {self.node} has changed its role"

    def run(self, operation: Operation, /) -> None:
        if "swarm" in self.parts:
            overlay_repair.repair_networks(operation)
        if (node := operation.cluster.node(self.node)).swarm == "manager":
            roles = "manager and Consul server" if node.consul else "manager"
            operation.progress(f"{node.name}: promoted to {roles}")
        elif "consul" in self.parts:
            operation.progress(f"{node.name}: now a Consul client")


@dataclass(frozen=True)
class Leave(NodeStep):
    """Take a node out of the swarm and Consul, unless a failure since the plan forbids that."""

    node: str
    is_reachable: bool

    repairs = True
    may_run_unlocked = False

    def describe(self) -> str:
        return f"take {self.node} out of the cluster"

    def run(self, operation: Operation, /) -> None:
        node, state = operation.cluster.node(self.node), cluster_state(operation)
        require_without(state.quorums, node.name, "remove", force=True)
        if state.members is not None:
            swarm_departure.remove_member(operation, node, is_reachable=self.is_reachable)
        if state.consul is not None:
            consul_departure.leave(operation, node, is_reachable=self.is_reachable)
            operation.progress(f"{node.name}: left Consul")


@dataclass(frozen=True)
class UpdateRemaining(NodeStep):
    plays: bool = False

    def describe(self) -> str:
        return "update the remaining nodes"

    def run(self, operation: Operation, /) -> None:
        pins.release(operation, wait=0)  # An interrupted replacement may have pinned services.
        port_restriction.follow_removal(operation.cluster, operation.sessions)
        update_consul(operation)


def update_consul(operation: Operation) -> None:
    """Update Consul's configuration and tokens after a removal, if all nodes answer."""
    view = operation.view
    if cluster_state(operation).consul is None:
        return
    if findings := view.for_each(view.nodes, view.check_connection):
        names = ", ".join(finding.node for finding in findings)
        operation.progress(
            f"{names} did not answer; run `provision bootstrap` later to update Consul on all nodes"
        )
        return
    operation.play("consul")
    operation.progress("updated Consul's configuration and tokens")
