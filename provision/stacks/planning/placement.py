"""Decide where services with data run. docs/data.md has the rules for users."""

from __future__ import annotations

import re
from collections.abc import Collection, Mapping, Sequence
from contextlib import suppress
from copy import deepcopy
from dataclasses import replace
from typing import Any

from provision.access.homes import (
    DISPOSABLE,
    SETTING,
    SHARED,
    Copies,
    Home,
    Spec,
    constraint,
    constraints,
    data_of,
    has_home,
    listing,
    read_only,
    replicas,
    setting,
)
from provision.agent.cluster.data import STACK_FOLDERS
from provision.cluster.placement import rules
from provision.cluster.placement.rules import allowed, at_home, candidates
from provision.errors import UsageError
from provision.stacks.planning.carry_over import is_carried_over
from provision.stacks.planning.known_data import homes_of, other_leaders, refuse_silent_holders
from provision.stacks.planning.plan import Plan
from provision.stacks.planning.volumes import kept_volumes
from provision.stacks.specs import STOPPED, binds, changes, container, is_within, overlapping, ports
from provision.stacks.steps.data import CloseHome, CreateFolder, SetHome
from provision.terminal import clean

_STOP_LIMIT = 60 * 10**9
"""Nanoseconds after which Swarm starts a new task, even if the old one has not stopped."""


def needs_home(spec: Spec) -> bool:
    """Return whether a new service gets a home. Raises UsageError for a misspelled setting."""
    if (value := setting(spec, SETTING)) not in ("", DISPOSABLE, SHARED):
        raise UsageError(
            f"service {spec['Name']} has the label {SETTING} with the unknown value '{value}'",
            hint=f"write '{DISPOSABLE}' or '{SHARED}', or remove the label",
        )
    count = replicas(spec)
    return count is not None and any(
        count < 2 or is_within(s, STACK_FOLDERS) for s in data_of(spec)
    )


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


def _why_one_per_node(spec: Spec) -> str:
    """Return the setting that keeps a service's replicas from sharing one node, or ""."""
    count = replicas(spec) or 0
    if ((spec["TaskTemplate"].get("Placement") or {}).get("MaxReplicas") or count) < count:
        return "max_replicas_per_node"
    return "a port in mode host" if any(p["PublishMode"] == "host" for p in ports(spec)) else ""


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


