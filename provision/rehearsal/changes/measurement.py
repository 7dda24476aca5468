"""Record the machines around a run of a playbook, and build the report."""

import fnmatch
from collections import Counter
from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import Any

from provision import grouping
from provision.cluster.cluster import Cluster
from provision.cluster.inventories import description, source
from provision.cluster.rehearsal import network_exceptions
from provision.errors import UsageError
from provision.inventory.rehearsal import Rehearsal
from provision.machines.store import ClusterStore
from provision.rehearsal.changes import comparison, record
from provision.rehearsal.changes.evidence import Evidence
from provision.rehearsal.changes.file_changes import Sides
from provision.rehearsal.changes.record import MachineRecord, Record
from provision.rehearsal.changes.revision import Revision
from provision.report import changes
from provision.report.changes import Change, ChangeReport
from provision.report.record import CommandRecord
from provision.runner.events import Status, Subscriber
from provision.testing import stages
from provision.testing.verdict import PlaybookRun, tasks_of

IGNORED_PATHS = "machine_ignored_paths"

_MOST_SKIPPED_TASKS = 8
_UNMEASURED_MODULES = (
    "mysql_*",
    "mariadb_*",
    "postgresql_*",
    "mongodb_*",
    "rabbitmq_*",
    "docker_container*",
    "docker_compose*",
)
"""What these modules change is in a database's files, or in those of Docker."""


@dataclass
class Recording:
    """An ``Observer`` that shows the run's progress, and then writes the machines' record."""

    file: Path
    progress: Subscriber
    replacements: Sequence[tuple[str, str]] = ()
    evidence: Evidence = field(default_factory=Evidence)

    def before(self, store: ClusterStore, run: PlaybookRun) -> None:
        run.witness, run.follower = self.evidence, self.progress

    def after(self, store: ClusterStore, command: CommandRecord) -> None:
        machines = record.take(_open(store), self.replacements)
        Record(machines, self.evidence.secrets()).write(self.file)

    def conclude(self) -> None:
        """Add nothing to the verdict."""


@dataclass
class Measurement:
    """An ``Observer`` of the working tree's run on the machines of a revision.

    Parameters:
        old: the machines as the revision has left them.
        fresh: machines that have only had the working tree, if leftovers are measured.
        replacements: those with which ``old`` was recorded.
        knows_secrets: false if another runner reads the vault and ``no_log``.
        failure_if_new: why there is no ``fresh``, if the working tree has failed on new machines.
    """

    revision: Revision
    old: Record
    fresh: Record | None
    replacements: Sequence[tuple[str, str]] = ()
    knows_secrets: bool = True
    failure_if_new: str = ""
    report: ChangeReport | None = None
    _evidence: Evidence = field(default_factory=Evidence)
    _run: PlaybookRun = field(default_factory=PlaybookRun)
    _new_hosts: dict[str, MachineRecord] = field(default_factory=dict)
    _ignored_paths: dict[str, list[str]] = field(default_factory=dict)

    def before(self, store: ClusterStore, run: PlaybookRun) -> None:
        self._run, run.witness = run, self._evidence
        cluster = _open(store)
        rehearsal = description.of_cluster(cluster.store, cluster.declaration)
        self._ignored_paths = _ignored_paths(cluster, rehearsal)
        if names := self._ignored_paths.keys() - self.old.machines.keys():
            self._new_hosts = record.take(cluster, self.replacements, names=names)

    def after(self, store: ClusterStore, command: CommandRecord) -> None:
        cluster = _open(store)
        rehearsal = description.of_cluster(cluster.store, cluster.declaration)
        before = {**self.old.machines, **self._new_hosts}
        after = record.take(cluster, self.replacements)
        secrets = self.old.secrets | self._evidence.secrets()
        secrets |= self.fresh.secrets if self.fresh else secrets
        ignored: Counter[str] = Counter()
        effects: dict[str, list[Change]] = {}
        leftovers: dict[str, list[Change]] = {}
        for name in (name for name in (*self._ignored_paths, record.CLUSTER) if name in after):
            old = before.get(name, MachineRecord())
            sides = Sides(
                old,
                after[name].with_history(old),
                tasks=self._tasks(rehearsal, name),
                secrets=secrets,
                ignored_paths=self._ignored_paths.get(name, ()),
                shows_content=self.knows_secrets,
                ignored=ignored,
            )
            effects[name] = comparison.compare(sides)
            if self.fresh and name in self.fresh.machines:
                fresh = self.fresh.machines[name]
                to_fresh = replace(sides, old=fresh, is_same_machine=False, tasks={})
                leftovers[name] = comparison.compare(to_fresh)
        quiet_hosts = {h for s in rehearsal.imitated if not effects.get(s.name) for h in s.hosts}
        self.report = command.changes = ChangeReport(
            revision=self.revision.name,
            commit=self.revision.commit,
            effects=changes.grouped(effects),
            left_behind=changes.grouped(_with_signs(leftovers, "+~")),
            missing=changes.grouped(_with_signs(leftovers, "-")),
            has_leftovers=self.fresh is not None,
            ignored=dict(ignored),
            notes=[secrets.masked(note) for note in self._notes(cluster, quiet_hosts)],
        )

    def conclude(self) -> None:
        if self.failure_if_new:
            revision = self.revision.name
            raise stages.failure(
                f"the working tree works only on top of {revision}; {self.failure_if_new}",
                stages.EXIT_FAILED,
                "run the command without --since to see the whole run on new machines",
            )

    def _tasks(self, rehearsal: Rehearsal, machine: str) -> dict[tuple[str, str], str]:
        hosts = {host for s in rehearsal.servers if s.name == machine for host in s.hosts}
        return {
            (kind, name): place
            for (host, kind, name), place in self._evidence.tasks.items()
            if host in hosts or machine == record.CLUSTER
        }

    def _notes(self, cluster: Cluster, quiet_hosts: Collection[str]) -> Iterator[str]:
        if self.failure_if_new:
            yield "the working tree fails on new machines"
        if self._new_hosts:
            yield f"new in the inventory, so they start empty: {grouping.names(self._new_hosts)}"
        removed = self.old.machines.keys() - {*self._ignored_paths, record.CLUSTER}
        if removed:
            names = grouping.names(sorted(removed))
            yield f"no longer in the inventory, so they keep everything: {names}"
        if tasks := "; ".join(dict.fromkeys(_unmeasured_tasks(self._run, quiet_hosts))):
            yield f"these tasks say that they have changed something that is not measured: {tasks}"
        if cluster.capabilities.shares_kernel:
            yield from hidden_by_containers(self._run, self._evidence)
        if not self.knows_secrets:
            yield "no content is shown, because ansible-playbook does not say what is secret"


