"""Decide where services with data run. docs/reference/data-rules.md has the rules for users.

``home_rules`` says which services get a home, ``home_records`` keeps or replaces their records, and
``node_choice`` picks the node for a new home. This module turns the homes into constraints.
"""

import re
from collections.abc import Collection, Mapping, Sequence
from copy import deepcopy

from provision.access.homes import (
    Copies,
    Copy,
    Home,
    constraint,
    data_of,
    exclusive_data,
    has_home,
    is_disposable,
    local_only,
    read_only,
)
from provision.access.swarm import host_name_of
from provision.agent.cluster.data import STACK_FOLDERS
from provision.cluster.placement import rules
from provision.cluster.placement.rules import allowed, at_home
from provision.docker_types import (
    ServiceSpec,
    constraints,
    container,
    replicas,
    set_constraints,
    update_configs,
)
from provision.errors import UsageError
from provision.stacks.planning import home_rules
from provision.stacks.planning.earlier_releases.carry_over import is_carried_over
from provision.stacks.planning.home_records import HomeRecords
from provision.stacks.planning.known_data import KnownData, other_homes_to_follow
from provision.stacks.planning.losses import DISPOSE, SHARE
from provision.stacks.planning.node_choice import NodeChoice
from provision.stacks.planning.plan import StackPlan
from provision.stacks.planning.volumes import has_only_kept_volumes
from provision.stacks.planning.writers import written
from provision.stacks.specs import binds, changes, is_within, overlapping
from provision.stacks.steps.data import CreateFolder


