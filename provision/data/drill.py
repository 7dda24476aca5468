"""`provision drill restore`: prove a backup on an isolated throwaway cluster.

The nodes download their software and public images first. They get the backup's data, Consul's
state and the swarm only after their isolation has been verified.
"""

import shlex
import time
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, replace
from datetime import UTC, datetime
from functools import partial
from pathlib import Path
from typing import Any

from provision.cluster.commands.drills.drill import DrillCheck, Moment, Report
from provision.cluster.commands.drills.last_restore import FOLDER, LastRestoreDrill
from provision.cluster.commands.throwaway import throwaway
from provision.cluster.commands.up.request import UpRequest
from provision.cluster.connections import node_ssh
from provision.cluster.executor.execution import Execution, execute
from provision.cluster.model.request import apply
from provision.cluster.servers import ShownServers
from provision.cluster.steps.caller import Caller, calling, current, diverting, showing
from provision.cluster.steps.operation import Operation, convert_no_answer
from provision.cluster.steps.step import Step, Wrapper
from provision.data import copied_settings, drill_cluster
from provision.data.contents import Backup
from provision.data.rebuild_steps import AwaitServices, Rebuilding, SetUp
from provision.data.rebuilding import START_TIMEOUT
from provision.data.restic import Repository
from provision.data.saved_cluster import SavedCluster, successors
from provision.errors import MachineError, ProvisionError, UsageError
from provision.machines.docker.engine import Engine, unusable_engine_error
from provision.machines.docker.isolation import Isolation
from provision.machines.docker.network import unused_subnets
from provision.machines.store import ClusterStore
from provision.notices import Notice
from provision.report.command_output import Lines
from provision.report.record import Measurement
from provision.terminal import clean

COMPLETE = "the backup lacks nothing"
AS_ANNOUNCED = "the backup has all but what it reported as not saved"
ISOLATED = "the copy reaches nothing outside it"
RESTORED = "the cluster and its data are restored"
HEALTHY = "the services are healthy"


@dataclass(frozen=True, slots=True)
class RestoreReport(Report):
    """The results of a restore drill.

    Parameters:
        backup, taken: the ID and the time (ISO 8601) of the backup.
        data_age: its age in seconds when the drill began.
        services: the names of the healthy services, if all are.
        ignored: the services for which the drill did not wait.
        not_saved: what the backup has not tried to copy. The copy ran without it.
    """

    backup: str
    taken: str
    data_age: int
    services: Sequence[str]
    ignored: Sequence[str]
    not_saved: Sequence[str] = ()


@showing()
def drill_restore(
    workspace: Path,
    name: str,
    repository: Repository,
    *,
    named: str | None = None,
    ignored: Sequence[str] = (),
    timeout: float = START_TIMEOUT,
    variables: Mapping[str, Any] | None = None,
    on_moment: Callable[[Moment], None] = lambda moment: None,
) -> RestoreReport:
    """Rebuild the named or the latest backup of a cluster in containers, and remove them again.

    The cluster is neither locked nor contacted, and need not exist.

    Parameters:
        ignored: services that cannot become healthy in isolation.
        timeout: seconds to wait for the services.
        variables: extra variables of the copy's playbooks.

    Raises:
        UsageError: there is no such backup, or this machine cannot run it.
        MachineError: the Engine cannot be used, or the copy cannot be removed.
    """
    backup = Backup.open(repository, ClusterStore(workspace, name), named)
    root, saved = workspace / FOLDER, SavedCluster(_ignoring(backup, ignored))
    drill = _Drill(saved, timeout, variables or {}, on_moment)
    if current().check:
        with diverting():
            execute(root, "drill-copy", drill.plan, has_phases=False)
    # The copy belongs to no project, and its removal needs no consent.
    with (
        calling(Caller(output=Lines(outer=current().output, has_events=False))),
        throwaway(root, lambda copy: drill.note(f"remove {copy}"), kind="drill") as cluster,
    ):
        drill.run(cluster.store)
    if ignored:
        drill.note(f"ignored: {', '.join(ignored)}")
    report = drill.report(sorted(set(ignored)))
    if report.passed:
        now = datetime.now(UTC).isoformat(timespec="seconds")
        seconds = round(report.measurements[-1].seconds)
        record = LastRestoreDrill(now, report.backup, seconds, report.ignored, report.not_saved)
        record.write(workspace, backup.entry.cluster_id)
    return report


