"""What moves and restores share: the services around some data, and the choice of their node."""

from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass, field, replace

from provision.access import homes
from provision.access.homes import Home
from provision.cluster.model.changes import Effect, Kind, Verb
from provision.cluster.placement.rules import candidates
from provision.cluster.steps.operation import Operation
from provision.cluster.steps.step import Step
from provision.cluster.swarm.drain import DRAIN_TIMEOUT
from provision.data.contents import kind_of
from provision.data.planning.restarts import services_at_homes, with_restarts
from provision.data.snapshot import DataSnapshot, declared_mounts
from provision.data.steps.placing import CreateVolumes, SetHomes, Switch
from provision.docker_types import Row, ServiceSpec, image_of, replicas
from provision.errors import UsageError
from provision.stacks.specs import is_within, named_volumes


@dataclass(frozen=True)
class DataPlan:
    """Steps, and what the user has to know and to approve first."""

    steps: Sequence[Step[Operation]]
    notes: Sequence[str] = ()
    question: str = ""


def data_effect(verb: Verb, source: str, node: str, details: str) -> Effect:
    """Return an effect on a volume or path of a node."""
    return Effect(verb, Kind(kind_of(source)), source, node, details)


def kept(snapshot: DataSnapshot, node: str, sources: Collection[str], fate: str) -> list[Effect]:
    """Return an effect for each source whose files stay on a node, but get out of use.

    Parameters:
        fate: what the plan says about these files, such as "no longer used".
    """
    copies = {source: snapshot.copy(node, source) for source in sources}
    effects = []
    for source, copy in copies.items():
        if copy.is_empty:
            continue
        is_measured = bool(copy.modified)  # Its text then has the size and the date.
        details = f"{copy}; {fate}" if is_measured else fate
        effects.append(data_effect(Verb.KEEP, source, node, details))
    return effects


def switch(
    snapshot: DataSnapshot, node: str, sources: Sequence[str], *, empty: bool = False
) -> Switch:
    """Return the step that renames present files, and puts new ones, or none, in their place."""
    expected = kept(snapshot, node, sources, "its present files are renamed")
    return Switch(node, sources, empty, expected=expected)


@dataclass
class _Readers:
    """What happens to the readers on a node when their data gets a home on another one.

    Parameters:
        following: the services that move with the data.
        stranded: those that would go on reading the outdated copy, each with its kind:
            ``service`` or ``container``.
        stopped: an effect for each service that a drain keeps off the node for now.
    """

    following: list[str] = field(default_factory=list)
    stranded: dict[str, Kind] = field(default_factory=dict)
    stopped: list[Effect] = field(default_factory=list)


