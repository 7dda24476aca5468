"""The steps of `up` and `machine create`. Those that return text summarize their work."""

from __future__ import annotations

from collections import Counter
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from functools import partial
from typing import Any

from provision import grouping
from provision.cluster import servers
from provision.cluster.cluster import Cluster
from provision.cluster.commands.bake import with_baked_images
from provision.cluster.commands.up.observe import refuse
from provision.cluster.connections import login_choice
from provision.cluster.connections.each_machine import raise_failures
from provision.cluster.consul.settings import take_from_nodes
from provision.cluster.credentials import consul_tls, docker_tls
from provision.cluster.model.changes import Effect
from provision.cluster.nodes import port_restriction, resize
from provision.cluster.nodes.creation import create_missing, prepare
from provision.cluster.nodes.data import replacement
from provision.cluster.steps import ownership
from provision.cluster.steps.operation import Operation
from provision.cluster.steps.step import Action, Reach
from provision.cluster.survey import preflight, versions
from provision.cluster.survey.effects import of_temporary_containers
from provision.cluster.survey.look import look
from provision.cluster.survey.model import Survey
from provision.cluster.swarm.drain import DRAIN_TIMEOUT, look_at
from provision.cluster.swarm.install import configure
from provision.errors import MachineError
from provision.machines.driver import MachineSpec, Progress
from provision.runner.events import Subscriber
from provision.transport.pool import SessionPool


@dataclass(slots=True)
class Setup:
    """What these steps work on.

    Parameters:
        cluster: the cluster with its new declaration.
        specs: the machines to create, with their images.
        machines: maps each one's name to ``created``, ``adopted``, ``started``, or ``running``
            if it was running before.
    """

    cluster: Cluster
    sessions: SessionPool
    specs: Sequence[MachineSpec]
    progress: Progress
    subscribers: Sequence[Subscriber] = ()
    machines: dict[str, str] = field(default_factory=dict)

    @property
    def operation(self) -> Operation:
        return Operation(self.cluster, self.sessions, partial(self.progress, ""), self.subscribers)


@dataclass(frozen=True, slots=True, kw_only=True)
class SetupStep(Action[Setup]):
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

    def look_again(self, setup: Setup, /) -> Sequence[Effect]:
        survey = look_at(setup.operation, self.restarting) if self.restarting else Survey()
        return [loss for name in self.restarting for loss in of_temporary_containers(survey, name)]


@dataclass(frozen=True, slots=True)
class PrepareImage(SetupStep):
    """For containers, Docker and Consul are installed only once, in an image that all nodes use.

    Parameters:
        variables: further ones for that installation.
        removed: the nodes that earlier steps have removed from the saved cluster.
    """

    baked: bool
    variables: Mapping[str, Any] = field(default_factory=dict, repr=False)
    removed: Sequence[str] = ()

    def describe(self) -> str:
        return "prepare the network and the image"

    def run(self, setup: Setup, /) -> str:
        cluster, progress = setup.cluster, setup.progress
        for name in self.removed:
            cluster.endpoints.pop(name, None)
        prepare(cluster, setup.specs, progress)
        is_known = not self.asks_versions or versions.CONSUL in versions.read(cluster.store)
        if cluster.endpoints and not is_known:
            versions.renew(cluster, setup.sessions)
        if self.baked:
            variables = {**cluster.variables, **self.variables}
            setup.specs = with_baked_images(
                cluster, setup.specs, variables, progress=progress, subscribers=setup.subscribers
            )
        new = [spec for spec in setup.specs if spec.name not in cluster.endpoints]
        return ", ".join(dict.fromkeys(s.image.partition("#sha")[0] for s in new if s.image))


@dataclass(frozen=True, slots=True)
class CreateMachines(SetupStep):
    """Resize, create and start machines, and issue the certificates of all nodes."""

    new: Sequence[str] = ()
    stopped: Sequence[str] = ()
    resized: Sequence[str] = ()

    def describe(self) -> str:
        work = {"resize": self.resized, "add": self.new, "start": self.stopped}
        texts = [f"{verb} {grouping.names(names)}" for verb, names in work.items() if names]
        return "; ".join(texts) or "check the machines and their certificates"

    def run(self, setup: Setup, /) -> str:
        cluster, names = setup.cluster, [spec.name for spec in setup.specs]
        resize.apply(cluster, self.resized, setup.progress)
        changed = create_missing(cluster, setup.specs, setup.progress)
        if login_choice.use_working(cluster, setup.sessions, sorted({*names} - {*self.new})):
            cluster.save()
        setup.machines = dict.fromkeys(names, "running")
        for name in changed:
            origin = "adopted" if name in servers.names(cluster) else "created"
            setup.machines[name] = "started" if name in self.stopped else origin
        docker_tls.ensure(cluster)
        consul_tls.ensure(cluster)
        counts = Counter(setup.machines.values()) + Counter(resized=len(self.resized))
        changes = ("created", "adopted", "started", "running", "resized")
        return ", ".join(f"{counts[name]} {name}" for name in changes if counts[name])


@dataclass(frozen=True, slots=True)
class Connect(SetupStep):
    """Open the SSH sessions to all nodes. The error lists all nodes that do not answer.

    Parameters:
        survey: what was on the nodes before the first change.
    """

    survey: Survey = field(repr=False)

    def describe(self) -> str:
        return "connect to the nodes, and mark them as this cluster's"

    def run(self, setup: Setup, /) -> None:
        cluster, sessions, survey = setup.cluster, setup.sessions, self.survey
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
        port_restriction.apply(cluster, sessions, setup.progress, survey)
        preflight.warn(cluster.store, view, setup.progress)


@dataclass(frozen=True, slots=True)
class ResizeRunning(SetupStep):
    """Resize the running VMs. Stopped ones have started by now, so the quorum is complete."""

    new: Sequence[str]

    def describe(self) -> str:
        return "restart resized VMs"

    def run(self, setup: Setup, /) -> str:
        resize.apply_with_restarts(setup.operation, self.restarting, new=self.new, wait=self.wait)
        return f"{len(self.restarting)} resized" if self.restarting else ""


@dataclass(frozen=True, slots=True)
class Install(SetupStep):
    """Run a playbook on some or all nodes, then restart outdated Engines one by one."""

    playbook: str
    names: Sequence[str] = ()

    plays = True

    def describe(self) -> str:
        return f"run the playbook {self.playbook} on {', '.join(self.names) or 'all nodes'}"

    def run(self, setup: Setup, /) -> None:
        if self.asks_versions:
            versions.prepare(setup.cluster, setup.sessions)
        variables = {
            "docker_warn_of_fallback": False,
            versions.REPORTS_FALLBACKS: True,
            **setup.cluster.variables,
        }
        configure(setup.operation, self.playbook, self.names, variables=variables, wait=self.wait)
        if not self.names:
            replacement.put_back(setup.operation)
        for line in versions.finish(setup.cluster, setup.sessions, only=self.names):
            setup.progress("", f"warning: {line}")
