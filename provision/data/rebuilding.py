"""`provision cluster restore`: build a cluster from its backup, on machines without a swarm.

The data is in place before the swarm starts, so no service can start without it.
"""

from __future__ import annotations

import io
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import replace
from datetime import UTC, datetime
from functools import partial
from pathlib import Path
from typing import Any

from provision import whole_file
from provision.access.swarm import swarm_of
from provision.access.view import NoAnswer
from provision.cluster import journal, ownership
from provision.cluster.act.creation import raise_failures
from provision.cluster.act.steps import Reach, Step
from provision.cluster.commands.bootstrap import bootstrap
from provision.cluster.consul import backup as consul_backup
from provision.cluster.data.last_backup import LastBackup
from provision.cluster.gate.executor import Execution, Kind, execute
from provision.cluster.model.declaration import DeclaredNode
from provision.cluster.model.request import ClusterRequest
from provision.cluster.operation import ConsulOperation, SwarmOperation
from provision.cluster.planning.plan import Proposal, propose
from provision.cluster.survey.changes import Effect
from provision.cluster.survey.consent import Consent
from provision.cluster.survey.interruption import of_engine
from provision.cluster.survey.look import surviving_disks
from provision.cluster.swarm import backup as swarm_backup
from provision.cluster.up import up
from provision.data import contents, copied_settings
from provision.data.contents import Backup
from provision.data.restic import Repository
from provision.data.saved_cluster import SavedCluster, request_for, successors
from provision.data.workloads import Workloads
from provision.errors import MachineError, UsageError
from provision.report.command_output import CommandOutput

START_TIMEOUT = 300.0
"""Seconds that the restored services may take to become healthy."""


def rebuild(
    workspace: Path,
    name: str,
    repository: Repository,
    *,
    named: str | None,
    servers: Sequence[DeclaredNode],
    driver: str | None,
    variables: Mapping[str, Any],
    consent: Consent,
    output: CommandOutput,
    timeout: float = START_TIMEOUT,
) -> None:
    """Rebuild a cluster from the named or the latest backup, or continue to do so.

    Parameters:
        servers: take the places of the old nodes. Without them, machines are created.
        driver, variables: as for ``up``.
        timeout: seconds to wait for the services.

    Raises:
        MachineError: a service does not start. The cluster is usable, and the next call only waits.
    """

    def plan(execution: Execution) -> list[Step]:
        begun, waiting = (
            journal.REBUILD.read(execution.store),
            journal.REBUILT.read(execution.store),
        )
        if begun or not (waiting and _has_swarm(execution, waiting["swarm"])):
            waiting = {}
        backup = Backup.open(repository, execution.store, named or (begun or waiting).get("backup"))
        saved = SavedCluster(backup)
        if waiting.get("backup") == backup.entry.id:
            rebuilding = Rebuilding(execution, saved, waiting["names"], output, variables)
            note = f"{backup.entry}, is restored already; no data changes"
            return [replace(rebuilding.waiting(timeout), details=[note])]
        completed = begun["completed"] if begun.get("backup") == backup.entry.id else []
        return restoring(execution, saved, completed)

    def restoring(execution: Execution, saved: SavedCluster, completed: list[str]) -> list[Step]:
        store, old, is_new = (
            execution.store,
            saved.declaration,
            not execution.store.state_file.exists(),
        )
        request = request_for(old, name, servers) if is_new else ClusterRequest(named=servers)
        arguments: dict[str, Any] = {"driver": driver, "driver_options": {}}
        if is_new and not (servers or driver):
            arguments = {"driver": saved.state.driver, "driver_options": saved.state.driver_options}
        proposal = propose(
            store,
            request,
            execution.sessions,
            install=True,
            project=None,
            variables=variables,
            **arguments,
        )
        raise_failures(proposal.failures, "cannot be adopted")
        new = proposal.cluster.declaration
        rebuilding = Rebuilding(
            execution, saved, successors(old, new), output, variables, completed
        )
        if "data" not in completed:
            rebuilding.refuse_swarms(proposal)
        details, files = rebuilding.details(), saved.files
        if saved.backup.entry.cluster != name:
            files, omitted = copied_settings.for_copy(saved)
            if omitted and is_new:
                details.append(f"note: the copy does not use {', '.join(sorted(omitted))}")
            details.append(
                "warning: the copy has the original's secrets and settings, and its services reach "
                "the same servers; `provision drill restore` tries a backup in isolation"
            )
        return [
            Step(
                f"set up {', '.join(new.names)}",
                partial(rebuilding.set_up, request, files if is_new else {}, **arguments),
                list(rebuilding.effects(proposal)),
                details,
                f"Rebuild cluster '{name}' from this backup?",
                reach=Reach.OWNERSHIP,
            ),
            *rebuilding.restoring(has_consul=new.has_consul),
            *([] if rebuilding.obstacle else [rebuilding.waiting(timeout)]),
        ]

    execute(
        workspace,
        name,
        plan,
        consent=consent,
        progress=output.progress,
        subscribers=[output],
    )


