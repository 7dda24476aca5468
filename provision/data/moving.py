"""Give services another home: with their data, with a copy that a node has, or with none."""

from __future__ import annotations

import json
import re
from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from dataclasses import asdict, dataclass, replace
from datetime import UTC, datetime
from functools import partial

from provision.access.homes import (
    Copies,
    Copy,
    Home,
    Homes,
    constraint,
    constraints,
    data_of,
    find_copies,
    has_home,
    label,
    on_node,
    read_only,
    replicas,
)
from provision.access.view import NoAnswer, Node
from provision.agent.docker.service_state import assess
from provision.agent.engine_api import segment
from provision.cluster.act.steps import Step
from provision.cluster.data import archives
from provision.cluster.operation import Operation
from provision.cluster.survey.changes import Effect
from provision.cluster.swarm import returning
from provision.cluster.swarm.homes import allowed, candidates, marked, record, set_labels
from provision.cluster.swarm.placement import DRAIN_TIMEOUT, latest_error
from provision.errors import MachineError, UsageError, did_you_mean
from provision.terminal import clean
from provision.waiting import attempts

STOP_TIMEOUT = 120.0
"""Seconds to wait until no container writes to the data."""


def places(homes: Homes) -> dict[str, Home]:
    """Return all homes, and the last node of each single replica that has data but no home."""
    result = dict(homes.records)
    for name, spec in homes.specs.items():
        if not has_home(spec):
            result.pop(name, None)
            if replicas(spec) in (0, 1) and data_of(spec):
                result[name] = Home(name, homes.last_node(name), "", list(data_of(spec)))
    return dict(sorted(result.items()))


def unknown_service(name: str, known: Collection[str]) -> UsageError:
    return UsageError(
        f"there is no service '{name}' with one replica and local data",
        hint=did_you_mean(name, known) or "run `provision cluster home` to list them",
    )


def data_effect(verb: str, source: str, node: str, details: str) -> Effect:
    return Effect(verb, "folder" if source.startswith("/") else "volume", source, node, details)


