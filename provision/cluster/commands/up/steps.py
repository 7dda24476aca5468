"""The steps of `up` and `machine create`. Those that return text summarize their work."""

from collections import Counter
from collections.abc import Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field, replace
from typing import Any

from provision import grouping
from provision.access.swarm import swarm_of
from provision.access.view import NoAnswer, Node
from provision.cluster import servers
from provision.cluster.cluster import Cluster
from provision.cluster.commands.bake import baked_software, with_baked_images
from provision.cluster.commands.up.changes import UpPlan
from provision.cluster.commands.up.refusals import refuse
from provision.cluster.commands.up.result import Up
from provision.cluster.connections import login_choice
from provision.cluster.connections.each_machine import raise_failures
from provision.cluster.consul.settings import take_from_nodes
from provision.cluster.credentials import consul_tls, docker_tls
from provision.cluster.model.changes import Effect
from provision.cluster.nodes import port_restriction, resize
from provision.cluster.nodes.creation import create_missing, prepare
from provision.cluster.nodes.data import replacement
from provision.cluster.rehearsal import real_servers
from provision.cluster.rehearsal.imitation import imitate
from provision.cluster.steps import ownership
from provision.cluster.steps.caller import progress
from provision.cluster.steps.operation import Operation
from provision.cluster.steps.playbooks import read_ahead
from provision.cluster.steps.step import Reach, Step, Wrapper
from provision.cluster.survey import preflight, versions
from provision.cluster.survey.effects import of_temporary_containers
from provision.cluster.survey.look import look
from provision.cluster.survey.model import Survey
from provision.cluster.survey.software import SeenVersions
from provision.cluster.swarm.drain import DRAIN_TIMEOUT, look_at
from provision.cluster.swarm.install import configure
from provision.errors import MachineError
from provision.machines.driver import MachineSpec
from provision.notices import Notice
from provision.terminal import quantity
from provision.threads import ThreadPool
from provision.verify.checks.formation import is_consul_unformed


@dataclass(slots=True)
class Machines:
    """What earlier steps of a command tell later ones about its machines.

    Parameters:
        specs: the machines to create. ``PrepareImage`` gives them their images.
        outcomes: maps each one's name to ``created``, ``adopted``, ``started``, or ``running``
            if it was running before.
    """

    specs: Sequence[MachineSpec]
    outcomes: dict[str, str] = field(default_factory=dict)

    @property
    def created(self) -> list[MachineSpec]:
        return [spec for spec in self.specs if self.outcomes.get(spec.name) == "created"]


@dataclass(frozen=True)
class OnSavedCluster(Wrapper[Operation]):
    """Run a step on the cluster with its saved nodes, which the new declaration may lack."""

    saved: Cluster = field(repr=False)

    def look_again(self, operation: Operation, /) -> Sequence[Effect]:
        return self.inner.look_again(replace(operation, cluster=self.saved))

    def run(self, operation: Operation, /) -> Any:
        return self.inner.run(replace(operation, cluster=self.saved))


@dataclass(frozen=True, slots=True, kw_only=True)
class SetupStep(Step[Operation]):
    """A step that leaves deployments alone unless it has effects.

    Parameters:
        restarting: the nodes on which it is known to restart Docker.
        wait: seconds to wait until their tasks run on other nodes.
        asks_versions: whether the planner has not asked all nodes which versions they run.
    """

    restarting: Sequence[str] = ()
    wait: float = DRAIN_TIMEOUT
    asks_versions: bool = False

    reach = Reach.OWNERSHIP
    disturbs = False

    def look_again(self, operation: Operation, /) -> Sequence[Effect]:
        if not self.restarting:
            return []
        survey = look_at(operation, self.restarting)
        return [loss for name in self.restarting for loss in of_temporary_containers(survey, name)]