class Placement:
    """The homes of a stack's services. ``place`` fills the attributes.

    Parameters:
        renamed: the former names of services.

    Attributes:
        nodes: where the next tasks of each service can start.
        staying: the nodes of running services whose homes the user has yet to choose.
        new_homes, closures, moving: as in ``HomeRecords``.
    """

    def __init__(self, plan: StackPlan, copies: Copies, renamed: Mapping[str, str]) -> None:
        self._plan = plan
        self._snapshot = plan.snapshot
        self._layout = plan.snapshot.layout
        self._known = KnownData(plan.snapshot, copies, renamed)
        self._homes = self._known.planned_homes
        node_choice = NodeChoice(plan, self._known)
        self._records = HomeRecords(plan, self._known, node_choice)

        self.nodes: dict[str, list[str]] = {}
        self.staying = node_choice.staying
        self.new_homes = self._records.new_homes
        self.closures = self._records.closures
        self.moving = self._records.moving

    @property
    def advice(self) -> str | None:
        """Return how to end the wait of the first service that cannot run at its home."""
        return self._records.advice

    def why_waiting(self, names: Collection[str]) -> str:
        """Return why some of these services cannot run at their homes, or "" if all can."""
        reasons = [reason for name, reason in self._records.waiting.items() if name in names]
        return "; ".join(reasons)

    def place(self, specs: Mapping[str, ServiceSpec]) -> dict[str, ServiceSpec]:
        """Return the services with their constraints. Raises UsageError if a home is unclear."""
        for spec in sorted(specs.values(), key=self._order_of_choice):
            self._give_home(spec)
        deployed = {*specs, *self._known.renamed.values()}
        placed = {name: self._constrain(spec, deployed) for name, spec in specs.items()}
        for spec in placed.values():
            self._check_writing_replicas(spec)
        return placed

    def _order_of_choice(self, spec: ServiceSpec) -> tuple[bool, bool, bool, int]:
        """Return a key that sorts the service with the fewest choices first.

        Services that share new data follow the first of them to its node.
        """
        has_no_record = self._known.former_name(spec) not in self._layout.records
        can_do_without_home = not home_rules.needs_home(spec)
        # The VOLUME of its image must not lead a reader away from the data that it reads.
        is_reader = bool(read_only(spec)) and has_only_kept_volumes(spec)
        permitted_count = len(allowed(self._layout, spec))
        return has_no_record, can_do_without_home, is_reader, permitted_count

    def _give_home(self, spec: ServiceSpec) -> None:
        """Plan a service's home if it is to have one."""
        name = spec["Name"]
        if not home_rules.may_have_home(self._known, spec):
            return
        home = self._records.home_for(spec)
        if home:
            self._homes[name] = home
            self._refuse_crowded_home(spec, home)
        if home or name in self.staying:
            self._warn_of_start_first(spec)

    def _refuse_crowded_home(self, spec: ServiceSpec, home: Home) -> None:
        """Raise UsageError if a service has several replicas that cannot share its home."""
        count = replicas(spec) or 0
        cause = home_rules.why_one_per_node(spec)
        if count > 1 and written(spec) and cause:
            raise UsageError(
                f"nothing was changed, because the {count} replicas of service {home.service} stay "
                f"with {', '.join(home.data)} on {home.node}, which {cause} does not allow",
                hint=f"keep one replica, or {DISPOSE} to spread them without the data",
            )

    def _check_writing_replicas(self, spec: ServiceSpec) -> None:
        """Raise UsageError if further replicas of a service would write to the same files."""
        name = spec["Name"]
        count = replicas(spec) or 0
        nodes = self.nodes[name]
        must_share_a_node = 0 < len(nodes) < count and not home_rules.why_one_per_node(spec)
        data = self._exclusive_data(spec)
        if not (must_share_a_node and data):
            return
        text = f"the {count} replicas of service {name}"
        place = f"the same files in {', '.join(data)} on {' or '.join(nodes)}"
        advice = f"keep one replica, or {SHARE} if they may, or {DISPOSE} if the files are no data"
        if self._already_write_together(spec, data):
            self._plan.warn(f"{text} write to {place}, which corrupts a database; {advice}")
            return
        raise UsageError(
            f"nothing was changed, because {text} would write to {place}, which corrupts a "
            "database",
            hint=advice,
        )

    def _exclusive_data(self, spec: ServiceSpec) -> list[str]:
        """Return the local data that all replicas on a node write to, and that no label shares."""
        return local_only(exclusive_data(spec), self._known.copies)

    def _already_write_together(self, spec: ServiceSpec, data: Collection[str]) -> bool:
        """Return whether a service runs with at least as many replicas on the same files."""
        old = self._known.old_spec(spec)
        if not old or (replicas(old) or 0) < (replicas(spec) or 0):
            return False
        if not set(data) <= set(exclusive_data(old)):
            return False
        return has_home(old) or len(allowed(self._layout, old)) < (replicas(old) or 0)

    def _warn_of_start_first(self, spec: ServiceSpec) -> None:
        """Warn that a service's update order changes, because of its home."""
        if any(config.get("Order") == "start-first" for config in update_configs(spec)):
            self._plan.warn(
                f"service {spec['Name']} uses stop-first instead of start-first, so that two tasks "
                "never write to its data"
            )

    def _constrain(self, spec: ServiceSpec, deployed: Collection[str]) -> ServiceSpec:
        """Return a service tied to its home, or to that of the data it uses, and set its nodes."""
        name = spec["Name"]
        if name in self.staying:
            self.nodes[name] = [self.staying[name]]
            return self.pinned(spec)
        if self._is_settled_job(spec):  # Any update would run it again.
            self.nodes[name] = []
            return self._snapshot.running[name]
        if name in self._homes:
            self.nodes[name] = [self._homes[name].node]
            self._warn_of_distant_writers(spec)
            return at_home(spec)

        followed_home = self._home_to_follow(spec, deployed)
        if followed_home and self._may_follow(spec, followed_home):
            self.nodes[name] = [followed_home.node]
            spec = _following(spec, followed_home)
        else:
            self.nodes[name] = allowed(self._layout, spec)
        self._warn_of_distant_writers(spec)
        self._check_lost_home(spec)
        return spec

    def _is_settled_job(self, spec: ServiceSpec) -> bool:
        """Return whether a job is unchanged, and runs or has finished."""
        old = self._snapshot.live.get(spec["Name"])
        if old is None or "ReplicatedJob" not in spec["Mode"]:
            return False
        if changes(old, spec):
            return False
        return self._snapshot.health(spec["Name"]).is_healthy

    def _homes_of_mounted_data(self, spec: ServiceSpec) -> list[Home]:
        """Return the homes in this plan whose data a service reads or writes."""
        mounted = [*read_only(spec), *data_of(spec)]
        homes = self._homes.values()
        return [home for home in homes if self._snapshot.overlapping(home.data, mounted)]

    def _home_to_follow(self, spec: ServiceSpec, deployed: Collection[str]) -> Home | None:
        """Return another service's home that has data of this one, and meets its constraints."""
        homes = self._homes_of_mounted_data(spec)
        homes += other_homes_to_follow(self._known, spec, deployed)
        permitted = allowed(self._layout, spec)
        homes = [home for home in homes if home.node in permitted]

        present_constraints = constraints(self._snapshot.running.get(spec["Name"], spec))
        for home in homes:
            if constraint(home.service) in present_constraints:  # It follows this one already.
                return home
        return homes[0] if homes else None

    def _may_follow(self, spec: ServiceSpec, home: Home) -> bool:
        """Return whether a service can be tied to another one's home in this deployment."""
        if "ReplicatedJob" in spec["Mode"]:
            return True
        if replicas(spec) not in (0, 1):
            return False
        old = self._snapshot.running.get(spec["Name"])
        if not old or constraint(home.service) in constraints(old):
            return True
        last_node = self._snapshot.last_node(spec["Name"])
        if not last_node or last_node == home.node:
            return True
        # The constraint would move its task, which a carried-over service has to keep.
        return not is_carried_over(spec)

    def _warn_of_distant_writers(self, spec: ServiceSpec) -> None:
        """Warn if a service can run elsewhere than at the home of data that it mounts."""
        name = spec["Name"]
        for home in self._homes_of_mounted_data(spec):
            if self.nodes[name] != [home.node]:
                self._plan.warn(
                    f"service {name} can run on other nodes than {home.node}, where it does not "
                    f"see what {home.service} writes"
                )

    def _check_lost_home(self, spec: ServiceSpec) -> None:
        """Note a loss if a service no longer gets its home, and can leave data that it mounts."""
        name = spec["Name"]
        old = self._known.old_spec(spec)
        if not old or not has_home(old):
            return
        mounted = [*read_only(spec), *data_of(spec), *data_of(spec, disposable=True)]
        still_mounted = overlapping(data_of(old), mounted)
        if not still_mounted:
            return
        old_node = self._layout.records[old["Name"]].node
        if self.nodes[name] == [old_node]:
            return
        needed = overlapping(still_mounted, [*read_only(spec), *data_of(spec)])
        for source in still_mounted:
            problem = f"service {name} loses its home, and can start without {source} on {old_node}"
            is_known_empty = old_node in self._known.copies and not self._snapshot.has_files(
                old_node, source
            )
            if source in needed and not is_known_empty and not is_disposable(spec):
                self._plan.lose(source, [old_node], problem, "to keep these files, undo the edit")
            else:
                self._plan.warn(problem)

    def pinned(self, spec: ServiceSpec) -> ServiceSpec:
        """Keep a service on its node with one task at a time, until a home replaces the pin."""
        hostnames = {node: host_name_of(row) for node, row in self._layout.entries}
        hostname = hostnames[self.staying[spec["Name"]]]
        # It gets the update order of a service with a home, but not the constraint.
        stopping_first = at_home(spec)
        stopping_first["TaskTemplate"] = rules.unpinned(spec)["TaskTemplate"]
        return rules.pinned(stopping_first, {hostname: 1}, set(hostnames.values()))

    def folders(
        self, specs: Mapping[str, ServiceSpec], seeds: Mapping[str, str]
    ) -> list[CreateFolder]:
        """Return the steps that create the stack's folders where their services can run.

        Parameters:
            seeds: the project's paths with the first contents of folders, by folder.
        """
        lost_data = self._lost_data()
        # The first service that mounts a folder becomes its owner, so those with homes go first.
        with_home = [name for name in specs if name in self._homes]
        without_home = [name for name in specs if name not in self._homes]
        steps: dict[tuple[str, str], CreateFolder] = {}
        for name in (*with_home, *without_home):
            owner = _numeric_owner(specs[name])
            for folder in _stack_folders(specs[name]):
                if overlapping([folder], lost_data):  # A new folder would hide the loss.
                    continue
                for node in self._nodes_without(folder, self.nodes[name]):
                    step = CreateFolder(node, folder, seeds.get(folder, ""), owner)
                    steps.setdefault((node, folder), step)
        return [steps[key] for key in sorted(steps)]

    def _lost_data(self) -> list[str]:
        """Return the data of the homes that the plan keeps although their nodes do not show it."""
        lost_data: list[str] = []
        for home in self._homes.values():
            is_new = any(step.home is home for step in self.new_homes)
            if not is_new and not home.is_on(home.node, self._known.copies):
                lost_data += home.data
        return lost_data

    def _nodes_without(self, path: str, nodes: Sequence[str]) -> list[str]:
        """Return those of some nodes that answer, and lack a path but not the disk that has it."""
        paths = self._snapshot.paths
        answering = [node for node in nodes if node in paths]
        lacking = [node for node in answering if path not in paths[node]]
        copies = self._known.copies
        return [node for node in lacking if not copies.get(node, {}).get(path, Copy()).missing_disk]


def _following(spec: ServiceSpec, home: Home) -> ServiceSpec:
    """Return a copy of a Spec with the constraint for another service's home."""
    result = deepcopy(spec)
    set_constraints(result, [*constraints(spec), constraint(home.service)])
    return result


def _stack_folders(spec: ServiceSpec) -> list[str]:
    sources = [mount["Source"] for mount in binds(spec)]
    return [source for source in sources if is_within(source, STACK_FOLDERS)]


def _numeric_owner(spec: ServiceSpec) -> tuple[int, int] | None:
    """Return the IDs of a service's user and group, or None unless its ``user`` has numbers."""
    match = re.fullmatch(r"(?P<user>\d+)(?::(?P<group>\d+))?", container(spec).get("User", ""))
    if not match:
        return None
    return int(match["user"]), int(match["group"] or 0)
