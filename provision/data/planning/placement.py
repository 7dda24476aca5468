"""What moves and restores share: the services around some data, and the steps that restart them."""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace

from provision.access import homes
from provision.access.homes import Home
from provision.agent.cluster.survey.stored import ANONYMOUS
from provision.agent.docker.service_state import is_job
from provision.cluster.model.changes import Effect, Kind, Verb
from provision.cluster.placement import rules
from provision.cluster.placement.rules import candidates
from provision.cluster.steps.operation import Operation
from provision.cluster.steps.step import Action
from provision.cluster.swarm.drain import DRAIN_TIMEOUT
from provision.data.contents import kind_of
from provision.data.snapshot import Snapshot, declared_mounts
from provision.data.steps.looking import LookAgain
from provision.data.steps.placing import CreateVolumes, Follow, SetHomes, Start, Stop, Switch, Tie
from provision.data.steps.waiting import AwaitServices
from provision.errors import UsageError
from provision.stacks.specs import (
    SCRATCH,
    Row,
    image_of,
    is_disposable,
    is_within,
    mounts,
    named_volumes,
)
from provision.terminal import clean


@dataclass(frozen=True)
class Plan:
    """Steps, and what the user has to know and to approve first."""

    steps: Sequence[Action[Operation]]
    notes: Sequence[str] = ()
    question: str = ""
    terminal_only: bool = False


def data_effect(verb: Verb, source: str, node: str, details: str) -> Effect:
    return Effect(verb, Kind(kind_of(source)), source, node, details)


def kept(snapshot: Snapshot, node: str, sources: Collection[str], fate: str) -> list[Effect]:
    """Return the present files that the services will no longer see."""
    copies = {source: snapshot.copy(node, source) for source in sources}
    return [
        data_effect(Verb.KEEP, source, node, f"{copy}; {fate}" if copy.modified else fate)
        for source, copy in copies.items()
        if not copy.is_empty
    ]


def switch(snapshot: Snapshot, node: str, sources: Sequence[str], *, empty: bool = False) -> Switch:
    expected = kept(snapshot, node, sources, "its present files are renamed")
    return Switch(node, sources, empty, expected=expected)


