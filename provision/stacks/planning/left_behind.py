"""Find the files that the tasks of a stack may no longer see after a plan has run.

Those that a service still needs are a loss, which ``losses`` refuses. The final look fails for each
other such file that ``StackPlan.left_behind`` lacks, as docs/reference/data-rules.md explains.
"""

from __future__ import annotations

import posixpath
from collections.abc import Collection, Iterable, Mapping
from dataclasses import dataclass

from provision.access import homes
from provision.access.swarm import container_of
from provision.agent.cluster.survey.stored import ANONYMOUS
from provision.notices import Notice, Severity
from provision.stacks.planning.losses import DISPOSE
from provision.stacks.planning.plan import StackPlan
from provision.stacks.planning.programs import renewed_targets
from provision.stacks.planning.volumes import has_only_files_of_image, kept_volumes
from provision.stacks.planning.writers import has_same_image, possible_nodes, written
from provision.stacks.snapshot import AskIsEmpty, AskProgram, Container, StackSnapshot
from provision.stacks.specs import SCRATCH, Row, file_targets, is_disposable, is_within, mounts


@dataclass(frozen=True, slots=True)
class Outcome:
    """A stack after a plan has run.

    Parameters:
        specs: all of its services.
        renamed: the former names of services.
        nodes: where the next tasks of the deployed services can start.
        rescued: the anonymous volumes whose files get a name, each with that name.
        renewed: the volumes that take the place of those with an earlier image's program.
        restarted: the services that lose some of their present tasks, or get new ones.
    """

    specs: Mapping[str, Row]
    renamed: Mapping[str, str]
    nodes: Mapping[str, Collection[str]]
    rescued: Mapping[str, str]
    renewed: Collection[str] = ()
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


def name_unused_data(plan: StackPlan, outcome: Outcome, replaced: Collection[str]) -> None:
    """Name the data that services no longer mount.

    Parameters:
        replaced: the running services that the files have lost, unless they are known as renamed.
    """
    snapshot = plan.snapshot
    still_mounted: set[str] = set()
    for spec in outcome.specs.values():
        still_mounted |= _mounted(spec)

    for name, old in snapshot.running.items():
        new = outcome.successor(name)
        if new:
            _name_displaced_data(plan, outcome, old, new)
    for name in outcome.nodes:
        if name in snapshot.running or name in outcome.renamed:
            continue
        new = outcome.specs[name]
        _name_data_of_former_self(plan, new, still_mounted)
        for other in replaced:
            _name_data_of_replaced_service(plan, outcome, snapshot.running[other], new)
        if not snapshot.running:  # The stack is new, but may be another one under a new name.
            _name_data_of_other_stacks(plan, outcome, new)

    # Removing a stack is meant to leave its data.
    severity = Severity.WARNING if outcome.specs else Severity.NOTE
    for name, old in snapshot.running.items():
        for source in homes.data_of(old):
            nodes = _possible_holders(snapshot, old, source)
            nodes = [node for node in nodes if not _is_already_named(plan, node, source)]
            if nodes and not _is_part_of_any(snapshot, source, still_mounted):
                message = (
                    f"{source} of service {name} stays behind on {', '.join(nodes)}, "
                    "and no service of the stack uses it"
                )
                plan.leave(source, nodes, Notice(severity, message))


def _possible_holders(snapshot: StackSnapshot, spec: Row, source: str) -> list[str]:
    """Return the nodes with files in a source, or else a service's nodes that do not answer."""
    holders = snapshot.holders(source)
    if holders:
        return holders
    return sorted(possible_nodes(snapshot, spec) - snapshot.copies.keys())


def _data_by_target(spec: Row) -> dict[str, str]:
    """Return the volumes and paths with a service's data, by their targets."""
    data = homes.data_of(spec)
    by_target = {}
    for target, mount in mounts(spec).items():
        source = posixpath.normpath(homes.real_source(spec, mount))
        if source in data:
            by_target[target] = source
    return by_target