@dataclass(frozen=True)
class Group:
    """Services that share data on one node, and therefore change their home together."""

    snapshot: DataSnapshot = field(repr=False)
    members: Sequence[Home]

    @classmethod
    def of(cls, snapshot: DataSnapshot, first: Home) -> Group:
        """Return a home with all that share files with it, directly or by way of another one."""
        remote_sources = _remote_sources(snapshot, first.node)
        neighbors = []
        for home in snapshot.places.values():
            if home.node == first.node and home.service != first.service:
                neighbors.append(_with_local_data(snapshot, home, remote_sources))
        members = [_with_local_data(snapshot, first, remote_sources)]
        for member in members:  # The loop also visits the members that it appends.
            for home in neighbors:
                if home not in members and snapshot.overlap(first.node, home.data, member.data):
                    members.append(home)
        return cls(snapshot, members)

    @property
    def node(self) -> str:
        """Return the present home, or "" if it is unknown."""
        return self.members[0].node

    @property
    def specs(self) -> list[ServiceSpec]:
        """Return the Specs of the members whose services exist."""
        specs = self.snapshot.specs
        return [specs[home.service] for home in self.members if home.service in specs]

    @property
    def names(self) -> str:
        """Return the existing services for a message, or the first member if all are removed."""
        return ", ".join(spec["Name"] for spec in self.specs) or self.members[0].service

    @property
    def sources(self) -> list[str]:
        """Return the data, with the mounts inside it, which may be links that lead elsewhere."""
        data = set[str]()
        for home in self.members:
            data.update(home.data)
        inner_mounts = set[str]()
        for spec in self.specs:
            for mount in declared_mounts(spec):
                is_inside_data = any(is_within(mount.source, outer) for outer in data)
                is_remote = self.snapshot.copy(self.node, mount.source).is_remote
                if mount.writes and is_inside_data and not is_remote:
                    inner_mounts.add(mount.source)
        return sorted(data | inner_mounts)

    def refuse_devices(self, action: str) -> None:
        """Raise UsageError if a source is on a device, whose files provision cannot reach."""
        for source in self.sources:
            if self.snapshot.copy(self.node, source).is_device:
                raise UsageError(
                    f"nothing was changed, because {source} of {self.names} cannot be {action}: "
                    f"it is on a device of {self.node}, which only Docker mounts",
                    hint=f"if all nodes reach that device, give the volume the label "
                    f"`{homes.SETTING}: {homes.SHARED}`, and deploy; or else mount the device on "
                    "the node, and bind its folder",
                )

    def destination(
        self,
        named: str | None,
        *,
        leaving: bool = False,
        planned: Collection[str] = (),
        provided: Collection[str] = (),
    ) -> str:
        """Return the named node, or the best one. Raises UsageError if it cannot take the data.

        Parameters:
            leaving: do not choose the present home, which is otherwise preferred.
            planned: the destinations of earlier moves in the same plan.
            provided: read-only sources that the node gets if it lacks them.
        """
        if named:
            nodes = [named]
        else:
            nodes = candidates(self.snapshot.layout, self.snapshot.tasks, self.specs, planned)
            if leaving:
                nodes = [node for node in nodes if node != self.node]
        obstacles = {node: self.obstacle(node, self.specs, provided) for node in nodes}
        suitable = [node for node, obstacle in obstacles.items() if not obstacle]
        if self.node in suitable:
            return self.node
        if suitable:
            return suitable[0]

        reason = "no other active node meets the placement constraints"
        if obstacles:
            reason = "; ".join(f"{node} {obstacle}" for node, obstacle in obstacles.items())
        hint = "name another node with --node"
        if leaving and not named:
            command = f"provision cluster home {self.members[0].service} --move --node NODE"
            hint = f"add or activate a node, or name one with `{command}`"
        raise UsageError(
            f"nothing was changed, because {self.names} cannot get a new home: {reason}", hint=hint
        )

    def obstacle(
        self, node: str, specs: Sequence[ServiceSpec], provided: Collection[str] = ()
    ) -> str:
        """Return the first reason why services cannot run with this data on a node, or ""."""
        snapshot = self.snapshot
        answers = node in snapshot.copies
        is_in_swarm = node in dict(snapshot.layout.entries)
        if not answers or not is_in_swarm:
            return "does not answer or is not in the swarm"
        if node == self.node:
            return ""
        for source in self.sources:
            copy = snapshot.copy(node, source)
            if not (copy.is_local or copy.is_device):
                return f"does not have {source} on its own disk"
        for home in snapshot.places.values():
            if home.node == node and snapshot.overlap(node, home.data, self.sources):
                return f"has data of service {home.service} under the same name"
        for spec in specs:
            obstacle = (
                self._conflicting_volume(node, spec)
                or self._missing_read_only_mount(node, spec, provided)
                or self._missing_image(node, spec)
            )
            if obstacle:
                return obstacle
        return ""

    def _conflicting_volume(self, node: str, spec: ServiceSpec) -> str:
        """Return an obstacle if a volume should bind a folder, but the node's leads elsewhere."""
        for mount in named_volumes(spec):
            wanted = homes.declared_source(mount)
            binds_folder = wanted.startswith("/")
            present = self.snapshot.volume_source(node, mount["Source"])
            # Docker keeps the options of a volume that exists, whatever a service asks for.
            if binds_folder and present is not None and present != wanted:
                return f"has a volume {mount['Source']} that does not lead to {wanted}"
        return ""

    def _missing_read_only_mount(
        self, node: str, spec: ServiceSpec, provided: Collection[str]
    ) -> str:
        """Return an obstacle if a service reads files at its home that the node would not have."""
        snapshot = self.snapshot
        for source in homes.read_only(spec):
            has_files_at_home = not snapshot.copy(self.node, source).is_empty
            is_empty_on_node = snapshot.copy(node, source).is_empty
            if has_files_at_home and is_empty_on_node:
                is_copied = snapshot.overlap(self.node, [source], [*self.sources, *provided])
                if not is_copied:
                    return f"lacks {source}, which is mounted read-only and is not copied"
        return ""

    def _missing_image(self, node: str, spec: ServiceSpec) -> str:
        """Return an obstacle if the node lacks an image that the home did not get by a pull."""
        image = image_of(spec)
        holders = self.snapshot.images.get(image, {})
        if node in holders or self.node not in holders:
            return ""
        if holders[self.node].digest:  # Only registries give digests, so the node can pull it.
            return ""
        return f"lacks the image {image}, which `provision image push` sends"

    def restart_on(
        self,
        node: str,
        steps: Sequence[Step[Operation]],
        *,
        verb: Verb = Verb.RESTART,
        wait: float = DRAIN_TIMEOUT,
        ending: Collection[Kind] = (),
    ) -> list[Step[Operation]]:
        """Return steps that put the data on a node, between the stop and the start of its users.

        Parameters:
            steps: those that put the files in place.
            verb, wait: see ``with_restarts``.
            ending: what the same command then ends on the old node: ``service``, ``container``.

        Raises:
            UsageError: a reader would go on with the old node's copy.
        """
        snapshot = self.snapshot
        origin = self.node
        sources = self.sources
        leaves_a_copy = origin != node and origin in snapshot.copies
        readers = self._readers_at_origin(node, ending) if leaves_a_copy else _Readers()

        data_steps = list(steps)
        bound_volumes = self._bound_volumes_to_create(node)
        if bound_volumes:
            data_steps.append(CreateVolumes(node, bound_volumes))
        set_homes = SetHomes(
            homes=[replace(home, node=node) for home in self.members],
            labels={source: snapshot.labels(origin, source) for source in sources},
            outdated={origin: sources} if leaves_a_copy else {},
            expected=[*self._effects_at_origin(leaves_a_copy, verb), *readers.stopped],
        )
        data_steps.append(set_homes)
        plan = with_restarts(
            snapshot, self.members, data_steps, following=readers.following, verb=verb, wait=wait
        )
        # This comes last, because a writer that stays is also a reader, and has its own error.
        origin_has_files = any(not snapshot.copy(origin, source).is_empty for source in sources)
        if readers.stranded and origin_has_files:
            raise _stranded_readers_error(readers.stranded, origin, sources)
        return plan

    def _effects_at_origin(self, leaves_a_copy: bool, verb: Verb) -> list[Effect]:
        """Return the effects on the files of the old home. A move names them with its transfer."""
        if leaves_a_copy and verb != Verb.MOVE:
            return kept(self.snapshot, self.node, self.sources, "no longer used")
        if self.node in self.snapshot.silent:
            fate = "that node does not answer; its files may be newer, and are no longer used"
            return [data_effect(Verb.KEEP, source, self.node, fate) for source in self.sources]
        return []

    def _readers_at_origin(self, destination: str, ending: Collection[Kind]) -> _Readers:
        """Decide about each user of the old copy that does not move with the home anyway."""
        kinds = {}
        for container, _ in self.snapshot.users(self.node, self.sources):
            if container.service:
                kinds[container.service] = Kind.SERVICE
            else:
                kinds[container.name] = Kind.CONTAINER
        ending_kinds = set(ending)
        if _is_drained(self.snapshot, self.node):
            ending_kinds.add(Kind.SERVICE)
        is_destroyed = Kind.CONTAINER in ending_kinds

        readers = _Readers()
        for name in sorted(kinds.keys() - services_at_homes(self.snapshot, self.members)):
            kind = kinds[name]
            if kind == Kind.SERVICE and self._can_follow(name, destination):
                readers.following.append(name)
            elif kind not in ending_kinds:
                readers.stranded[name] = kind
            elif not is_destroyed:  # The node may be activated again.
                details = "it cannot follow the data, and finds an outdated copy if it returns"
                readers.stopped.append(Effect(Verb.STOP, kind, name, self.node, details))
        return readers

    def _can_follow(self, service: str, node: str) -> bool:
        """Return whether a service that reads this data can move with it to a node."""
        snapshot = self.snapshot
        spec = snapshot.specs.get(service)
        if not spec:
            return False
        if not replicas(spec):  # It is global, a job, or scaled to 0.
            return False
        if homes.data_of(spec):  # It would leave the data behind that it writes itself.
            return False
        runs_only_at_home = list(snapshot.replicas_by_node(service)) == [self.node]
        if not runs_only_at_home:
            return False
        if node not in candidates(snapshot.layout, snapshot.tasks, [spec]):
            return False
        return not self.obstacle(node, [spec])

    def _bound_volumes_to_create(self, node: str) -> list[Row]:
        """Return the old node's volumes that bind a folder of this data, and that a node lacks."""
        snapshot = self.snapshot
        sources = self.sources
        volumes = []
        for name, volume in snapshot.engine_volumes.get(self.node, {}).items():
            if not volume.get("Options"):
                continue
            binds_the_data = snapshot.volume_source(self.node, name) in sources
            is_missing = snapshot.volume_source(node, name) is None
            if binds_the_data and is_missing:
                volumes.append(volume)
        return volumes