@dataclass(frozen=True)
class Group:
    """Services that share data on one node, and therefore change their home together."""

    snapshot: Snapshot = field(repr=False)
    members: Sequence[Home]

    @classmethod
    def of(cls, snapshot: Snapshot, first: Home) -> Group:
        mounted = {n: {s for s in own if own[s].is_remote} for n, own in snapshot.copies.items()}
        remote = mounted.pop(first.node, set())
        # The node may be the file server of all others.
        for source in set.intersection(*mounted.values() or [set()]):
            if not any(snapshot.copy(node, source).is_tmpfs for node in mounted):
                remote.add(source)

        def whole(home: Home) -> Home:
            spec = snapshot.specs.get(home.service)
            data = {*home.data, *(homes.data_of(spec) if spec else ())}
            return replace(home, data=sorted(data - remote))

        members = [whole(first)]
        places = snapshot.places.values()
        others = [whole(h) for h in places if h.node == first.node and h.service != first.service]
        for member in members:  # The list grows.
            members += [
                home
                for home in others
                if home not in members and snapshot.overlap(first.node, home.data, member.data)
            ]
        return cls(snapshot, members)

    @property
    def node(self) -> str:
        return self.members[0].node

    @property
    def specs(self) -> list[Row]:
        specs = self.snapshot.specs
        return [specs[home.service] for home in self.members if home.service in specs]

    @property
    def names(self) -> str:
        return ", ".join(spec["Name"] for spec in self.specs) or self.members[0].service

    @property
    def sources(self) -> list[str]:
        """Return the data, with the mounts inside it, which may be links that lead elsewhere."""
        data = {source for home in self.members for source in home.data}
        mounted = {m.source for spec in self.specs for m in declared_mounts(spec) if m.writes}
        inner = {source for source in mounted if any(is_within(source, outer) for outer in data)}
        return sorted(data | {s for s in inner if not self.snapshot.copy(self.node, s).is_remote})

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
            planned: the destinations of earlier moves in the same plan.
            provided: read-only sources that the node gets if it lacks them.
        """
        snapshot = self.snapshot
        names = (
            [named] if named else candidates(snapshot.layout, snapshot.tasks, self.specs, planned)
        )
        names = [name for name in names if named or not (leaving and name == self.node)]
        reasons = {name: self.obstacle(name, self.specs, provided) for name in names}
        if free := [name for name in reasons if not reasons[name]]:
            return self.node if self.node in free else free[0]
        why = "; ".join(f"{name} {reason}" for name, reason in reasons.items())
        raise UsageError(
            f"nothing was changed, because {self.names} cannot get a new home: "
            + (why or "no other active node meets the placement constraints"),
            hint=f"add or activate a node, or name one with `provision cluster home "
            f"{self.members[0].service} --move --node NODE`"
            if leaving and not named
            else "name another node with --node",
        )

    def obstacle(self, node: str, specs: Sequence[Row], provided: Collection[str] = ()) -> str:
        """Return why services cannot run with this data on a node, or ""."""
        snapshot = self.snapshot
        if node not in snapshot.copies or node not in dict(snapshot.layout.entries):
            return "does not answer or is not in the swarm"
        if node == self.node:
            return ""
        for source in (s for s in self.sources if not snapshot.copy(node, s).is_local):
            return f"does not have {source} on its own disk"
        for home in snapshot.places.values():
            if home.node == node and snapshot.overlap(node, home.data, self.sources):
                return f"has data of service {home.service} under the same name"
        for spec in specs:
            for mount in named_volumes(spec):
                wanted = homes.declared_source(mount)
                present = snapshot.volume_source(node, mount["Source"])
                if wanted.startswith("/") and present not in (None, wanted):
                    return f"has a volume {mount['Source']} that does not lead to {wanted}"
            for source in homes.read_only(spec):
                is_lacking = (
                    snapshot.copy(node, source).is_empty > snapshot.copy(self.node, source).is_empty
                )
                if is_lacking and not snapshot.overlap(
                    self.node, [source], [*self.sources, *provided]
                ):
                    return f"lacks {source}, which is mounted read-only and is not copied"
            holders = snapshot.images.get(image_of(spec), {})
            if node not in holders and self.node in holders and not holders[self.node].digest:
                return f"lacks the image {image_of(spec)}, which `provision image push` sends"
        return ""

    def restart_on(
        self,
        node: str,
        steps: Sequence[Action[Operation]],
        *,
        verb: Verb = Verb.RESTART,
        wait: float = DRAIN_TIMEOUT,
        ending: Collection[str] = (),
    ) -> list[Action[Operation]]:
        """Return steps that put the data on a node, between the stop and the start of its users.

        Parameters:
            ending: what the same command then ends on the old node: ``service``, ``container``.

        Raises:
            UsageError: a reader would go on with the old node's copy.
        """
        snapshot, origin, sources = self.snapshot, self.node, self.sources
        outdated = {origin: sources} if origin != node and origin in snapshot.copies else {}
        readers = {c.service or c.name: c for c, _ in snapshot.users(origin, sources) if outdated}
        following, changes = [], []
        if outdated and verb != "move":
            changes = kept(snapshot, origin, sources, "no longer used")
        elif origin in snapshot.silent:
            fate = "that node does not answer; its files may be newer, and are no longer used"
            changes = [data_effect(Verb.KEEP, source, origin, fate) for source in sources]
        entry = dict(snapshot.layout.entries).get(origin)
        if entry and entry["Spec"]["Availability"] == "drain":
            ending = {*ending, "service"}
        stranded = {}
        for name in sorted(readers.keys() - _followers(snapshot, self.members)):
            kind = "service" if readers[name].service else "container"
            if kind == "service" and self._can_follow(name, node):
                following.append(name)
            elif kind not in ending:
                stranded[name] = kind
            elif "container" not in ending:
                details = "it cannot follow the data, and finds an outdated copy if it returns"
                changes.append(Effect(Verb.STOP, Kind(kind), name, origin, details))
        new = [replace(home, node=node) for home in self.members]
        labels = {source: snapshot.labels(origin, source) for source in sources}
        bound = [
            row
            for name, row in snapshot.engine_volumes.get(origin, {}).items()
            if row.get("Options") and snapshot.volume_source(origin, name) in sources
            if snapshot.volume_source(node, name) is None
        ]
        steps = [*steps, *([CreateVolumes(node, bound)] if bound else [])]
        steps = [*steps, SetHomes(new, labels, outdated, expected=changes)]
        plan = around(snapshot, self.members, steps, following=following, verb=verb, wait=wait)
        if stranded and not all(snapshot.copy(origin, source).is_empty for source in sources):
            raise _left_behind(stranded, origin, sources)
        return plan

    def _can_follow(self, service: str, node: str) -> bool:
        snapshot, spec = self.snapshot, self.snapshot.specs.get(service)
        return bool(
            spec
            and homes.replicas(spec)
            and not homes.data_of(spec)
            and list(snapshot.replicas_by_node(service)) == [self.node]
            and node in candidates(snapshot.layout, snapshot.tasks, [spec])
            and not self.obstacle(node, [spec])
        )


def _left_behind(readers: Mapping[str, str], node: str, sources: Sequence[str]) -> UsageError:
    ways = {
        "service": f"keep such a service away with a constraint or `provision node drain {node}`",
        "container": "stop such a container",
    }
    return UsageError(
        f"nothing was changed, because these cannot follow {', '.join(sources)}, and would go on "
        f"reading an outdated copy on {node}: "
        + ", ".join(f"{kind} {name}" for name, kind in readers.items()),
        hint=", ".join(way for kind, way in ways.items() if kind in readers.values())
        + ", and run the same command again",
    )


def _followers(snapshot: Snapshot, members: Sequence[Home]) -> set[str]:
    """Return the services that stop when these homes lose their labels."""
    texts = {homes.constraint(home.service) for home in members}
    return {
        name
        for name, spec in snapshot.specs.items()
        if texts & {homes.constraint(name), *homes.constraints(spec)}
    }


def around(
    snapshot: Snapshot,
    members: Sequence[Home],
    steps: Sequence[Action[Operation]],
    *,
    following: Sequence[str] = (),
    verb: Verb = Verb.RESTART,
    wait: float = DRAIN_TIMEOUT,
) -> list[Action[Operation]]:
    """Stop the writers before these steps, and let every user see the new files after them.

    Parameters:
        members: the homes whose data changes.
        following: readers that run at the first one's home from now on.
    """
    switched, new = dict[str, list[str]](), list[Home]()
    outdated: Mapping[str, Sequence[str]] = {}
    for step in steps:
        if isinstance(step, Switch):
            switched.setdefault(step.node, []).extend(step.sources)
        elif isinstance(step, SetHomes):
            new, outdated = list(step.homes), step.outdated
    own, specs = _followers(snapshot, members) | {*following}, snapshot.specs
    sources = {**switched, **outdated}
    writers = _other_writers(snapshot, sources, own, may_stop=not outdated)
    users = [c for node in switched for c, _ in snapshot.users(node, switched[node])]
    readers = {c.service for c in users if c.service in specs and not is_job(specs[c.service])}
    others = sorted((readers | writers) - own)
    details = f"it then runs on {new[0].node}" if new and new[0].node != members[0].node else ""
    details = "it is down during the copy" if verb == "move" else details
    changes = [
        Effect(Verb.RESTART, Kind.SERVICE, name, "", "Swarm runs this job again beside its data")
        if is_job(specs[name])
        else Effect(verb, Kind.SERVICE, name, members[0].node, details)
        for name in sorted(own)
        if outdated or not is_job(specs[name])
    ]
    changes += [
        Effect(Verb.RESTART, Kind.SERVICE, name, "", "it mounts the data") for name in others
    ]
    changes += [
        Effect(Verb.RESTART, Kind.CONTAINER, c.name, c.node) for c in users if not c.service
    ]
    tie = Tie(
        [h for h in members if h.service in specs and not homes.has_home(specs[h.service])],
        {
            name: counts
            for name in others
            if homes.replicas(specs[name]) and (counts := snapshot.replicas_by_node(name))
            if not any(map(homes.is_constraint, homes.constraints(specs[name])))
            if not homes.setting(specs[name], rules.PIN)
        },
        {name: volumes for name, volumes in snapshot.unnamed.items() if name in (*own, *others)},
    )
    # A pin leaves no room for a new task beside the old one.
    orders = {name: (specs[name].get("UpdateConfig") or {}).get("Order") for name in tie.replicas}
    writers |= {name for name, order in orders.items() if order == "start-first"}
    services = [name for name in (*sorted(own), *others) if not is_job(specs[name])]
    replaced = {c.id: c.name for c in users if c.service in services}
    pinned = {name: sum(counts.values()) for name, counts in tie.replicas.items()}
    awaiting = AwaitServices(services, replaced, pinned, wait or DRAIN_TIMEOUT)
    discarded = dict(_discarded(snapshot, services))
    named = {(node, source) for node, own in sources.items() for source in own} | discarded.keys()
    looking = LookAgain(snapshot, services, switched, named)
    stopping = Stop(
        [home.service for home in members],
        sorted(writers),
        sources,
        expected=changes,
        notes=sorted(set(discarded.values())),
    )
    return [
        *([tie] if tie.homes or tie.replicas or tie.volumes else []),
        *([Follow(following, members[0].service)] if following else []),
        stopping,
        *steps,
        Start([home for home in new if home.service in specs] or new),
        *([awaiting, looking] if services and (wait or tie.replicas) else []),
    ]


def _discarded(
    snapshot: Snapshot, services: Collection[str]
) -> Iterator[tuple[tuple[str, str], str]]:
    """Yield the node and name of each anonymous volume whose files end with a task, and a note."""
    for task in (c for c in snapshot.containers if c.is_running and c.service in services):
        spec = snapshot.specs[task.service]
        for target, source in task.sources.items():
            is_declared = mounts(spec).get(target, {}).get("Source")
            is_anonymous = ANONYMOUS.fullmatch(source) and not is_declared
            is_data = not (SCRATCH.fullmatch(target) or is_disposable(spec, target))
            if is_anonymous and is_data and not snapshot.copy(task.node, source).is_empty:
                note = (
                    f"warning: the files that service {task.service} has in {target} are lost with "
                    "its present tasks, because that is an anonymous volume"
                )
                yield (task.node, source), clean(note)


def _other_writers(
    snapshot: Snapshot, data: Mapping[str, Sequence[str]], own: Collection[str], *, may_stop: bool
) -> set[str]:
    """Return the writers that no home stops. Raises UsageError if they cannot be stopped."""
    writers = set()
    for node, sources in data.items():
        others = [
            c for c, writes in snapshot.users(node, sources) if writes and c.service not in own
        ]
        if names := [
            c.name
            for c in others
            if not may_stop or c.service not in snapshot.specs or is_job(snapshot.specs[c.service])
        ]:
            raise UsageError(
                f"nothing was changed, because other containers on {node} write to "
                f"{', '.join(sources)}: {', '.join(names)}",
                hint="stop them, and run the same command again",
            )
        writers |= {container.service for container in others}
    return writers