def hidden_by_containers(run: PlaybookRun, evidence: Evidence) -> Iterator[str]:
    """Yield notes on the tasks that may change only servers, which no measurement shows."""
    if units := ", ".join(sorted(evidence.masked_units)):
        yield (
            "tasks name these units, which containers have masked from the start, so servers may "
            f"get more changes: {units}"
        )
    names = list(dict.fromkeys(task.path or task.module for task in run.skipped_by_machine))
    if len(names) > _MOST_SKIPPED_TASKS:
        names[_MOST_SKIPPED_TASKS:] = [f"and {len(names) - _MOST_SKIPPED_TASKS} more"]
    if names:
        yield (
            "a condition on the virtualization has skipped these tasks on containers, so servers "
            f"may get more changes: {'; '.join(names)}"
        )


def _unmeasured_tasks(run: PlaybookRun, quiet_hosts: Collection[str]) -> Iterator[str]:
    """Yield the changed tasks of hosts without an effect, and those for databases or containers."""
    for task in tasks_of(run):
        module = task.module.rpartition(".")[2]
        hosts = {o.delegate or o.host for o in task.outcomes if o.status is Status.CHANGED}
        is_unmeasured = any(fnmatch.fnmatch(module, pattern) for pattern in _UNMEASURED_MODULES)
        if hosts and (is_unmeasured or not hosts.isdisjoint(quiet_hosts)):
            yield task.path or task.module


def _open(store: ClusterStore) -> Cluster:
    """Return the cluster as it is saved now. A playbook may have moved or closed its logins."""
    return Cluster.open(store.root, store.name)


def _with_signs(found: Mapping[str, list[Change]], signs: str) -> dict[str, list[Change]]:
    return {name: [c for c in own if c.sign in signs] for name, own in found.items()}


def _ignored_paths(cluster: Cluster, rehearsal: Rehearsal) -> dict[str, list[str]]:
    """Return the project's patterns for each machine. Raises UsageError if one is no path."""
    with source.without_excerpts():
        return {
            machine: [
                pattern for host, scope in scopes.items() for pattern in _patterns(host, scope)
            ]
            for machine, scopes in network_exceptions.variables(cluster, rehearsal).items()
        }


def _patterns(host: str, scope: Mapping[str, Any]) -> list[str]:
    value = scope.get(IGNORED_PATHS) or []
    patterns = [str(entry) for entry in value] if isinstance(value, list) else str(value).split(",")
    for pattern in patterns:
        if not pattern.startswith(("/", "*")):
            raise UsageError(
                f"{IGNORED_PATHS} of {host} has {pattern!r}, which is no absolute path",
                hint="list entries such as /srv/app/releases and '*.bak'",
            )
    return [pattern.rstrip("/") for pattern in patterns]