def _ignoring(backup: Backup, services: Sequence[str]) -> Backup:
    """Return a backup whose rebuild does not wait for these services."""
    if not services:
        return backup
    healthy = backup.manifest.get("healthy", ())
    if unknown := sorted(set(services) - set(healthy)):
        raise UsageError(
            f"{backup.entry}, lists no healthy service {unknown[0]}",
            hint=f"use one of: {', '.join(healthy)}" if healthy else "omit --ignore",
        )
    awaited = [name for name in healthy if name not in services]
    return replace(backup, manifest={**backup.manifest, "healthy": awaited})


def _local_engine() -> Engine:
    engine = Engine()
    if not engine.url.startswith("unix://"):  # It could be a node of the original.
        raise UsageError(
            "a restore drill runs on this machine, but `docker` is set to a remote Engine",
            hint="unset DOCKER_HOST, or run `docker context use default`",
        )
    if problem := engine.problem():
        raise unusable_engine_error(problem)
    return engine


class _Drill:
    def __init__(
        self,
        saved: SavedCluster,
        timeout: float,
        variables: Mapping[str, Any],
        on_moment: Callable[[Moment], None],
    ) -> None:
        self._saved, self._backup, self._timeout = saved, saved.backup, timeout
        self._variables, self._on_moment = variables, on_moment
        self._engine = _local_engine()
        self._start = time.monotonic()
        age = datetime.now(UTC) - datetime.fromisoformat(saved.backup.entry.time)
        self._age = max(0, round(age.total_seconds()))
        self._moments: list[Moment] = []
        self._measurements: list[Measurement] = []
        self._not_saved = list(map(clean, saved.backup.not_saved()))
        missing = saved.backup.gaps()
        claim = AS_ANNOUNCED if self._not_saved and not missing else COMPLETE
        self.findings = {claim: missing, RESTORED: []}
        self.services: list[str] = []
        self.isolation: Isolation | None = None

    def plan(self, execution: Execution) -> list[Step[Rebuilding]]:
        saved, name, manifest = self._saved, execution.store.name, self._backup.manifest
        request = drill_cluster.request(saved, name, self._engine.info)
        subnets = unused_subnets(self._engine, name, drill_cluster.old_networks(saved))
        request = replace(request, subnet=str(next(subnets)))
        names = successors(saved.declaration, apply(request, name))
        copy = Rebuilding(execution, saved, names, self._variables)
        files, omitted = copied_settings.for_drill(saved)
        details = copy.details()
        details.insert(1, f"age of the data: {self._age // 3600} h {self._age // 60 % 60} min")
        if omitted := omitted - self._variables.keys():
            details.append(Notice.note(f"the copy does not use {', '.join(sorted(omitted))}"))
        if "pulled" not in manifest:
            details.append(
                Notice.warning(
                    "this backup does not list its public images, so services with such an image "
                    "cannot start in isolation; `provision cluster backup` takes one that does"
                )
            )
        details.append("the copy is removed in the end")
        images = manifest.get("pulled")
        execution.context = copy
        up_request = UpRequest(request, "docker", variables=copy.variables)
        steps = [
            _SetUpContainers("containers", up_request, files, ShownServers(), notes=details),
            *([_Pull(self, images)] if images else []),
            _Isolate(self),
            *copy.restoring(has_consul=saved.declaration.has_consul),
            _JudgeServices(self._timeout, self),
        ]
        return [_Measured(step, self) for step in steps]

    def run(self, store: ClusterStore) -> None:
        """Run the steps. Only a refusal of the plan is an error."""
        with suppress(_StepFailed):
            execute(store.root, store.name, self.plan, has_phases=False)
            seconds = sum(measurement.seconds for measurement in self._measurements)
            self._measurements.append(Measurement("the whole restore", seconds))
        if self.isolation:  # A privileged service can change its node's firewall.
            self.findings[ISOLATED] = list(self.isolation.leaks())

    def note(self, text: str) -> None:
        self._moments.append(Moment(self._elapsed, clean(text)))
        self._on_moment(self._moments[-1])

    def tell(self, notice: Notice) -> None:
        """Add a warning or a note below the last moment."""
        self.note(f"  {notice}")

    def report(self, ignored: Sequence[str]) -> RestoreReport:
        entry = self._backup.entry
        checks = [
            DrillCheck(text, list(map(clean, lines))) for text, lines in self.findings.items()
        ]
        return RestoreReport(
            "restore",
            entry.cluster,
            self._elapsed,
            self._moments,
            self._measurements,
            checks,
            entry.id,
            entry.time,
            self._age,
            self.services,
            ignored,
            self._not_saved,
        )

    @property
    def _elapsed(self) -> float:
        return time.monotonic() - self._start

    def measure(self, step: Step[Rebuilding], copy: Rebuilding) -> None:
        began = self._elapsed
        for line in (step.describe(), *(f"  {line}" for line in step.details())):
            self.note(line)
        try:
            with convert_no_answer():
                step.run(copy)
        except ProvisionError as error:  # Its hint is about a cluster that will be gone.
            self.findings[RESTORED] = [f"cannot {step.describe()}: {error}"]
            raise _StepFailed from error
        self._measurements.append(Measurement(step.describe(), self._elapsed - began))