def _name_displaced_data(plan: StackPlan, outcome: Outcome, old: Row, new: Row) -> None:
    """Note the data that a service no longer finds at its target.

    The target gets another source or none, or a new mount inside it hides some of the files.
    """
    snapshot = plan.snapshot
    name = new["Name"]
    new_mounts = mounts(new)
    for target, source in _data_by_target(old).items():
        nodes = _possible_holders(snapshot, old, source)
        if not nodes:
            continue
        new_source = homes.real_source(new, new_mounts[target]) if target in new_mounts else ""
        if snapshot.is_same(new_source, source):
            _name_hidden_files(plan, old, new, target, source)
            continue
        if is_disposable(new, target) or _has_outdated_program(plan, outcome, old, new, target):
            continue

        problem = f"service {name} no longer has {source} on {', '.join(nodes)} at {target}"
        remedy = f"to keep them, mount {source} at {target} again"
        is_other_volume = bool(new_source) and "/" not in source + new_source
        if target in kept_volumes(old) and target not in new_mounts:
            remedy = f"to keep them, undo the edit, or else {DISPOSE}"
        elif is_other_volume and target not in kept_volumes(new):
            remedy += f", for example with `name: {source}` in the new volume"
        plan.lose(source, nodes, problem, remedy)


def _has_outdated_program(
    plan: StackPlan, outcome: Outcome, old: Row, new: Row, target: str
) -> bool:
    """Return whether a kept volume only gives way to the one for another image's program."""
    if target not in kept_volumes(old) or target not in kept_volumes(new):
        return False
    if kept_volumes(new)[target]["Source"] in outcome.renewed:
        return True
    if target in (*renewed_targets(old), *renewed_targets(new)):
        return True
    # A rollback returns to the volume of its release.
    for task in plan.snapshot.containers_of(old["Name"]):
        if task.is_running and target in task.sources:
            return _has_only_program(plan, task, target)
    return True  # No task has run with it, or the one that did has failed.


def _name_hidden_files(plan: StackPlan, old: Row, new: Row, target: str, source: str) -> None:
    """Note the files of a source that a new mount inside it hides."""
    snapshot = plan.snapshot
    for inner in sorted(_added_targets(old, new)):
        if not is_within(inner, target):
            continue
        is_nearest = not any(
            is_within(inner, other) and is_within(other, target) and other != target
            for other in mounts(old)
        )
        nodes = []
        for node in snapshot.holders(source) if is_nearest else ():
            copy = snapshot.copies[node][source]
            path = posixpath.join(copy.path, posixpath.relpath(inner, target))
            if copy.is_local and not plan.ask(AskIsEmpty(node, path)):
                nodes.append(node)
        if not nodes:
            continue
        problem = f"service {new['Name']} no longer sees what {source} has at {inner}"
        # A config or a read-only mount is meant to replace what is there.
        if inner in _data_by_target(new):
            plan.lose(source, (), problem, f"to keep them, mount nothing at {inner}")
        else:
            plan.warn(problem)


def _added_targets(old: Row, new: Row) -> set[str]:
    """Return where a service gets new mounts, configs and secrets, other than its kept volumes."""
    old_targets = {*mounts(old), *file_targets(old)}
    new_targets = {*mounts(new), *file_targets(new)}
    return new_targets - old_targets - kept_volumes(new).keys()


def _empty_data(snapshot: StackSnapshot, spec: Row) -> dict[str, str]:
    """Return those of ``_data_by_target`` that have files on no node."""
    data = _data_by_target(spec)
    return {target: source for target, source in data.items() if not snapshot.holders(source)}


def _name_data_of_former_self(plan: StackPlan, spec: Row, still_mounted: Collection[str]) -> None:
    """Note a loss if a service returns after its removal, with new volumes in place of its data."""
    snapshot = plan.snapshot
    home = snapshot.layout.records.get(spec["Name"])
    if home is None or not set(_empty_data(snapshot, spec).values()).difference(home.data):
        return
    for source in home.data:
        may_have_files = snapshot.has_files(home.node, source) or home.node in snapshot.silent
        if may_have_files and not _is_part_of_any(snapshot, source, still_mounted):
            problem = f"service {spec['Name']} starts without its earlier {source} on {home.node}"
            plan.lose(source, [home.node], problem, f"to keep them, mount {source} again")


