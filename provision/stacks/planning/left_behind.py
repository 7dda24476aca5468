"""Name the files that the tasks of a stack may no longer see after a plan has run.

The final look fails for each such file that ``StackPlan.left_behind`` lacks, as
docs/reference/data-rules.md explains.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Mapping
from dataclasses import dataclass

from provision.access import homes
from provision.access.swarm import container_of
from provision.agent.cluster.survey.stored import ANONYMOUS
from provision.notices import Notice, Severity
from provision.stacks.planning.plan import StackPlan
from provision.stacks.planning.volumes import kept_volumes
from provision.stacks.planning.writers import possible_nodes, written
from provision.stacks.snapshot import Container, StackSnapshot
from provision.stacks.specs import SCRATCH, Row, file_targets, is_disposable, is_within, mounts

_DISPOSE = f"the label `{homes.SETTING}: {homes.DISPOSABLE}`"


@dataclass(frozen=True, slots=True)
class Outcome:
    """A stack after a plan has run.

    Parameters:
        specs: all of its services.
        renamed: the former names of services.
        nodes: where the next tasks of the deployed services can start.
        rescued: the anonymous volumes whose files get a name, each with that name.
        restarted: the services that lose some of their present tasks, or get new ones.
    """

    specs: Mapping[str, Row]
    renamed: Mapping[str, str]
    nodes: Mapping[str, Collection[str]]
    rescued: Mapping[str, str]
    restarted: Collection[str] = ()

    def successor(self, service: str) -> Row | None:
        """Return what a running service becomes, under whatever name, or None if it is removed."""
        return self.specs.get(_new_name(service, self.renamed))


def _new_name(service: str, renamed: Mapping[str, str]) -> str:
    new_names = {old: new for new, old in renamed.items()}
    return new_names.get(service, service)


def _mounted(spec: Row) -> set[str]:
    """Return the volumes and paths that a service reads or writes."""
    return {*written(spec), *homes.read_only(spec)}


def _is_part_of_any(snapshot: StackSnapshot, source: str, others: Iterable[str]) -> bool:
    """Return whether a source is one of the others, or lies inside one."""
    return any(snapshot.contains(other, source) for other in others)


def name_unused_data(plan: StackPlan, after: Mapping[str, Row], renamed: Mapping[str, str]) -> None:
    """Warn of the data that services no longer mount. ``after`` has all of the stack's services."""
    snapshot = plan.snapshot
    if not snapshot.running:  # The stack is new, but may be another one under a new name.
        for spec in after.values():
            _name_data_of_other_stacks(plan, spec)
        return

    still_mounted: set[str] = set()
    for spec in after.values():
        still_mounted |= _mounted(spec)
    # Removing a stack is meant to leave its data.
    severity = Severity.WARNING if after else Severity.NOTE
    for name, old in snapshot.running.items():
        for source in homes.data_of(old):
            nodes = _possible_holders(snapshot, old, source)
            if nodes and not _is_part_of_any(snapshot, source, still_mounted):
                message = (
                    f"{source} of service {name} stays behind on {', '.join(nodes)}, "
                    "and no service of the stack uses it"
                )
                plan.leave(source, nodes, Notice(severity, message))
        new = after.get(_new_name(name, renamed))
        if new:
            _name_displaced_data(plan, old, new, still_mounted)


def _possible_holders(snapshot: StackSnapshot, spec: Row, source: str) -> list[str]:
    """Return the nodes with files in a source, or else a service's nodes that do not answer."""
    holders = snapshot.holders(source)
    if holders:
        return holders
    return sorted(possible_nodes(snapshot, spec) - snapshot.copies.keys())


def _name_displaced_data(
    plan: StackPlan, old: Row, new: Row, still_mounted: Collection[str]
) -> None:
    """Warn of data that the stack still mounts, but that a service no longer finds at its target.

    Either the target gets another source, or a new mount inside it hides some of the files.
    """
    snapshot = plan.snapshot
    name = new["Name"]
    new_mounts = mounts(new)
    for target, old_mount in mounts(old).items():
        source = homes.real_source(old, old_mount)
        is_data_in_use = source in homes.data_of(old) and source in still_mounted
        if not is_data_in_use or not snapshot.holders(source):
            continue
        new_source = homes.real_source(new, new_mounts[target]) if target in new_mounts else ""
        if snapshot.is_same(new_source, source):
            hidden = sorted(path for path in _added_targets(old, new) if is_within(path, target))
            if hidden:
                plan.warn(f"service {name} no longer sees what {source} has at {', '.join(hidden)}")
            continue
        plan.warn(f"service {name} no longer has {source} at {target}")
        if not _is_part_of_any(snapshot, source, _mounted(new)):
            plan.left_behind.update((node, source) for node in snapshot.holders(source))


