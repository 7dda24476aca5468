"""Steps that put data in place, and stop and start its services. All replaced files are kept.

From ``Stop`` to ``Start``, the journal lets the next command start the services again. They keep
their old homes until ``SetHomes`` has recorded the new ones.
"""

from collections.abc import Mapping, Sequence
from dataclasses import asdict, dataclass, field
from functools import partial

from provision.access.homes import Home, Homes, constraint, label
from provision.access.swarm import answering_manager
from provision.agent.cluster import data
from provision.agent.docker.engine_api import Engine
from provision.cluster import journal
from provision.cluster.model.changes import Effect, Kind, Verb
from provision.cluster.nodes.data import archives
from provision.cluster.placement import pins, rejoin, remounts
from provision.cluster.placement.homes import marked, record
from provision.cluster.placement.rules import constrained
from provision.cluster.placement.updates import amend, set_labels, update
from provision.cluster.steps.operation import Operation
from provision.cluster.steps.step import Step
from provision.data.contents import Backup, Part
from provision.data.steps.waiting import wait_until_running
from provision.docker_types import MountSpec, Row
from provision.stacks.specs import with_mounts
from provision.stacks.steps.data import KeepOptions, KeepVolume
from provision.terminal import clean

_RESTART_TIMEOUT = 90.0

Labels = Mapping[str, Mapping[str, str]]
"""Sources, each with the labels that it gets if it is a new volume."""


@dataclass(frozen=True)
class Unpack(Step[Operation]):
    """Unpack sources of a backup beside the present ones, which do not change."""

    backup: Backup = field(repr=False)
    part: Part
    node: str
    sources: Sequence[str]

    def describe(self) -> str:
        origin = f", as saved from {self.part.node}" if self.part.node != self.node else ""
        return f"unpack {', '.join(self.sources)} on {self.node}{origin}"

    def run(self, operation: Operation) -> None:
        operation.progress(clean(f"{self.node}: unpacking {', '.join(self.sources)}"))
        paths = {source: self.part.paths[source] for source in self.sources}
        labels = {source: self.part.labels.get(source, {}) for source in paths}
        receive = partial(
            archives.unpack_all,
            operation.cluster,
            self.node,
            paths,
            labels,
            progress=operation.progress,
        )
        archives.pipe(partial(self.backup.fetch, self.part), receive)


@dataclass(frozen=True)
class Transfer(Step[Operation]):
    """Copy sources to another node, beside the present ones there."""

    origin: str
    node: str
    sources: Labels

    def describe(self) -> str:
        return f"copy {', '.join(self.sources)} from {self.origin} to {self.node}"

    def run(self, operation: Operation) -> None:
        cluster, sources = operation.cluster, list(self.sources)
        operation.progress(clean(self.describe().replace("copy", "copying", 1)))
        origin = cluster.node(self.origin)
        copies = operation.view.call(origin, data.examine, sources, False, action="find its data")
        paths = {source: copy["path"] for source, copy in copies.items() if source in sources}
        stream = partial(
            archives.pipe,
            partial(archives.pack, cluster, self.origin, sources, progress=operation.progress),
            partial(archives.unpack_all, cluster, self.node, paths, self.sources),
        )
        archives.copy_at_rest(operation, self.origin, sources, stream)


@dataclass(frozen=True)
class Tie(Step[Operation]):
    """Keep services with their data, before anything replaces their tasks.

    Parameters:
        homes: the single replicas that get a home where they are.
        replicas: the services that are pinned until they run again, with their tasks per node.
        volumes: the anonymous volumes that get names, by service.
    """

    homes: Sequence[Home]
    replicas: Mapping[str, Mapping[str, int]]
    volumes: Mapping[str, Sequence[KeepVolume]]

    def describe(self) -> str:
        names = {*(home.service for home in self.homes), *self.replicas, *self.volumes}
        return f"keep {', '.join(sorted(names))} from starting on another node"

    def effects(self) -> Sequence[Effect]:
        return [
            Effect(Verb.KEEP, Kind.VOLUME, step.name, step.node, _why_kept(step))
            for steps in self.volumes.values()
            for step in steps
        ]

    def run(self, operation: Operation) -> None:
        view, cluster = operation.view, operation.cluster
        for home in self.homes:
            record(Homes.read(view), home)
        hosts = {node.name: node.host_name or node.name for node in view.nodes}
        counts = {}
        for service, by_node in self.replicas.items():
            counts[service] = {hosts.get(node, node): count for node, count in by_node.items()}
        pins.pin(operation, answering_manager(view), counts)
        for service, steps in self.volumes.items():
            for step in steps:
                if step.anonymous != step.name:
                    step.rename(view, cluster.node(step.node))
            add_mounts(Homes.read(view).engine, service, [step.mount for step in steps])
        # Swarm would not stop a task that it places just as the home loses its label.
        for service in self.volumes:
            wait_until_running(operation, service, _RESTART_TIMEOUT)


def _why_kept(step: KeepVolume) -> str:
    if isinstance(step, KeepOptions):
        return f"with the options that it has there, at {step.target}"
    return f"so far anonymous, at {step.target}"


