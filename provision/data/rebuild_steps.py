"""The steps that `cluster restore` and `drill restore` share."""

import io
import os
from abc import abstractmethod
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import Any, ClassVar

from provision import whole_file
from provision.cluster import journal
from provision.cluster.commands.bootstrap.command import bootstrap
from provision.cluster.commands.consul import restore_in_rebuild
from provision.cluster.commands.up.command import up
from provision.cluster.commands.up.proposal import UpProposal
from provision.cluster.commands.up.request import UpRequest
from provision.cluster.executor.execution import Execution
from provision.cluster.model.changes import Effect, Kind, Verb
from provision.cluster.nodes.data.last_backup import LastBackup
from provision.cluster.servers import ShownServers
from provision.cluster.steps import ownership
from provision.cluster.steps.caller import changed, consenting, progress
from provision.cluster.steps.consent import Consent
from provision.cluster.steps.operation import ConsulOperation, Operation, SwarmOperation
from provision.cluster.steps.step import Reach, Step
from provision.cluster.survey.interruption import of_engine
from provision.cluster.swarm import backup as swarm_backup
from provision.data import contents
from provision.data.saved_cluster import SavedCluster
from provision.data.workloads import Workloads
from provision.errors import MachineError
from provision.notices import Notice
from provision.terminal import clean

_NOT_REQUESTED = "a copy starts the original's services only with --start-services"


class Rebuilding:
    """A backup, and the cluster that these steps build from it.

    Parameters:
        names: maps the old nodes to their successors.
        completed: the parts that an interrupted run has restored.
        with_services: restore the swarm, which starts its services. Otherwise, create a new one.

    Attributes:
        obstacle: why the swarm and its services are not restored, or "".
    """

    def __init__(
        self,
        execution: Execution,
        saved: SavedCluster,
        names: Mapping[str, str],
        variables: Mapping[str, Any],
        completed: Sequence[str] = (),
        *,
        with_services: bool = True,
    ) -> None:
        self.execution, self.store = execution, execution.store
        self.saved, self.backup, self.names = saved, saved.backup, names
        self.completed, self.variables = list(completed), variables
        self.workloads = Workloads(saved.backup, saved.declaration, names)
        self.swarm, obstacle = self._swarm_archive()
        if not with_services:
            obstacle = _NOT_REQUESTED
        self.obstacle = "" if "swarm" in completed else obstacle

    def details(self) -> list[str]:
        """Return the lines that describe the backup in a plan."""
        not_saved = self.backup.not_saved()
        return [
            str(self.backup.entry),
            *(f"{new} takes the place of {old}" for old, new in self.names.items() if old != new),
            *(
                Notice.warning(f"the backup lacks {line}")
                for line in self.backup.manifest["missing"]
                if line not in not_saved
            ),
            *self.warn_of_unsaved(),
            *self.warn_of_obstacle(),
        ]

    def restoring(self, *, has_consul: bool) -> list[Step[Rebuilding]]:
        """Return the steps from installed machines to a cluster that all commands can use."""
        parts: list[Restore] = [RestoreData()]
        if has_consul and contents.CONSUL in self.backup.index.namelist():
            parts += [RestoreConsul()]
        if not self.obstacle:
            parts += [RestoreSwarm()]
        return [*(step for step in parts if step.part not in self.completed), Finish()]

    def warn_of_unsaved(self) -> Iterator[str]:
        for line in self.backup.not_saved():
            yield clean(Notice.warning(f"not saved, and so not restored: {line}"))

    def warn_of_obstacle(self) -> Iterator[str]:
        if self.obstacle:
            notice = Notice.note if self.obstacle == _NOT_REQUESTED else Notice.warning
            yield notice(f"your stacks have to be deployed again, because {self.obstacle}")

    @property
    def loses_services(self) -> bool:
        """Return whether services that ran at the backup were requested, but cannot come back."""
        had_services = bool(self.backup.manifest.get("healthy", True))  # 0.5.0 does not say.
        return had_services and self.obstacle not in ("", _NOT_REQUESTED)

    def record(self) -> None:
        state = {"backup": self.backup.entry.id, "completed": self.completed}
        journal.REBUILD.write(self.store, state)
        place = str(self.backup.repository)
        LastBackup(self.backup.entry.time, place, self.backup.not_saved()).write(self.store)

    def effects(self, proposal: UpProposal) -> Iterator[Effect]:
        yield from proposal.plan.effects
        if proposal.present:
            yield Effect(
                Verb.REPLACE, Kind.CLUSTER, self.store.name, details="by the one in the backup"
            )
        if "data" not in self.completed:
            yield from self.workloads.effects(proposal.survey.nodes)
        if not (self.obstacle or "swarm" in self.completed):
            for manager in proposal.cluster.declaration.managers:
                yield from of_engine(proposal.survey, manager.name, "if it gets the swarm's state")
        if any(node.owner.get("consul") for node in proposal.survey.nodes.values()):
            yield Effect(
                Verb.KEEP,
                Kind.PART,
                "Consul's present data",
                details="as a snapshot in the cluster's directory",
            )

    def _swarm_archive(self) -> tuple[bytes, str]:
        """Return the swarm's backup, and why Docker cannot start from it, or ""."""
        archive = io.BytesIO()
        about = swarm_backup.About(**self.backup.manifest["swarm"])
        about = replace(about, host=self.names.get(about.host, about.host))
        swarm_backup.pack(io.BytesIO(self.backup.index.read(contents.SWARM)), about, archive)
        content = archive.getvalue()
        # An interrupted restore knows its archive by the hash, so gzip's time stamp is cleared.
        content = content[:4] + bytes(4) + content[8:]
        about = swarm_backup.describe(content)
        if about.has_expired:
            return content, f"the swarm's certificate has expired at {about.expires}"
        return content, "Docker cannot restore a swarm with autolock" if about.locked else ""

    def operation[OperationType: Operation](self, kind: type[OperationType]) -> OperationType:
        self.execution.cluster = self.execution.read_cluster()
        self.execution.cluster.use_settings(None, self.variables)
        return self.execution.operation(kind)

    def bootstrap(self, *parts: str) -> None:
        with consenting(yes=False):  # The answer was about the rebuild, not about a repair.
            bootstrap(self.store.root, self.store.name, parts, variables=self.variables)


