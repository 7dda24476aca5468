"""Give the services of a stack their homes before it is deployed."""

from __future__ import annotations

from collections.abc import Callable, Collection, Sequence
from contextlib import suppress
from copy import deepcopy
from dataclasses import dataclass, field, replace
from typing import Any

from provision.access.homes import (
    DISPOSABLE,
    SETTING,
    Copies,
    Home,
    Homes,
    Spec,
    constraint,
    constraints,
    data_of,
    find_copies,
    has_home,
    label,
    listing,
    read_only,
    replicas,
    setting,
)
from provision.access.view import ClusterView, Finding
from provision.cluster.swarm import pins
from provision.cluster.swarm.homes import (
    allowed,
    at_home,
    candidates,
    marked,
    record,
    set_labels,
    tie,
    update,
)
from provision.compose.stack import Stack
from provision.errors import UsageError
from provision.stacks.carry_over import is_carried_over
from provision.terminal import clean

_STOP_LIMIT = 60 * 10**9
"""Nanoseconds after which Swarm starts a new task, even if the old one has not stopped."""


def needs_home(spec: Spec) -> bool:
    """Return whether a service can have a home. Raises UsageError for a misspelled setting."""
    if (value := setting(spec, SETTING)) not in ("", DISPOSABLE):
        raise UsageError(
            f"service {spec['Name']} has the label {SETTING} with the unknown value '{value}'",
            hint=f"write '{DISPOSABLE}', or remove the label",
        )
    return replicas(spec) in (0, 1) and bool(data_of(spec))


def choose(
    service: str, copies: Copies, permitted: Collection[str], preferred: Sequence[str]
) -> str:
    """Return the node that has a service's data, or else the best one for new data, or "".

    Parameters:
        permitted: the nodes that meet its constraints.
        preferred: the nodes to choose from, the best one first.

    Raises:
        UsageError: several nodes have different data.
    """
    own = {node: copies[node] for node in permitted if node in copies}
    filled = {n: {s: c.digest or n for s, c in own[n].items() if not c.is_empty} for n in own}
    everything = {pair for contents in filled.values() for pair in contents.items()}
    if not everything:
        # A folder has to exist, and an empty volume may be that of a service which shares it.
        return max(preferred, key=lambda node: len(own.get(node, ())), default="")
    if holders := [node for node in filled if set(filled[node].items()) == everything]:
        return next((node for node in preferred if node in holders), holders[0])
    raise _unclear(service, own, f"several nodes have data of service {service}")


def keeps_data(wanted: Spec, running: Spec | None) -> bool:
    """Return whether a single replica without a home already writes to all the wanted data."""
    if running is None or has_home(running) or replicas(running) not in (0, 1):
        return False
    return data_of(wanted).keys() <= data_of(running).keys()


def _unclear(service: str, copies: Copies, reason: str) -> UsageError:
    return UsageError(
        f"nothing was changed, because {reason}, and these copies may be outdated:"
        + "".join(f"\n  {clean(line)}" for line in listing(copies)),
        hint=_how_to_choose(service),
    )


def _how_to_choose(service: str) -> str:
    return (
        f"run `provision cluster home {service} --node NODE` to choose one, which deletes "
        f"nothing; or add the label `{SETTING}: {DISPOSABLE}` to the service"
    )