def _name_data_of_replaced_service(plan: StackPlan, outcome: Outcome, old: Row, new: Row) -> None:
    """Note a loss if a service and its volume seem to have got new names at once."""
    snapshot = plan.snapshot
    if not has_same_image(new, old):
        return
    old_data = _data_by_target(old)
    # Several replicas get no name for an anonymous volume, so theirs are always empty.
    unnamed = {t for t in kept_volumes(old) if not mounts(new).get(t, {}).get("Source")}
    empty_targets = {*_empty_data(snapshot, new), *unnamed} - {*renewed_targets(old)}
    for target in sorted(empty_targets & old_data.keys()):
        if is_disposable(new, target):
            continue
        source = old_data[target]
        nodes = _possible_holders(snapshot, old, source)
        heirs = [outcome.specs[name] for name in outcome.nodes]
        if not nodes or any(_is_part_of_any(snapshot, source, written(spec)) for spec in heirs):
            continue
        remedy = f"if this is a rename, mount {source} at {target}"
        if old["Name"] in outcome.specs:
            remedy += ", and add --prune"
        plan.lose(
            source,
            nodes,
            f"service {new['Name']} starts without the files that service {old['Name']} has in "
            f"{source} on {', '.join(nodes)}",
            remedy,
        )


def _name_data_of_other_stacks(plan: StackPlan, outcome: Outcome, spec: Row) -> None:
    """Name the data that a new stack's service has under another stack's name."""
    snapshot = plan.snapshot
    suffix = spec["Name"].removeprefix(snapshot.stack)  # For shop_db, this is "_db".
    for service, home in snapshot.layout.records.items():
        other_stack = service.removesuffix(suffix)
        has_suffix = other_stack != service
        if not has_suffix or other_stack == snapshot.stack:
            continue
        for target, source in _empty_data(snapshot, spec).items():
            other_source = _source_in_other_stack(source, snapshot.stack, other_stack)
            if other_source not in home.data or not snapshot.holders(other_source):
                continue
            problem = (
                f"service {spec['Name']} starts with an empty {source}, and the data of {service} "
                f"stays in {other_source} on {home.node}"
            )
            if _is_former_name(snapshot, outcome, other_stack):
                remedy = (
                    f"to keep them, deploy it as {other_stack}, or mount {other_source} at {target}"
                )
                plan.lose(other_source, [home.node], problem, remedy)
            else:
                plan.say(Notice.note(problem))


def _is_former_name(snapshot: StackSnapshot, outcome: Outcome, other_stack: str) -> bool:
    """Return whether another stack has ended, and this one has all its services with data.

    One that still runs is a further instance of the same files, such as a staging site.
    """
    prefix = f"{other_stack}_"
    for name, spec in snapshot.layout.specs.items():
        if name.startswith(prefix) and homes.replicas(spec) != 0:
            return False
    for name, home in snapshot.layout.records.items():
        has_files = name.startswith(prefix) and any(map(snapshot.holders, home.data))
        if has_files and f"{snapshot.stack}_{name.removeprefix(prefix)}" not in outcome.specs:
            return False
    return True


def _source_in_other_stack(source: str, stack: str, other_stack: str) -> str:
    """Return the name that a stack's folder or volume would have in another stack."""
    if source.startswith("/"):
        return source.replace(f"/{stack}/", f"/{other_stack}/", 1)
    return other_stack + source.removeprefix(stack)


def name_unseen_files(plan: StackPlan, outcome: Outcome) -> None:
    """Note the files that a container has now, and that its successor may not get."""
    for name in plan.snapshot.running:
        _name_unseen_files_of(plan, outcome, name)
    for name in outcome.nodes:
        _name_silent_holders(plan, outcome, outcome.specs[name])
        _name_distant_files(plan, outcome, outcome.specs[name])