@dataclass(frozen=True)
class _Measured(Wrapper[Rebuilding]):
    drill: _Drill

    def run(self, copy: Rebuilding, /) -> None:
        self.drill.measure(self.inner, copy)


class _StepFailed(Exception):
    """Ends the drill. The failure is among its findings."""


class _SetUpContainers(SetUp):
    """Also give the nodes the old host names, to which placement constraints refer."""

    def run(self, copy: Rebuilding, /) -> None:
        super().run(copy)
        operation, names = copy.operation(Operation), copy.names
        cluster = operation.cluster
        hosts = {names[old.name]: old.host_name or old.name for old in copy.saved.declaration.nodes}
        for node in cluster.nodes:
            name = hosts[node.name]
            run = partial(operation.view.output, node, action="set its name")
            # Docker mounts these files, so they are written in place.
            run("tee", "/etc/hostname", stdin=f"{name}\n")
            run("tee", "-a", "/etc/hosts", stdin=f"{node.address} {name}\n")
            run("hostname", "--", name)
        cluster.declaration = cluster.declaration.with_nodes(
            replace(node, host_name=hosts[node.name]) for node in cluster.declaration.nodes
        )
        cluster.save()


@dataclass(frozen=True, slots=True)
class _Pull(Step[Rebuilding]):
    drill: _Drill
    images: Sequence[str]

    def describe(self) -> str:
        return "pull images"

    def details(self) -> Sequence[str]:
        return self.images

    def run(self, copy: Rebuilding, /) -> None:
        cluster = copy.operation(Operation).cluster
        for node in cluster.endpoints:  # Swarm may place a task on any of them.
            for image in self.images:
                command = shlex.join(["docker", "pull", "--quiet", "--", image])
                try:
                    node_ssh.stream(cluster, node, command, root=True)
                except MachineError as error:  # Its service fails the drill, unless it is ignored.
                    self.drill.tell(Notice.warning(f"{node} cannot pull {image}: {error}"))


@dataclass(frozen=True, slots=True)
class _Isolate(Step[Rebuilding]):
    drill: _Drill

    def describe(self) -> str:
        return "isolate the copy"

    def run(self, copy: Rebuilding, /) -> None:
        operation = copy.operation(Operation)
        for target in operation.cluster.targets().values():
            operation.sessions.reset(target)
        isolation = Isolation(operation.cluster.spec, operation.cluster.endpoints)
        isolation.apply()
        if leaks := list(isolation.leaks()):
            self.drill.findings[ISOLATED] = leaks
            raise MachineError("it may reach other machines, so nothing was restored")
        self.drill.isolation = isolation
        if not isolation.has_internal_network:
            self.drill.tell(
                Notice.note("with this Engine, only the nodes' own firewalls isolate them")
            )


@dataclass(frozen=True)
class _JudgeServices(AwaitServices):
    drill: _Drill

    def run(self, copy: Rebuilding, /) -> list[str]:
        drill = self.drill
        if copy.obstacle:
            drill.findings[HEALTHY] = [f"no service came back, because {copy.obstacle}"]
            return []
        try:
            drill.services = super().run(copy)
            drill.findings[HEALTHY] = []
            drill.note(f"  healthy: {', '.join(drill.services) or 'none'}")
        except MachineError as error:
            drill.findings[HEALTHY] = [line.strip() for line in str(error).splitlines()]
            drill.tell(Notice.note("use --ignore SERVICE for a service that needs other servers"))
        return drill.services