@dataclass(frozen=True)
class Household:
    """Services that share data on one node, and therefore change their home together.

    Parameters:
        intact: the services whose data is known to be on that node.
    """

    operation: Operation
    homes: Homes
    members: Sequence[Home]
    copies: Copies
    intact: Collection[str]

    @classmethod
    def of(
        cls, operation: Operation, homes: Homes, first: Home, *, measure: bool = True
    ) -> Household:
        def mounted(home: Home) -> list[str]:
            spec = homes.specs.get(home.service)
            return sorted({*home.data, *(data_of(spec) if spec else ())})

        members = [first]
        others = [
            h for h in places(homes).values() if h.node == first.node and h.service != first.service
        ]
        for member in members:  # The list grows.
            members += [
                h for h in others if h not in members and _overlap(mounted(h), mounted(member))
            ]
        copies = find_copies(
            operation.view, {s for home in members for s in mounted(home)}, measure=measure
        )
        intact = [home.service for home in members if home.is_on(home.node, copies)]
        remote = {s for own in copies.values() for s, copy in own.items() if not copy.is_local}
        members = [
            replace(home, data=[s for s in mounted(home) if s not in remote]) for home in members
        ]
        return cls(operation, homes, members, copies, intact)

    @property
    def node(self) -> str:
        return self.members[0].node

    @property
    def names(self) -> str:
        return clean(", ".join(home.service for home in self.members))

    @property
    def sources(self) -> list[str]:
        """Return the volumes, and the paths that are not inside another one."""
        every = {source for home in self.members for source in home.data}
        return sorted(s for s in every if not any(s.startswith(f"{outer}/") for outer in every))

    def labels(self, source: str) -> Mapping[str, str]:
        declared = (data_of(spec) for spec in self.homes.specs.values())
        return next((data[source] for data in declared if source in data), {})

    def destination(
        self, named: str | None, *, leaving: bool = False, planned: Collection[str] = ()
    ) -> str:
        """Return the named node, or the best one. Raises UsageError if it cannot take the data."""
        specs = [self.homes.specs[h.service] for h in self.members if h.service in self.homes.specs]
        names = (
            [self.operation.cluster.node(named).name]
            if named
            else candidates(self.homes, self.homes.engine.get("/tasks"), specs, planned)
        )
        reasons = {n: self._obstacle(n) for n in names if named or not (leaving and n == self.node)}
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

    def _obstacle(self, node: str) -> str:
        if node not in self.copies or node not in dict(self.homes.entries):
            return "does not answer or is not in the swarm"
        if node == self.node:
            return ""
        for home in places(self.homes).values():
            if home.node == node and _overlap(home.data, self.sources):
                return f"has data of service {home.service} under the same name"
        for spec in (self.homes.specs.get(home.service) for home in self.members):
            inputs = [s for s in read_only(spec) if not _overlap([s], self.sources)] if spec else []
            copies = find_copies(self.operation.view, inputs)
            for source, copy in copies.get(self.node, {}).items():
                if not copy.is_empty and copies.get(node, {}).get(source, Copy()).is_empty:
                    return f"lacks {source}, which is mounted read-only and is not copied"
            image = spec["TaskTemplate"]["ContainerSpec"]["Image"] if spec else ""
            if (
                image
                and self._digests(node, image) is None
                and self._digests(self.node, image) == []
            ):
                return f"lacks the image {image}, which `provision image push` sends"
        return ""

    def _digests(self, node: str, image: str) -> list[str] | None:
        if node in self.copies:
            with suppress(NoAnswer):
                engine = self.operation.view.engine(
                    self.operation.cluster.node(node), "read an image"
                )
                return list(engine.get(f"/images/{segment(image)}/json").get("RepoDigests") or ())
        return None

    def displaced(self, node: str, sources: Collection[str]) -> list[Effect]:
        """Return the present files that the services will no longer see."""
        return [
            data_effect(
                "keep", source, name, f"{copy}; {'renamed' if name == node else 'no longer used'}"
            )
            for name in dict.fromkeys([self.node, node])
            for source, copy in self.copies.get(name, {}).items()
            if source in sources and not copy.is_empty
        ]

    def resettle(self, node: str, fill: Callable[[], object], wait: float = DRAIN_TIMEOUT) -> None:
        """Stop the services, let a function put their data on a node, and start them there.

        Until the new homes are in the file ``MOVING``, an interruption leaves the old ones valid.
        """
        operation, view, store = self.operation, self.operation.view, self.operation.cluster.store
        with self._stopped(node):
            fill()
            new = [
                marked(view, h.service, node, {s: self.labels(s) for s in h.data})
                for h in self.members
            ]
            store.write_file(store.directory / returning.MOVING, json.dumps(list(map(asdict, new))))
            if self.node != node and self.node in self.copies:
                on_node(view, operation.cluster.node(self.node), "unmark", self.sources)
        for home in self.members:
            operation.progress(clean(f"service {home.service} has its home on {node}"))
            if wait:
                wait_until_running(operation, home.service, wait)

    @contextmanager
    def _stopped(self, destination: str) -> Iterator[None]:
        """Take the labels from the home, which stops the tasks without changing the services."""
        view, cluster = self.operation.view, self.operation.cluster
        for home in self.members:
            if home.service in self.homes.specs and not has_home(self.homes.specs[home.service]):
                record(Homes.read(view), home)
        homes = Homes.read(view)
        cluster.store.write_file(cluster.store.directory / returning.MOVING, "[]")
        try:
            for home in self.members:
                for _, row in homes.labeled(home.service):
                    set_labels(homes.engine, row["ID"], {label(home.service): None})
            for name in {self.node, destination} & self.copies.keys():
                self._wait_for_writers(cluster.node(name))
            yield
        finally:
            returning.label_homes(self.operation)

    def refuse_other_writers(self, destination: str) -> None:
        """Raise UsageError if containers that would keep running write to the data."""
        own = {home.service for home in self.members}
        for name in {self.node, destination} & self.copies.keys():
            writers = on_node(
                self.operation.view, self.operation.cluster.node(name), "writers", self.sources
            )
            if others := [writer for writer in writers if writer.rsplit(".", 2)[0] not in own]:
                raise UsageError(
                    f"nothing was changed, because other containers on {name} write to "
                    f"{', '.join(self.sources)}: {', '.join(others)}",
                    hint="stop them, and run the same command again",
                )

    def _wait_for_writers(self, node: Node) -> None:
        for _ in attempts(STOP_TIMEOUT):
            if not (writers := on_node(self.operation.view, node, "writers", self.sources)):
                return
        raise MachineError(
            f"the data is unchanged, because containers do not stop: {', '.join(writers)}",
            host=node.name,
            hint="stop them, and run the same command again",
        )