@dataclass
class Housing:
    """The homes of a stack's services. Planning them changes nothing.

    Attributes:
        chosen: the homes by service.
        waiting: why services cannot run at their homes.
    """

    view: ClusterView
    homes: Homes
    progress: Callable[[str], None]
    chosen: dict[str, Home] = field(default_factory=dict)
    waiting: list[Finding] = field(default_factory=list)
    _staying: dict[str, str] = field(default_factory=dict)
    _lost: list[str] = field(default_factory=list)
    _unrecorded: dict[str, tuple[Spec, bool]] = field(default_factory=dict)

    def plan(self, stack: Stack) -> Stack:
        """Return the stack with its constraints. Raises UsageError if a home is unclear."""
        specs = [spec for spec in stack.services if needs_home(spec)]
        # Services that share new data follow the one that has the fewest choices.
        for spec in sorted(
            specs, key=lambda s: (s["Name"] not in self.homes.records, len(allowed(self.homes, s)))
        ):
            if home := self._home(spec):
                self.chosen[home.service] = home
            if home or spec["Name"] in self._staying:
                self._warn_of_overlaps(spec)
        return replace(stack, services=list(map(self._placed, stack.services)))

    def _placed(self, spec: dict[str, Any]) -> dict[str, Any]:
        """Tie a service to its home, or else to that of the data which it only reads."""
        name, own = spec["Name"], self.chosen.get(spec["Name"])
        if name in self._staying:
            return self._pinned(spec)
        writers = [home for home in self.chosen.values() if set(home.data) & set(read_only(spec))]
        nodes = [own.node] if own else allowed(self.homes, spec)
        leader = next((home for home in writers if home.node in nodes), None)
        if leader and not own and replicas(spec) in (0, 1) and self._may_follow(spec, leader):
            spec, nodes = deepcopy(spec), [leader.node]
            texts = [*constraints(spec), constraint(leader.service)]
            spec["TaskTemplate"].setdefault("Placement", {})["Constraints"] = texts
        for home in writers:
            if nodes != [home.node]:
                self._say(
                    f"warning: service {name} can run on other nodes than {home.node}, where it "
                    f"does not see what {home.service} writes"
                )
        return at_home(spec) if own else spec

    def _may_follow(self, spec: Spec, leader: Home) -> bool:
        old = self.homes.specs.get(spec["Name"])
        if not old or not is_carried_over(spec) or constraint(leader.service) in constraints(old):
            return True
        return self.homes.last_node(spec["Name"]) in ("", leader.node)

    def _pinned(self, spec: Spec) -> dict[str, Any]:
        """Keep a service on its node with one task at a time, until a home replaces the pin."""
        hosts = {
            node: (row.get("Description") or {}).get("Hostname", "")
            for node, row in self.homes.entries
        }
        spec = {**at_home(spec), "TaskTemplate": pins.unpinned(spec)["TaskTemplate"]}
        return pins.pinned(spec, {hosts[self._staying[spec["Name"]]]: 1}, set(hosts.values()))

    def apply(self) -> bool:
        """Record the planned homes, and return whether that has changed anything."""
        untied = [
            n for n in self.chosen if n in self.homes.specs and not has_home(self.homes.specs[n])
        ]
        for name, (spec, can_mark) in self._unrecorded.items():
            home = self.chosen[name]
            data = {s: labels for s, labels in data_of(spec).items() if s in home.data}
            record(self.homes, marked(self.view, name, home.node, data) if can_mark else home)
        for name in self._lost:
            for _, row in self.homes.labeled(name):
                set_labels(self.homes.engine, row["ID"], {label(name): None})
        for name in untied:
            if name not in self._unrecorded:
                tie(self.homes, name)
        specs = self.homes.specs
        loose = [name for name in self._staying if self._pinned(specs[name]) != specs[name]]
        for name in loose * 2:  # The version that Swarm's rollback returns to needs the pin too.
            update(self.homes.engine, "services", name, self._pinned)
        return bool(self._unrecorded or untied or loose)

    def _home(self, spec: Spec) -> Home | None:
        name, homes, permitted = spec["Name"], self.homes, allowed(self.homes, spec)
        home = homes.records.get(name)
        copies = find_copies(self.view, data_of(spec))
        remote = {s for own in copies.values() for s, copy in own.items() if not copy.is_local}
        if not (data := sorted(data_of(spec).keys() - remote)):
            return None
        if home is not None and self._is_current(home, data, copies):
            if home.node not in permitted and home.node in dict(homes.entries):
                raise UsageError(
                    f"nothing was changed, because the constraints of service {name} exclude "
                    f"{home.node}, which has its data in {', '.join(data)}",
                    hint=f"run `provision cluster home {name} --move --node NODE` to move the "
                    "data, and deploy again",
                )
            kept = replace(home, data=[source for source in home.data if source in data])
            if replicas(spec) and (finding := homes.obstacle(kept, copies)):
                self.waiting.append(finding)
            if home.node in copies and not kept.is_on(home.node, copies):
                self._lost.append(name)
            if not kept.is_on(home.node, copies) or (home.token and list(home.data) == data):
                return home
            node = home.node
        else:
            copies = find_copies(self.view, data, measure=True)
            if not (node := self._first_node(spec, data, copies, permitted)):
                return None
        self._say(
            f"note: service {name} has its home on {node}, and does not move away from "
            f"{', '.join(data)}"
        )
        for source in data:
            holders = [n for n in copies if source in copies[n] and not copies[n][source].is_empty]
            if holders and node in copies and node not in holders:
                self._say(
                    f"warning: service {name} does not get the files that {source} has on "
                    f"{', '.join(holders)}"
                )
        self._unrecorded[name] = spec, node in copies
        return Home(name, node, "", data)

    def _is_current(self, home: Home, data: Sequence[str], copies: Copies) -> bool:
        """Return whether a record still applies. That of a removed service ends with its data."""
        shared = replace(home, data=[source for source in home.data if source in data])
        if home.data and not shared.data:
            return False
        if spec := self.homes.specs.get(home.service):
            return has_home(spec)  # Otherwise, it may have written elsewhere since.
        if home.node in copies:
            return shared.is_on(home.node, copies)
        return home.node in dict(self.homes.entries)

    def _first_node(
        self, spec: Spec, data: Sequence[str], copies: Copies, permitted: Sequence[str]
    ) -> str:
        """Return the node for a new home, or "". A service is not moved from data that it uses."""
        name = spec["Name"]
        last = self.homes.last_node(name)
        can_stay = last in permitted and all(source in copies.get(last, data) for source in data)
        if not (keeps_data(spec, self.homes.specs.get(name)) and (can_stay or not replicas(spec))):
            return self._new_node(spec, data, copies, permitted)
        with suppress(UsageError):
            node = self._new_node(spec, data, copies, permitted)
            if node == last or not can_stay:
                return node
        if can_stay:
            self._staying[name] = last
        self._say(
            f"warning: service {name} stays {f'on {last}' if can_stay else 'stopped'}, and its "
            f"home is still to be chosen, because its data differs between nodes; "
            + _how_to_choose(name)
        )
        for line in listing(copies):
            self._say(f"  {line}")
        return ""

    def _new_node(
        self, spec: Spec, data: Sequence[str], copies: Copies, permitted: Sequence[str]
    ) -> str:
        name, homes = spec["Name"], self.homes
        last = homes.last_node(name)
        others = {node: copies[node] for node in permitted if node in copies}
        if last in permitted and last not in copies:
            if listing(others):
                raise _unclear(name, others, f"{last}, where {name} last ran, does not answer")
            return last
        for other in [*self.chosen.values(), *homes.in_use()]:
            # Its home settles which copy is the right one.
            if not last and other.node in permitted and set(data) <= set(other.data):
                return other.node
        old = None if name in homes.specs else homes.records.get(name)
        if (
            old
            and set(old.data) & set(data)
            and listing({n: others[n] for n in others if n != old.node})
        ):
            raise _unclear(name, others, f"the data of {name} on {old.node} is gone")
        planned = [home.node for home in self.chosen.values()]
        free = sorted(candidates(homes, [spec], planned), key=lambda node: node not in copies)
        sharing = [
            home.node for home in self.chosen.values() if set(home.data) & {*data, *read_only(spec)}
        ]
        preferred = [node for node in (last, *sharing, *free, *permitted) if node in permitted]
        node = choose(name, copies, permitted, preferred)
        if silent := [other for other in permitted if other not in copies]:
            self._say(f"warning: cannot ask {', '.join(silent)} for data of service {name}")
        missing = [s for s in data if s.startswith("/") and s not in copies.get(node, data)]
        if not node or missing:
            reason = (
                f"{missing[0]} has to be created on a node first" if node else "no node can run it"
            )
            self._say(f"warning: service {name} gets no home yet and can move, because {reason}")
            return ""
        return node

    def _warn_of_overlaps(self, spec: Spec) -> None:
        subject = f"warning: service {spec['Name']}"
        if any(
            (spec.get(key) or {}).get("Order") == "start-first"
            for key in ("UpdateConfig", "RollbackConfig")
        ):
            self._say(
                f"{subject} uses stop-first instead of start-first, so that two tasks never write "
                "to its data"
            )
        if spec["TaskTemplate"]["ContainerSpec"].get("StopGracePeriod", 0) > _STOP_LIMIT:
            self._say(
                f"{subject} can have two tasks during an update, because Swarm waits only a minute "
                "for the old one; set its stop_grace_period to less"
            )

    def _say(self, line: str) -> None:
        self.progress(clean(line))