def _remote_sources(snapshot: DataSnapshot, node: str) -> set[str]:
    """Return the sources that do not move with a home, because they are not only on its disk.

    These are remote on its node, or on all other nodes: it may be the file server of those.
    """
    remote_by_node = {}
    for name, copies in snapshot.copies.items():
        remote_by_node[name] = {source for source, copy in copies.items() if copy.is_remote}
    remote_sources = remote_by_node.pop(node, set())
    if not remote_by_node:
        return remote_sources
    other_nodes = list(remote_by_node)
    remote_on_all_others = set.intersection(*remote_by_node.values())
    for source in remote_on_all_others:
        # A tmpfs also counts as remote, but it has no file server.
        is_tmpfs = any(snapshot.copy(other, source).is_tmpfs for other in other_nodes)
        if not is_tmpfs:
            remote_sources.add(source)
    return remote_sources


def _with_local_data(snapshot: DataSnapshot, home: Home, remote_sources: set[str]) -> Home:
    """Return a home with its recorded data and all that its service writes now, unless remote."""
    data = set(home.data)
    spec = snapshot.specs.get(home.service)
    if spec:
        data.update(homes.data_of(spec))
    return replace(home, data=sorted(data - remote_sources))


def _is_drained(snapshot: DataSnapshot, node: str) -> bool:
    row = dict(snapshot.layout.entries).get(node)
    return row is not None and row["Spec"]["Availability"] == "drain"


def _stranded_readers_error(
    readers: Mapping[str, Kind], node: str, sources: Sequence[str]
) -> UsageError:
    """Return the error for readers that cannot follow. ``readers`` maps their names to kinds."""
    remedies = []
    if Kind.SERVICE in readers.values():
        remedies.append(
            f"keep such a service away with a constraint or `provision node drain {node}`"
        )
    if Kind.CONTAINER in readers.values():
        remedies.append("stop such a container")
    names = ", ".join(f"{kind} {name}" for name, kind in readers.items())
    return UsageError(
        f"nothing was changed, because these cannot follow {', '.join(sources)}, and would go on "
        f"reading an outdated copy on {node}: {names}",
        hint=f"{', '.join(remedies)}, and run the same command again",
    )