def _overlap(first: Collection[str], second: Collection[str]) -> bool:
    return any(f"{a}/".startswith(f"{b}/") or b.startswith(f"{a}/") for a in first for b in second)


def switch(operation: Operation, node: str, sources: Sequence[str], *, empty: bool = False) -> None:
    """Put unpacked files, or none, in place of the present ones, which are kept."""
    stamp = f"{datetime.now(UTC):%Y%m%dT%H%M%SZ}"
    for path in on_node(
        operation.view, operation.cluster.node(node), "switch", sources, stamp, empty
    ):
        operation.progress(clean(f"note: {node}: the previous files are in {path}"))


def wait_until_running(operation: Operation, service: str, seconds: float) -> None:
    """Wait for a service's task. Only warn if it does not run, because its data is in place."""
    homes, reason = Homes.read(operation.view), ""
    if not (spec := homes.specs.get(service)) or not replicas(spec):
        return
    home = homes.records[service]
    if finding := homes.obstacle(home, {}):
        operation.progress(f"warning: {finding}")
        return
    if home.node not in allowed(homes, spec):
        reason, seconds = f"its constraints exclude {home.node}; change them, and deploy it", 0
    for _ in attempts(seconds):
        tasks = sorted(
            homes.engine.get("/tasks", {"filters": {"service": [service]}}),
            key=lambda task: task["CreatedAt"],
        )
        # The state of an earlier update, such as a paused one, says nothing about this task.
        if not assess(homes.engine.get(f"/services/{segment(service)}"), tasks).missing:
            return
    operation.progress(
        clean(f"warning: service {service} does not run yet: {reason or latest_error(tasks)}")
    )


def move(household: Household, node: str, wait: float = DRAIN_TIMEOUT) -> Step:
    """Return the step that moves services with their data. The old node keeps its copy."""
    cluster, origin, sources = household.operation.cluster, household.node, household.sources
    if household.members[0].service not in household.intact:
        raise UsageError(
            f"the data of {household.names} cannot be moved, because {origin or 'its node'} does "
            "not answer or no longer has it",
            hint="run `provision status` to see the ways out",
        )
    household.refuse_other_writers(node)

    def fill() -> None:
        present = [source for source in sources if source in household.copies[origin]]
        for source in present:
            household.operation.progress(clean(f"copying {source} from {origin} to {node}"))
            path, labels = household.copies[origin][source].path, household.labels(source)
            archives.pipe(
                partial(archives.pack, cluster, origin, [source]),
                partial(archives.unpack, cluster, node, source, labels, path),
            )
        switch(household.operation, node, present)

    readers = [
        name
        for name, spec in household.homes.specs.items()
        if _overlap(read_only(spec), sources)
        and not any(constraint(h.service) in constraints(spec) for h in household.members)
        and name not in household.intact
    ]
    effects = [
        *(
            Effect(
                "keep", "service", name, details="it only reads the data, and does not follow it"
            )
            for name in readers
        ),
        *(
            Effect("move", "service", h.service, origin, "it is down during the copy")
            for h in household.members
            if h.service in household.homes.specs
        ),
        *(
            Effect("restart", "service", name, node, "Swarm runs this job again beside its data")
            for name, spec in household.homes.specs.items()
            if "ReplicatedJob" in spec["Mode"]
            and any(constraint(h.service) in constraints(spec) for h in household.members)
        ),
        *(data_effect("move", source, origin, f"to {node}") for source in sources),
        *(effect for effect in household.displaced(node, sources) if effect.node == node),
    ]
    return Step(
        f"move {household.names} to {node}", partial(household.resettle, node, fill, wait), effects
    )