def _added_targets(old: Row, new: Row) -> set[str]:
    """Return where a service gets new mounts, configs and secrets, other than its kept volumes."""
    old_targets = {*mounts(old), *file_targets(old)}
    new_targets = {*mounts(new), *file_targets(new)}
    return new_targets - old_targets - kept_volumes(new).keys()


def _name_data_of_other_stacks(plan: StackPlan, spec: Row) -> None:
    """Name the data that a new stack's service has under another stack's name."""
    snapshot = plan.snapshot
    suffix = spec["Name"].removeprefix(snapshot.stack)  # For shop_db, this is "_db".
    for service, home in snapshot.layout.records.items():
        other_stack = service.removesuffix(suffix)
        has_suffix = other_stack != service
        if not has_suffix or other_stack == snapshot.stack:
            continue
        for source in homes.data_of(spec):
            other_source = _source_in_other_stack(source, snapshot.stack, other_stack)
            has_files_there = other_source in home.data and bool(snapshot.holders(other_source))
            if has_files_there and not snapshot.holders(source):
                plan.say(
                    Notice.note(
                        f"service {spec['Name']} starts with an empty {source}; the data of "
                        f"{service} stays in {other_source} on {home.node}"
                    )
                )


def _source_in_other_stack(source: str, stack: str, other_stack: str) -> str:
    """Return the name that a stack's folder or volume would have in another stack."""
    if source.startswith("/"):
        return source.replace(f"/{stack}/", f"/{other_stack}/", 1)
    return other_stack + source.removeprefix(stack)


def name_unseen_files(plan: StackPlan, outcome: Outcome) -> None:
    """Warn of the files that a container has now, and that its successor may not get."""
    for name in plan.snapshot.running:
        _name_unseen_files_of(plan, outcome, name)
    for name in outcome.nodes:
        _name_silent_holders(plan, outcome.specs[name])


def _name_unseen_files_of(plan: StackPlan, outcome: Outcome, service: str) -> None:
    """Warn of the files in a service's containers that may get out of sight, once per source."""
    snapshot = plan.snapshot
    old_mounts = mounts(snapshot.running[service])
    nodes_by_source: dict[str, set[str]] = {}
    for container in snapshot.containers_of(service):
        node = container.node
        for target, source in container.sources.items():
            if not _has_files_that_matter(snapshot, outcome, container, target):
                continue
            if _was_left_earlier(snapshot, container, source):
                plan.left_behind.add((node, source))
                continue
            if _is_already_named(plan, node, source):
                plan.left_behind.add((node, source))  # The note may have used another name for it.
                continue
            if _stays_in_sight(snapshot, outcome, container, source):
                continue

            is_named_in_spec = bool(old_mounts.get(target, {}).get("Source"))
            if source in outcome.rescued:
                warning = _left_files_warning(service, outcome.rescued[source], [node], outcome)
                plan.leave(source, [node], warning)
            elif ANONYMOUS.fullmatch(source) and not is_named_in_spec:
                plan.leave(source, [node], _lost_files_warning(service, target, outcome))
            else:
                nodes_by_source.setdefault(source, set()).add(node)
    for source, nodes in nodes_by_source.items():
        plan.leave(source, nodes, _left_files_warning(service, source, sorted(nodes), outcome))


def _has_files_that_matter(
    snapshot: StackSnapshot, outcome: Outcome, container: Container, target: str
) -> bool:
    """Return whether a container's mount has files that are neither scratch nor disposable."""
    source = container.sources[target]
    if not snapshot.has_files(container.node, source):
        return False
    if ANONYMOUS.fullmatch(source) and SCRATCH.fullmatch(target):
        return False
    if is_disposable(snapshot.running[container.service], target):
        return False
    new = outcome.successor(container.service)
    return new is None or not is_disposable(new, target)


def _was_left_earlier(snapshot: StackSnapshot, container: Container, source: str) -> bool:
    """Return whether an ended container has a copy that its service no longer uses.

    The last container of a service without replicas outlasts moves and other mounts.
    """
    spec = snapshot.running[container.service]
    if container.is_running or ANONYMOUS.fullmatch(source):
        return False
    if not _is_part_of_any(snapshot, source, _mounted(spec)):
        return homes.replicas(spec) == 0
    if not homes.has_home(spec):
        return False
    home = snapshot.layout.records[container.service]
    return home.node != container.node and _is_part_of_any(snapshot, source, home.data)


