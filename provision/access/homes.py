"""Read where the data of services lives. docs/data.md explains the design.

A service's constraint asks for a label that only its home has, so Swarm itself keeps it there. A
config records the home's name and a token, because labels vanish with a node's membership. The same
token lies beside the data, and tells it from outdated copies and from a new machine's empty disk.
"""

import json
import posixpath
import re
from collections.abc import Collection, Iterable, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, replace
from datetime import UTC, datetime
from typing import Self

from provision.access import repairs
from provision.access.swarm import RESTART_LABEL, answering_manager, container_of, node_name
from provision.access.swarm_reader import SwarmReader, rows_of
from provision.access.view import ClusterView, Finding, NoAnswer, Node
from provision.agent.cluster import sources as kinds
from provision.agent.cluster.data import OPTIONS, UNREADABLE, examine
from provision.agent.cluster.disk_notes import LATER_VERSION
from provision.agent.cluster.open_files import hidden_from
from provision.agent.cluster.survey.stored import may_hold_data
from provision.agent.docker.engine_api import Engine
from provision.docker_types import (
    MountSpec,
    Row,
    Service,
    ServiceSpec,
    Task,
    TaskSpec,
    constraints,
    container,
    mount_list,
    replicas,
    service_labels,
    set_label,
)
from provision.errors import DataError, ProvisionError
from provision.terminal import clean

RECORD = "provision.home"
"""The label of a config whose value is a ``Home`` as JSON."""

SETTING, DISPOSABLE = "provision.data", "disposable"
"""The label with which a service or a volume does without a home, and its value."""

SHARED = "shared"
"""Its value for a service that may write to data beside services that its files do not name.

On a volume, it says that all nodes can mount the volume's device.
"""

KEPT_SOURCES = "provision.kept-sources"
"""The label of a service whose volumes exist with other options than its mounts ask for.

Its value is JSON that maps each such volume to the result of ``volume_source``.
"""

FROZEN = "provision.frozen-data"
"""The label of a service that now only reads data which it has written. It lists them as JSON."""


def label(service: str) -> str:
    """Return the label of the node that is a service's home."""
    return f"{RECORD}.{service}"


def constraint(service: str) -> str:
    return f"node.labels.{label(service)}==true"


def is_constraint(text: object) -> bool:
    """Return whether a constraint asks for a home: a service's own, or one whose data it reads."""
    return str(text).startswith(f"node.labels.{RECORD}.")


def has_home(spec: ServiceSpec) -> bool:
    return constraint(spec["Name"]) in constraints(spec)


def setting(spec: ServiceSpec, name: str) -> str:
    """Return a label of a service or of its containers, or ""."""
    container_labels = container(spec).get("Labels") or {}
    return (container_labels | service_labels(spec)).get(name, "")


def volume_source(name: str, driver: str | None, options: Mapping[str, str] | None) -> str:
    """Return where a volume has its files: its name, the folder that it binds, or "" if remote."""
    if not kinds.stays_on_node(kinds.kind_of_volume(driver, options)):
        return ""
    return kinds.bound_folder(driver, options) or name


def driver_of(mount: MountSpec) -> tuple[str, Mapping[str, str]]:
    """Return the driver and the options with which a mount creates its volume."""
    driver = (mount.get("VolumeOptions") or {}).get("DriverConfig") or {}
    return driver.get("Name") or "local", driver.get("Options") or {}


def labels_of(mount: MountSpec) -> Mapping[str, str]:
    return (mount.get("VolumeOptions") or {}).get("Labels") or {}


def declared_kind(mount: MountSpec) -> str:
    """Return the kind of source that a mount asks for; see ``agent.cluster.sources``."""
    return kinds.kind_of_volume(*driver_of(mount))


def declared_source(mount: MountSpec) -> str:
    """Return the volume or path that a mount asks for, or "" if it is anonymous or remote."""
    return volume_source(mount.get("Source") or "", *driver_of(mount))


def says_disposable(labels: Mapping[str, str]) -> bool:
    """Return whether the labels of a volume or a plain container give up its data."""
    return labels.get(SETTING) == DISPOSABLE