def evacuation(operation: Operation, node: Node, wait: float) -> list[Step]:
    """Return the steps that move all single replicas with data off a node."""
    homes, steps, planned = Homes.read(operation.view), [], dict[str, str]()
    for service, home in places(homes).items():
        if home.node == node.name and service in homes.specs and service not in planned:
            household = Household.of(operation, homes, home)
            if household.sources:
                destination = household.destination(None, leaving=True, planned=planned.values())
                planned |= {member.service: destination for member in household.members}
                steps.append(move(household, destination, wait))
    return steps


def rehoming(
    operation: Operation, service: str, named: str | None, *, with_data: bool, empty: bool
) -> list[Step]:
    """Return the steps of `cluster home`."""
    homes = Homes.read(operation.view)
    known = places(homes)
    if service not in known or not known[service].data:
        if with_data or empty or not named or service in homes.specs:
            raise unknown_service(service, known)
        return [_reservation(operation, homes, service, operation.cluster.node(named).name)]
    household = Household.of(operation, homes, known[service])
    node, sources = household.destination(named, leaving=with_data), household.sources
    if with_data and node != household.node:
        return [move(household, node)]
    if empty:
        household.refuse_other_writers(node)
        run = partial(
            household.resettle, node, partial(switch, operation, node, sources, empty=True)
        )
        text = f"{household.names} on {node} without the data in {', '.join(sources)}"
        return [
            Step(
                f"start {text}", run, household.displaced(node, sources), question=f"Start {text}?"
            )
        ]
    if missing := [source for source in sources if source not in household.copies[node]]:
        raise UsageError(
            f"nothing was changed, because {node} does not have {', '.join(missing)}",
            hint=f"add --move to copy the data there, or run `provision cluster home {service}` to "
            "list the copies",
        )

    is_filled = any(not copy.is_empty for copy in household.copies[node].values())
    if not is_filled and not (node == household.node and service in household.intact):
        raise UsageError(
            f"nothing was changed, because {', '.join(sources)} on {node} has no files",
            hint="add --move to copy the data there, or --empty to start without it",
        )

    def stay() -> None:
        for home in household.members:
            record(homes, marked(operation.view, home.service, node, {s: {} for s in home.data}))
            operation.progress(clean(f"service {home.service} has its home on {node}"))

    if node == household.node:
        return [Step(f"keep {household.names} on {node}", stay)]
    effects = [effect for effect in household.displaced(node, sources) if effect.node != node]
    text = f"{household.names} with the copy on {node}"
    run = partial(household.resettle, node, lambda: None)
    return [Step(f"restart {text}", run, effects, question=f"Restart {text}?", terminal_only=True)]


def _reservation(operation: Operation, homes: Homes, service: str, node: str) -> Step:
    """Return the step that chooses the home of a service before its deployment."""
    if not re.fullmatch(r"[a-zA-Z0-9][\w-]*_[\w-]+", service, re.ASCII):
        raise unknown_service(service, places(homes))
    details = [f"there is no service {service} now; it gets its home on {node} when it is deployed"]
    return Step(
        f"reserve {node} for {service}",
        partial(record, homes, Home(service, node, "", [])),
        (),
        details,
    )