class ReadBackup(Step[Rebuilding]):
    """Read all data and images once, which makes restic verify them, before a machine changes."""

    reach = Reach.OWNERSHIP

    def describe(self) -> str:
        return "check that the whole backup can be read"

    def run(self, rebuilding: Rebuilding, /) -> None:
        backup = rebuilding.backup
        progress("", "checking the backup")
        with Path(os.devnull).open("wb") as nowhere:
            for part in (*backup.parts("data"), *backup.parts("images")):
                backup.fetch(part, nowhere)


@dataclass(frozen=True, slots=True)
class SetUp(Step[Rebuilding]):
    """Write saved files into the cluster's directory, then run ``up``."""

    machines: str
    request: UpRequest = field(repr=False)
    files: Mapping[str, bytes] = field(repr=False)
    shown_servers: ShownServers = field(repr=False)

    reach = Reach.OWNERSHIP
    plays = True

    def describe(self) -> str:
        return f"set up {self.machines}"

    def run(self, rebuilding: Rebuilding, /) -> None:
        store = rebuilding.store
        if self.files:
            rebuilding.record()
            rebuilding.saved.write(self.files, store.directory, rebuilding.names)
        with changed(consent=Consent(yes=True)):
            up(store.root, store.name, self.request, self.shown_servers)