def is_disposable(spec: ServiceSpec, mount: MountSpec | None = None) -> bool:
    """Return whether a service gives up all its data, or at least that of one of its mounts."""
    return setting(spec, SETTING) == DISPOSABLE or says_disposable(labels_of(mount or {}))


def kept_sources(spec: ServiceSpec) -> dict[str, str]:
    with suppress(ValueError, LookupError, TypeError):
        return dict(json.loads(service_labels(spec)[KEPT_SOURCES]))
    return {}


def frozen(spec: ServiceSpec) -> list[str]:
    """Return the sources that still count as a service's data, although it only reads them."""
    with suppress(ValueError, LookupError, TypeError):
        return list(json.loads(service_labels(spec)[FROZEN]))
    return []


def keep_sources(spec: ServiceSpec, sources: Mapping[str, str]) -> None:
    """Set or remove a service's label ``KEPT_SOURCES``."""
    if sources:
        set_label(spec, KEPT_SOURCES, json.dumps(sources, sort_keys=True))
    else:
        service_labels(spec).pop(KEPT_SOURCES, None)


def real_source(spec: ServiceSpec, mount: MountSpec) -> str:
    """Return what a mount leads to. Docker ignores its options for a volume that exists."""
    is_shared = labels_of(mount).get(SETTING) == SHARED and declared_kind(mount) == kinds.DEVICE
    declared = "" if is_shared else declared_source(mount)
    return kept_sources(spec).get(mount.get("Source") or "", declared)


def data_of(spec: ServiceSpec, *, disposable: bool = False) -> dict[str, dict[str, str]]:
    """Return the volumes and paths to which a service writes data, with the volumes' labels.

    The labels include a volume's options, so that every step which creates it can apply them.
    """
    data = {}
    for mount in mount_list(spec):
        source = re.sub(r"{{\s*\.Task\.Slot\s*}}", "1", real_source(spec, mount))
        source = re.sub(r"{{\s*\.Service\.Name\s*}}", spec["Name"], source)
        is_given_up = not disposable and is_disposable(spec, mount)
        is_local = source and "{{" not in source
        is_own = not mount.get("ReadOnly") or posixpath.normpath(source) in frozen(spec)
        if is_local and is_own and may_hold_data(source) and not is_given_up:
            data[posixpath.normpath(source)] = _labels_with_options(spec, mount)
    return {
        s: data[s] for s in sorted(data) if not any(s.startswith(f"{outer}/") for outer in data)
    }


def exclusive_data(spec: ServiceSpec) -> list[str]:
    """Return the data to which all replicas on a node would write, and that no label shares."""
    if setting(spec, SETTING) == SHARED:
        return []
    common = []
    for mount in mount_list(spec):
        is_per_replica = ".Task." in real_source(spec, mount)
        is_shared = labels_of(mount).get(SETTING) == SHARED
        if not (mount.get("ReadOnly") or is_per_replica or is_shared):
            common.append(mount)
    template: TaskSpec = {"ContainerSpec": {**container(spec), "Mounts": common}}
    return list(data_of({**spec, "TaskTemplate": template}))


def _labels_with_options(spec: ServiceSpec, mount: MountSpec) -> dict[str, str]:
    labels = dict(labels_of(mount))
    driver, options = driver_of(mount)
    has_other_options = mount.get("Source") in kept_sources(spec)
    if options and not has_other_options and not kinds.bound_folder(driver, options):
        labels[OPTIONS] = json.dumps(options, sort_keys=True)
    return labels


def declared_options(specs: Iterable[ServiceSpec]) -> dict[str, Mapping[str, str]]:
    """Return the options of the volumes with data that services would create, by name."""
    return {
        source: json.loads(labels[OPTIONS])
        for spec in specs
        for source, labels in data_of(spec).items()
        if OPTIONS in labels
    }


def read_only(spec: ServiceSpec) -> list[str]:
    """Return the volumes and paths that a service only reads."""
    named = [mount for mount in mount_list(spec) if mount.get("ReadOnly") and mount.get("Source")]
    sources = (real_source(spec, mount) or mount["Source"] for mount in named)
    return list(filter(may_hold_data, sources))