@dataclass(frozen=True, slots=True)
class PrepareImage(SetupStep):
    """For containers, Docker and Consul are installed only once, in an image that all nodes use.

    Parameters:
        variables: further ones for that installation.
        removed: the nodes that earlier steps have removed from the saved cluster.
    """

    machines: Machines
    baked: bool
    variables: Mapping[str, Any] = field(default_factory=dict, repr=False)
    removed: Sequence[str] = ()

    def describe(self) -> str:
        return "prepare the network and the image"

    def run(self, operation: Operation, /) -> str:
        cluster = operation.cluster
        for name in self.removed:
            cluster.endpoints.pop(name, None)
        prepare(cluster, self.machines.specs)
        lacks_versions = self.asks_versions and versions.CONSUL not in versions.read(cluster.store)
        if cluster.endpoints and lacks_versions:
            versions.renew(cluster, operation.sessions)
        if self.baked:
            variables = {**cluster.variables, **self.variables}
            self.machines.specs = with_baked_images(cluster, self.machines.specs, variables)
        existing = cluster.as_machines().endpoints
        new = [spec for spec in self.machines.specs if spec.name not in existing]
        images = [spec.image.partition("#sha")[0] for spec in new if spec.image]
        return ", ".join(dict.fromkeys(images))


@dataclass(frozen=True, slots=True)
class CreateMachines(SetupStep):
    """Resize, create and start machines, and issue the certificates of all nodes.

    ``create_missing`` calls the driver: ``provision/machines/vagrant/driver.py`` for a VM.

    Parameters:
        next_playbook: the playbook that a later step runs, if any.
    """

    machines: Machines
    new: Sequence[str] = ()
    stopped: Sequence[str] = ()
    resized: Sequence[str] = ()
    next_playbook: str = ""

    def describe(self) -> str:
        work = {"resize": self.resized, "add": self.new, "start": self.stopped}
        texts = [f"{verb} {grouping.names(names)}" for verb, names in work.items() if names]
        return "; ".join(texts) or "check the machines and their certificates"

    def run(self, operation: Operation, /) -> str:
        cluster, names = operation.cluster, [spec.name for spec in self.machines.specs]
        resize.apply(cluster, self.resized)
        with ThreadPool(1) as pool:
            if self.next_playbook and self.new:
                pool.submit(read_ahead, self.next_playbook)  # The playbook's step reports errors.
            with cluster.all_machines() as machines:
                changed = create_missing(machines, self.machines.specs)
                earlier = sorted({*names} - {*self.new})
                if login_choice.use_working(machines, operation.sessions, earlier):
                    machines.save()
        self.machines.outcomes = dict.fromkeys(names, "running")
        for name in changed:
            self.machines.outcomes[name] = self._outcome(cluster, name)
        if cluster.declaration.nodes:  # Plain machines need no certificates.
            docker_tls.ensure(cluster)
            consul_tls.ensure(cluster)
        counts = Counter(self.machines.outcomes.values()) + Counter(resized=len(self.resized))
        changes = ("created", "adopted", "started", "running", "resized")
        return ", ".join(f"{counts[name]} {name}" for name in changes if counts[name])

    def _outcome(self, cluster: Cluster, name: str) -> str:
        """Return what has happened to a machine that was not running before."""
        if name in self.stopped:
            return "started"
        return "adopted" if name in servers.names(cluster) else "created"


@dataclass(frozen=True, slots=True)
class Imitate(SetupStep):
    """Run playbooks/rehearsal/imitation.yml on the nodes and the plain machines."""

    def describe(self) -> str:
        return "give the machines the logins, names and addresses of the servers"

    def run(self, operation: Operation, /) -> str:
        with operation.cluster.all_machines() as machines:
            ownership.require_owner(machines, operation.sessions)
            imitate(machines, operation.sessions)
            return quantity(len(machines.endpoints), "machine")


@dataclass(frozen=True, slots=True)
class CloseRealServers(SetupStep):
    """Run playbooks/rehearsal/guard.yml on the nodes."""

    def describe(self) -> str:
        return "keep the machines from the real servers"

    def run(self, operation: Operation, /) -> str:
        ownership.require_owner(operation.cluster, operation.sessions)
        real_servers.close(operation.cluster, operation.sessions)
        return "real servers and private networks are closed"