def _name_unseen_files_of(plan: StackPlan, outcome: Outcome, service: str) -> None:
    """Note the files in a service's containers that may get out of sight, once per source."""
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
                plan.leave(source, [node])
                nodes_by_source.setdefault(outcome.rescued[source], set()).add(node)
            elif is_named_in_spec or not ANONYMOUS.fullmatch(source):
                nodes_by_source.setdefault(source, set()).add(node)
            elif _is_filled_anew(plan, outcome, container, target):
                plan.leave(source, [node])
            else:
                _name_anonymous_files(plan, outcome, container, target)
    for source, nodes in nodes_by_source.items():
        _name_left_files(plan, outcome, service, source, sorted(nodes))


def _is_filled_anew(plan: StackPlan, outcome: Outcome, container: Container, target: str) -> bool:
    """Return whether an anonymous volume has only what the next task gets from its image."""
    new = outcome.successor(container.service)
    if target in renewed_targets(new or plan.snapshot.running[container.service]):
        return True
    if has_only_files_of_image(plan, container, target):
        return True
    return container.is_running and _has_only_program(plan, container, target)


def _has_only_program(plan: StackPlan, task: Container, target: str) -> bool:
    """Return whether a running task has copied its program to a volume, and added nothing later."""
    targets = tuple(mount.target for mount in task.mounts)
    program = plan.ask(AskProgram(task.node, task.id, task.sources[target], targets))
    return bool(program) and not program.later_file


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
    return node in _certain_nodes(spec, next_nodes)


def _certain_nodes(spec: Row, nodes: Collection[str]) -> Collection[str]:
    """Return the nodes that get a task of a replicated service which can run on these."""
    if len(nodes) == 1:
        return nodes
    # Swarm gives each new task the node with the fewest, which is the one that a task has left.
    stops_first = (spec.get("UpdateConfig") or {}).get("Order") != "start-first"
    has_preferences = bool((spec["TaskTemplate"].get("Placement") or {}).get("Preferences"))
    fills_all_nodes = (homes.replicas(spec) or 0) >= len(nodes)
    return nodes if fills_all_nodes and stops_first and not has_preferences else ()


def _name_anonymous_files(
    plan: StackPlan, outcome: Outcome, container: Container, target: str
) -> None:
    """Note the loss of an anonymous volume that Swarm deletes with its task."""
    service, source = container.service, container.sources[target]
    problem = (
        f"the files that service {service} has in {target} are lost with its present tasks, "
        "because that is an anonymous volume"
    )
    new = outcome.successor(service)
    if new and new["Name"] not in plan.diff:  # Swarm ends that task, whatever this plan does.
        plan.leave(source, [container.node], Notice.warning(problem))
        return
    remedy = ""
    if new and homes.replicas(plan.snapshot.running[service]) == 1:
        remedy = f"if they are data, mount a named volume at {target}, or else {DISPOSE}"
    elif new:
        remedy = f"if they are no data, {DISPOSE}"
    plan.lose(source, [container.node], problem, remedy)


def _name_left_files(
    plan: StackPlan, outcome: Outcome, service: str, source: str, nodes: list[str]
) -> None:
    """Note the files that stay on their nodes, where no task may see them."""
    files = f"the files that {source} has on {', '.join(nodes)}"
    new = outcome.successor(service)
    if new is None:
        text = f"{files} stay behind, because service {service} is removed"
        plan.leave(source, nodes, Notice.warning(text))
        return
    name = new["Name"]
    if homes.replicas(new) == 0:  # ``_name_distant_files`` decides when it starts again.
        plan.leave(source, nodes)
        return

    if not _is_part_of_any(plan.snapshot, source, _mounted(new)):
        problem = f"service {name} no longer has {files}"
        remedy = f"to keep them, mount {source} again"
    elif set(nodes).isdisjoint(outcome.nodes.get(name, nodes)):
        problem = f"service {name} starts without {files}, because it may no longer run there"
        remedy = "to keep them, undo the edit"
    else:
        problem, remedy = _may_start_elsewhere(name, files)
    # Without a change, Swarm ends those tasks whatever this plan does.
    if name in plan.diff and not _has_chosen_copy(plan.snapshot, outcome, new, source, nodes):
        plan.lose(source, nodes, problem, remedy)
    else:
        plan.leave(source, nodes, Notice.warning(problem))