@dataclass(frozen=True, slots=True)
class Copy:
    """A volume or path on one node.

    Parameters:
        path: its real path; or what it is, unless it is local.
        tokens: those of the homes that it belongs to.
        size, modified: the bytes and the latest time stamp of its files, if they were measured.
        is_partial: whether it has too many files to measure them all.
        digest: the hash of its names and contents, if it is small.
        inode: identifies its folder on that node, also after it was renamed.
        is_outdated: a move or a restore has put another copy in its place.
        kind: see ``agent.cluster.sources``. Only a ``DISK`` is local, and can be copied.
        missing_disk: the mount point of the disk that had the data, if that disk is gone.
    """

    path: str = ""
    is_local: bool = True
    is_empty: bool = True
    tokens: Sequence[str] = ()
    size: int = 0
    modified: float = 0
    is_partial: bool = False
    digest: str = ""
    inode: str = ""
    is_outdated: bool = False
    kind: str = kinds.DISK
    missing_disk: str = ""

    @property
    def is_device(self) -> bool:
        return self.kind == kinds.DEVICE

    @property
    def is_unreadable(self) -> bool:
        return self.path.startswith(UNREADABLE)

    @property
    def is_remote(self) -> bool:
        """Return whether it is known to be neither on a disk nor on a device of its node."""
        return not (self.is_local or self.is_device or self.is_unreadable or self.missing_disk)

    @property
    def is_tmpfs(self) -> bool:
        return not self.is_local and self.path in kinds.MEMORY_TYPES

    def __str__(self) -> str:
        if self.is_device:
            return f"on a device ({self.path})"
        size = f"{self.size >> 20:,} MiB" if self.size >> 23 else f"{self.size:,} bytes"
        date = f"{datetime.fromtimestamp(self.modified, UTC):%Y-%m-%d %H:%M:%S} UTC"
        return f"{'at least ' if self.is_partial else ''}{size}, last written {date}"


Copies = Mapping[str, Mapping[str, Copy]]
"""Maps the nodes that answer to the volumes and paths that they have."""


def local_only(sources: Iterable[str], copies: Copies) -> list[str]:
    """Return sources without those that a node has on a network or in memory."""
    remote: set[str] = set()
    for copies_of_node in copies.values():
        remote.update(source for source, copy in copies_of_node.items() if copy.is_remote)
    return [source for source in sources if source not in remote]


def find_copies(
    view: ClusterView,
    sources: Collection[str],
    *,
    measure: bool = False,
    partly: bool = False,
    options: Mapping[str, Mapping[str, str]] | None = None,
) -> Copies:
    """Ask the nodes. Without ``partly``, one that cannot read a source counts as silent.

    Parameters:
        options: see ``declared_options``. They reveal a shared device before its volume exists.

    Raises:
        DataError: the record of a source's disk has a later format.
    """
    copies = {}
    later_formats = {}
    names = sorted(sources)

    def ask(node: Node) -> None:
        with suppress(ProvisionError, TypeError, AttributeError):  # no sudo, or a malformed answer
            answer = view.call(node, examine, names, measure, options, action="examine its data")
            own = {s: Copy(**row) for s, row in answer.items() if s in sources}
            for copy in own.values():
                if copy.path.startswith(f"{UNREADABLE}{LATER_VERSION}"):
                    later_formats[node.name] = copy.path.removeprefix(UNREADABLE)
            if partly or not any(copy.is_unreadable for copy in own.values()):
                copies[node.name] = own

    view.ask_each(view.nodes if sources else (), ask)
    if later_formats:
        name = min(later_formats)
        raise DataError(clean(f"on {name}, {later_formats[name]}"), hint="upgrade provision")
    return {node.name: copies[node.name] for node in view.nodes if node.name in copies}


def listing(copies: Copies) -> list[str]:
    """Return a line for each copy that has files."""
    return [
        f"{s} on {node}: {c}"
        for node, own in copies.items()
        for s, c in own.items()
        if not c.is_empty
    ]