@dataclass(frozen=True, slots=True)
class Connect(SetupStep):
    """Open the SSH sessions to all nodes. The error lists all nodes that do not answer.

    Parameters:
        survey: what was on the nodes before the first change.
    """

    survey: Survey = field(repr=False)

    def describe(self) -> str:
        return "connect to the nodes, and mark them as this cluster's"

    def run(self, operation: Operation, /) -> None:
        cluster, sessions, survey = operation.cluster, operation.sessions, self.survey
        view = cluster.view(sessions)
        if findings := view.for_each(view.nodes, view.check_connection):
            raise MachineError(
                grouping.joined(findings),
                hint="run `provision status` to see the machines, then `provision up` to continue",
            )
        if survey.silent:  # Machines that were stopped can be surveyed only now.
            survey = look(cluster, sessions)
            raise_failures(servers.unknown(cluster, survey), "cannot be surveyed")
            refuse(cluster, survey)
            survey = Survey({**survey.nodes, **self.survey.nodes}, survey.silent)
        ownership.require_owner(cluster, sessions)
        take_from_nodes(cluster, sessions, survey)
        port_restriction.apply(cluster, sessions, survey)
        preflight.warn(cluster.store, view, progress)


@dataclass(frozen=True, slots=True)
class ResizeRunning(SetupStep):
    """Resize the running VMs. Stopped ones have started by now, so the quorum is complete."""

    new: Sequence[str]

    def describe(self) -> str:
        return "restart resized VMs"

    def run(self, operation: Operation, /) -> str:
        resize.apply_with_restarts(operation, self.restarting, new=self.new, wait=self.wait)
        return f"{len(self.restarting)} resized" if self.restarting else ""


@dataclass(frozen=True, slots=True)
class Install(SetupStep):
    """Run a playbook on some or all nodes, then restart outdated Engines one by one.

    Parameters:
        machines: those of earlier steps. A new one's image tells which software it has.
    """

    playbook: str
    names: Sequence[str] = ()
    machines: Machines = field(default_factory=lambda: Machines(()))

    plays = True

    def describe(self) -> str:
        return f"run the playbook {self.playbook} on {', '.join(self.names) or 'all nodes'}"

    def run(self, operation: Operation, /) -> str:
        if self.asks_versions:
            known = baked_software(operation.cluster, self.machines.created)
            versions.prepare(operation.cluster, operation.sessions, known=known)
        variables = {
            versions.REPORTS_FALLBACKS: True,
            **operation.cluster.variables,
        }
        seen = SeenVersions()
        configure(
            operation,
            self.playbook,
            self.names,
            variables=variables,
            wait=self.wait,
            subscribers=[seen],
        )
        if not self.names:
            replacement.put_back(operation)
            port_restriction.protect(operation.cluster, operation.sessions)
        warnings = versions.finish(
            operation.cluster, operation.sessions, only=self.names, seen=seen
        )
        for line in warnings:
            operation.progress(Notice.warning(line))
        names = self.names or list(operation.cluster.endpoints)
        return names[0] if len(names) == 1 else quantity(len(names), "node")


@dataclass(frozen=True, slots=True)
class SaveSettings(SetupStep):
    """The last step of `up`, which returns its result."""

    plan: UpPlan
    machines: Machines
    is_installed: bool

    def describe(self) -> str:
        return "save the settings"

    def run(self, operation: Operation, /) -> Up:
        cluster = operation.cluster
        cluster.project.store_variables(cluster.store)
        joined = self._joined_nodes(operation) if self.is_installed else ()
        awaits_consul = bool(joined) and self._lacks_consul(operation)
        return Up(cluster, self.machines.outcomes, joined, awaits_consul=awaits_consul)

    def _lacks_consul(self, operation: Operation) -> bool:
        """Return whether Consul is declared, but has yet to be formed or started."""
        if not operation.cluster.has_consul:
            return False
        had_consul = self.plan.old is not None and self.plan.old.has_consul
        return not had_consul or is_consul_unformed(operation.view)

    def _joined_nodes(self, operation: Operation) -> list[str]:
        """Return the nodes that are already in the swarm with their final role."""
        view, outcomes = operation.view, self.machines.outcomes
        # New nodes have not joined this swarm. Adopted servers may belong to another one.
        pending = {name for name in outcomes if outcomes[name] in ("created", "adopted")}
        if not self.plan.reduces:
            pending.update(self.plan.nodes("promote"))

        def is_member(node: Node) -> bool:
            with suppress(NoAnswer):
                return swarm_of(view, node).get("LocalNodeState") != "inactive"
            return False

        return [node.name for node in view.nodes if node.name not in pending and is_member(node)]