def _has_chosen_copy(
    snapshot: StackSnapshot, outcome: Outcome, spec: Row, source: str, others: Collection[str]
) -> bool:
    """Return whether the user has chosen a service's home, or it has the other nodes' files."""
    name = spec["Name"]
    if not homes.has_home(spec) or source not in homes.data_of(spec):
        return False
    (home_node,) = outcome.nodes[name]
    record = snapshot.layout.records.get(name)
    if record and not record.data and record.node == home_node:
        return True
    copies = [snapshot.copies.get(node, {}).get(source) for node in (home_node, *others)]
    digests = {copy.digest if copy else "" for copy in copies}
    return len(digests) == 1 and "" not in digests


def _may_start_elsewhere(service: str, files: str) -> tuple[str, str]:
    """Return the problem of a service whose nodes Swarm chooses, and its remedy."""
    problem = (
        f"the next tasks of service {service} may start without {files}, because it has no home "
        "there"
    )
    return problem, f"constrain it to its nodes, or {DISPOSE}"


def _name_distant_files(plan: StackPlan, outcome: Outcome, spec: Row) -> None:
    """Note a loss if replicas without a home start anew, and may all miss a node with files."""
    snapshot = plan.snapshot
    name = spec["Name"]
    has_replicas_without_home = (homes.replicas(spec) or 0) > 1 and not homes.has_home(spec)
    if name not in plan.diff or not has_replicas_without_home:
        return
    old = snapshot.running.get(outcome.renamed.get(name, name))
    if old and homes.replicas(old) != 0:
        return
    certain_nodes = _certain_nodes(spec, outcome.nodes[name])
    for source in sorted(homes.data_of(spec).keys() - _sources_in_use(snapshot)):
        in_use = {
            c.node for c in snapshot.containers if c.is_running and source in c.sources.values()
        }
        nodes = sorted({*snapshot.holders(source)} - {*certain_nodes} - in_use)
        if nodes:
            files = f"the files that {source} has on {', '.join(nodes)}"
            plan.lose(source, nodes, *_may_start_elsewhere(name, files))


def _name_silent_holders(plan: StackPlan, outcome: Outcome, spec: Row) -> None:
    """Note a loss if a service begins to use data that only a silent node may have."""
    snapshot = plan.snapshot
    name = spec["Name"]
    if name not in plan.diff:  # The plan does not change this service.
        return
    last_node = snapshot.last_node(name)
    stays = homes.has_home(spec) or list(outcome.nodes[name]) == [last_node]
    if stays and last_node in snapshot.silent:  # It waits for that node.
        return
    record = snapshot.layout.records.get(name)
    returns_to_home = homes.has_home(spec) and record and record.node in outcome.nodes[name]
    for source in homes.data_of(spec).keys() - _sources_in_use(snapshot):
        nodes = snapshot.silent_holders_for(spec, source)
        if not nodes:
            continue
        problem = (
            f"tasks of service {name} on other nodes do not see the files that {source} has on "
            f"{', '.join(nodes)}, which does not answer"
        )
        if not returns_to_home:
            plan.lose(source, nodes, problem, "run `provision status` to repair that node")
        elif set(nodes).isdisjoint(outcome.nodes[name]):
            plan.leave(source, nodes, Notice.warning(problem))


def _sources_in_use(snapshot: StackSnapshot) -> set[str]:
    """Return the volumes and paths to which the stack's present containers can write."""
    sources: set[str] = set()
    for service in snapshot.running:
        for container in snapshot.containers_of(service):
            sources.update(container.sources.values())
    return sources