@dataclass(frozen=True, slots=True)
class Home:
    """The node that has a service's data.

    Parameters:
        token: "" if the node could not be marked.
    """

    service: str
    node: str
    token: str
    data: Sequence[str]

    def is_on(self, node: str, copies: Copies) -> bool:
        """Return whether a node has this very data."""
        own = copies.get(node, {})
        if self.missing_disk(node, copies):
            return False
        if not self.token:
            return node == self.node and all(source in own for source in self.data)
        return all(source in own and self.token in own[source].tokens for source in self.data)

    def missing_disk(self, node: str, copies: Copies) -> str:
        """Return the mount point at which a node lacks a disk with this data, or ""."""
        own = copies.get(node, {})
        return max((own[s].missing_disk for s in self.data if s in own), default="")

    def loss(self, copies: Copies) -> str:
        """Return why the data is not on its node, which answers."""
        if mount := self.missing_disk(self.node, copies):
            return f"its disk is not mounted on {mount}"
        has_files = all(not copies[self.node].get(s, Copy()).is_empty for s in self.data)
        other = ", but other files, as after an interrupted restore" if has_files else ""
        return f"that node no longer has it{other}"

    def finding(self, reason: str, *ways: repairs.Repair) -> Finding:
        """Return the finding that the service waits, with the ways out."""
        choices = (
            *ways,
            repairs.provision("cluster restore --service", self.service, to="restore a backup"),
            repairs.provision("cluster home", self.service, "--empty", to="start without the data"),
        )
        problem = f"waits for its data in {', '.join(self.data)} on {self.node or 'a lost node'}"
        if repairs.BOOTSTRAP in ways:
            return Finding(f"service {self.service}", problem, reason, repair=repairs.BOOTSTRAP)
        return Finding(f"service {self.service}", problem, reason, choices=choices)


def _ways_to_disk(home: Home, mount: str) -> tuple[repairs.Repair, ...]:
    arguments = (home.service, "--node", home.node)
    return (
        repairs.by_hand(f"mount that disk on {mount}, and run `provision status` again"),
        repairs.provision("bootstrap", to="stop the service if it runs without that disk"),
        repairs.provision("cluster home", *arguments, to="accept the files that are there now"),
    )


@dataclass(frozen=True, slots=True)
class Layout:
    """What a swarm knows about homes.

    Parameters:
        records: the homes by service. They outlast their services, as volumes do.
        specs: the services by name.
        entries: the swarm's nodes, each with its name in the cluster. A lost node may share it.
    """

    records: Mapping[str, Home]
    specs: Mapping[str, ServiceSpec]
    entries: Sequence[tuple[str, Row]]

    @classmethod
    def of(
        cls,
        nodes: Sequence[Node],
        services: Sequence[Service],
        members: Sequence[Row],
        configs: Sequence[Row],
    ) -> Layout:
        """Return the homes that the rows of a manager's answers describe."""
        specs = {row["Spec"]["Name"]: row["Spec"] for row in services}
        records: dict[str, Home] = {}
        homes = Layout(records, specs, [(node_name(nodes, row), row) for row in members])
        for name, spec in specs.items():
            if has_home(spec):  # Somebody may have removed the config, which looks unused.
                node = next((node for node, _ in homes.labeled(name)), "")
                records[name] = Home(name, node, "", list(data_of(spec)))
        for row in configs:
            with suppress(ValueError, LookupError, TypeError):
                fields = json.loads(row["Spec"]["Labels"][RECORD])
                records[fields["service"]] = Home(*(fields[key] for key in Home.__slots__))
        return homes.with_specs(specs)

    def with_specs(self, specs: Mapping[str, ServiceSpec]) -> Layout:
        """Return the layout in which each home has the data that its service mounts now."""
        records = dict(self.records)
        for home in self.in_use():  # A rollback or `docker` may have changed the mounts.
            data = list(data_of(specs[home.service]))
            kept = [source for source in home.data if source in data]
            records[home.service] = replace(
                home, data=kept or data, token=home.token if kept else ""
            )
        return Layout(records, specs, self.entries)

    def in_use(self) -> list[Home]:
        return [self.records[name] for name in sorted(self.specs) if has_home(self.specs[name])]

    def labeled(self, service: str) -> list[tuple[str, Row]]:
        return [
            (n, row)
            for n, row in self.entries
            if label(service) in (row["Spec"].get("Labels") or {})
        ]

    def node_of_latest(self, tasks: Sequence[Task]) -> str:
        """Return the node that has the newest container of some tasks, or ""."""
        started = [t for t in tasks if container_of(t)]
        identity = max(started, key=lambda task: task["CreatedAt"])["NodeID"] if started else ""
        return next((name for name, row in self.entries if row["ID"] == identity), "")

    def obstacle(self, home: Home, copies: Copies, up: Collection[str] = ()) -> Finding | None:
        """Return why a service cannot run with its data. Nodes in ``up`` run without Docker."""
        row = next((row for _, row in self.labeled(home.service)), None)
        if mount := home.missing_disk(home.node, copies):
            return home.finding(home.loss(copies), *_ways_to_disk(home, mount))
        if home.node in copies and not home.is_on(home.node, copies):
            way = repairs.provision("cluster home", home.service, to="list other copies")
            return home.finding(home.loss(copies), way)
        if row is None and home.node not in (*copies, *dict(self.entries)):
            return home.finding("that node is not in the swarm")
        if row is None or row["Status"]["State"] == "down":
            if home.node in (*copies, *up):
                return home.finding("that node is not ready for it", repairs.BOOTSTRAP)
            return home.finding("that node is down", repairs.provision("up", to="start the node"))
        if row["Spec"]["Availability"] == "drain":
            if (row["Spec"].get("Labels") or {}).get(RESTART_LABEL, "drain") != "drain":
                return home.finding("the restart of that node is unfinished", repairs.BOOTSTRAP)
            return home.finding(
                "that node is drained",
                repairs.provision("node activate", home.node, to="let it run there"),
                repairs.provision("cluster home", home.service, "--move", to="move it"),
            )
        return None