class Placement:
    """The homes of a stack's services.

    Parameters:
        renamed: the former names of services.

    Attributes:
        nodes: where the next tasks of each service can start.
        staying: the nodes of running services whose homes the user has yet to choose.
        moving: the running services whose new homes are on other nodes.
        advice: how to end the wait of the first service that cannot run at its home.
    """

    def __init__(self, plan: Plan, copies: Copies, renamed: Mapping[str, str]) -> None:
        self._plan, self._snapshot, self._layout = plan, plan.snapshot, plan.snapshot.layout
        self._copies, self._renamed = copies, renamed
        self._deployed: Collection[str] = ()
        self._chosen: dict[str, Home] = {}
        self.nodes: dict[str, list[str]] = {}
        self._waiting: dict[str, str] = {}
        self.new_homes: list[SetHome] = []
        self.closures: list[CloseHome] = []
        self.staying: dict[str, str] = {}
        self.moving: list[str] = []
        self.advice: str | None = None

    def place(self, specs: Mapping[str, dict[str, Any]]) -> dict[str, dict[str, Any]]:
        """Return the services with their constraints. Raises UsageError if a home is unclear."""

        def freedom(spec: Spec) -> tuple[bool, bool, int]:
            is_new = self._former(spec) not in self._layout.records
            return is_new, not needs_home(spec), len(allowed(self._layout, spec))

        self._deployed = {*specs, *self._renamed.values()}
        # Services that share new data follow the one that has the fewest choices.
        for spec in sorted(specs.values(), key=freedom):
            if self._may_have_home(spec) and (home := self._home(spec)):
                self._chosen[home.service] = home
                self._check_replicas(spec, home)
            if spec["Name"] in (*self._chosen, *self.staying):
                self._warn_of_overlaps(spec)
        return {name: self._placed(spec) for name, spec in specs.items()}

    def why_waiting(self, names: Collection[str]) -> str:
        return "; ".join(text for name, text in self._waiting.items() if name in names)

    def folders(self, specs: Mapping[str, Spec], seeds: Mapping[str, str]) -> list[CreateFolder]:
        """Return the steps that create the stack's folders where their services can run."""
        lost = [s for name in self._chosen for s in self._lost_data(name)]
        steps: dict[tuple[str, str], CreateFolder] = {}
        for name, spec in sorted(specs.items(), key=lambda pair: pair[0] not in self._chosen):
            user = re.fullmatch(r"(\d+)(?::(\d+))?", container(spec).get("User", ""))
            owner = (int(user[1]), int(user[2] or 0)) if user else None
            for path in (m["Source"] for m in binds(spec) if is_within(m["Source"], STACK_FOLDERS)):
                for node in self.nodes[name] if not overlapping([path], lost) else ():
                    if path not in self._snapshot.paths.get(node, [path]):
                        steps.setdefault(
                            (node, path), CreateFolder(node, path, seeds.get(path, ""), owner)
                        )
        return [steps[key] for key in sorted(steps)]

    def _lost_data(self, name: str) -> Sequence[str]:
        home = self._chosen[name]
        is_new = any(step.home is home for step in self.new_homes)
        return () if is_new or home.is_on(home.node, self._copies) else home.data

    def _former(self, spec: Spec) -> str:
        return self._renamed.get(spec["Name"]) or str(spec["Name"])

    def _may_have_home(self, spec: Spec) -> bool:
        """Return whether a service needs a home, or has more replicas for data in one place."""
        old, data = self._layout.specs.get(self._former(spec)), data_of(spec)
        if replicas(spec) is None or not data:
            return False
        if (replicas(spec) or 0) > 1 and _why_one_per_node(spec) and self._has_no_files(data):
            return False
        if old and not has_home(old) and replicas(old) != 1 and data.keys() <= data_of(old).keys():
            return needs_home(spec) and (
                replicas(spec) == 1 or replicas(old) is None or STOPPED in old["Labels"]
            )
        homes = [*self._chosen.values(), *self._layout.records.values()]
        is_placed = any(
            overlapping(data, home.data)
            for home in homes
            if home.service in (spec["Name"], *self._snapshot.running, *self._chosen)
        )
        if old:
            beside = self._copies.get(self._snapshot.last_node(old["Name"]), {})
            is_placed |= has_home(old) or bool(overlapping(data, data_of(old)))
            is_placed |= replicas(old) == 1 and bool(data.keys() & beside.keys())
        elif not _why_one_per_node(spec):  # Its data may have belonged to another name.
            own = f"{self._snapshot.stack}_"
            is_placed |= any(home.service.startswith(own) for home in self._homes_of(list(data)))
        return needs_home(spec) or is_placed or bool(kept_volumes(spec))

    def _has_no_files(self, data: Collection[str]) -> bool:
        """Return whether all nodes say that some volumes and absolute paths are empty."""
        if any(is_within(source, STACK_FOLDERS) for source in data):
            return False
        if dict(self._layout.entries).keys() - self._copies.keys():
            return False
        copies = (own.get(source) for own in self._copies.values() for source in data)
        return all(copy.is_empty for copy in copies if copy)

    def _check_replicas(self, spec: Spec, home: Home) -> None:
        if (count := replicas(spec) or 0) < 2:
            return
        data = ", ".join(home.data)
        text = f"the {count} replicas of service {home.service} stay with {data} on {home.node}"
        way = f"add the label `{SETTING}: {DISPOSABLE}` to spread them without the data"
        if cause := _why_one_per_node(spec):
            raise UsageError(
                f"nothing was changed, because {text}, which {cause} does not allow",
                hint=f"keep one replica, or {way}",
            )
        self._plan.warn(f"{text}, and all write to it, which corrupts a database; {way}")

    def _placed(self, spec: dict[str, Any]) -> dict[str, Any]:
        """Tie a service to its home, or else to that of the data which it uses."""
        name, own = spec["Name"], self._chosen.get(spec["Name"])
        if name in self.staying:
            self.nodes[name] = [self.staying[name]]
            return self.pinned(spec)
        used = [*read_only(spec), *data_of(spec)]
        writers = [h for h in self._chosen.values() if self._snapshot.overlapping(h.data, used)]
        nodes = [own.node] if own else allowed(self._layout, spec)
        others = other_leaders(self._snapshot, spec, self._former(spec), self._deployed)
        leaders = [home for home in (*writers, *others) if home.node in nodes]
        followed = constraints(self._snapshot.running.get(name, spec))
        leader = max(leaders, key=lambda home: constraint(home.service) in followed, default=None)
        if self._is_settled_job(spec):  # Any update would run it again.
            self.nodes[name] = []
            return self._snapshot.running[name]
        if leader and not own and self._may_follow(spec, leader):
            spec, nodes = deepcopy(spec), [leader.node]
            texts = [*constraints(spec), constraint(leader.service)]
            spec["TaskTemplate"].setdefault("Placement", {})["Constraints"] = texts
        for home in (home for home in writers if nodes != [home.node]):
            self._plan.warn(
                f"service {name} can run on other nodes than {home.node}, where it does not see "
                f"what {home.service} writes"
            )
        old = self._layout.specs.get(self._former(spec))
        if (
            old
            and has_home(old)
            and not own
            and (left := overlapping(data_of(old), [*used, *data_of(spec, disposable=True)]))
        ):
            node = self._layout.records[old["Name"]].node
            if nodes != [node]:
                self._plan.warn(
                    f"service {name} loses its home, and can start without {', '.join(left)} "
                    f"on {node}"
                )
        self.nodes[name] = nodes
        return at_home(spec) if own else spec

    def _is_settled_job(self, spec: Spec) -> bool:
        """Return whether a job is unchanged, and runs or has finished."""
        old = self._snapshot.live.get(spec["Name"])
        if old is None or "ReplicatedJob" not in spec["Mode"] or changes(old, spec):
            return False
        return self._snapshot.health(spec["Name"]).is_healthy

    def _may_follow(self, spec: Spec, leader: Home) -> bool:
        old = self._snapshot.running.get(spec["Name"])
        is_free = not old or constraint(leader.service) in constraints(old)
        if "ReplicatedJob" in spec["Mode"]:
            return True
        is_there = self._snapshot.last_node(spec["Name"]) in ("", leader.node)
        return replicas(spec) in (0, 1) and (is_free or is_there or not is_carried_over(spec))

    def pinned(self, spec: Spec) -> dict[str, Any]:
        """Keep a service on its node with one task at a time, until a home replaces the pin."""
        hosts = {
            node: (row.get("Description") or {}).get("Hostname", "")
            for node, row in self._layout.entries
        }
        spec = {**at_home(spec), "TaskTemplate": rules.unpinned(spec)["TaskTemplate"]}
        return rules.pinned(spec, {hosts[self.staying[spec["Name"]]]: 1}, set(hosts.values()))

    def _home(self, spec: Spec) -> Home | None:
        name, permitted, wanted = spec["Name"], allowed(self._layout, spec), data_of(spec)
        copies = {n: {s: own[s] for s in wanted if s in own} for n, own in self._copies.items()}
        on_disk = {s for own in copies.values() for s, copy in own.items() if copy.is_local}
        # Where a disk below /run/media is not mounted, its path is a part of a tmpfs.
        copies = {
            node: {s: copy for s, copy in own.items() if not (copy.is_tmpfs and s in on_disk)}
            for node, own in copies.items()
        }
        remote = {s for own in copies.values() for s, copy in own.items() if not copy.is_local}
        if not (data := sorted(wanted.keys() - remote)):
            return None
        home = self._layout.records.get(self._former(spec))
        if home is not None and home.node not in permitted and self._is_unused(home):
            home = None
        if home is not None and self._is_current(home, data, copies):
            is_intact = self._check_home(spec, home, data, copies)
            is_complete = home.token and list(home.data) == data and not self._is_unfinished(home)
            if home.service == name and (is_complete or not is_intact):
                return home
            node = home.node
        elif not (node := self._first_node(spec, data, copies, permitted)):
            return None
        for source in data if node in copies else ():
            if not any(other.node == node for other in self._homes_of([source])):
                refuse_silent_holders(self._snapshot, spec, self._former(spec), source)
            self._check_elsewhere(spec, source, node, copies)
        if name in self._layout.specs and self._snapshot.last_node(name) not in ("", node):
            self.moving.append(name)
        home = Home(name, node, "", data)
        self.new_homes.append(SetHome(home, {s: wanted[s] for s in data if node in copies}))
        return home

    def _homes_of(self, data: Sequence[str]) -> list[Home]:
        return homes_of(self._snapshot, self._copies, self._chosen.values(), data)

    def _is_unused(self, home: Home) -> bool:
        """Return whether a home's data is intact, but nothing was ever written to it."""
        is_intact = bool(home.data) and home.is_on(home.node, self._copies)
        return is_intact and all(self._copies[home.node][s].is_empty for s in home.data)

    def _is_unfinished(self, home: Home) -> bool:
        """Return whether a deployment ended between the record of a home and its node's label."""
        spec = self._layout.specs.get(home.service)
        return (not spec or STOPPED in spec["Labels"]) and not self._layout.labeled(home.service)

    def _check_home(self, spec: Spec, home: Home, data: Sequence[str], copies: Copies) -> bool:
        """Return whether a service's present home has its data. Raises UsageError."""
        name, layout = spec["Name"], self._layout
        if home.node not in allowed(layout, spec) and home.node in dict(layout.entries):
            raise UsageError(
                f"nothing was changed, because the constraints of service {name} exclude "
                f"{home.node}, which has its data in {', '.join(data)}",
                hint=f"run `provision cluster home {home.service} --move --node NODE` to move the "
                "data, and deploy again",
            )
        kept = replace(home, data=[source for source in home.data if source in data])
        is_intact, finding = kept.is_on(home.node, copies), layout.obstacle(kept, copies)
        if home.service != name and not is_intact:
            raise UsageError(
                f"nothing was changed, because service {name} would take over from {home.service}, "
                f"whose data on {home.node} is lost or out of reach",
                hint="run `provision status` to see the ways out, and rename the service afterward",
            )
        if finding and replicas(spec) and not (is_intact and self._is_unfinished(home)):
            self._plan.warn(str(finding))
            self._waiting[name] = f"{finding.node} {finding.problem}: {finding.reason}"
            self.advice = self.advice or finding.advice
        if home.node in copies and not is_intact:
            self.closures += [
                CloseHome(name, node, row["ID"]) for node, row in layout.labeled(name)
            ]
        return is_intact

    def _check_elsewhere(self, spec: Spec, source: str, node: str, copies: Copies) -> None:
        """Refuse or name a source whose files are not on the node that a service gets."""
        name, own = spec["Name"], {n: rows[source] for n, rows in copies.items() if source in rows}
        holders = [n for n in own if not own[n].is_empty]
        marked = [n for n in holders if own[n].tokens]
        if (
            node not in marked
            and (other := next((n for n in marked if n in allowed(self._layout, spec)), ""))
            and self._former(spec) in self._layout.specs
        ):
            raise UsageError(
                f"nothing was changed, because service {name} has data on {node}, and {source} is "
                f"on {other}",
                hint=f"run `provision cluster home {self._former(spec)} --move --node {other}`, "
                "and deploy again",
            )
        if holders and node not in holders:
            self._plan.warn(
                f"service {name} does not get the files that {source} has on {', '.join(holders)}"
            )

    def _is_current(self, home: Home, data: Sequence[str], copies: Copies) -> bool:
        """Return whether a record still applies. That of a removed service ends with its data."""
        shared = replace(home, data=[source for source in home.data if source in data])
        if home.data and not shared.data:
            return False
        if spec := self._layout.specs.get(home.service):
            # Without a home, it may have written elsewhere since. If a deployment has stopped it,
            # the record may already be that of other data.
            return has_home(spec) and bool(home.token or STOPPED not in spec["Labels"])
        if home.node in copies:
            return shared.is_on(home.node, copies)
        return home.node in dict(self._layout.entries)

    def _first_node(
        self, spec: Spec, data: Sequence[str], copies: Copies, permitted: Sequence[str]
    ) -> str:
        """Return the node for a new home, or "". A service is not moved from data that it uses."""
        name = spec["Name"]
        last = self._snapshot.last_node(self._former(spec))
        can_stay = last in permitted and all(source in copies.get(last, data) for source in data)
        if not (
            keeps_data(spec, self._layout.specs.get(self._former(spec)))
            and (can_stay or not replicas(spec))
        ):
            return self._new_node(spec, data, copies, permitted)
        with suppress(UsageError):
            node = self._new_node(spec, data, copies, permitted)
            if node == last or not can_stay:
                return node
        if can_stay:
            self.staying[name] = last
        self._plan.say(
            f"warning: service {name} stays {f'on {last}' if can_stay else 'stopped'}, and its "
            f"home is still to be chosen, because its data differs between nodes; "
            + _how_to_choose(name)
        )
        for line in listing(copies):
            self._plan.say(f"  {line}")
        return ""

    def _new_node(
        self, spec: Spec, data: Sequence[str], copies: Copies, permitted: Sequence[str]
    ) -> str:
        name, homes = spec["Name"], self._layout
        last = self._snapshot.last_node(self._former(spec))
        others = {node: copies[node] for node in permitted if node in copies}
        if last in permitted and last not in copies:
            if listing(others):
                raise _unclear(name, others, f"{last}, where {name} last ran, does not answer")
            return last
        running = homes.specs.get(self._former(spec))
        is_new_data = not (running and overlapping(data, data_of(running, disposable=True)))
        for other in self._homes_of(data) if is_new_data or not last else ():
            if other.node in permitted:  # Its home settles which copy is the right one.
                return other.node
        old = None if name in homes.specs else homes.records.get(name)
        if (
            old
            and set(old.data) & set(data)
            and listing({n: others[n] for n in others if n != old.node})
        ):
            raise _unclear(name, others, f"the data of {name} on {old.node} is gone")
        planned = [home.node for home in self._chosen.values()]
        free = sorted(
            candidates(homes, self._snapshot.tasks, [spec], planned),
            key=lambda node: node not in copies,
        )
        sharing = [
            home.node
            for home in self._chosen.values()
            if set(home.data) & {*data, *read_only(spec)}
        ]
        preferred = [
            node
            for node in (*sharing * is_new_data, last, *sharing, *free, *permitted)
            if node in permitted
        ]
        node = choose(name, copies, permitted, preferred)
        if silent := [other for other in permitted if other not in copies]:
            self._plan.say(f"warning: cannot ask {', '.join(silent)} for data of service {name}")
        missing = [
            s
            for s in data
            if s.startswith("/")
            and not is_within(s, STACK_FOLDERS)
            and s not in copies.get(node, data)
        ]
        if not node or missing:
            reason = (
                f"{missing[0]} has to be created on a node first" if node else "no node can run it"
            )
            self._plan.say(
                f"warning: service {name} gets no home yet and can move, because {reason}"
            )
            return ""
        return node

    def _warn_of_overlaps(self, spec: Spec) -> None:
        subject = f"warning: service {spec['Name']}"
        if any(
            (spec.get(key) or {}).get("Order") == "start-first"
            for key in ("UpdateConfig", "RollbackConfig")
        ):
            self._plan.say(
                f"{subject} uses stop-first instead of start-first, so that two tasks never write "
                "to its data"
            )
        if spec["TaskTemplate"]["ContainerSpec"].get("StopGracePeriod", 0) > _STOP_LIMIT:
            self._plan.say(
                f"{subject} can have two tasks during an update, because Swarm waits only a minute "
                "for the old one; set its stop_grace_period to less"
            )