def _is_already_named(plan: StackPlan, node: str, source: str) -> bool:
    """Return whether a note already says that a node's source, or one around it, is left behind."""
    named = [named_source for named_node, named_source in plan.left_behind if named_node == node]
    return _is_part_of_any(plan.snapshot, source, named)


def _stays_in_sight(
    snapshot: StackSnapshot, outcome: Outcome, container: Container, source: str
) -> bool:
    """Return whether a container's successor is certain to see a source on the container's node.

    If its service is removed, any service of the stack that has tasks counts as a successor.
    """
    new = outcome.successor(container.service)
    if new and _outlasts_plan(snapshot, outcome, container):
        return True
    if new:
        successors = [new]
    else:
        successors = [spec for spec in outcome.specs.values() if homes.replicas(spec) != 0]
    final_source = outcome.rescued.get(source, source)
    return any(
        _will_see(snapshot, outcome, spec, container.node, final_source) for spec in successors
    )


def _outlasts_plan(snapshot: StackSnapshot, outcome: Outcome, container: Container) -> bool:
    """Return whether a container is still its service's latest one after the plan."""
    name = container.service
    if name not in outcome.specs or name in outcome.restarted:
        return False
    health = snapshot.health(name)
    ending = [container_of(task) for task in (*health.outdated, *health.leaving)]
    if container.id in ending:
        return False
    if not container.is_running and health.is_done:
        return True
    if name not in outcome.nodes:  # The plan leaves this service alone.
        return True
    return container.node in outcome.nodes[name]


def _will_see(snapshot: StackSnapshot, outcome: Outcome, spec: Row, node: str, source: str) -> bool:
    """Return whether a service is certain to have a task with a node's source."""
    name = spec["Name"]
    if not _is_part_of_any(snapshot, source, _mounted(spec)):
        return False
    if name in snapshot.running:
        for container in snapshot.containers_of(name):
            if container.node == node and _outlasts_plan(snapshot, outcome, container):
                return True
    next_nodes = list(outcome.nodes.get(name, ()))
    is_global = homes.replicas(spec) is None and "ReplicatedJob" not in spec["Mode"]
    if is_global:
        return node in next_nodes
    return next_nodes == [node]  # If Swarm has a choice, it may take another node.


def _lost_files_warning(service: str, target: str, outcome: Outcome) -> str:
    """Return the warning for an anonymous volume that Swarm deletes with its task."""
    warning = Notice.warning(
        f"the files that service {service} has in {target} are lost with its present "
        "tasks, because that is an anonymous volume"
    )
    new = outcome.successor(service)
    if new and not mounts(new).get(target, {}).get("Source"):
        warning += f"; if they are data, mount a named volume there, or else add {_DISPOSE}"
    return warning


def _left_files_warning(service: str, source: str, nodes: list[str], outcome: Outcome) -> str:
    """Return the warning for files that stay on their nodes, where no task may see them."""
    files = f"the files that {source} has on {', '.join(nodes)}"
    new = outcome.successor(service)
    if new is None:
        return Notice.warning(f"{files} stay behind, because service {service} is removed")
    next_nodes = outcome.nodes.get(new["Name"], nodes)
    if set(nodes).isdisjoint(next_nodes):
        return Notice.warning(
            f"service {new['Name']} starts without {files}, because it may no longer run "
            "there; they stay behind, and come back with its earlier constraints"
        )
    return Notice.warning(
        f"the next tasks of service {new['Name']} may start without {files}, because it "
        f"has no home there; constrain it to its nodes, or add {_DISPOSE}"
    )


def _name_silent_holders(plan: StackPlan, spec: Row) -> None:
    """Warn if a service begins to use data that only a node that does not answer may have."""
    snapshot = plan.snapshot
    name = spec["Name"]
    if name not in plan.diff:  # The plan does not change this service.
        return
    waits_for_home = homes.has_home(spec) and snapshot.last_node(name) in snapshot.silent
    if waits_for_home:
        return
    for source in homes.data_of(spec).keys() - _sources_in_use(snapshot):
        nodes = snapshot.silent_holders_for(spec, source)
        if nodes:
            plan.leave(
                source,
                nodes,
                Notice.warning(
                    f"tasks of service {name} on other nodes do not see the files that "
                    f"{source} has on {', '.join(nodes)}, which does not answer"
                ),
            )


def _sources_in_use(snapshot: StackSnapshot) -> set[str]:
    """Return the volumes and paths to which the stack's present containers can write."""
    sources: set[str] = set()
    for service in snapshot.running:
        for container in snapshot.containers_of(service):
            sources.update(container.sources.values())
    return sources