@dataclass(frozen=True, slots=True)
class Homes(Layout):
    """A swarm's homes, with the Engine of the manager that has reported them."""

    engine: Engine

    @classmethod
    def read(cls, view: ClusterView, engine: Engine | None = None) -> Self:
        """Ask a manager. Raises NoAnswer, or ModuleFailed with another client than the view's."""
        engine = engine or view.engine(answering_manager(view), "read or record the homes of data")
        reader = SwarmReader(engine)
        services = rows_of(reader.services())
        members = rows_of(reader.nodes())
        configs = engine.get("/configs", {"filters": {"label": [RECORD]}})
        layout = cls.of(view.nodes, services, members, configs)
        return cls(layout.records, layout.specs, layout.entries, engine)

    def last_node(self, service: str) -> str:
        """Return the node that has a service's newest container, or ""."""
        reader = SwarmReader(self.engine)
        tasks = reader.tasks({"service": [service]}) if service in self.specs else []
        return self.node_of_latest(rows_of(tasks))

    def waiting(self, view: ClusterView) -> dict[str, Finding]:
        """Return the obstacle of each service that should run, but cannot."""
        homes = [home for home in self.in_use() if replicas(self.specs[home.service])]
        nodes = [node for node in view.nodes if any(home.node == node.name for home in homes)]
        copies = find_copies(replace(view, nodes=nodes), {s for home in homes for s in home.data})
        up = [n.name for n in nodes if n.name not in copies and not view.check_connection(n)]
        findings = {home.service: self.obstacle(home, copies, up) for home in homes}
        answering = [node for node in nodes if node.name in copies]
        for node in answering:
            own = [home for home in homes if home.node == node.name and not findings[home.service]]
            findings.update(_on_hidden_folders(view, node, own))
        return {service: finding for service, finding in findings.items() if finding}


def _on_hidden_folders(view: ClusterView, node: Node, homes: Sequence[Home]) -> dict[str, Finding]:
    """Find the services that started before their disk was mounted, and do not see it."""
    folders = sorted({source for home in homes for source in home.data if source.startswith("/")})
    hidden: Mapping[str, str] = {}
    if folders:
        with suppress(NoAnswer):  # Other checks report an Engine that does not answer.
            hidden = view.call(node, hidden_from, folders, action="examine its containers")
    findings = {}
    for home in homes:
        if home.service not in hidden:
            continue
        words = "docker service update --force --no-resolve-image --detach"
        findings[home.service] = Finding(
            f"service {home.service}",
            f"does not see its data in {hidden[home.service]} on {node.name}",
            "it started before that disk was mounted, and what it has written since is below it",
            repair=repairs.provision(words, home.service, to="restart it with its data"),
            is_final=True,
        )
    return findings