def add_mounts(engine: Engine, service: str, mounts: Sequence[MountSpec]) -> None:
    """Give a service, and its version for a rollback, mounts that say where its files are."""
    amend(engine, service, partial(with_mounts, replacements=mounts))


@dataclass(frozen=True)
class Stop(Step[Operation]):
    """Stop the writers of some data, and wait for their last writes.

    Parameters:
        homes: these lose their label, which stops the tasks without changing the services.
        others: writers without a home.
        sources: the data, by node.
        losses: the anonymous volumes that Swarm deletes with the tasks.
    """

    homes: Sequence[str]
    others: Sequence[str]
    sources: Mapping[str, Sequence[str]]
    losses: Sequence[Effect] = ()

    def effects(self) -> Sequence[Effect]:
        return [*self.expected, *self.losses]

    def describe(self) -> str:
        names = dict.fromkeys(effect.name for effect in self.expected if effect.verb != Verb.KEEP)
        return f"stop {', '.join(names)}" if names else "check that nothing writes to the data"

    def run(self, operation: Operation) -> None:
        homes, cluster = Homes.read(operation.view), operation.cluster
        journal.MOVE.write(cluster.store, [])
        for service in self.homes:
            for _, row in homes.labeled(service):
                set_labels(homes.engine, row["ID"], {label(service): None})
        remounts.stop(operation, homes, self.others, self.sources)
        for node, sources in self.sources.items():
            archives.await_writers(operation, node, sources)


@dataclass(frozen=True)
class Switch(Step[Operation]):
    """Put unpacked files, or none, in place of the present ones, which are kept.

    A container keeps the folder that it has mounted, so ``Start`` replaces all that run now.
    """

    node: str
    sources: Sequence[str]
    is_empty: bool = False

    def describe(self) -> str:
        verb = "empty" if self.is_empty else "switch to the new files of"
        return f"{verb} {', '.join(self.sources)} on {self.node}"

    def run(self, operation: Operation) -> None:
        remounts.note_users(operation, self.node, self.sources)
        archives.switch(operation, self.node, self.sources, empty=self.is_empty)
        remounts.note_users(operation, self.node, self.sources)


@dataclass(frozen=True)
class CreateVolumes(Step[Operation]):
    """Create volumes that bind folders as another node has them, whatever a file says later.

    Parameters:
        volumes: rows of that node's Engine.
    """

    node: str
    volumes: Sequence[Row] = field(repr=False)

    def describe(self) -> str:
        return f"create {', '.join(row['Name'] for row in self.volumes)} on {self.node}"

    def run(self, operation: Operation) -> None:
        engine = operation.view.engine(operation.cluster.node(self.node), "create a volume")
        for row in self.volumes:
            body = {"Name": row["Name"], "Labels": row.get("Labels"), "DriverOpts": row["Options"]}
            engine.post("/volumes/create", body)


@dataclass(frozen=True)
class SetHomes(Step[Operation]):
    """Mark the data of services on their nodes, and put these homes into the journal.

    Parameters:
        outdated: by node, the copies that no longer count.
    """

    homes: Sequence[Home]
    labels: Labels
    outdated: Mapping[str, Sequence[str]] = field(default_factory=dict)

    def describe(self) -> str:
        places = ", ".join(f"{home.service} on {home.node}" for home in self.homes)
        return f"record the home of {places}"

    def run(self, operation: Operation) -> None:
        view, store = operation.view, operation.cluster.store
        homes = []
        for home in self.homes:
            labels = {source: self.labels.get(source, {}) for source in home.data}
            homes.append(marked(view, home.service, home.node, labels))
        journal.MOVE.write(store, list(map(asdict, homes)))
        for node, sources in self.outdated.items():
            target = operation.cluster.node(node)
            view.call(target, data.mark_outdated, sources, action="unmark its copy")


@dataclass(frozen=True)
class Follow(Step[Operation]):
    """Let services that only read some data run at its home, wherever that is."""

    readers: Sequence[str]
    leader: str

    def describe(self) -> str:
        return f"let {', '.join(self.readers)} follow the home of {self.leader}"

    def run(self, operation: Operation) -> None:
        for service in self.readers:
            change = partial(constrained, added=[constraint(self.leader)])
            update(Homes.read(operation.view).engine, "services", service, change)


@dataclass(frozen=True)
class Start(Step[Operation]):
    """Apply the journal: label the homes, start the writers, and restart the readers."""

    homes: Sequence[Home]

    def describe(self) -> str:
        return "let the services run with that data"

    def run(self, operation: Operation) -> None:
        rejoin.label_homes(operation)
        for home in self.homes:
            operation.progress(clean(f"service {home.service} has its home on {home.node}"))


@dataclass(frozen=True)
class Reserve(Step[Operation]):
    """Choose the home of a service before its deployment."""

    service: str
    node: str

    def describe(self) -> str:
        return f"reserve {self.node} for {self.service}"

    def details(self) -> Sequence[str]:
        later = f"it gets its home on {self.node} when it is deployed"
        return [f"there is no service {self.service} now; {later}"]

    def run(self, operation: Operation) -> None:
        record(Homes.read(operation.view), Home(self.service, self.node, "", []))