class Restore(Step[Rebuilding]):
    """A step that must not be repeated, because services may have written since."""

    part: ClassVar[str]
    subject: ClassVar[str]

    def describe(self) -> str:
        return f"restore {self.subject}"

    def run(self, rebuilding: Rebuilding, /) -> None:
        rebuilding.record()
        self.restore(rebuilding)
        rebuilding.completed.append(self.part)
        rebuilding.record()

    @abstractmethod
    def restore(self, rebuilding: Rebuilding) -> None: ...


class RestoreData(Restore):
    part, subject = "data", "volumes, folders and images"

    def restore(self, rebuilding: Rebuilding) -> None:
        rebuilding.workloads.restore(rebuilding.operation(SwarmOperation))


class RestoreConsul(Restore):
    part, subject = "consul", "Consul"

    def restore(self, rebuilding: Rebuilding) -> None:
        rebuilding.bootstrap("consul")
        file = rebuilding.store.directory / contents.CONSUL
        whole_file.write(file, rebuilding.backup.index.read(contents.CONSUL))
        operation = rebuilding.operation(ConsulOperation)
        operation.settle()
        operation.progress("restoring Consul")
        # On new machines, its repairs and its way back are no news.
        restore_in_rebuild(replace(operation, progress=lambda line: None), file)
        file.unlink()


class RestoreSwarm(Restore):
    part, subject = "swarm", "the swarm"

    def restore(self, rebuilding: Rebuilding) -> None:
        operation = rebuilding.operation(SwarmOperation)
        ownership.record_forming(operation.cluster, operation.sessions, ["swarm"])
        host = rebuilding.names.get(rebuilding.backup.manifest["swarm"]["host"])
        manager = next((node for node in operation.view.managers if node.name == host), None)
        rebuilding.workloads.restore_swarm(operation, rebuilding.swarm, manager)


class Finish(Step[Rebuilding]):
    def describe(self) -> str:
        return "wait for the cluster"

    def run(self, rebuilding: Rebuilding, /) -> None:
        store = rebuilding.store
        rebuilding.bootstrap("consul", "swarm")
        for part, command in (("monitoring", "monitoring install"), ("registry", "image registry")):
            if store.secrets.with_name(f"{part}.yml").exists():
                progress("", Notice.warning(f"run `provision {command}` again for the new nodes"))
        for line in (*rebuilding.warn_of_unsaved(), *rebuilding.warn_of_obstacle()):
            progress("", line)
        if rebuilding.backup.entry.cluster != store.name:  # A copy gets backups of its own.
            LastBackup.forget(store)
        if not rebuilding.obstacle:
            swarm = rebuilding.backup.manifest["swarm"]["swarm"]
            waiting = {
                "backup": rebuilding.backup.entry.id,
                "swarm": swarm,
                "names": rebuilding.names,
            }
            journal.REBUILT.write(store, waiting)
        journal.REBUILD.clear(store)


class ReportLostServices(Step[Rebuilding]):
    """The last step of a rebuild whose backup has a swarm that Docker cannot start."""

    reach = Reach.OWNERSHIP

    def describe(self) -> str:
        return "end with an error, because the services are missing"

    def run(self, rebuilding: Rebuilding, /) -> None:
        raise MachineError(
            "the cluster is rebuilt with its data, but without its services, because "
            + rebuilding.obstacle,
            hint="deploy your stacks again; they find their data",
        )


@dataclass(frozen=True, slots=True)
class AwaitServices(Step[Rebuilding]):
    """The last step, whose result is the names of the healthy services."""

    timeout: float

    reach = Reach.OWNERSHIP

    def describe(self) -> str:
        return "wait for the services"

    def run(self, rebuilding: Rebuilding, /) -> list[str]:
        try:
            operation = rebuilding.operation(SwarmOperation)
            healthy = rebuilding.workloads.start(operation, self.timeout)
        except MachineError as error:
            advice = "the cluster is usable with its data, and the same command only waits again"
            error.hint = "; ".join(filter(None, [error.hint, advice]))
            raise
        journal.REBUILT.clear(rebuilding.store)
        return healthy