def _has_swarm(execution: Execution, identity: str) -> bool:
    """Return whether the cluster runs the swarm with this ID."""
    view = execution.cluster.view(execution.sessions)
    for manager in view.managers:
        with suppress(NoAnswer):
            swarm = swarm_of(view, manager).get("Cluster") or {}
            if swarm.get("ID") == identity:
                return True
    return False


class Rebuilding:
    """The steps that `cluster restore` and `drill restore` share.

    Parameters:
        names: maps the old nodes to their successors.
        completed: the parts that an interrupted run has restored.

    Attributes:
        obstacle: why the swarm and its services cannot be restored, or "".
    """

    def __init__(
        self,
        execution: Execution,
        saved: SavedCluster,
        names: Mapping[str, str],
        output: CommandOutput,
        variables: Mapping[str, Any],
        completed: Sequence[str] = (),
    ) -> None:
        self._execution, self._store, self._output = execution, execution.store, output
        self._saved, self._backup, self._names = saved, saved.backup, names
        self._completed, self._variables = list(completed), variables
        self.workloads = Workloads(saved.backup, saved.declaration, names)
        self._swarm, obstacle = self._swarm_archive()
        self.obstacle = "" if "swarm" in completed else obstacle

    def details(self) -> list[str]:
        """Return the lines that describe the backup in a plan."""
        return [
            str(self._backup.entry),
            *(f"{new} takes the place of {old}" for old, new in self._names.items() if old != new),
            *(f"warning: the backup lacks {line}" for line in self._backup.manifest["missing"]),
            *self._warn_of_obstacle(),
        ]

    def set_up(self, request: ClusterRequest, files: Mapping[str, bytes], **arguments: Any) -> None:
        """Write saved files into the cluster's directory, then run ``up`` with more arguments."""
        store = self._store
        if files:
            self._record()
            self._saved.write(files, store.directory, self._names)
        up(
            store.root,
            store.name,
            request,
            output=self._output,
            consent=Consent(yes=True),
            variables=self._variables,
            **arguments,
        )

    def restoring(self, *, has_consul: bool) -> list[Step]:
        """Return the steps from installed machines to a cluster that all commands can use."""
        steps = self._once("data", "restore volumes, folders and images", self._restore_data)
        if has_consul and contents.CONSUL in self._backup.index.namelist():
            steps += self._once("consul", "restore Consul", self._restore_consul)
        if not self.obstacle:
            steps += self._once("swarm", "restore the swarm", self._restore_swarm)
        return [*steps, Step("wait for the cluster", self._finish)]

    def waiting(self, timeout: float) -> Step:
        """Return the last step, whose result is the names of the healthy services."""

        def wait() -> list[str]:
            try:
                healthy = self.workloads.start(self.operation(SwarmOperation), timeout)
            except MachineError as error:
                advice = (
                    "the cluster is usable with its data, and the same command only waits again"
                )
                error.hint = "; ".join(filter(None, [error.hint, advice]))
                raise
            journal.REBUILT.clear(self._store)
            return healthy

        return Step("wait for the services", wait, reach=Reach.OWNERSHIP)

    def _warn_of_obstacle(self) -> Iterator[str]:
        if self.obstacle:
            yield f"warning: your stacks have to be deployed again, because {self.obstacle}"

    def _once(self, key: str, description: str, action: Callable[[], None]) -> list[Step]:
        """Return a step that must not be repeated, because services may have written since."""

        def run() -> None:
            self._record()
            action()
            self._completed.append(key)
            self._record()

        return [] if key in self._completed else [Step(description, run)]

    def _record(self) -> None:
        progress = {"backup": self._backup.entry.id, "completed": self._completed}
        journal.REBUILD.write(self._store, progress)
        LastBackup(self._backup.entry.time, str(self._backup.repository)).write(self._store)

    def refuse_swarms(self, proposal: Proposal) -> None:
        survey, present = proposal.survey, proposal.present
        busy = [f"{name} is in a swarm" for name, node in survey.nodes.items() if node.is_in_swarm]
        if not journal.REBUILD.exists(self._store):
            busy += [f"{name} does not answer" for name in survey.silent]
            disks = (
                surviving_disks(present, present.driver.machines(present.spec)) if present else ()
            )
            busy += [f"`provision up` brings the disk of {name} back" for name in disks]
        if busy:
            raise UsageError(
                f"nothing was changed, because a rebuild needs unused machines: {'; '.join(busy)}",
                hint="use --service or --volume to restore data in this cluster, or add `--cluster "
                f"NAME --backup {self._backup.entry.id} --repository {self._backup.repository}` to "
                "rebuild it beside this one",
            )

    def effects(self, proposal: Proposal) -> Iterator[Effect]:
        yield from proposal.plan.effects
        if proposal.present:
            yield Effect("replace", "cluster", self._store.name, details="by the one in the backup")
        if "data" not in self._completed:
            yield from self.workloads.effects(proposal.survey.nodes)
        if not (self.obstacle or "swarm" in self._completed):
            for manager in proposal.cluster.declaration.managers:
                yield from of_engine(proposal.survey, manager.name, "if it gets the swarm's state")
        if any(node.owner.get("consul") for node in proposal.survey.nodes.values()):
            yield Effect(
                "keep",
                "Consul's",
                "present data",
                details="as a snapshot in the cluster's directory",
            )

    def _swarm_archive(self) -> tuple[bytes, str]:
        """Return the swarm's backup, and why Docker cannot start from it, or ""."""
        archive = io.BytesIO()
        about = swarm_backup.About(**self._backup.manifest["swarm"])
        about = replace(about, host=self._names.get(about.host, about.host))
        swarm_backup.pack(io.BytesIO(self._backup.index.read(contents.SWARM)), about, archive)
        content = archive.getvalue()
        # An interrupted restore knows its archive by the hash, so gzip's time stamp is cleared.
        content = content[:4] + bytes(4) + content[8:]
        about = swarm_backup.describe(content)
        if datetime.fromisoformat(about.expires) < datetime.now(UTC):
            return content, f"the swarm's certificate has expired at {about.expires}"
        return content, "Docker cannot restore a swarm with autolock" if about.locked else ""

    def operation(self, kind: type[Kind]) -> Kind:
        self._execution.cluster = self._execution.read_cluster()
        self._execution.cluster.use_settings(None, self._variables)
        return self._execution.operation(kind)

    def _restore_data(self) -> None:
        self.workloads.restore(self.operation(SwarmOperation))

    def _bootstrap(self, *parts: str) -> None:
        bootstrap(
            self._store.root,
            self._store.name,
            parts,
            output=self._output,
            variables=self._variables,
        )

    def _restore_consul(self) -> None:
        self._bootstrap("consul")
        file = self._store.directory / contents.CONSUL
        whole_file.write(file, self._backup.index.read(contents.CONSUL))
        operation = self.operation(ConsulOperation)
        operation.settle()
        operation.progress("restoring Consul")
        # On new machines, its repairs and its way back are no news.
        consul_backup.restore(replace(operation, progress=lambda line: None), file)
        file.unlink()

    def _restore_swarm(self) -> None:
        operation = self.operation(SwarmOperation)
        ownership.record_forming(operation.cluster, operation.sessions, ["swarm"])
        host = self._names.get(self._backup.manifest["swarm"]["host"])
        manager = next((node for node in operation.view.managers if node.name == host), None)
        self.workloads.restore_swarm(operation, self._swarm, manager)

    def _finish(self) -> None:
        store, progress = self._store, partial(self._execution.progress, "")
        self._bootstrap("consul", "swarm")
        for part, command in (("monitoring", "monitoring install"), ("registry", "image registry")):
            if store.secrets.with_name(f"{part}.yml").exists():
                progress(f"warning: run `provision {command}` again for the new nodes")
        for line in self._warn_of_obstacle():
            progress(line)
        if self._backup.entry.cluster != store.name:  # A copy gets backups of its own.
            LastBackup.forget(store)
        if not self.obstacle:
            swarm = self._backup.manifest["swarm"]["swarm"]
            waiting = {"backup": self._backup.entry.id, "swarm": swarm, "names": self._names}
            journal.REBUILT.write(store, waiting)
        journal.REBUILD.clear(store)
